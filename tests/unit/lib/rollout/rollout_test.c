/* Applies on a simulated cluster, one situation at a time. */
#include "simulation.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static struct sim *s;
static const struct sim_content good;

static void release(void)
{
	if (s)
		sim_free(s);
}

TestSuite(rollout, .fini = release);

static struct sim_apply *commit(int node)
{
	struct sim_apply *a = sim_apply(s, node, good);

	cr_assert_eq(sim_finish(s, a), ROLLOUT_ACTIVE, "%s", a->messages);
	sim_run(s, 1000);
	return a;
}

static void assert_all_run(const struct sim_apply *a)
{
	for (int i = 0; i < s->n_nodes; i++)
		cr_assert(
			!s->nodes[i].name || (s->nodes[i].running == a && s->nodes[i].stored == a),
			"node %d", i);
}

#define assert_says(a, text) cr_assert(strstr((a)->messages, text), "%s", (a)->messages)

static void run_until_tried(const struct sim_apply *a, int node)
{
	while (s->nodes[node].running != a) {
		cr_assert(!a->is_over);
		sim_run(s, SIM_STEP_MS);
	}
}

Test(rollout, success_means_that_every_node_has_stored_the_revision)
{
	struct sim_apply *a;

	s = sim_new(1, 3);
	a = sim_apply(s, 0, good);
	cr_assert_eq(sim_finish(s, a), ROLLOUT_ACTIVE);
	assert_all_run(a);
	assert_says(a, "Checked on n0, n1, n2\n");
	assert_says(a, "Revision 1 of web is active on 3 nodes.");
}

Test(rollout, the_vip_owner_tries_last_and_never_loads_a_revision_that_failed_elsewhere)
{
	struct sim_apply *a, *broken;

	s = sim_new(2, 3);
	s->nodes[1].holds_vip = true;
	a = commit(1);
	cr_assert(a->tried_at_ms[1] > a->tried_at_ms[0] && a->tried_at_ms[1] > a->tried_at_ms[2]);
	broken = sim_apply(s, 1, (struct sim_content){.breaks_on = 4});
	cr_assert_eq(sim_finish(s, broken), ROLLOUT_ROLLED_BACK);
	assert_says(broken, "n2: host broke\nRolled back to revision 1.");
	cr_assert_eq(broken->tried_at_ms[1], 0);
	assert_all_run(a);
	cr_assert_eq(commit(0)->ref.number, 2);
}

Test(rollout, an_apply_succeeds_with_more_nodes_than_one_permit_has_tickets)
{
	s = sim_new(3, PERMIT_TICKETS_MAX + 3);
	assert_all_run(commit(5));
}

Test(rollout, no_node_changes_if_one_node_refuses_the_revision)
{
	struct rollout_failure failure;
	struct sim_apply *a;

	s = sim_new(4, 3);
	a = sim_apply(s, 0, (struct sim_content){.refused_by = 1 | 4});
	cr_assert_eq(sim_finish(s, a), ROLLOUT_REFUSED);
	cr_assert_str_eq(a->messages,
		"n0, n2: web.conf:3: secret mistake\nn0, n2: web.conf:4: another\n"
		"Refused. Nothing changed.\n");
	cr_assert_eq(a->n_tickets, 0);
	sim_run(s, 1000);
	cr_assert(rollout_last_failure(s->nodes[1].rollout, "web", &failure));
	cr_assert_str_eq(failure.reason, "n0: web.conf:3: secret mistake");
	commit(1);
	cr_assert(!rollout_last_failure(s->nodes[1].rollout, "web", &failure));
}

Test(rollout, a_dry_run_asks_for_no_permit_and_a_forced_revision_is_not_watched)
{
	s = sim_new(5, 2);
	cr_assert_eq(sim_finish(s, sim_apply(s, 0, (struct sim_content){.is_dry_run = true})),
		ROLLOUT_VALID);
	assert_all_run(NULL);
	cr_assert_eq(
		sim_finish(s,
			sim_apply(s, 0, (struct sim_content){.breaks_on = 3, .is_forced = true})),
		ROLLOUT_ACTIVE);
}

