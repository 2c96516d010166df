/* Chooses the Strict-Transport-Security header of a response (RFC 6797). Any thread. */
#ifndef RUNTIME_HSTS_H
#define RUNTIME_HSTS_H

#include "config/config.h"

/* Returns the `hsts` that a request's route sets, or else the one of its normalized host. "" is off, and NULL
 * leaves the choice to the listener. `route` is negative for a request without a route. */
const char *hsts_of_site(const struct config_listener *l, int route, struct span host);

/* Returns the header's value, or NULL for none. `authority` is as the client sent it, and may be invalid. */
const char *hsts_value(const struct config_listener *l, int route, struct span authority);

#endif
