/* Test requests. Clients cannot influence their result, so one visitor is enough to find a fault. A
 * server's result means something only beside that of a sibling, the witness. */
#include "outlier/internal.h"

enum {
	TESTED_MAX = 32, /* limits the sockets that tests use when a whole backend fails */
	FIRST_TEST_MS = 250,
	RETEST_MS = 4000,
	FAILED_RETEST_MS = 1000,
	WITNESS_GAP_MS = 10000, /* once an ejection has done all that it can */
	RECENT_MS = 5000,
	IGNORED_MS = 2000, /* the wait of a test request that confirms a silence */
	HUNG_MS = 5000,	   /* and of one that allows bound clients to move */
};

void outlier_test_after(struct outlier_group *g, struct outlier_server *s, struct mono after)
{
	if (!g->may_test || s->testing_since.us != 0 || mono_reached(s->test.started, after))
		return;
	s->testing_since = g->now;
	g->n_tested++;
	g->hooks->test(g, s);
}

void outlier_tested(struct outlier_server *s, enum outlier_result result, struct mono now)
{
	s->test = (struct outlier_test){
		result, s->testing_since, mono_diff_us(s->testing_since, now) / 1000, false};
	s->testing_since = (struct mono){0};
	if (result == OUTLIER_TEST_FAILED) {
		s->failing_since = s->failing_since.us ? s->failing_since : now;
		s->silence = (struct outlier_wait){0};
		s->tests_failed++;
	} else if (result == OUTLIER_TEST_TIMED_OUT) {
		s->silence.has_lost = s->silence.since.us != 0;
	} else {
		outlier_note_success(s);
	}
}

void outlier_host_passed(struct outlier_server *s, struct mono now)
{
	s->useful_at = now;
}

/* --- the witness --- */

static bool is_trusted(const struct outlier_group *g, const struct outlier_server *s)
{
	return s->failing_since.us == 0 && !s->silence.has_lost &&
	       !has_lasted(g, s->testing_since, IGNORED_MS);
}

/* A good witness stays, because a new one would have to be tested first. */
static uint64_t rank_of(const struct outlier_group *g, const struct outlier_server *s)
{
	return (uint64_t)is_trusted(g, s) << 63 | (uint64_t)(s == g->witness) << 62 |
	       s->served_at.us;
}

void outlier_choose_witness(struct outlier_group *g)
{
	struct outlier_server *best = NULL;

	g->n_tested = 0;
	for (size_t i = 0; i < g->n; i++) {
		struct outlier_server *s = g->servers[i];

		g->n_tested += s->testing_since.us != 0 || s->tests_failed > 0;
		if (is_working(s) && (!best || rank_of(g, s) > rank_of(g, best)))
			best = s;
	}
	g->witness = best;
}

/* Has a sibling tested like outlier_test_after(), and returns the latest result, which may be older. */
static struct outlier_test ask_witness(
	struct outlier_group *g, const struct outlier_server *s, struct mono after)
{
	if (g->witness && g->witness != s) {
		outlier_test_after(g, g->witness, after);
		if (is_trusted(g, g->witness) || !g->has_partner)
			return g->witness->test;
	}
	/* Asking on after a failed test starts no new one, but gets the partner replaced. */
	if (!mono_reached(g->partner.test.started, after) ||
		g->partner.test.result != OUTLIER_TEST_PASSED)
		g->partner.test_after = later(after, g->partner.test_after);
	return g->partner.test;
}

/* --- the server's own tests --- */

/* Delay alone is no reason for a test, until it has lasted for SILENCE_MS. */
static bool needs_test(const struct outlier_group *g, const struct outlier_server *s)
{
	if (s->is_confirmed || has_lasted(g, s->silence.since, SILENCE_MS))
		return true;
	return has_siblings(g) &&
	       ((s->silence.has_lost && has_lasted(g, s->silence.since, FIRST_TEST_MS)) ||
		       has_lasted(g, s->failing_since, FIRST_TEST_MS));
}

/* Tests are frequent only while their result can soon decide something. */
static uint64_t gap_ms(const struct outlier_group *g, const struct outlier_server *s)
{
	if (s->is_confirmed)
		return FAILED_RETEST_MS;
	if (s->tests_failed == 0 || has_lasted(g, s->failing_since, ERRORS_MS + RETEST_MS))
		return RETEST_MS;
	return s->tests_failed > TESTS ? FAILED_RETEST_MS : OUTLIER_STEP_MS;
}

