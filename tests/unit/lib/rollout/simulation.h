/* A simulated cluster around lib/rollout: pages and revisions arrive late, nodes crash and lose contact, and
 * an operator's client signs permits. Every load is checked against what the operator has signed. */
#ifndef TESTS_ROLLOUT_SIMULATION_H
#define TESTS_ROLLOUT_SIMULATION_H

#include "base/prng.h"
#include "rollout/view.h"

enum { SIM_NODES_MAX = 32, SIM_APPLIES_MAX = 128, SIM_PAGES = 3, SIM_STEP_MS = 50 };

/* How a revision behaves. The masks have one bit per node. */
struct sim_content {
	uint32_t refused_by, breaks_on;
	bool is_forced, is_dry_run, is_encrypted;
};

/* The bytes of a revision, and its apply. */
struct sim_apply {
	struct {
		struct rollout_header header; /* without the id */
		struct sim_content content;
		size_t index;
	} bytes;
	struct rollout_ref ref;
	int node;
	enum rollout_result result;
	bool is_over;	       /* it has a result, or its node crashed */
	bool has_commit;       /* the operator has signed one */
	unsigned permits_left; /* then the client dies */
	uint64_t tickets[4 * SIM_NODES_MAX];
	size_t n_tickets;
	uint64_t tried_at_ms[SIM_NODES_MAX];
	char messages[4096];
};

struct sim_page {
	uint8_t bytes[ROLLOUT_INDEX_MAX];
	size_t size;
	uint64_t version;
};

struct sim_node {
	struct sim *sim;
	int index;
	struct rollout *rollout; /* NULL while it is down */
	const char *name;	 /* of its shared configuration, or NULL */
	int side;		 /* nodes reach those on the same side */
	bool holds_vip, is_disk_full;
	const struct sim_apply *cannot_load;
	bool lacks_admin_key; /* it trusts another key instead */
	struct rollout_gaps gaps;

	struct sim_page pages[SIM_PAGES];
	uint64_t seen[SIM_NODES_MAX][SIM_PAGES];
	bool sees_live[SIM_NODES_MAX];
	uint64_t fetch_from, ticket;
	uint8_t fetch_id[ROLLOUT_ID_BYTES];

	const struct sim_apply *running, *kept, *job, *stored;
	bool has_job, is_check;
	enum rollout_step watch;
	uint8_t *history, *unwritten;
	size_t history_size, unwritten_size;
};

struct sim {
	struct prng random;
	uint64_t seed, now_ms, versions;
	struct sim_node nodes[SIM_NODES_MAX];
	int n_nodes;
	struct sim_apply applies[SIM_APPLIES_MAX];
	size_t n_applies;
	uint8_t public_key[1][PERMIT_PUBLIC_KEY_BYTES], secret_key[PERMIT_SECRET_KEY_BYTES];
};

/* Starts `n` nodes that use the configuration "web", and lets them meet. */
struct sim *sim_new(uint64_t seed, int n);
void sim_free(struct sim *s);

void sim_start(struct sim *s, int node);
void sim_set_keys(struct sim *s, int node); /* after a change of `lacks_admin_key` */
void sim_crash(struct sim *s, int node);
void sim_run(struct sim *s, unsigned ms);

/* Starts an apply on a node. Returns NULL if the node does not know the history yet. */
struct sim_apply *sim_apply(struct sim *s, int node, struct sim_content content);

/* Runs until the apply is over, and returns its result. */
enum rollout_result sim_finish(struct sim *s, const struct sim_apply *a);

static inline uint64_t sim_id(int node)
{
	return (uint64_t)node + 1;
}

#endif
