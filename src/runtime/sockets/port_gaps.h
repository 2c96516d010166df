/* The configured ports that a node with a shared revision could not open at its start. It runs without them,
 * because only a running node can receive a revision that repairs it. A reload may leave out the same ports,
 * but no others. Control thread only. */
#ifndef RUNTIME_SOCKETS_PORT_GAPS_H
#define RUNTIME_SOCKETS_PORT_GAPS_H

#include "net/addr.h"

#include <stdbool.h>
#include <stddef.h>

enum port_use { PORT_TCP, PORT_QUIC, PORT_STATUS };

struct port_gap {
	struct addr addr;
	enum port_use use;
	bool is_left_out; /* by the configuration that was prepared last */
	char why[256];
};

/* A zeroed set has no gap, and accepts none. */
struct port_gaps {
	struct port_gap *all;
	size_t n;
	size_t n_former; /* follow in `all`: gaps of earlier configurations, which a rollback may need */
	bool accepts_new; /* only during the start */
};

/* Call these before a configuration opens its ports, and when it has taken effect. */
void port_gaps_prepare(struct port_gaps *g);
void port_gaps_commit(struct port_gaps *g);

/* Forgets the former gaps. Call it when no rollback can follow. */
void port_gaps_settle(struct port_gaps *g);

/* Returns whether the configuration may go without a port that failed to open, and if so copies `why`. */
bool port_gaps_leave_out(
	struct port_gaps *g, const struct addr *addr, enum port_use use, const char *why);

/* Tests whether the running configuration goes without this port. */
bool port_gaps_has(const struct port_gaps *g, const struct addr *addr, enum port_use use);

/* Tests whether any of the ports can be opened now, by opening and closing it. */
bool port_gaps_can_fill(const struct port_gaps *g);

void port_gaps_release(struct port_gaps *g);

#endif
