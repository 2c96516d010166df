/* Reads a route's rate limit on requests. */
#ifndef CONFIG_MIDDLEWARE_RATE_LIMIT_H
#define CONFIG_MIDDLEWARE_RATE_LIMIT_H

#include "config/config.h"
#include "config/reader/keys.h"

/* Fills a struct config_request_limit. */
void config_read_request_limit(struct config_reader *r, const config_setting_t *s, void *to);

/* Reads `in_flight` into a struct config_request_limit. */
void config_read_in_flight(struct config_reader *r, const config_setting_t *s, void *to);

#endif
