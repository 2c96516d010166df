/* Test requests. Clients cannot influence their result, so one visitor is enough to find a fault. A
 * server's result means something only beside that of a sibling, the witness. */
#include "outlier/internal.h"

enum {
	TESTED_MAX = 32, /* limits the sockets that tests use when a whole backend fails */
	FIRST_TEST_MS = 250,
	FAILED_RETEST_MS = 1000,
	WITNESS_GAP_MS = 10000, /* once an ejection has done all that it can */
	WITNESS_FAULT_MS = 15000,
	PATH_GAP_MAX_MS = 60000,
	RECENT_MS = 5000,
	SERIES_MS = 6000, /* for the witness to confirm a fault of a server that still serves */
};

void outlier_test_after(struct outlier_group *g, struct outlier_server *s, struct mono after)
{
	if (!g->may_test || s->testing_since.us != 0 ||
		(s->test.page == id_of(&g->page) && mono_reached(s->test.started, after)))
		return;
	s->testing_since = g->now;
	s->untested_failures = 0;
	g->n_tested++;
	g->hooks->test(g, s);
}

static void end_series(struct outlier_server *s)
{
	s->tests_failed = s->tests_passed = 0;
	s->is_confirmed = s->is_excused = false;
}

/* Each move may cost sessions, so one lucky test brings nobody back. Nor does a server that is still as
 * slow as when they left. */
static bool keeps_visitors_away(struct outlier_server *s)
{
	bool is_slow =
		s->test.took_ms >= OUTLIER_LATE_MS && s->test.took_ms >= FACTOR * s->witness_ms;

	s->tests_passed = is_slow && s->status.cause != OUTLIER_ERRORS ? 0 : s->tests_passed + 1;
	return outlier_any_leave(&s->status.leavers) && s->tests_passed < TESTS;
}

void outlier_tested(const struct outlier_group *g, struct outlier_server *s,
	struct outlier_test test, struct mono now)
{
	s->test = test;
	s->test.started = s->testing_since;
	s->test.took_ms = mono_diff_us(s->testing_since, now) / 1000;
	s->test.page = id_of(&g->page);
	s->testing_since = (struct mono){0};
	if (test.result == OUTLIER_TEST_TIMED_OUT) {
		s->silence.has_lost = s->silence.since.us != 0;
		s->tests_passed = 0;
		return;
	}
	s->silence = (struct outlier_wait){0};
	s->maintenance_at = test.is_maintenance ? now : s->maintenance_at;
	/* Clients may still be giving up on a server that takes this long. */
	if (s->test.took_ms < HUNG_MS || s->stall.n_clients < OUTLIER_CLIENTS)
		s->stall = (struct outlier_stall){0};
	if (test.result != OUTLIER_TEST_FAILED) {
		s->failing_since = (struct mono){0};
		if (keeps_visitors_away(s))
			return;
		if (!is_root(&g->page) && !s->is_confirmed && outlier_page_matters(g, s))
			outlier_clear_page(g, s, now);
		end_series(s);
	} else if (!is_cleared(s, &g->page, now)) {
		s->failing_since = s->failing_since.us ? s->failing_since : now;
		s->is_excused &= s->tests_failed > 0;
		s->series_since = s->tests_failed++ > 0 ? s->series_since : s->test.started;
		s->tests_passed = 0;
	}
}

/* --- the witness --- */

static bool is_trusted(const struct outlier_group *g, const struct outlier_server *s)
{
	return s->failing_since.us == 0 && !s->silence.has_lost && !is_stalled(s) &&
	       !(s->test.result == OUTLIER_TEST_FAILED &&
		       is_within(g, s->test.started, FORGET_MS)) &&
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

		g->n_tested += s->testing_since.us != 0 || s->tests_failed > 0 || s->is_confirmed;
		if (is_working(s) && (!best || rank_of(g, s) > rank_of(g, best)))
			best = s;
	}
	g->witness = best;
}

static bool is_about_page(const struct outlier_group *g, const struct outlier_test *t)
{
	return t->page == 0 ? is_root(&g->page) : t->page == id_of(&g->page);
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
		g->partner.test.result != OUTLIER_TEST_PASSED ||
		!is_about_page(g, &g->partner.test))
		g->partner.test_after = later(after, g->partner.test_after);
	return g->partner.test;
}

/* --- the server's own tests --- */

/* Delay alone is no reason for a test, until it has lasted for SILENCE_MS. */
static bool needs_test(const struct outlier_group *g, const struct outlier_server *s)
{
	if (s->is_confirmed || has_lasted(g, s->silence.since, SILENCE_MS))
		return true;
	if (!has_siblings(g) || is_cleared(s, &s->root, g->now))
		return false;
	return (s->silence.has_lost && has_lasted(g, s->silence.since, FIRST_TEST_MS)) ||
	       (is_stalled(s) && has_lasted(g, s->stall.wait.active_at, FIRST_TEST_MS)) ||
	       s->tests_failed > 0 || s->failed_at.us > s->test.started.us;
}

static bool has_left_for_path(const struct outlier_group *g, const struct outlier_server *s)
{
	return !is_root(&g->page) && outlier_any_leave(&s->status.leavers);
}

