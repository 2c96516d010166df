/*
 * A test cluster of lib/elect instances in virtual time. Records and messages reach linked nodes
 * immediately. The test reports deaths itself, in place of gossip.
 */
#ifndef WORLD_H
#define WORLD_H

#include "elect/elect.h"

enum {
	WORLD_NODES = 5,
	WORLD_VIPS = 8,
	WORLD_ITEMS = 16,
	HEARTBEAT_MS = 25,
	FAILURE_TIMEOUT_MS = 300
};
enum { JOINS_MS = 5 * FAILURE_TIMEOUT_MS }; /* an admission is complete after this time */

struct world_item {
	uint8_t key[32], value[ELECT_VALUE_MAX];
	size_t key_n, value_n;
};

struct world_node {
	struct elect *e; /* NULL while the node is stopped */
	bool gateway;	 /* the node reaches the gateway */
	bool is_backend; /* has no VIPs: others see it, but it has no elect instance */
	bool has[WORLD_VIPS];
	bool interface_broken;
	bool has_exited; /* set by world_crash(), and reported with its death */
	unsigned announced[WORLD_VIPS], drops[WORLD_VIPS], asked, repeats;
	struct elect_event last_drop, last_hold, last_owner, moved;
	bool was_moved, stopped;
	unsigned quorum_news[2]; /* ELECT_QUORUM events: lost, won */
	uint8_t record[ELECT_VALUE_MAX];
	size_t record_n;
	enum elect_state sees[WORLD_NODES];
	struct world_item kept[WORLD_ITEMS]; /* the items stored on its disk */
	size_t n_kept;
	size_t names, named; /* configured peers now, and when it last had quorum */
};

struct world {
	struct mono now;
	size_t n, n_vips, n_peers;
	bool has_arp; /* probes and announcements arrive, even across a cut */
	bool has_gateway, resumed, other_left, spread;
	enum elect_rule rule;
	struct elect_vip vips[WORLD_VIPS];
	struct world_node nodes[WORLD_NODES];
	bool cut[WORLD_NODES][WORLD_NODES]; /* from, to: records and messages are lost */
	unsigned lose_every;		    /* every n-th message is lost; 0: none */
	unsigned messages, lose_kind;	    /* every message of kind lose_kind is lost */
	/* the last node that requested votes, and its request */
	size_t asker;
	uint8_t question[ELECT_VALUE_MAX];
	uint8_t digests[WORLD_NODES];
	uint32_t runs;
	bool has_moved; /* all nodes have new addresses, which starting nodes know */
	bool no_checks; /* skip the check that connected nodes never share a VIP */
};

/* Starts n nodes that are each other's peers, and lets some time pass. */
void world_make(struct world *w, size_t n);
void world_boot(struct world *w);
void world_end(struct world *w);

static inline uint64_t world_id(size_t node)
{
	return 101 + node;
}

void world_start(struct world *w, size_t node);	 /* the node has no contact yet */
void world_crash(struct world *w, size_t node);	 /* the others are not notified */
void world_reload(struct world *w, size_t node); /* configures the first n_peers nodes as peers */
void world_run(struct world *w, uint64_t ms);

/* Reports the state of `node` to the node `at`. */
void world_tell(struct world *w, size_t at, size_t node, enum elect_state state);
void world_tell_all(struct world *w, size_t node, enum elect_state state);
void world_meet(struct world *w, size_t node); /* connects the node with all running nodes */

/* Delivers all stored items of `from` to `to`, as gossip's repair does. */
void world_repair(struct world *w, size_t from, size_t to);

/* Partitions two nodes in both directions, and notifies both. */
void world_part(struct world *w, size_t a, size_t b);
void world_heal(struct world *w, size_t a, size_t b);

/* Returns the VIP's owner, -1 if there is none, or -2 if there are several. */
int world_owner(const struct world *w, size_t vip);
bool world_quorate(const struct world *w, size_t node);
unsigned world_voters(const struct world *w, size_t node); /* as this node counts them */
void world_drain(struct world *w);

#endif
