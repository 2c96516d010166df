/* Seeded schedules of applies and faults, with and without a member that replays and forges pages.
 * simulation.c checks every load on the way. AEGISLB_SEEDS sets the number of seeds. */
#include "simulation.h"

#include <criterion/criterion.h>
#include <sodium.h>
#include <stdlib.h>

enum { ACTIONS = 40, CAPTURES_MAX = 512 };

static struct {
	uint8_t bytes[ROLLOUT_RECORD_MAX];
	size_t size;
	enum rollout_page page;
} captures[CAPTURES_MAX];
static size_t n_captures;

static uint64_t seeds(void)
{
	const char *text = getenv("AEGISLB_SEEDS");

	return text ? strtoull(text, NULL, 10) : 25;
}

static unsigned below(struct sim *s, size_t n)
{
	return (unsigned)prng_below(&s->random, n);
}

static void act(struct sim *s)
{
	int node = (int)below(s, (size_t)s->n_nodes);
	uint32_t any = 1U << below(s, (size_t)s->n_nodes);
	unsigned action = below(s, 12);
	struct sim_apply *a;

	if (action < 5) {
		a = sim_apply(s, node,
			(struct sim_content){.breaks_on = below(s, 5) == 0 ? any : 0,
				.refused_by = below(s, 6) == 0 ? ~0U : 0,
				.is_dry_run = below(s, 10) == 0,
				.is_forced = below(s, 10) == 0,
				.is_encrypted = below(s, 2)});
		if (a && below(s, 6) == 0)
			a->permits_left = below(s, 4);
	} else if (action == 5) {
		sim_crash(s, node);
	} else if (action < 9) {
		sim_start(s, node);
		s->nodes[node].holds_vip = below(s, 3) == 0;
	} else {
		s->nodes[node].side = action == 9;
	}
}

/* Sends a page that any node has ever published under any node's name, sometimes altered, and then perhaps
 * any revision. */
static void attack(struct sim *s)
{
	struct sim_node *victim = &s->nodes[below(s, (size_t)s->n_nodes)];
	int origin = (int)below(s, (size_t)s->n_nodes);
	enum rollout_page page = below(s, 2);
	const struct sim_page *p = &s->nodes[origin].pages[page];
	size_t i = n_captures < CAPTURES_MAX ? n_captures++ : below(s, CAPTURES_MAX);
	uint8_t bytes[ROLLOUT_RECORD_MAX];

	memcpy(captures[i].bytes, p->bytes, p->size);
	captures[i].size = p->size;
	captures[i].page = page;
	i = below(s, n_captures);
	if (!victim->rollout || victim->index == origin || captures[i].size == 0 || below(s, 4) > 0)
		return;
	memcpy(bytes, captures[i].bytes, captures[i].size);
	if (below(s, 3) == 0)
		bytes[below(s, captures[i].size)] ^= (uint8_t)(1U << below(s, 3));
	rollout_on_page(victim->rollout, sim_id(origin), captures[i].page,
		span_of(bytes, captures[i].size));
	if (s->n_applies > 0 && below(s, 8) == 0)
		rollout_fetched(victim->rollout, span_of("not a revision", 14));
}

static void heal(struct sim *s)
{
	for (int i = 0; i < s->n_nodes; i++) {
		s->nodes[i].side = 0;
		memset(s->nodes[i].seen, 0xff, sizeof(s->nodes[i].seen));
		sim_start(s, i);
	}
	for (size_t i = 0; i < s->n_applies; i++)
		sim_finish(s, &s->applies[i]);
	sim_run(s, 15000);
}

static bool is_known(const struct sim_apply *head, const struct sim_apply *a)
{
	for (size_t i = 0; i < head->bytes.header.known.n; i++)
		if (memcmp(head->bytes.header.known.ids[i], a->ref.id, ROLLOUT_ID_BYTES) == 0)
			return true;
	return a == head;
}

/* Beyond the limit, a lost edit is covered by the report of newer ones. */
static bool is_reported(const struct sim_node *n, const struct sim_apply *a)
{
	const struct rollout_index *index = rollout_history(n->rollout, "web");
	size_t newer = 0;

	for (const struct rollout_entry *e = index->entries; e < index->entries + index->n_entries;
		e++) {
		if (e->is_reported && rollout_ref_eq(&e->commit.ref, &a->ref))
			return true;
		newer += e->is_reported && rollout_ref_compare(&e->commit.ref, &a->ref) > 0;
	}
	return newer == ROLLOUT_LOST_MAX;
}

/* Returns the number of lost edits. A member that forges confirmations can make an apply look successful. */
static unsigned assert_converged(struct sim *s, bool trusts_results)
{
	const struct sim_apply *head = s->nodes[0].running;
	unsigned lost = 0;

	for (const struct sim_node *n = s->nodes; n < s->nodes + s->n_nodes; n++)
		cr_assert(n->running == head && n->stored == head && !rollout_is_behind(n->rollout),
			"seed %lu: node %d differs", s->seed, n->index);
	for (int i = 0; i < s->n_nodes; i++)
		cr_assert(rollout_rank(s->nodes[i].rollout, sim_id(i)) == ROLLOUT_RANK_TOP,
			"seed %lu: node %d yields although it is current", s->seed, i);
	cr_assert(!head || head->result == ROLLOUT_ACTIVE || head->result == ROLLOUT_INCOMPLETE ||
			  head->result == ROLLOUT_PENDING,
		"seed %lu: a revision that failed is active:\n%s", s->seed, head->messages);
	for (const struct sim_apply *a = s->applies;
		trusts_results && a < s->applies + s->n_applies; a++) {
		if (a->result != ROLLOUT_ACTIVE)
			continue;
		cr_assert(head && a->bytes.content.refused_by == 0, "seed %lu", s->seed);
		lost += !is_known(head, a);
		for (const struct sim_node *n = s->nodes; n < s->nodes + s->n_nodes; n++)
			cr_assert(is_known(head, a) || is_reported(n, a),
				"seed %lu: node %d does not report lost revision %u", s->seed,
				n->index, a->ref.number);
	}
	return lost;
}

static void run_schedules(bool has_attacker)
{
	unsigned results[ROLLOUT_INCOMPLETE + 1] = {0}, lost = 0;

	for (uint64_t seed = 0; seed < seeds(); seed++) {
		struct sim *s = sim_new(seed, 2 + (int)(seed % 4));

		n_captures = 0;
		for (unsigned i = 0; i < ACTIONS; i++) {
			act(s);
			for (unsigned steps = below(s, below(s, 3) ? 40 : 160); steps > 0;
				steps--) {
				if (has_attacker)
					attack(s);
				sim_run(s, SIM_STEP_MS);
			}
		}
		heal(s);
		lost += assert_converged(s, !has_attacker);
		for (size_t i = 0; i < s->n_applies; i++)
			results[s->applies[i].result]++;
		cr_assert_eq(sim_finish(s, sim_apply(s, 0, (struct sim_content){0})),
			ROLLOUT_ACTIVE, "seed %lu", seed);
		sim_free(s);
	}
	for (enum rollout_result r = ROLLOUT_PENDING; seeds() >= 25 && r <= ROLLOUT_ABANDONED; r++)
		cr_assert(results[r] > 0, "no apply ended as %s", rollout_result_name(r));
	cr_assert(has_attacker || seeds() < 25 || lost > 0, "no schedule lost an edit");
}

Test(convergence, all_nodes_end_on_one_committed_revision_and_report_lost_edits)
{
	run_schedules(false);
}

Test(convergence, replayed_and_altered_pages_never_make_a_node_run_a_revision)
{
	run_schedules(true);
}
