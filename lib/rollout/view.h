/* Read-only summaries of a rollout, as of its last run. Pointers are valid until the next input or run. */
#ifndef ROLLOUT_VIEW_H
#define ROLLOUT_VIEW_H

#include "rollout/rollout.h"

enum rollout_state {
	ROLLOUT_STATE_CURRENT,
	ROLLOUT_STATE_BEHIND,
	ROLLOUT_STATE_EMPTY, /* no revision exists */
	ROLLOUT_STATE_CHECKING,
	ROLLOUT_STATE_TRYING,
};

struct rollout_node {
	const char *node, *name;
	bool is_self, is_live;
	bool is_untrusted; /* no admin key of this node signed its commit permit */
	bool is_stuck;	   /* it cannot load or verify the revision that it should run */
	enum rollout_state state;
	struct mono behind_since; /* zero unless it is live and behind */
	struct rollout_ref running;
	struct rollout_gaps gaps;
	/* Why it is stuck, or else its first gap, or "". Another node's has at most 255 bytes. */
	char reason[1152];
};

/* Iterates over the nodes that use any shared configuration, by node name. Start with *cursor = 0. */
bool rollout_next_node(const struct rollout *r, size_t *cursor, struct rollout_node *ret);

/* Returns the newest committed revision of `name` that any node has announced. Its number is 0 if there is
 * none. */
struct rollout_ref rollout_newest(const struct rollout *r, const char *name);

/* Like rollout_newest(), but also believes what this node cannot verify. Any member can forge the result. */
struct rollout_ref rollout_announced(const struct rollout *r, const char *name);

/* How a balancer compares with the best other one, from the best result to the worst. */
enum rollout_rank { ROLLOUT_RANK_TOP, ROLLOUT_RANK_INCOMPLETE, ROLLOUT_RANK_OUTDATED };

/* Compares a node, which may be this one, with the other live balancers. Unlike the other summaries, this one
 * includes the pages that have arrived since the last run. */
enum rollout_rank rollout_rank(const struct rollout *r, uint64_t node);

/* A live balancer that does not use the configuration of another one. */
struct rollout_outsider {
	const char *node, *own_name; /* "": it has no `shared` */
	const char *user, *name;     /* the other balancer, and its configuration */
};

/* Iterates over the outsiders of `name` or, if that is NULL, of any configuration that has a revision. Start with
 * *cursor = 0. */
bool rollout_next_outsider(
	const struct rollout *r, const char *name, size_t *cursor, struct rollout_outsider *ret);

/* Returns the most recent history of `name` among the live nodes, or NULL while none has arrived. */
const struct rollout_index *rollout_history(const struct rollout *r, const char *name);

/* Returns whether a live node uses `name`. */
bool rollout_is_used(const struct rollout *r, const char *name);

/* Returns whether this node lacks a committed revision, or still runs one that was rolled back. */
bool rollout_is_behind(const struct rollout *r);

/* Returns false while this node runs or loads a revision that it has not yet kept as committed. */
bool rollout_is_committed(const struct rollout *r);

/* Returns the node whose proposal this node follows if both run the same revision, and else 0. */
uint64_t rollout_proposer_of_same_revision(const struct rollout *r);

/* Returns whether the last write to the disk failed. */
bool rollout_is_unsaved(const struct rollout *r);

/* Counts the trials that this node has ended without a commit. */
uint64_t rollout_rollbacks(const struct rollout *r);

struct rollout_failure {
	struct rollout_ref ref;
	enum rollout_result result;
	char reason[ROLLOUT_NODE_NAME_SIZE + 64];
};

/* Finds the last apply of `name` that failed since its newest commit. */
bool rollout_last_failure(const struct rollout *r, const char *name, struct rollout_failure *ret);

#endif
