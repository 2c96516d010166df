/* Siblings on other nodes. A node ejects more than half of its own servers only under a lease, by which
 * its partner promises not to do the same. A node grants one lease at a time, so at most half of the
 * nodes step aside. The promise outlasts the lease, which counts from the sending of the query. */
#include "outlier/internal.h"

enum { LEASE_MS = 2500, PROMISE_MS = 3000, RENEW_MS = 250, USELESS_MS = 1500 };

static bool has_lease(const struct outlier_group *g)
{
	return !mono_reached(g->now, g->partner.lease_until);
}

static bool has_promised(const struct outlier_group *g)
{
	return !mono_reached(g->now, g->partner.promised_until);
}

bool outlier_may_spare(struct outlier_group *g, size_t n_ejected)
{
	if (!g->may_eject)
		return false;
	if (2 * n_ejected <= g->n)
		return true;
	if (!g->has_partner || has_promised(g))
		return false;
	g->partner.wants_lease = true;
	return has_lease(g) && 2 * n_ejected <= g->n + g->partner.summary.in_service;
}

struct outlier_summary outlier_partner_summary(struct outlier_group *g)
{
	g->partner.wants_summary = true;
	return is_within(g, g->partner.heard_at, LEASE_MS) ? g->partner.summary
							   : (struct outlier_summary){0};
}

void outlier_partner_flush(struct outlier_group *g)
{
	struct outlier_partner *p = &g->partner;
	bool wants_test = p->test_after.us != 0;
	bool is_urgent = wants_test || (p->wants_lease && !has_lease(g));

	if (g->has_partner && (is_urgent || p->wants_lease || p->wants_summary) &&
		!is_within(g, p->asked_at, is_urgent ? OUTLIER_STEP_MS / 2 : RENEW_MS)) {
		struct outlier_query q = {.stamp = g->now.us,
			.wants_lease = p->wants_lease,
			.wants_test = wants_test,
			.max_age_ms = (uint32_t)at_most(ms_since(g, p->test_after), UINT32_MAX)};

		/* A partner that was not needed has not failed to help. */
		if (!is_within(g, p->asked_at, USELESS_MS))
			p->helped_at = g->now;
		if (p->wants_lease
				? has_lease(g)
				: is_within(g, p->heard_at, 2 * RENEW_MS) &&
					  (!wants_test || (p->test.result == OUTLIER_TEST_PASSED &&
								  is_within(g, p->test.started,
									  USELESS_MS))))
			p->helped_at = g->now;
		p->asked_at = g->now;
		g->hooks->ask(g, &q);
	}
	p->test_after = (struct mono){0};
	p->wants_lease = p->wants_summary = false;
}

struct outlier_reply outlier_respond(
	struct outlier_group *g, uint64_t from, const struct outlier_query *q)
{
	struct outlier_reply r = {.stamp = q->stamp, .backend = q->backend, .summary = g->summary};
	struct outlier_partner *p = &g->partner;

	if (g->witness && q->wants_test)
		outlier_test_after(g, g->witness, ms_before(g->now, q->max_age_ms));
	if (g->witness && is_within(g, g->witness->test.started, 2 * OUTLIER_TEST_TIMEOUT_MS)) {
		r.result = g->witness->test.result;
		r.age_ms = (uint32_t)ms_since(g, g->witness->test.started);
		r.took_ms = (uint32_t)g->witness->test.took_ms;
	}
	r.grants_lease = q->wants_lease && !g->summary.is_broken &&
			 2 * (size_t)g->summary.in_service >= g->n &&
			 (!has_promised(g) || p->promised_to == from);
	if (r.grants_lease) {
		p->promised_to = from;
		p->promised_until = mono_add_ms(g->now, PROMISE_MS);
	}
	return r;
}

void outlier_replied(struct outlier_group *g, const struct outlier_reply *r, struct mono now)
{
	struct outlier_partner *p = &g->partner;
	struct mono asked = {r->stamp};

	if (asked.us <= p->heard_at.us || asked.us > p->asked_at.us)
		return;
	p->heard_at = asked;
	p->summary = r->summary;
	if (r->result != OUTLIER_UNTESTED)
		p->test = (struct outlier_test){r->result, ms_before(now, r->age_ms), r->took_ms};
	if (r->grants_lease)
		p->lease_until = mono_add_ms(asked, LEASE_MS);
}

bool outlier_needs_other_partner(const struct outlier_group *g)
{
	/* The reply of a partner whose servers are down can arrive before its announcement. */
	if (has_lease(g))
		return g->partner.summary.in_service == 0;
	return mono_diff_us(g->partner.helped_at, g->partner.asked_at) / 1000 >= USELESS_MS;
}

void outlier_forget_partner(struct outlier_group *g)
{
	g->partner =
		(struct outlier_partner){.replaced_at = has_lease(g) ? g->now : (struct mono){0},
			.promised_to = g->partner.promised_to,
			.promised_until = g->partner.promised_until};
}
