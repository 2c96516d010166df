/* Decides whether this node announces its anycast addresses (doc/scaling.md).
 *
 * Each address is on two interfaces. It stays on `lo`, so that the node serves whatever the
 * routers still send. It is on the interface of device.h, where BIRD finds it, only while the node
 * is healthy. Both are leases, so a frozen process is withdrawn too. */
#ifndef CONTROL_FAILOVER_ANYCAST_ANYCAST_H
#define CONTROL_FAILOVER_ANYCAST_ANYCAST_H

#include "config/anycast.h"
#include "control/core/process.h"
#include "runtime/sockets/sockets.h"

enum anycast_state {
	ANYCAST_STARTING,
	ANYCAST_ANNOUNCED,
	ANYCAST_DRAINED,
	ANYCAST_STOPPING,
	/* The rest are faults. */
	ANYCAST_STALLED,    /* a worker makes no progress */
	ANYCAST_NO_SERVERS, /* peers reach servers, and this node reaches none */
	ANYCAST_FAILED,	    /* the kernel refused a change */
};

struct anycast;

struct anycast_deps {
	struct event_base *base;
	const struct process *process;
	struct event_log *event_log;
	struct workers *workers;
	struct store *store;
	struct announcements *announcements;
	struct shared_health *shared_health;
};

/* Takes ownership of `device`, from anycast_device_open(), even on failure. Changes no address
 * before anycast_start(). */
struct anycast *anycast_new(
	const struct anycast_deps *deps, int device, char *why, size_t why_size);

/* Accepts NULL, as do the next three. */
void anycast_free(struct anycast *a);

/* Begins announcing. Call once the workers run and a hot upgrade is complete. */
void anycast_start(struct anycast *a);

/* Passes the interface's descriptor to `give`, and returns the result. */
int anycast_each_socket(const struct anycast *a, sockets_give *give, void *arg);

/* Leaves the announcement to the new process. The addresses stay on `lo` for open connections. */
void anycast_hand_over(struct anycast *a);

/* Withdraws the addresses and calls `done` once they have been withdrawn for anycast.stop_delay,
 * possibly before returning. */
void anycast_stop(struct anycast *a, void (*done)(void *arg), void *arg);

/* Applies the operator's choice at once, and queues a write of it to the store. */
void anycast_set_drained(struct anycast *a, bool drained);

/* Returns the errno of the last such write, or 0. */
int anycast_save_error(const struct anycast *a);

struct anycast_status {
	const struct config_anycast *conf;
	enum anycast_state state;
	const char *name;     /* of the state; a stable identifier */
	const char *reason;   /* why the addresses are withdrawn; NULL while they are announced */
	uint64_t withdrawals; /* by this process */
};

/* The pointers are valid until the loop runs again. */
struct anycast_status anycast_status(const struct anycast *a);

#endif
