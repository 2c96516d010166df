/* Finds route conditions that would not do what they appear to. */
#ifndef CONFIG_ROUTING_CHECK_H
#define CONFIG_ROUTING_CHECK_H

#include "config/reader/reader.h"
#include "config/route.h"

/* Returns whether the route refuses some or all clients. Listener middleware does not count,
 * because it applies to every route alike. */
bool config_route_is_protected(const struct config_route *r);

/* Tests whether `r` refuses all requests, or has middleware that refuses, limits or counts them and
 * that `other` lacks. */
bool config_route_has_extra_guard(const struct config_route *r, const struct config_route *other);

/* Call this once the whole file has been read without errors. */
void config_check_conditions(struct config_reader *r, const config_setting_t *root);

#endif
