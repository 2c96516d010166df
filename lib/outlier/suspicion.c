/* Examines a server whose clients see failures or delays, by sending it and a witness the same test
 * request. Clients cannot influence the result, and one visitor is enough to start the examination. */
#include "outlier/internal.h"

#include <inttypes.h>
#include <stdio.h>

enum {
	SUSPECTS_MAX = 32, /* limits the sockets that tests use when a whole backend fails */
	RETEST_MS =
		4000,	/* after a suspicion was cleared; a quarter of it if the signs are strong */
	WATCH_MS = 250, /* between steps while only time has to pass */
	QUIET_MS = 1500, /* from one late request to the first test */
	ROUNDS = 3,
	DOUBT_MAX = 12,
	ROUND_MS = 4000,
	WITNESS_GAP_MS = 400,
	CONTRAST_MS = 700,
	HUNG_MS = 10000,
};

static bool is_silent(const struct outlier_server *s)
{
	return s->suspicion.since.us != 0 &&
	       mono_reached(s->suspicion.since, s->traffic.served_at) &&
	       (s->test.result == OUTLIER_TEST_TIMED_OUT ||
		       !mono_reached(s->test.started, s->suspicion.since));
}

bool outlier_is_broken(const struct outlier_group *g, const struct outlier_server *s)
{
	if (s->tests_failed > 0 && s->traffic.failed >= CROWD)
		return true;
	return is_silent(s) && ms_since(g, s->suspicion.behind_since) >=
				       at_least(outlier_patience_ms(g, s), PATIENCE_MS);
}

/* --- the start and the end --- */

static bool has_siblings(const struct outlier_group *g)
{
	return g->may_eject && (g->n > 1 || g->has_partner);
}

/* Tests whether requests have gone wrong since the last suspicion, in a way that is worth a test. */
static bool is_suspect(struct outlier_group *g, const struct outlier_server *s)
{
	const struct outlier_traffic *t = &s->traffic;
	uint64_t affected = both(s->counts, OUTLIER_WAITING) + t->abandoned;
	bool has_failed = t->failed_at.us > s->cleared_at.us && has_siblings(g);
	bool is_late = t->late_at.us > s->cleared_at.us;
	bool is_quiet = is_late && affected > 0 && t->quiet_since.us != 0;
	bool is_strong = (has_failed && t->trends[OUTLIER_FAILURES].score >= SCORE_SUSPECT) ||
			 (is_late && t->trends[OUTLIER_DELAYS].score >= SCORE_SUSPECT);
	uint64_t quiet_ms = affected >= CROWD ? OUTLIER_LATE_MS : QUIET_MS;

	is_strong &= has_siblings(g);
	has_failed &= t->failed > 0;
	if (!is_strong && !has_failed && !is_quiet)
		return false;
	step_within(g, WATCH_MS);
	if (g->n_suspects >= SUSPECTS_MAX ||
		is_within(g, s->cleared_at,
			at_least(RETEST_MS, at_most(10 * g->test_ms, HUNG_MS)) /
				(is_strong ? 4 : 1)))
		return false;
	if (is_strong || (has_failed && !is_within(g, t->served_at, WATCH_MS)))
		return true;
	return is_quiet &&
	       ms_since(g, t->quiet_since) >= (has_siblings(g) ? quiet_ms : PATIENCE_MS);
}

static void begin(struct outlier_group *g, struct outlier_server *s)
{
	struct mono quiet = s->traffic.quiet_since;
	uint64_t quiet_ms = quiet.us ? at_most(ms_since(g, quiet), PATIENCE_MS) : 0;

	g->n_suspects++;
	s->suspicion = (struct outlier_suspicion){.since = g->now,
		.behind_since = ms_before(g->now, quiet_ms + OUTLIER_LATE_MS),
		.round_since = g->now,
		.late = both(s->counts, OUTLIER_WAITING),
		.abandoned = at_most(s->traffic.abandoned, CROWD - 1),
		.began_with_write = quiet.us != 0 && s->traffic.began_with_write,
		.norm = g->norm};
}

static void clear(struct outlier_group *g, struct outlier_server *s)
{
	s->suspicion.since = s->traffic.quiet_since = (struct mono){0};
	s->cleared_at = g->now;
}

