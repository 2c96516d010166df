/* Reads `hsts` of a route or of a listener's `tls` group. */
#ifndef CONFIG_SCHEMA_HSTS_H
#define CONFIG_SCHEMA_HSTS_H

#include "config/reader/keys.h"

/* Fills a const char * with the value of Strict-Transport-Security, or with "" for off. */
config_read_fn config_read_hsts;

/* Formats the default of a listener. */
config_show_fn config_show_no_hsts;

#endif