/* Tests are frequent only while their result can soon decide something. */
static uint64_t gap_ms(const struct outlier_group *g, const struct outlier_server *s)
{
	/* A path may have side effects, even while it fails. */
	if (has_left_for_path(g, s) && s->tests_passed == 0)
		return at_most(RETEST_MS + ms_since(g, s->dead_since) / 4, PATH_GAP_MAX_MS);
	if (s->is_confirmed)
		return s->tests_passed > 0 ? FAILED_RETEST_MS / 2 : FAILED_RETEST_MS;
	if (s->tests_failed == 0 && outlier_choose_page(g, s) != &s->root)
		return FAILED_RETEST_MS;
	if (s->tests_failed == 0)
		return s->untested_failures >= TESTS ? RETEST_MS / 2 : RETEST_MS;
	if (s->is_excused || has_lasted(g, s->series_since, MAINTENANCE_MS + RETEST_MS))
		return RETEST_MS;
	return s->tests_failed > TESTS ? FAILED_RETEST_MS : OUTLIER_STEP_MS;
}

static void send_own_test(struct outlier_group *g, struct outlier_server *s)
{
	if (!needs_test(g, s))
		return;
	step_within(g, WATCH_MS);
	if (s->testing_since.us != 0 || is_within(g, s->test.started, gap_ms(g, s)) ||
		(g->n_tested >= TESTED_MAX && s->tests_failed == 0 && !s->is_confirmed))
		return;
	if (g->n_tested == 0)
		g->page = *outlier_choose_page(g, s);
	outlier_test_after(g, s, g->now);
}

/* A page that fails everywhere must not keep the tests from other pages, unless nothing else works. A
 * series for "/" outlasts a witness that fails too, because a third server may pass. */
static void drop_fruitless_series(struct outlier_group *g, struct outlier_server *s)
{
	bool is_over =
		!is_within(g, s->failed_at, FORGET_MS) || !is_within(g, s->series_since, SERIES_MS);
	bool is_unwanted = !outlier_page_matters(g, s) && !has_left_for_path(g, s);

	if (s->tests_failed == 0 || s->testing_since.us != 0 || (s->is_confirmed && !is_unwanted) ||
		!(is_root(&g->page) ? is_over && has_served_in_series(s)
				    : is_over || s->is_excused))
		return;
	end_series(s);
	outlier_clear_page(g, s, g->now);
}

uint64_t outlier_ignored_ms(const struct outlier_group *g, const struct outlier_server *s)
{
	struct mono waits_since = wait_of(s)->since;
	bool has_timed_out =
		s->test.result == OUTLIER_TEST_TIMED_OUT &&
		mono_reached(mono_add_ms(s->test.started, s->test.took_ms), waits_since);
	struct mono since = has_timed_out ? s->test.started : s->testing_since;

	return waits_since.us && since.us ? ms_since(g, later(since, waits_since)) : 0;
}

static void compare_with_witness(struct outlier_group *g, struct outlier_server *s)
{
	bool is_settled = !is_in_service(s) && s->is_confirmed && !s->is_excused &&
			  outlier_any_leave(&s->status.leavers) == (s->dead_since.us != 0);
	struct mono since =
		later(s->tests_failed > 0 ? s->series_since : wait_of(s)->since, s->dead_since);
	struct outlier_test w = ask_witness(
		g, s, later(since, ms_before(g->now, is_settled ? WITNESS_GAP_MS : RETEST_MS)));
	struct mono ended = mono_add_ms(w.started, w.took_ms);
	uint64_t ignored_ms = outlier_ignored_ms(g, s);

	step_within(g, CLOSE_WATCH_MS);
	if (w.result == OUTLIER_UNTESTED || !is_about_page(g, &w) ||
		!mono_reached(w.started, since) || !is_within(g, ended, RECENT_MS))
		return;
	s->excused_at = s->is_excused ? s->excused_at : g->now;
	s->is_excused = w.result != OUTLIER_TEST_PASSED ||
			(!is_root(&g->page) && !outlier_status_fits(g, s, w.status));
	if (s->is_excused) {
		/* A stray error of the witness must not send visitors back. */
		s->is_confirmed &= outlier_any_leave(&s->status.leavers) &&
				   is_within(g, s->excused_at, WITNESS_FAULT_MS);
		return;
	}
	s->witness_ms = s->is_confirmed ? at_most(w.took_ms, s->witness_ms) : w.took_ms;
	s->confirmed_at = s->is_confirmed ? s->confirmed_at : w.started;
	/* A further failure after the witness has passed rules out a fault of all servers that has
	 * just ended. */
	s->is_confirmed |= (s->tests_failed >= TESTS && mono_reached(s->test.started, ended)) ||
			   (ignored_ms >= IGNORED_MS && ignored_ms >= FACTOR * w.took_ms);
	/* Local servers in service come before another node's. */
	s->has_refuge = outlier_status_fits(g, s, w.status) &&
			(!w.is_remote || g->in_service == (size_t)is_in_service(s));
}

/* Where all clients are bound to this node, a delay concerns the partner only once they may move. */
static bool needs_witness(const struct outlier_group *g, const struct outlier_server *s)
{
	if (has_left_for_path(g, s))
		return false;
	return s->is_confirmed || s->tests_failed > 0 ||
	       ((g->n > 1 || g->spreads || s->dead_since.us != 0) &&
		       outlier_ignored_ms(g, s) >= IGNORED_MS / 2);
}

void outlier_tests_step(struct outlier_group *g, struct outlier_server *s)
{
	s->has_refuge = false;
	if (!g->may_test)
		return end_series(s);
	if (has_siblings(g) && needs_witness(g, s))
		compare_with_witness(g, s);
	drop_fruitless_series(g, s);
	send_own_test(g, s);
	if (s->is_confirmed)
		g->troubled_at = g->now;
}