/* Returns for how long a silent server has had a test request. */
static uint64_t ignored_ms(const struct outlier_group *g, const struct outlier_server *s)
{
	bool has_timed_out =
		s->test.result == OUTLIER_TEST_TIMED_OUT &&
		mono_reached(mono_add_ms(s->test.started, s->test.took_ms), s->silence.since);
	struct mono since = has_timed_out ? s->test.started : s->testing_since;

	return s->silence.since.us && since.us ? ms_since(g, later(since, s->silence.since)) : 0;
}

/* Tests whether the server serves nobody. Both ways need a test request, because its clients may only
 * be using long polls, or a page that fails everywhere. */
static bool is_dead(const struct outlier_group *g, const struct outlier_server *s)
{
	if (is_within(g, s->useful_at, ERRORS_MS))
		return false;
	if (s->tests_failed >= TESTS && s->test.result == OUTLIER_TEST_FAILED &&
		mono_reached(s->test.started, mono_add_ms(s->failing_since, ERRORS_MS)))
		return true;
	return has_lasted(g, s->silence.since, SILENCE_MS) && ignored_ms(g, s) >= HUNG_MS;
}

/* The fault may be that of one virtual host, while the visitors of the others are idle. */
static void test_other_hosts(struct outlier_group *g, struct outlier_server *s)
{
	if (!g->hooks->test_other_hosts || !has_siblings(g) || !has_bound_clients(g) ||
		s->status.serves_nobody || is_within(g, s->hosts_tested_at, RETEST_MS) ||
		(s->tests_failed < TESTS && ignored_ms(g, s) < IGNORED_MS))
		return;
	s->hosts_tested_at = g->now;
	g->hooks->test_other_hosts(g, s);
}

static void compare_with_witness(struct outlier_group *g, struct outlier_server *s)
{
	bool is_settled = !is_in_service(s) && s->is_confirmed &&
			  s->status.serves_nobody == (s->dead_since.us != 0);
	struct mono since =
		later(s->tests_failed > 0 ? s->failing_since : s->silence.since, s->dead_since);
	struct outlier_test w = ask_witness(
		g, s, later(since, ms_before(g->now, is_settled ? WITNESS_GAP_MS : RETEST_MS)));
	struct mono ended = mono_add_ms(w.started, w.took_ms);

	step_within(g, CLOSE_WATCH_MS);
	if (w.result == OUTLIER_UNTESTED || !mono_reached(w.started, since) ||
		!is_within(g, ended, RECENT_MS))
		return;
	if (w.result != OUTLIER_TEST_PASSED) {
		s->is_confirmed = false;
		return;
	}
	s->witness_ms = w.took_ms;
	/* A further failure after the witness has passed rules out a fault of all servers that has
	 * just ended. */
	s->is_confirmed |=
		(s->tests_failed >= TESTS && mono_reached(s->test.started, ended)) ||
		(ignored_ms(g, s) >= IGNORED_MS && ignored_ms(g, s) >= FACTOR * w.took_ms);
	/* Local servers in service come before another node's. */
	s->has_refuge = !w.is_remote || g->in_service == (size_t)is_in_service(s);
}

void outlier_tests_step(struct outlier_group *g, struct outlier_server *s)
{
	if (!g->may_test) {
		s->is_confirmed = false;
		s->dead_since = (struct mono){0};
		return;
	}
	if (needs_test(g, s) &&
		(g->n_tested < TESTED_MAX || s->tests_failed > 0 || s->is_confirmed))
		outlier_test_after(g, s, ms_before(g->now, gap_ms(g, s)));
	test_other_hosts(g, s);
	if (!is_dead(g, s) && !(s->is_confirmed && s->status.serves_nobody))
		s->dead_since = (struct mono){0};
	else if (s->dead_since.us == 0 && is_dead(g, s))
		s->dead_since = g->now;
	s->has_refuge = false;
	/* Where all clients are bound to this node, the partner matters only once they may move. */
	if (has_siblings(g) && (g->n > 1 || g->spreads || s->dead_since.us != 0) &&
		(s->is_confirmed || s->tests_failed > 0 || ignored_ms(g, s) >= IGNORED_MS / 2))
		compare_with_witness(g, s);
	if (s->is_confirmed)
		g->troubled_at = g->now;
}
