/* The events that say what clients get while a backend has no server. That depends on the other nodes, so
 * they are written once the snapshot with the outage has been published. */
#ifndef CONTROL_BACKENDS_SERVERS_OUTAGE_EVENTS_H
#define CONTROL_BACKENDS_SERVERS_OUTAGE_EVENTS_H

#include "control/backends/servers/servers.h"

/* Returns the node that now gets the requests of a backend's first HTTP route, or NULL. */
const char *backend_forwarded_to(const struct servers *s, const struct backend *b);

/* Writes the events that are due. With `recheck`, also reports that another node has begun or ceased to
 * serve a backend's clients. */
void servers_report_outages(struct servers *s, bool recheck, struct mono now);

#endif
