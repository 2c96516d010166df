/* Builds the server table from a configuration, at the start and at each reload. A server with the
 * same backend and name keeps its id, and with it its health, counters, overrides and connections.
 * Everything else comes from the configuration. */
#ifndef CONTROL_BACKENDS_SERVERS_RELOAD_H
#define CONTROL_BACKENDS_SERVERS_RELOAD_H

#include "control/backends/servers/servers.h"

struct servers_next;

/* Does everything that can fail. Returns NULL on failure. */
struct servers_next *servers_prepare(
	struct servers *s, const struct generation *g, char *why, size_t why_size);

/* Switches to `g` and frees `next`. Call between servers_begin_batch() and servers_end_batch(). */
void servers_commit(struct servers *s, struct generation *g, struct servers_next *next);

/* Discards `next`. */
void servers_roll_back(struct servers *s, struct servers_next *next);

#endif
