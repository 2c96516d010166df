/* Reads the keys of automatic certificates. config/acme.h describes them. */
#ifndef CONFIG_SCHEMA_ACME_H
#define CONFIG_SCHEMA_ACME_H

#include "config/config.h"
#include "config/reader/keys.h"

/* Reads the top-level group into a struct config_acme. */
void config_read_acme(struct config_reader *r, const config_setting_t *s, void *to);

/* Tells whether dns_failover uses the token of this `acme` group. */
bool config_acme_lends_token(const config_setting_t *acme);

/* Reads the `acme` key of a listener or route into a struct config_acme_use. */
void config_read_acme_use(struct config_reader *r, const config_setting_t *s, void *to);

/* Reads one DNS name or a list of at most `max`, which may be wildcards, and drops repetitions. */
struct config_cert_names config_read_dns_names(
	struct config_reader *r, const config_setting_t *s, size_t max);

/* Reads the path of a file that only aegislb-acme may read into a const char *. */
config_read_fn config_read_secret_path;

/* For the keys named `api_url`. */
enum { CONFIG_API_URL_MAX = 1024 };
bool config_is_api_url(const char *text);

/* Reads cluster.tls_keys into a struct config_tls_keys. Call after reading cluster.keys. */
void config_read_tls_keys(struct config_reader *r, const config_setting_t *s, void *to);

/* Returns the timeout of one job. aegislb-acme enforces it, and its node and the peers wait longer. */
uint64_t config_acme_timeout_ms(const struct config_acme *acme);

/* Returns whether the internal CA issues the certificate for a normalized name. ACME must be on. */
bool config_acme_is_internal(const struct config_acme *acme, const char *name);

#endif