/* Ends a suspicion of a server that responds, and learns from its stall, if it had one. */
static void acquit(struct outlier_group *g, struct outlier_server *s)
{
	const struct outlier_suspicion *c = &s->suspicion;

	/* This follows a faster test at once, and a slower one gradually. */
	g->test_ms = 1 + at_most(s->test.took_ms, g->test_ms ? 2 * g->test_ms : UINT64_MAX);
	if (s->test.started.us == c->since.us && s->test.took_ms < OUTLIER_LATE_MS)
		g->is_concurrent |= c->late > 0 && both(s->counts, OUTLIER_WAITING) > 0;
	else if (c->abandoned == 0 && c->late > 0 &&
		 c->slowest_ms >= at_least(SLOW_FACTOR * g->test_ms, OUTLIER_LATE_MS))
		outlier_learn_stall(g, ms_since(g, c->behind_since), s->status.is_hung);
	if (c->rounds > 0 && g->doubt < DOUBT_MAX)
		g->doubt += 3;
	clear(g, s);
}

/* --- verdicts --- */

/* Continues after the suspect has failed this round's test. Several rounds rule out chance, and a
 * fault of all servers that begins or ends between two tests. */
static void judge_failure(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_suspicion *c = &s->suspicion;
	struct outlier_verdict v = {
		.cause = OUTLIER_ERRORS, .is_tested = true, .behind_since = c->since};
	struct outlier_test witness;

	if (!has_siblings(g) || ms_since(g, c->round_since) >= ROUND_MS + s->test.took_ms ||
		(s->traffic.failed == 0 &&
			s->traffic.trends[OUTLIER_FAILURES].score < SCORE_SUSPECT))
		return clear(g, s);
	witness = outlier_ask_witness(g, c->round_since);
	if (!mono_reached(witness.started, c->round_since) || witness.result != OUTLIER_TEST_PASSED)
		return;
	if (c->rounds + 1 < ROUNDS + (unsigned)g->doubt) {
		c->rounds++;
		c->round_since = g->now;
		outlier_test_after(g, s, g->now);
		outlier_ask_witness(g, g->now);
		return;
	}
	v.witness_ms = witness.took_ms;
	snprintf(v.evidence, sizeof(v.evidence),
		"it failed clients' requests, and %u test requests in a row that a sibling served",
		c->rounds + 1);
	outlier_eject(g, s, &v);
}

static int describe_delay(const struct outlier_group *g, const struct outlier_server *s, char *ret)
{
	return snprintf(ret, OUTLIER_EVIDENCE_MAX,
		"%s for %.1f s (requests: %" PRIu64 " waiting, %" PRIu64 " abandoned)",
		is_silent(s) ? "no response" : "slow responses",
		(double)ms_since(g, s->suspicion.behind_since) / 1000,
		both(s->counts, OUTLIER_WAITING), s->suspicion.abandoned);
}

/* Continues while the suspect's test request is running. */
static void judge_delay(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_suspicion *c = &s->suspicion;
	uint64_t behind_ms = ms_since(g, c->behind_since), allowed_ms = outlier_patience_ms(g, s);
	uint64_t running_ms = ms_since(g, s->testing_since), slowest_ms = running_ms;
	struct outlier_verdict v = {.is_tested = true, .behind_since = c->behind_since};
	struct outlier_test witness;
	size_t n;

	if (!has_siblings(g) || c->late + c->abandoned == 0 || ms_since(g, c->since) < WATCH_MS ||
		behind_ms + 2 * CONTRAST_MS < allowed_ms)
		return;
	witness = outlier_ask_witness(g,
		ms_before(g->now, behind_ms < allowed_ms + HUNG_MS ? WITNESS_GAP_MS : RETEST_MS));
	if (mono_reached(s->test.started, c->since))
		slowest_ms = at_least(running_ms, s->test.took_ms);
	if (witness.result == OUTLIER_UNTESTED || !mono_reached(witness.started, c->since) ||
		!is_within(g, witness.started, 2 * witness.took_ms + 3 * WITNESS_GAP_MS) ||
		slowest_ms < SLOW_FACTOR * witness.took_ms) {
		c->contrast_since = (struct mono){0};
		return;
	}
	c->contrast_since = c->contrast_since.us ? c->contrast_since : witness.started;
	if (behind_ms < allowed_ms || running_ms < OUTLIER_LATE_MS ||
		ms_since(g, c->contrast_since) < CONTRAST_MS ||
		(witness.result == OUTLIER_TEST_FAILED &&
			outlier_siblings(g, s).percent[OUTLIER_FAILURES] >= 10))
		return;
	v.cause = is_silent(s) ? OUTLIER_SILENT : OUTLIER_SLOW;
	v.witness_ms = witness.took_ms;
	n = (size_t)describe_delay(g, s, v.evidence);
	snprintf(v.evidence + n, sizeof(v.evidence) - n, "; a sibling responds in %" PRIu64 " ms",
		at_least(witness.took_ms, 1));
	outlier_eject(g, s, &v);
}

/* Decides after a slow test. Tests must not become a lasting load on an application that is slow
 * everywhere, or on a server that cannot be ejected. */
