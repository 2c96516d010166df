/* The listening sockets: one set per address and protocol, with one socket per worker. Reloads
 * keep them open, because closing resets the backlog. A removed address is retired, released by
 * the workers, and then closed. If a wildcard replaces a specific address or the reverse, both are
 * open until then. Control thread only. */
#ifndef RUNTIME_SOCKETS_SOCKETS_H
#define RUNTIME_SOCKETS_SOCKETS_H

#include "base/list.h"
#include "base/mono.h"
#include "net/addr.h"
#include "runtime/generation.h"
#include "runtime/sockets/inherited_sockets.h"
#include "runtime/sockets/port_gaps.h"

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

enum socket_set_state {
	SOCKET_SET_NEW, /* opened for a generation in preparation */
	SOCKET_SET_SERVING,
	SOCKET_SET_RETIRED, /* only completes handshakes in progress */
	SOCKET_SET_LEFT,    /* the workers are releasing it */
};

struct socket_set {
	struct list in_all;
	struct addr addr;
	bool udp;
	enum socket_set_state state;
	bool is_beside;	   /* while NEW: it overlaps an older set, and does not listen yet */
	bool is_replaced;  /* once RETIRED: an overlapping set serves its clients */
	bool must_close;   /* once RETIRED: it cannot serve again */
	uint32_t number;   /* identifies the set in worker commands */
	size_t gave_up;	   /* workers that have released it */
	struct mono until; /* the deadline for handshakes */
	int fds[];	   /* by worker */
};

struct sockets {
	struct list all;
	size_t n_workers;
	uint32_t number;
	struct quic_shared *quic; /* NULL until the first UDP socket */
	struct inherit *inherit;  /* sockets from an upgrade, or NULL */
	struct port_gaps gaps;
	bool is_port_taken; /* the last listener or status.http failed because another program has its port */
};

/* Tests whether every client of the listener sends first, so that accept can wait for its data. */
static inline bool sockets_defer_accept(const struct config_listener *l)
{
	if (l->mode == MODE_TCP)
		return l->tls != NULL;
	return l->mode == MODE_HTTP || l->non_tls_backend == CONFIG_NO_BACKEND;
}

void sockets_init(struct sockets *s, size_t n_workers);
void sockets_release(struct sockets *s);

/* Finds or opens a generation's sockets. On failure, closes the new ones and fills `why`. */
bool sockets_prepare(struct sockets *s, struct generation *g, char *why, size_t why_size);

/* Lets the prepared sets that overlap older ones take clients. Call it as the last step of a reload that can
 * fail, and before the workers get the generation. On failure, fills `why`. */
bool sockets_listen(struct sockets *s, char *why, size_t why_size);

/* Gives all sockets to the user that the process is about to become. That user could otherwise not bind
 * an overlapping address. */
void sockets_set_owner(struct sockets *s, uid_t uid);

/* Undoes sockets_prepare(). */
void sockets_roll_back(struct sockets *s);

/* Activates a generation's sockets, and retires the others for at most `ms`. */
void sockets_commit(struct sockets *s, const struct generation *g, uint64_t ms);

/* Tests whether a set is in this state. A retired set that must close also counts as LEFT. No
 * generation may be prepared while a set is LEFT. */
bool sockets_has(const struct sockets *s, enum socket_set_state state);

/* Marks the next finished retired set as LEFT and returns it, or NULL. The caller tells the
 * workers. */
struct socket_set *sockets_next_to_leave(struct sockets *s, struct mono now);

/* Records that a worker released a set. After the last worker, closes it and returns true. */
bool sockets_gave_up(struct sockets *s, uint32_t number);

/* Visits the sets for an upgrade handoff. Stops at the first result that is not 0 and returns
 * it. */
typedef int sockets_give(void *arg, const char *name, const int *fds, size_t n);
int sockets_each(struct sockets *s, sockets_give *give, void *arg);

/* Marks the next set that the new process serves as LEFT and returns it, or NULL. */
typedef bool sockets_is_taken(const void *taken, const char *name);
struct socket_set *sockets_next_taken(
	struct sockets *s, sockets_is_taken *is_taken, const void *taken);

/* Retires all sets. Returns true while handshakes are in progress. */
bool sockets_retire_all(struct sockets *s);
void sockets_close_all(struct sockets *s);

#endif
