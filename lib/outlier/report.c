/* Reports the faults that no ejection cures. Nothing here changes where a request goes. */
#include "outlier/internal.h"

#include <inttypes.h>
#include <stdio.h>

enum {
	BAD_MIN = 3,
	FAILING_MS = 15000,
	STUCK_MS = 50000,
	EJECTION_MS = 3000,	 /* lets an ejection come before the report of a hang */
	UNTESTED_ABANDONED = 16, /* replace the test request that shows a hang */
};

void outlier_announce(
	struct outlier_group *g, struct outlier_server *s, const char *what, const char *why)
{
	char event[OUTLIER_EVIDENCE_MAX + 64];

	snprintf(event, sizeof(event), "%s: %s", what, why);
	g->hooks->changed(g, s, event);
}

static size_t describe_wait(const struct outlier_group *g, struct outlier_server *s,
	const struct outlier_wait *w, const char *what)
{
	int n = snprintf(s->status.evidence, OUTLIER_EVIDENCE_MAX,
		"%s for %.1f s (requests: %" PRIu64 " waiting, %" PRIu64 " abandoned)", what,
		(double)((w->since.us ? ms_since(g, w->since) : 0) + OUTLIER_LATE_MS) / 1000,
		s->counts[OUTLIER_WAITING], w->abandoned);

	return at_most((uint64_t)n, OUTLIER_EVIDENCE_MAX - 1);
}

size_t outlier_describe_silence(const struct outlier_group *g, struct outlier_server *s)
{
	return describe_wait(g, s, wait_of(s), "no response");
}

static void report_hang(struct outlier_group *g, struct outlier_server *s)
{
	bool is_hung =
		has_lasted(g, s->silence.since, SILENCE_MS) &&
		(g->may_test ? has_lasted(g, s->dead_since, has_siblings(g) ? EJECTION_MS : 0)
			     : s->silence.abandoned >= UNTESTED_ABANDONED);

	if (is_hung)
		outlier_describe_silence(g, s);
	if (is_hung == s->status.is_hung)
		return;
	s->status.is_hung = is_hung;
	s->status.since = g->now;
	if (is_hung)
		outlier_announce(g, s, "is hung", s->status.evidence);
	else
		g->hooks->changed(g, s, "is no longer hung");
}

/* Prompt responses end neither of the two records, so a page's assets do not hide its broken API. */
static bool describe_degradation(const struct outlier_group *g, struct outlier_server *s)
{
	const struct outlier_run *r = &s->runs[OUTLIER_FAILURES];
	uint64_t unanswered = s->counts[OUTLIER_WAITING] + s->stuck.abandoned;

	if (r->own.bad >= BAD_MIN && mono_reached(r->last_at, mono_add_ms(r->since, FAILING_MS))) {
		s->status.cause = OUTLIER_ERRORS;
		snprintf(s->status.evidence, OUTLIER_EVIDENCE_MAX,
			"%" PRIu64 " of %" PRIu64 " requests failed in the last %" PRIu64 " s",
			r->own.bad, r->own.bad + r->own.good, ms_since(g, r->since) / 1000);
		return true;
	}
	if (unanswered < BAD_MIN || unanswered <= s->stuck.answered ||
		!has_lasted(g, s->stuck.since, STUCK_MS))
		return false;
	s->status.cause = OUTLIER_SLOW;
	describe_wait(g, s, &s->stuck, "no response to most late requests");
	return true;
}

static const char *why_clients_stay(const struct outlier_group *g, const struct outlier_server *s)
{
	bool binds = g->n > 1 ? g->binds : has_bound_clients(g);

	if (!is_in_service(s) && (s->status.leavers.all || !binds))
		return NULL;
	if (outlier_any_leave(&s->status.leavers))
		return s->has_working_host ? "their hosts still work there" : NULL;
	if (!g->may_eject)
		return "the backend does not eject servers";
	if (!has_siblings(g))
		return "the backend has no other server";
	if (s->dead_since.us != 0 || (s->tests_failed >= TESTS && !s->is_confirmed))
		return "no other server passes a test request";
	return binds ? "their sessions are on it, and no test shows that another server would "
		       "serve them"
		     : "it still serves requests";
}

void outlier_report_step(struct outlier_group *g, struct outlier_server *s)
{
	s->status.has_sibling = g->n > 1 || g->has_partner;
	s->status.why_clients_stay = why_clients_stay(g, s);
	if (!is_in_service(s))
		return;
	report_hang(g, s);
	s->status.is_degraded = !s->status.is_hung && describe_degradation(g, s);
}
