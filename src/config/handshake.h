/* The time for a TLS handshake with a server. It is separate from the default connect and check
 * timeouts, but a timeout that the file sets includes the handshake. */
#ifndef CONFIG_HANDSHAKE_H
#define CONFIG_HANDSHAKE_H

#include "config/config.h"

enum { CONFIG_HANDSHAKE_MS = 10000 };

/* In config_health.steps: the file sets the timeout of a check that connects. */
enum { HEALTH_OWN_TIMEOUT = 1 << 15 };

/* Tests whether a backend can have clients that stay with a server during a slow handshake.
 * `route_algos` has a bit for each balance_algo that its routes set. */
static inline bool config_keeps_clients(const struct config_backend *b, unsigned route_algos)
{
	unsigned algos = route_algos | 1u << b->balance;

	return b->sticky.cookie ||
	       algos & (1u << BALANCE_SOURCE | 1u << BALANCE_HASH | 1u << BALANCE_FIRST);
}

#endif
