/* Checks that a listener's TLS 1.2 ciphers work with the keys of its automatic certificates. */
#ifndef CONFIG_SCHEMA_ACME_CIPHERS_H
#define CONFIG_SCHEMA_ACME_CIPHERS_H

#include "config/config.h"
#include "config/reader/reader.h"

/* Warns if TLS 1.2 clients could not connect after an order. `s` is the listener's setting, and
 * `requests` are the `n` certificates that are planned for it. */
void config_check_acme_ciphers(struct config_reader *r, const config_setting_t *s,
	const struct config_tls *tls, const struct config_acme_request *requests, size_t n);

#endif
