/* Finds the identity headers that a route must remove. An application that trusts such a header from a login
 * trusts it on every request, whatever route that took. */
#ifndef CONFIG_ACCESS_IDENTITY_H
#define CONFIG_ACCESS_IDENTITY_H

#include "config/config.h"

struct identity_header {
	const struct identity_header *next;
	const char *name;
};

/* Sets `unverified` in all routes: the headers that a login sets for the same servers, site or container, and that
 * the route's own logins do not remove anyway. */
void identity_find_unverified(const struct config *c, struct arena *scratch);

#endif
