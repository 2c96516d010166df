/* Reads a route's `compress`, which is a boolean or a group. */
#ifndef CONFIG_MIDDLEWARE_COMPRESS_H
#define CONFIG_MIDDLEWARE_COMPRESS_H

#include "config/config.h"
#include "config/reader/keys.h"

/* Fills a struct config_compress. */
void config_read_compress(struct config_reader *r, const config_setting_t *s, void *to);

#endif