Test(rollout, a_node_that_does_not_use_the_configuration_can_apply_and_read_encrypted_reasons)
{
	struct sim_apply *a;

	s = sim_new(6, 3);
	sim_crash(s, 0);
	s->nodes[0].name = NULL;
	sim_start(s, 0);
	sim_run(s, 6000);
	assert_all_run(commit(0));
	a = sim_apply(s, 0, (struct sim_content){.refused_by = 2, .is_encrypted = true});
	while (!a->is_over) {
		sim_run(s, SIM_STEP_MS);
		for (int i = 0; i < 3 * SIM_PAGES; i++) {
			const struct sim_page *p = &s->nodes[i / SIM_PAGES].pages[i % SIM_PAGES];

			for (size_t at = 0; at + 6 <= p->size; at++)
				cr_assert(memcmp(p->bytes + at, "secret", 6) != 0);
		}
	}
	assert_says(a, "n1: web.conf:3: secret mistake");
}

Test(rollout, a_client_that_dies_at_any_point_before_the_commit_changes_nothing)
{
	struct sim_apply *first;

	s = sim_new(7, 3);
	first = commit(0);
	for (unsigned permits = 0; permits <= 2; permits++) {
		struct sim_apply *a = sim_apply(s, 0, good);

		a->permits_left = permits;
		cr_assert_eq(sim_finish(s, a), ROLLOUT_ABANDONED);
		assert_all_run(first);
	}
}

Test(rollout, the_nodes_roll_back_by_themselves_if_the_applying_node_crashes)
{
	struct rollout_failure failure;
	struct sim_apply *first;

	s = sim_new(8, 3);
	first = commit(0);
	run_until_tried(sim_apply(s, 0, good), 2);
	sim_crash(s, 0);
	sim_run(s, ROLLOUT_GRACE_MS + 2000);
	cr_assert(s->nodes[1].running == first && s->nodes[2].running == first);
	cr_assert(rollout_last_failure(s->nodes[2].rollout, "web", &failure));
	cr_assert_eq(failure.result, ROLLOUT_ABANDONED);
}

Test(rollout, a_node_that_crashes_in_its_trial_causes_a_rollback)
{
	struct sim_apply *a;

	s = sim_new(9, 3);
	run_until_tried(a = sim_apply(s, 0, good), 2);
	sim_crash(s, 2);
	cr_assert_eq(sim_finish(s, a), ROLLOUT_ROLLED_BACK);
	assert_says(a, "n2: stopped responding during its trial");
}

Test(rollout, a_short_loss_of_contact_does_not_skip_a_nodes_check)
{
	struct sim_apply *a;

	s = sim_new(10, 2);
	s->nodes[1].side = 1;
	a = sim_apply(s, 0, (struct sim_content){.refused_by = 2});
	sim_run(s, ROLLOUT_GRACE_MS / 2);
	s->nodes[1].side = 0;
	cr_assert_eq(sim_finish(s, a), ROLLOUT_REFUSED);
}

Test(rollout, one_of_two_simultaneous_applies_wins)
{
	for (uint64_t seed = 0; seed < 20; seed++) {
		struct sim_apply *a, *b;

		s = sim_new(seed, 3);
		a = sim_apply(s, 0, good);
		sim_run(s, (unsigned)seed * SIM_STEP_MS);
		b = sim_apply(s, 2, good);
		sim_finish(s, a);
		sim_finish(s, b);
		cr_assert_eq(a->result + b->result, ROLLOUT_ACTIVE + ROLLOUT_CONFLICT, "%s\n%s",
			a->messages, b->messages);
		assert_all_run(a->result == ROLLOUT_ACTIVE ? a : b);
		sim_free(s);
	}
	s = NULL;
}

