/*
 * Load balancing algorithms. A plan is rebuilt whenever weights or server states change, is
 * immutable, and may be read by any thread. Each call passes in the changing state (ticket, load,
 * servers already tried), so all workers share one exact round-robin sequence.
 *
 *         struct balance_plan *p = balance_plan_new(BALANCE_ROUNDROBIN, targets, n);
 *         int i = balance_pick(p, &(struct balance_draw){.ticket = atomic_fetch_add(&tickets, 1)});
 */
#ifndef BALANCE_BALANCE_H
#define BALANCE_BALANCE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum balance_algo {
	BALANCE_ROUNDROBIN,
	BALANCE_LEASTCONN,
	BALANCE_SOURCE,
	BALANCE_RANDOM2,
	BALANCE_FIRST,
	/* Round robin, in a plan that also serves BALANCE_SOURCE for the requests that have a key. */
	BALANCE_HASH
};

enum {
	BALANCE_NONE = -1, /* every target has weight 0 or was already tried */
	BALANCE_FULL = -2, /* there are candidates, but all of them are at max_active */
	BALANCE_TARGETS_MAX = 65535,
};

struct balance_target {
	uint32_t id;	     /* index into balance_draw.active */
	uint32_t weight;     /* share of the load; 0: never chosen */
	uint32_t max_active; /* 0: no limit */
	uint64_t name_hash;  /* position on the hash ring; constant for a server */
	uint8_t tag;	     /* its bit in balance_draw.excluded, 0 to 63 */
};

struct balance_plan;

/* Builds a plan from up to BALANCE_TARGETS_MAX targets. Returns NULL if out of memory. */
struct balance_plan *balance_plan_new(
	enum balance_algo algo, const struct balance_target *t, size_t n);
void balance_plan_free(struct balance_plan *p); /* NULL is allowed */

/* Builds the selection tables for a further algorithm, before `p` is first used. `t` must be the
 * servers that `p` was created with. Fails if out of memory. */
bool balance_plan_add(
	struct balance_plan *p, enum balance_algo algo, const struct balance_target *t);

/* The inputs of one server selection. Pointers are borrowed for the call. */
struct balance_draw {
	/* A counter shared by all threads: the round-robin position, or a tie-breaker. */
	uint64_t ticket;
	uint64_t source_hash;		/* of the client's address or a key, for source */
	uint64_t random;		/* fresh random bits, for random2 */
	const _Atomic uint32_t *active; /* open connections by id, read relaxed; NULL: all idle */
	const uint16_t *tried;		/* targets already tried for this connection */
	unsigned n_tried;
	uint64_t excluded; /* the tags of further targets that count as tried */
};

/* Takes a ticket from a shared cursor, and skips the tickets of excluded targets. A rotation among
 * the remaining targets is therefore exact. */
uint64_t balance_next_ticket(
	const struct balance_plan *p, _Atomic uint64_t *cursor, uint64_t excluded);

/*
 * Selects a server. Returns its index in the plan's targets, BALANCE_NONE or BALANCE_FULL. The
 * caller counts the connection afterwards, so concurrent threads may each exceed max_active by one.
 */
int balance_pick(const struct balance_plan *p, const struct balance_draw *d);

/* Like balance_pick(), with an algorithm that the plan was prepared for. */
int balance_pick_by(
	const struct balance_plan *p, enum balance_algo algo, const struct balance_draw *d);

#endif