static bool needs_another_test(struct outlier_group *g, const struct outlier_server *s)
{
	struct outlier_test witness;

	if (is_silent(s))
		return true;
	if (!has_siblings(g) ||
		ms_since(g, s->suspicion.behind_since) > outlier_patience_ms(g, s) + RETEST_MS ||
		(both(s->counts, OUTLIER_WAITING) == 0 &&
			!is_within(g, s->traffic.late_at, RETEST_MS)))
		return false;
	witness = outlier_ask_witness(g, ms_before(g->now, HUNG_MS));
	if (is_within(g, witness.started, HUNG_MS + witness.took_ms))
		return s->test.took_ms >= SLOW_FACTOR * witness.took_ms;
	return s->test.took_ms >= SLOW_FACTOR * g->test_ms;
}

static void examine(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_suspicion *c = &s->suspicion;
	const struct outlier_test *test = &s->test;

	step_within(g, ms_since(g, c->since) < HUNG_MS ? OUTLIER_STEP_MS : WATCH_MS);
	for (size_t i = 0; i < OUTLIER_CLASSES; i++)
		c->has_late[i] |= s->counts[OUTLIER_WAITING + i] > 0;
	if (c->since.us != g->now.us) {
		c->prompt += outlier_prompt(s);
		c->late += s->traffic.added[OUTLIER_LATE] + s->traffic.added[OUTLIER_REFUSED];
		c->abandoned += s->traffic.added[OUTLIER_ABANDONED];
	}
	if (s->testing_since.us != 0) {
		/* If clients are served promptly, only the test request is slow. */
		if (4 * c->prompt > c->late && ms_since(g, s->testing_since) >= OUTLIER_LATE_MS)
			return clear(g, s);
		if (is_silent(s) && ms_since(g, s->testing_since) >= QUIET_MS &&
			is_within(g, g->moved_at, PATIENCE_MS + QUIET_MS))
			outlier_learn_blocking(g);
		return judge_delay(g, s);
	}
	if (!mono_reached(test->started, c->round_since))
		return outlier_test_after(g, s, g->now);
	if (test->result == OUTLIER_UNTESTED)
		return clear(g, s);
	if (test->result == OUTLIER_TEST_FAILED)
		return judge_failure(g, s);
	c->slowest_ms = at_least(c->slowest_ms, test->took_ms);
	if (test->took_ms < OUTLIER_LATE_MS || !needs_another_test(g, s))
		return acquit(g, s);
	c->slow_tests++;
	c->round_since = g->now;
	outlier_test_after(g, s, g->now);
}

/* Reports a server that cannot be ejected. Without a failed test, it takes many clients that give up,
 * where responses are normally prompt: clients also leave long polls. */
static void report_hang(struct outlier_group *g, struct outlier_server *s)
{
	const struct outlier_traffic *t = &s->traffic;
	struct mono since = s->status.since;
	bool ignores_tests = is_silent(s) && ms_since(g, s->suspicion.behind_since) >=
						     at_least(outlier_patience_ms(g, s), HUNG_MS);
	bool loses_clients = t->abandoned >= 4 * CROWD && !is_within(g, t->served_at, HUNG_MS) &&
			     is_within(g, t->late_at, HUNG_MS) &&
			     (!g->may_test || g->norm.late[OUTLIER_READ].weight >= CROWD) &&
			     mean_of(g->norm.late[OUTLIER_READ]) < 0.1;
	bool is_hung = ignores_tests || loses_clients || (s->status.is_hung && is_silent(s));

	if (is_hung && is_silent(s))
		describe_delay(g, s, s->status.evidence);
	else if (is_hung)
		snprintf(s->status.evidence, OUTLIER_EVIDENCE_MAX,
			"clients have abandoned %" PRIu64 " requests since its last response",
			t->abandoned);
	if (is_hung || (t->abandoned > 0 && is_within(g, t->late_at, HUNG_MS)))
		step_within(g, WATCH_MS);
	if (is_hung == s->status.is_hung)
		return;
	s->status.is_hung = is_hung;
	s->status.since = g->now;
	if (is_hung)
		return outlier_announce(g, s, "is hung", s->status.evidence);
	s->status.evidence[0] = '\0';
	g->hooks->changed(g, s, "is no longer hung");
	outlier_learn_stall(g, ms_since(g, since) + HUNG_MS, true);
	clear(g, s);
}

void outlier_suspicion_step(struct outlier_group *g, struct outlier_server *s)
{
	if (!g->may_test)
		s->suspicion.since = (struct mono){0};
	else if (s->suspicion.since.us == 0 && is_suspect(g, s))
		begin(g, s);
	if (s->suspicion.since.us != 0)
		examine(g, s);
	if (s->status.state == OUTLIER_IN_SERVICE)
		report_hang(g, s);
}
