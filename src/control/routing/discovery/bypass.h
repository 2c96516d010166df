/* Warns about a container whose published port lets clients bypass the login or address list of its routes. */
#ifndef CONTROL_ROUTING_DISCOVERY_BYPASS_H
#define CONTROL_ROUTING_DISCOVERY_BYPASS_H

#include "control/core/problems/problems.h"
#include "control/routing/discovery/containers.h"

/* Returns the warning's text if an entry of the container list publishes its own `port` on a wildcard or a public
 * address, and else NULL. The text suggests the address `better`. Any thread. */
const char *bypass_describe(
	struct arena *a, const json_t *container, uint16_t port, const char *better);

/* Reports the servers with such a text that a route with an access rule leads to. Control thread only. */
void bypass_report(
	const struct containers *known, const struct config *config, struct problems *list);

#endif
