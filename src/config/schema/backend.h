/* Reads a backend with its health check and servers. */
#ifndef CONFIG_SCHEMA_BACKEND_H
#define CONFIG_SCHEMA_BACKEND_H

#include "config/config.h"
#include "config/reader/keys.h"

enum { CONFIG_BACKENDS_MAX = 4096 };
#define CONFIG_BACKENDS_EXPECTED "a list of backends"

extern const struct config_backend config_backend_defaults;

bool config_is_backend_key(const char *name);

/* Fills a struct config_backend. */
void config_read_backend(struct config_reader *r, const config_setting_t *s, void *to);

/* Fills a struct config_balance. */
void config_read_route_balance(struct config_reader *r, const config_setting_t *s, void *to);

/* Reports an error unless a backend or route has both balance = "hash" and hash_key, or neither. */
void config_check_hash_key(struct config_reader *r, const config_setting_t *group,
	enum balance_algo algo, const struct config_template *valid_key);

#endif
