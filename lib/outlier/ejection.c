/* An ejected server waits out its hold time, passes test requests, and then gets a growing share of
 * trial requests. The ejection ends early if the other servers need its help. */
#include "outlier/internal.h"

#include <stdio.h>
#include <string.h>

enum {
	WATCH_MS = 100,
	HOLD_MS = 2000, /* doubles with each strike */
	STRIKES_MAX = 5,
	STRIKE_LIFE_MS = 60000, /* in service */
	TEST_GAP_MS = 1000,
	WITNESS_GAP_MS = 10000,
	TESTS_TO_RETURN = 2,
	FIRST_SHARE = 13, /* doubles with each stage */
	STAGE_MS = 1000,  /* twice as long without enough trial requests */
	TRIALS = 3,
	/* A server serves nobody after this long a silence, or twice that if few clients wait. */
	SILENCE_MS = 4000,
	/* Or after so many failures in a row, test requests included, over at least this time. */
	FAILURES = 12,
	FAILURES_MS = 1000,
	ONE_CLIENT_MS = 30000, /* replaces that time if one client may have caused them all */
	EVIDENCE_MS = 30000,   /* the longest wait for a request that shows a recovery */
};

static void hold(struct outlier_group *g, struct outlier_server *s)
{
	s->status.state = OUTLIER_EJECTED;
	s->status.share = 0;
	s->status.admits_writes = false;
	s->tests_passed = 0;
	s->ejection.hold_until = mono_add_ms(g->now, (uint64_t)HOLD_MS << s->strikes);
	s->strikes += s->strikes < STRIKES_MAX;
}

bool outlier_eject(
	struct outlier_group *g, struct outlier_server *s, const struct outlier_verdict *v)
{
	if (!mono_reached(g->now, s->immune_until) || !outlier_can_relieve(g, s, v->cause) ||
		!outlier_may_spare(g, g->n - g->summary.in_service + 1))
		return false;
	s->ejection = (struct outlier_ejection){.is_tested = v->is_tested,
		.prompt_ms = at_least(3 * v->witness_ms, OUTLIER_LATE_MS),
		.behind_since = v->behind_since,
		.failure_rate = mean_of(s->traffic.trends[OUTLIER_FAILURES].recent),
		.abandoned_before = s->counts[OUTLIER_ABANDONED] - s->suspicion.abandoned,
		.affects_many = v->affects_many,
		.had_few_clients = v->cause == OUTLIER_SILENT && s->traffic.abandoned == 0 &&
				   both(s->counts, OUTLIER_WAITING) < 2 * CROWD,
		.before = outlier_siblings(g, s)};
	if (s->suspicion.since.us != 0)
		g->norm = s->suspicion.norm; /* the fault is not normal */
	s->suspicion = (struct outlier_suspicion){0};
	outlier_comparison_stop(g, s);
	s->compares_pinned = outlier_fails_all(g, s);
	g->hooks->compare(g, s, OUTLIER_FAILURES, 0);
	s->strikes -= (unsigned)at_most(ms_since(g, s->returned_at) / STRIKE_LIFE_MS, s->strikes);
	hold(g, s);
	g->summary.in_service--;
	s->status.cause = v->cause;
	s->status.is_hung = false;
	s->status.since = g->now;
	s->status.ejections[v->cause]++;
	memcpy(s->status.evidence, v->evidence, sizeof(v->evidence));
	outlier_announce(g, s, "is ejected", v->evidence);
	/* The oldest requests stay for now. They may be what keeps the server busy, and would do the
	 * same to the next one. */
	if (v->cause != OUTLIER_ERRORS)
		g->hooks->move(g, s, (uint32_t)ms_since(g, mono_add_ms(v->behind_since, WATCH_MS)));
	step_within(g, WATCH_MS);
	return true;
}

void outlier_resume(struct outlier_server *s, bool is_tested, struct mono now)
{
	s->status.state = OUTLIER_EJECTED;
	s->ejection = (struct outlier_ejection){.is_tested = is_tested,
		.prompt_ms = OUTLIER_LATE_MS,
		.resumed_at = now,
		.behind_since = now,
		.hold_until = mono_add_ms(now, HOLD_MS),
		.failure_rate = 1};
}

static bool has_recovered(const struct outlier_server *s)
{
	return s->ejection.is_tested ||
	       (s->traffic.failed + s->traffic.abandoned == 0 && s->traffic.bad_writes < STREAK);
}

