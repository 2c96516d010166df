/* Reads the client certificate keys of a listener's `tls` group. */
#ifndef CONFIG_SCHEMA_MTLS_H
#define CONFIG_SCHEMA_MTLS_H

#include "config/config.h"
#include "config/reader/keys.h"

enum { CONFIG_CLIENT_HOSTS_MAX = 1000 };

extern const struct config_word config_client_auths[];

/* Read client_header, and one entry of client_hosts. */
void config_read_mtls_header(struct config_reader *r, const config_setting_t *s, void *to);
void config_read_mtls_host(struct config_reader *r, const config_setting_t *s, void *to);

/* Completes and checks the policies of the `tls` group `s`. On entry tls->mtls holds the entries
 * of client_hosts, and `base` the group's own keys. */
void config_finish_mtls(struct config_reader *r, const config_setting_t *s,
	const struct config_mtls *base, struct config_tls *tls);

#endif
