/* Reads a listener's `tls` group and loads its certificates. */
#ifndef CONFIG_SCHEMA_TLS_H
#define CONFIG_SCHEMA_TLS_H

#include "config/config.h"
#include "config/reader/keys.h"

extern const struct config_word config_tls_versions[];

/* Stores a const struct config_tls * in `to`. */
void config_read_tls(struct config_reader *r, const config_setting_t *s, void *to);

#endif