static void restore(struct outlier_group *g, struct outlier_server *s, const char *why)
{
	if (s->status.cause != OUTLIER_ERRORS &&
		s->counts[OUTLIER_ABANDONED] == s->ejection.abandoned_before)
		outlier_learn_stall(g, ms_since(g, s->ejection.behind_since), true);
	s->status.state = OUTLIER_IN_SERVICE;
	s->status.serves_nobody = s->status.admits_writes = false;
	s->status.share = 0;
	s->status.evidence[0] = '\0';
	s->returned_at = g->now;
	memset(s->traffic.trends, 0, sizeof(s->traffic.trends));
	s->traffic.latency_ms = (struct outlier_window){0};
	s->traffic.quiet_since = (struct mono){0};
	s->traffic.bad_writes = 0;
	/* Unless a request has shown that the fault is gone, the next bad read is repeated. */
	if (has_recovered(s))
		s->traffic.failed = s->traffic.abandoned = 0;
	else if (s->status.cause == OUTLIER_ERRORS)
		s->traffic.trends[OUTLIER_FAILURES] =
			(struct outlier_trend){.recent = {1, 1}, .score = SCORE_CERTAIN};
	g->summary.in_service++;
	outlier_announce(g, s, "is back in service", why);
}

/* --- undoing an ejection --- */

/* Returns the reason to end the ejection now, or NULL. */
static const char *why_undo(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_summary others = outlier_siblings(g, s);
	struct outlier_ejection *e = &s->ejection;

	if (!g->may_eject)
		return "the backend no longer ejects servers";
	/* A new process needs a moment to renew the lease of the old one. So does a new partner. */
	if (!outlier_may_spare(g, g->n - g->summary.in_service) &&
		!is_within(g, e->resumed_at, HOLD_MS) &&
		!(g->has_partner && is_within(g, g->partner.replaced_at, HOLD_MS)))
		return "too few other servers are left";
	if (others.is_broken && is_within(g, g->moved_at, 2 * SILENCE_MS))
		outlier_learn_blocking(g);
	if (others.is_broken)
		return "its siblings fail too";
	if (e->is_tested && s->status.state == OUTLIER_EJECTED &&
		ms_since(g, s->status.since) > WITNESS_GAP_MS) {
		struct outlier_test w = outlier_ask_witness(g, ms_before(g->now, WITNESS_GAP_MS));

		/* The test request may have become slow or broken everywhere. */
		if (w.result == OUTLIER_TEST_PASSED)
			e->prompt_ms = at_least(3 * w.took_ms, OUTLIER_LATE_MS);
		else if (w.result == OUTLIER_TEST_FAILED && s->status.cause == OUTLIER_ERRORS)
			e->is_tested = false;
	}
	return outlier_is_needed(g, s) ? "the other servers cannot carry the load" : NULL;
}

/* --- waiting and pinned clients --- */

/* Returns for how long the server has responded to nothing, although it was asked. */
static uint64_t silence_ms(const struct outlier_group *g, const struct outlier_server *s)
{
	uint64_t us = at_least(s->ejection.behind_since.us, s->traffic.served_at.us);

	if (s->status.cause == OUTLIER_ERRORS && s->testing_since.us == 0)
		return 0;
	if (s->ejection.is_tested && s->test.result != OUTLIER_TEST_TIMED_OUT)
		us = at_least(us, mono_add_ms(s->test.started, s->test.took_ms).us);
	else if (!s->ejection.is_tested && s->traffic.abandoned < CROWD && !outlier_is_stuck(g, s))
		return 0;
	return outlier_is_streaming(g, s) ? 0 : ms_since(g, (struct mono){us});
}

static bool serves_nobody(const struct outlier_group *g, const struct outlier_server *s)
{
	const struct outlier_traffic *t = &s->traffic;
	bool is_urgent = t->abandoned > 0 || both(s->counts, OUTLIER_WAITING) >= 4 * CROWD;

	if (both(t->added, OUTLIER_SERVED) > 0)
		return false;
	if (s->status.serves_nobody || s->status.state == OUTLIER_RETURNING)
		return s->status.serves_nobody;
	if (t->failed > 0 && t->failed + s->tests_failed >= FAILURES &&
		!is_within(g, t->served_at,
			s->ejection.is_tested || s->ejection.affects_many || s->tests_failed > 0
				? FAILURES_MS
				: ONE_CLIENT_MS))
		return true;
	/* An overloaded server still works, but only for clients that have left. */
	if (t->abandoned >= 4 * CROWD && !is_within(g, t->served_at, FAILURES_MS))
		return true;
	return silence_ms(g, s) >= (is_urgent ? SILENCE_MS : 2 * SILENCE_MS);
}

