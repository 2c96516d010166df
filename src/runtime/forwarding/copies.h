/* The copies of an application among which a route with `spread` balances its requests: what a node announces
 * about its own, and whose turn it is. Thread-safe. */
#ifndef RUNTIME_FORWARDING_COPIES_H
#define RUNTIME_FORWARDING_COPIES_H

#include "hostmatch/announced_route.h"
#include "runtime/forwarding/table.h"

enum { COPY_FULL_SHARE = 100, COPY_BYTES = 3 };

/* One node's servers for a route. */
struct forwarding_copy {
	uint64_t node;
	uint16_t servers; /* usable, and no backups */
	uint8_t share;	  /* the percentage of its turns that it takes: less during an ejection */
};

struct forwarding_copies {
	size_t n;
	struct forwarding_copy all[FORWARDING_NODES_MAX]; /* by rising node id */
};

/* Describes this node's copy, without `node`. */
struct forwarding_copy forwarding_own_copy(
	const struct snapshot *v, const struct generation *g, const struct config_route *r);

/* Appends a copy to the result of forwarding_encode_nodes(), which is in `buf`. */
struct span forwarding_encode_copy(
	struct forwarding_copy copy, struct span nodes, uint8_t buf[UINT8_MAX]);

/* Reads a member's copy, without `node`. Returns false if its route lacks `spread`. */
bool forwarding_decode_copy(const struct announced_route *r, struct forwarding_copy *ret);

/* Adds a copy, unless its node has one in the list. */
void forwarding_add_copy(struct forwarding_copies *list, struct forwarding_copy copy);

/* Returns the node whose turn it is, or 0 if no copy takes requests. Within each round of consecutive tickets,
 * every server has one turn. `random` decides about the trial of a returning copy. */
uint64_t forwarding_copy_by_turn(
	const struct forwarding_copies *list, uint64_t ticket, uint64_t random);

/* Returns the node for a client's address, or 0. All nodes get the same result, and only the clients of a copy
 * that loses its servers move. An ejected copy keeps its clients until it declines their requests. */
uint64_t forwarding_copy_by_client(const struct forwarding_copies *list, const struct addr *client);

/* Does the same for the hash of a key. */
uint64_t forwarding_copy_by_hash(const struct forwarding_copies *list, uint64_t hash);

/* Tests whether this node's route and the same route of a member's listener both have `spread`. */
bool forwarding_spreads_to(const struct forwarding_listener *to, const struct config_listener *l,
	const struct config_route *r);

#endif
