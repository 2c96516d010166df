/* Test requests. A suspect's result means something only beside that of a sibling, the witness. */
#include "outlier/internal.h"

enum { STUCK_MS = 2000, DISTRUST_MS = 5000 };

void outlier_test_after(struct outlier_group *g, struct outlier_server *s, struct mono after)
{
	if (!g->may_test || s->testing_since.us != 0 || mono_reached(s->test.started, after))
		return;
	s->testing_since = g->now;
	g->hooks->test(g, s);
}

void outlier_tested(struct outlier_server *s, enum outlier_result result, struct mono now)
{
	uint64_t took_ms = mono_diff_us(s->testing_since, now) / 1000;
	/* An application may fail the test request everywhere. Any response then ends a silence. */
	bool has_passed = s->status.cause == OUTLIER_ERRORS
				  ? result == OUTLIER_TEST_PASSED
				  : result != OUTLIER_UNTESTED && took_ms < s->ejection.prompt_ms;

	s->test = (struct outlier_test){result, s->testing_since, took_ms};
	s->testing_since = (struct mono){0};
	s->tests_passed = has_passed ? s->tests_passed + 1 : 0;
	s->tests_failed = result == OUTLIER_TEST_FAILED ? s->tests_failed + 1 : 0;
}

static bool is_trusted(const struct outlier_group *g, const struct outlier_server *s)
{
	if (s->testing_since.us != 0 && ms_since(g, s->testing_since) >= STUCK_MS)
		return false;
	return s->test.result == OUTLIER_TEST_PASSED || !is_within(g, s->test.started, DISTRUST_MS);
}

/* A good witness stays, because a new one would have to be tested first. */
static uint64_t rank_of(const struct outlier_group *g, const struct outlier_server *s)
{
	return (uint64_t)is_trusted(g, s) << 63 | (uint64_t)(s == g->witness) << 62 |
	       s->traffic.served_at.us;
}

void outlier_choose_witness(struct outlier_group *g)
{
	struct outlier_server *best = NULL;

	for (size_t i = 0; i < g->n; i++) {
		struct outlier_server *s = g->servers[i];

		if (s->status.state == OUTLIER_IN_SERVICE && s->suspicion.since.us == 0 &&
			(!best || rank_of(g, s) > rank_of(g, best)))
			best = s;
	}
	g->witness = best;
}

struct outlier_test outlier_ask_witness(struct outlier_group *g, struct mono after)
{
	struct outlier_server *s = g->witness;

	if (s && s->status.state == OUTLIER_IN_SERVICE && s->suspicion.since.us == 0) {
		outlier_test_after(g, s, after);
		if (is_trusted(g, s) || !g->has_partner)
			return s->test;
	}
	if (!mono_reached(g->partner.test.started, after))
		g->partner.test_after.us = at_least(after.us, g->partner.test_after.us);
	return g->partner.test;
}
