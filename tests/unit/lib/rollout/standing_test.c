/* Which balancers of a simulated cluster leave the VIPs to another, and what the nodes say about them. */
#include "simulation.h"

#include <criterion/criterion.h>
#include <stdlib.h>

enum { SEEDS = 40 };

enum fault {
	NONE,
	UNTRUSTED,
	UNLOADABLE,
	NO_STATE,
	OWN_FILE,
	OTHER_NAME,
	PORT,
	CERTIFICATE,
	FAULTS
};

static struct sim_apply *commit(struct sim *s)
{
	struct sim_apply *a = sim_apply(s, 0, (struct sim_content){.is_encrypted = true});

	cr_assert_eq(sim_finish(s, a), ROLLOUT_ACTIVE, "%s", a->messages);
	sim_run(s, 1000);
	return a;
}

static bool yields(const struct sim *s, int node)
{
	return rollout_rank(s->nodes[node].rollout, sim_id(node)) != ROLLOUT_RANK_TOP;
}

/* Prepares a node that was down while `newest` was applied. */
static void set_fault(struct sim_node *n, enum fault fault, const struct sim_apply *newest)
{
	n->lacks_admin_key = fault == UNTRUSTED;
	n->cannot_load = fault == UNLOADABLE || fault == NO_STATE ? newest : NULL;
	n->name = fault == OWN_FILE ? NULL : fault == OTHER_NAME ? "other" : "web";
	n->gaps = (struct rollout_gaps){.ports = fault == PORT, .others = fault == CERTIFICATE};
	if (fault == NO_STATE || fault == OWN_FILE || fault == OTHER_NAME) {
		n->stored = NULL;
		n->history_size = 0;
	}
}

static bool is_listed(const struct rollout *r, int node)
{
	struct rollout_outsider o;
	struct rollout_node n;

	for (size_t cursor = 0; rollout_next_node(r, &cursor, &n);)
		if (atoi(n.node + 1) == node && n.reason[0] &&
			(n.state == ROLLOUT_STATE_BEHIND ? n.is_stuck : rollout_has_gaps(&n.gaps)))
			return true;
	for (size_t cursor = 0; rollout_next_outsider(r, NULL, &cursor, &o);)
		if (atoi(o.node + 1) == node)
			return true;
	return false;
}

Test(standing, every_node_lists_the_faulty_nodes_and_they_yield_while_a_current_one_lives)
{
	for (uint64_t seed = 0; seed < SEEDS; seed++) {
		struct sim *s = sim_new(seed, 2 + (int)(seed % 4));
		enum fault faults[SIM_NODES_MAX] = {NONE};
		const struct sim_apply *newest;
		bool has_candidate = false;

		commit(s);
		for (int i = 1; i < s->n_nodes; i++)
			sim_crash(s, i);
		newest = commit(s);
		for (int i = 1; i < s->n_nodes; i++) {
			faults[i] = (enum fault)prng_below(&s->random, FAULTS);
			set_fault(&s->nodes[i], faults[i], newest);
			sim_start(s, i);
		}
		sim_run(s, 8000);
		for (int i = 0; i < s->n_nodes; i++) {
			cr_assert_eq(yields(s, i), faults[i] != NONE, "seed %lu: node %d", seed, i);
			for (int k = 0; k < s->n_nodes; k++)
				cr_assert_eq(is_listed(s->nodes[k].rollout, i), faults[i] != NONE,
					"seed %lu: node %d, seen by %d", seed, i, k);
		}
		sim_crash(s, 0);
		sim_run(s, 2000);
		for (int i = 1; i < s->n_nodes; i++)
			has_candidate |= !yields(s, i);
		cr_assert(has_candidate, "seed %lu: all remaining nodes yield", seed);
		sim_free(s);
	}
}

Test(standing, the_newest_revision_counts_before_ports)
{
	struct sim *s = sim_new(1, 3);
	const struct sim_apply *newest;

	commit(s);
	sim_crash(s, 1);
	sim_crash(s, 2);
	newest = commit(s);
	set_fault(&s->nodes[1], PORT, newest);
	set_fault(&s->nodes[2], UNLOADABLE, newest);
	sim_start(s, 1);
	sim_start(s, 2);
	sim_run(s, 8000);
	cr_expect_eq(rollout_rank(s->nodes[1].rollout, sim_id(1)), ROLLOUT_RANK_INCOMPLETE);
	sim_crash(s, 0);
	sim_run(s, 2000);
	cr_expect_eq(rollout_rank(s->nodes[1].rollout, sim_id(1)), ROLLOUT_RANK_TOP);
	cr_expect_eq(rollout_rank(s->nodes[2].rollout, sim_id(2)), ROLLOUT_RANK_OUTDATED);
	sim_free(s);
}

Test(standing, a_trial_does_not_make_the_waiting_owner_yield)
{
	for (uint64_t seed = 0; seed < SEEDS; seed++) {
		struct sim *s = sim_new(seed, 3);
		const struct sim_apply *a;

		s->nodes[0].holds_vip = true;
		if (seed % 2)
			commit(s);
		a = sim_apply(s, 1, (struct sim_content){.breaks_on = seed % 3 ? 0 : 4});
		for (unsigned after = 0; !a->has_commit && after < 40; after += a->is_over) {
			cr_assert(!yields(s, 0), "seed %lu", seed);
			sim_run(s, SIM_STEP_MS);
		}
		sim_free(s);
	}
}

Test(standing, a_revision_that_cannot_be_verified_does_not_change_the_next_number)
{
	struct sim *s = sim_new(1, 2);

	commit(s);
	sim_crash(s, 1);
	commit(s);
	s->nodes[1].lacks_admin_key = true;
	sim_start(s, 1);
	sim_run(s, 3000);
	cr_assert_eq(rollout_announced(s->nodes[1].rollout, "web").number, 2);
	cr_assert_eq(rollout_newest(s->nodes[1].rollout, "web").number, 1);
	s->nodes[1].lacks_admin_key = false;
	sim_set_keys(s, 1);
	sim_run(s, 3000);
	cr_assert(!yields(s, 1) && !is_listed(s->nodes[0].rollout, 1));
	sim_free(s);
}

Test(standing, a_trial_that_an_upgrade_has_interrupted_does_not_make_the_owner_yield)
{
	struct sim *s = sim_new(1, 2);
	const struct sim_apply *a;

	s->nodes[0].holds_vip = true;
	commit(s);
	a = sim_apply(s, 0, (struct sim_content){.breaks_on = 1});
	while (s->nodes[1].running != a)
		sim_run(s, SIM_STEP_MS);
	rollout_set_paused(s->nodes[1].rollout, true);
	sim_run(s, 20000);
	cr_assert(s->nodes[1].running == a && s->nodes[0].running != a && !a->has_commit);
	cr_assert(!yields(s, 0));
	sim_free(s);
}
