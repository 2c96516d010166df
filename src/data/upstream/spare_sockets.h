/* Sockets of cleanly closed server connections, kept to be connected again (doc/internals/decisions/008). */
#ifndef DATA_UPSTREAM_SPARE_SOCKETS_H
#define DATA_UPSTREAM_SPARE_SOCKETS_H

#include "net/addr.h"
#include "poller/poller.h"

#include <stdbool.h>

enum { SPARES_MAX = 256 };

struct spares_family {
	int fds[SPARES_MAX];
	unsigned n;
};

struct spares {
	struct spares_family families[2]; /* IPv4, IPv6 */
	struct poller *poller;
	unsigned max;
};

/* Keeps up to `max` sockets per address family, capped at SPARES_MAX. Borrows the poller. */
void spares_init(struct spares *s, struct poller *poller, unsigned max);

/* Takes a watched socket and sets w->fd to -1. Returns false if it is unsuitable or the pool is
 * full. */
bool spares_put(struct spares *s, struct watch *w, bool is_ipv6);

/* Works like stream_connect(). Watch or close the result before returning to the loop. */
int spares_connect(struct spares *s, const struct addr *to, unsigned fd_end);

/* Closes all spare sockets. */
void spares_trim(struct spares *s);

#endif