Test(rollout, a_node_that_was_down_fetches_the_ten_newest_revisions)
{
	const struct rollout_index *index;
	struct sim_apply *last = NULL;

	s = sim_new(11, 3);
	commit(0);
	sim_crash(s, 2);
	for (int i = 0; i < ROLLOUT_KNOWN_MAX + 5; i++)
		last = commit(i % 2);
	assert_says(last, "n2: down, so not checked");
	sim_start(s, 2);
	sim_run(s, 8000);
	assert_all_run(last);
	index = rollout_history(s->nodes[2].rollout, "web");
	cr_assert_eq(index->n_entries, ROLLOUT_KEPT_MAX);
	for (uint32_t i = 0; i < ROLLOUT_KEPT_MAX; i++)
		cr_assert(index->entries[i].commit.ref.number == last->ref.number - i &&
			  !index->entries[i].is_lost);
}

Test(rollout, a_node_that_cannot_load_the_newest_revision_is_behind_until_it_can)
{
	struct sim_apply *first, *second;
	struct rollout_node node;
	size_t cursor = 1;

	s = sim_new(12, 2);
	first = commit(0);
	sim_crash(s, 1);
	s->nodes[1].cannot_load = second = commit(0);
	sim_start(s, 1);
	sim_run(s, 3000);
	cr_assert(s->nodes[1].running == first && rollout_is_behind(s->nodes[1].rollout));
	cr_assert(rollout_next_node(s->nodes[0].rollout, &cursor, &node));
	cr_assert(node.state == ROLLOUT_STATE_BEHIND && strstr(node.reason, "web.conf:3"));
	cr_assert_eq(sim_finish(s, sim_apply(s, 0, (struct sim_content){.breaks_on = 2})),
		ROLLOUT_ROLLED_BACK);
	cr_assert_eq(s->nodes[1].running, first);
	s->nodes[1].cannot_load = NULL;
	sim_run(s, ROLLOUT_RETRY_MS + 2000);
	assert_all_run(second);
	cr_assert(!rollout_is_behind(s->nodes[1].rollout));
}

Test(rollout, a_save_that_fails_on_a_full_disk_is_reported_and_retried)
{
	struct sim_apply *a;

	s = sim_new(13, 2);
	s->nodes[1].is_disk_full = true;
	assert_says(a = commit(0), "n1: cannot write to the state directory");
	cr_assert(rollout_is_unsaved(s->nodes[1].rollout));
	s->nodes[1].is_disk_full = false;
	sim_run(s, ROLLOUT_RETRY_MS + 2000);
	assert_all_run(a);
}

Test(rollout, an_edit_that_a_partition_loses_is_reported_everywhere_until_the_next_apply)
{
	struct sim_apply *lost, *winner;

	s = sim_new(14, 3);
	commit(0);
	s->nodes[2].side = 1;
	lost = commit(2);
	commit(0);
	winner = commit(1);
	s->nodes[2].side = 0;
	sim_run(s, 5000);
	assert_all_run(winner);
	for (int round = 0; round < 2; round++) {
		for (int i = 0; i < 3; i++) {
			const struct rollout_index *index =
				rollout_history(s->nodes[i].rollout, "web");

			cr_assert_eq(index->n_entries, 4 + (size_t)round);
			for (const struct rollout_entry *e = index->entries;
				e < index->entries + index->n_entries; e++) {
				cr_assert_eq(
					e->is_lost, rollout_ref_eq(&e->commit.ref, &lost->ref));
				cr_assert_eq(e->is_reported, e->is_lost && round == 0);
			}
		}
		commit(0);
	}
}

Test(rollout, a_damaged_history_keeps_the_revisions_before_the_damage)
{
	struct history h = {0};

	s = sim_new(15, 1);
	commit(0);
	commit(0);
	for (size_t at = 0; at < s->nodes[0].history_size; at += 7) {
		s->nodes[0].history[at] ^= 1;
		cr_assert(!history_decode(
			&h, "web", span_of(s->nodes[0].history, s->nodes[0].history_size)));
		cr_assert_lt(h.n, 2);
		history_release(&h);
		s->nodes[0].history[at] ^= 1;
	}
	s->nodes[0].history_size = 0;
	sim_crash(s, 0);
	sim_start(s, 0);
	sim_run(s, 1000);
	cr_assert_eq(commit(0)->ref.number, 3);
}
