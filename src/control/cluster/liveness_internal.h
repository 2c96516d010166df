/* Idle TCP connections to observed members. When a process dies its kernel closes them, so peers
 * notice at once. An open connection proves nothing. Only members' addresses may connect. */
#ifndef CONTROL_CLUSTER_LIVENESS_INTERNAL_H
#define CONTROL_CLUSTER_LIVENESS_INTERNAL_H

#include "base/mono.h"
#include "net/addr.h"

#include <event2/event.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Incoming connections per address. Nodes may share an address, and an upgrading node has two
 * processes. */
enum { LIVENESS_INCOMING_MAX = 32 };

/* Further connections per address that have just arrived, and may be about to forward requests. A gap
 * in the link delays their first bytes, and they must not evict the liveness connection meanwhile. */
enum { LIVENESS_NEW_MAX = 512, LIVENESS_NEW_MS = 10000 };

struct liveness;

struct liveness_hooks {
	/* An outgoing connection opened or closed. One that is reopened at once is only reported as
	 * open again. May call liveness_unwatch(). */
	void (*changed)(void *arg, uint64_t id, bool open);
	/* Must ignore the port. */
	bool (*is_member)(void *arg, const struct addr *from);
	/* Optional. Takes ownership of an incoming connection on which the member has sent data. */
	void (*has_data)(void *arg, int fd, const struct addr *from);
	void *arg;
};

/* Takes ownership of `listener` on success. Outgoing connections use the IP address of `self`. */
struct liveness *liveness_new(struct event_base *base, int listener, const struct addr *self,
	const struct liveness_hooks *hooks);

/* Closes all connections. Accepts NULL. */
void liveness_free(struct liveness *l);

/* Suspends or resumes accepting, which is initially on. */
void liveness_accept(struct liveness *l, bool on);

/* Start and stop maintaining a connection to a member. A new address replaces the old
 * connection. */
void liveness_watch(struct liveness *l, uint64_t id, const struct addr *to);
void liveness_unwatch(struct liveness *l, uint64_t id);

/* Count outgoing connections that are open, or have been down for `ms`. */
size_t liveness_open(const struct liveness *l);
size_t liveness_missing(const struct liveness *l, struct mono now, uint64_t ms);
bool liveness_is_missing(const struct liveness *l, uint64_t id, struct mono now, uint64_t ms);

/* Counts incoming connections. */
size_t liveness_incoming(const struct liveness *l);

#endif