static void move_clients(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_ejection *e = &s->ejection;
	bool is_due =
		!e->has_moved_all && s->status.cause != OUTLIER_ERRORS &&
		(e->is_tested ? silence_ms(g, s) : ms_since(g, e->behind_since)) >= SILENCE_MS;

	/* Until it is clear that the server serves nobody, only the affected clients move. */
	if (outlier_fails_all(g, s) != s->compares_pinned) {
		s->compares_pinned = !s->compares_pinned;
		g->hooks->compare(g, s, OUTLIER_FAILURES, 0);
	}
	if (serves_nobody(g, s) != s->status.serves_nobody) {
		s->status.serves_nobody = !s->status.serves_nobody;
		is_due |= s->status.serves_nobody;
		g->hooks->changed(g, s,
			s->status.serves_nobody ? "serves nobody: pinned clients move too" : NULL);
	}
	if (is_due)
		g->hooks->move(g, s, UINT32_MAX);
	if (is_due && e->had_few_clients)
		g->moved_at = g->now;
	e->has_moved_all |= is_due;
}

/* --- the return --- */

static void begin_stage(struct outlier_group *g, struct outlier_server *s, unsigned share)
{
	s->status.state = OUTLIER_RETURNING;
	s->status.share = (uint8_t)at_most(share, 100);
	s->ejection.stage_since = g->now;
	outlier_time_trials(g, s);
	s->ejection.served = s->ejection.failed = 0;
	g->hooks->changed(g, s, NULL);
}

static void await_recovery(struct outlier_group *g, struct outlier_server *s)
{
	/* Quick tests find out sooner whether a failing server serves nobody. */
	bool is_open = s->tests_failed > 0 && s->tests_failed < FAILURES;

	if (s->ejection.is_tested)
		outlier_test_after(g, s, ms_before(g->now, is_open ? WATCH_MS : TEST_GAP_MS));
	if (mono_reached(g->now, s->ejection.hold_until) &&
		(!s->ejection.is_tested || s->tests_passed >= TESTS_TO_RETURN))
		begin_stage(g, s, FIRST_SHARE);
}

static void run_trials(struct outlier_group *g, struct outlier_server *s)
{
	const uint64_t *added = s->traffic.added;
	struct outlier_ejection *e = &s->ejection;
	uint64_t needed_ms;

	/* A request that also goes wrong on a sibling speaks for the server. */
	e->served += both(added, OUTLIER_SERVED) + added[OUTLIER_REFUTED];
	e->failed += added[OUTLIER_FAILED] + TRIALS * added[OUTLIER_CONFIRMED];
	if ((added[OUTLIER_BAD_ROTATED] > 0 && s->traffic.bad_writes > STREAK) ||
		(e->failed >= TRIALS &&
			e->failed > (added[OUTLIER_CONFIRMED] ? e->served / 4 : 2 * e->served))) {
		hold(g, s);
		e->behind_since = g->now;
		g->hooks->changed(g, s, NULL);
		return;
	}
	needed_ms = e->served >= TRIALS ? STAGE_MS : 2 * STAGE_MS;
	if (e->served == 0 && both(s->counts, OUTLIER_WAITING) > 0)
		needed_ms += STAGE_MS; /* for the result of a late trial */
	if (s->status.share == 100 && !has_recovered(s))
		needed_ms = EVIDENCE_MS;
	if (ms_since(g, e->stage_since) < needed_ms)
		return;
	if (s->status.share == 100)
		return restore(g, s,
			has_recovered(s) ? "it passed its trial"
					 : "its trial ended, but no request confirmed a recovery");
	/* Writes cannot be repeated, so they are trial requests only where no reads arrive, or where
	 * only writes show the fault. */
	s->status.admits_writes |=
		s->status.share > FIRST_SHARE &&
		(e->served + e->failed == 0 ||
			(e->served > 0 && !e->is_tested && s->traffic.bad_writes >= STREAK));
	begin_stage(g, s, 2u * s->status.share);
}

void outlier_ejection_step(struct outlier_group *g, struct outlier_server *s)
{
	const char *why = why_undo(g, s);

	step_within(g, WATCH_MS);
	if (why)
		return restore(g, s, why);
	move_clients(g, s);
	if (s->status.state == OUTLIER_EJECTED)
		await_recovery(g, s);
	else
		run_trials(g, s);
}
