/* Siblings on other nodes. A node relies on them only under a lease, by which its partner promises to
 * keep its own servers in service. The promise outlasts the lease, which counts from the sending of
 * the query. A node grants one lease at a time, so at most half of the nodes step aside. As among local
 * servers, that limit does not apply to a confirmed fault. */
#include "outlier/internal.h"

#include <string.h>

enum { LEASE_MS = 2500, PROMISE_MS = 3000, RENEW_MS = 250, USELESS_MS = 1500 };

static bool has_lease(const struct outlier_group *g)
{
	return !mono_reached(g->now, g->partner.lease_until);
}

static bool has_promised(const struct outlier_group *g)
{
	return !mono_reached(g->now, g->partner.promised_until);
}

bool outlier_may_spare(struct outlier_group *g, const struct outlier_server *s)
{
	/* The limit keeps capacity in service, and a server that responds to nobody has none. */
	size_t ejected = s->is_confirmed ? 0 : g->n - g->in_service + is_in_service(s);

	if (!g->may_eject)
		return false;
	if (g->working > (size_t)is_working(s) && 2 * ejected <= g->n)
		return true;
	if (!g->has_partner || has_promised(g) ||
		!(g->spreads || (s->is_confirmed && s->dead_since.us != 0)))
		return false;
	g->partner.wants_lease = true;
	g->partner.is_confirmed |= s->is_confirmed;
	/* Without its last server, a node of a pair is of use only if its visitors can move. */
	if (!g->spreads && is_in_service(s) && g->in_service == 1 && !s->has_refuge)
		return false;
	return has_lease(g) && 2 * ejected <= g->n + g->partner.reply.in_service;
}

bool outlier_partner_is_broken(const struct outlier_group *g)
{
	return is_within(g, g->partner.heard_at, LEASE_MS) && g->partner.reply.is_broken;
}

void outlier_partner_flush(struct outlier_group *g)
{
	struct outlier_partner *p = &g->partner;
	bool wants_test = p->test_after.us != 0;
	/* Visitors who have moved would return if the lease ended because of lost messages. */
	bool is_urgent =
		wants_test ||
		(p->wants_lease && mono_reached(mono_add_ms(g->now, LEASE_MS / 2), p->lease_until));

	if (g->has_partner && (is_urgent || p->wants_lease || p->wants_totals) &&
		!is_within(g, p->asked_at, is_urgent ? OUTLIER_STEP_MS / 2 : RENEW_MS)) {
		struct outlier_query q = {.stamp = g->now.us,
			.wants_lease = p->wants_lease,
			.wants_test = wants_test,
			.is_confirmed = p->is_confirmed,
			.page = g->page,
			.max_age_ms = (uint32_t)at_most(ms_since(g, p->test_after), UINT32_MAX)};
		bool has_failed =
			p->reply.is_broken ||
			(wants_test && (p->test.result != OUTLIER_TEST_PASSED ||
					       !is_within(g, p->test.started, USELESS_MS)));

		/* A partner that was not needed has not failed to help. */
		if (!is_within(g, p->asked_at, USELESS_MS) ||
			(p->wants_lease ? has_lease(g)
					: is_within(g, p->heard_at, 3 * RENEW_MS) && !has_failed))
			p->helped_at = g->now;
		p->asked_at = g->now;
		g->hooks->ask(g, &q);
	}
	p->test_after = (struct mono){0};
	p->wants_lease = p->wants_totals = p->is_confirmed = false;
	memset(p->added, 0, sizeof(p->added));
}

struct outlier_reply outlier_respond(
	struct outlier_group *g, uint64_t from, const struct outlier_query *q)
{
	struct outlier_reply r = {.stamp = q->stamp,
		.backend = q->backend,
		.in_service = (uint16_t)g->in_service,
		.is_broken = g->working == 0};
	struct outlier_partner *p = &g->partner;

	memcpy(r.totals, g->totals, sizeof(r.totals));
	if (g->witness && q->wants_test) {
		if (g->n_tested == 0)
			g->page = q->page;
		outlier_test_after(g, g->witness, ms_before(g->now, q->max_age_ms));
	}
	if (g->witness && is_within(g, g->witness->test.started, 2 * OUTLIER_TEST_TIMEOUT_MS)) {
		r.result = g->witness->test.result;
		r.age_ms = (uint32_t)ms_since(g, g->witness->test.started);
		r.took_ms = (uint32_t)g->witness->test.took_ms;
		r.status = (uint16_t)g->witness->test.status;
		r.page = g->witness->test.page;
	}
	r.grants_lease = q->wants_lease && !r.is_broken &&
			 (q->is_confirmed || (2 * g->in_service >= g->n &&
						     (!has_promised(g) || p->promised_to == from)));
	if (r.grants_lease) {
		p->promised_to = has_promised(g) ? p->promised_to : from;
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
	/* Requests from before a gap belong to no run. The totals of a new process start at zero. */
	for (size_t i = 0; is_within(g, p->heard_at, LEASE_MS) && i < OUTLIER_SHARED_COUNTS; i++)
		if (r->totals[i] - p->reply.totals[i] <= INT32_MAX)
			p->added[i] += r->totals[i] - p->reply.totals[i];
	p->heard_at = asked;
	p->reply = *r;
	if (r->result != OUTLIER_UNTESTED)
		p->test = (struct outlier_test){r->result, ms_before(now, r->age_ms), r->took_ms,
			r->page, r->status, .is_remote = true};
	if (r->grants_lease)
		p->lease_until = mono_add_ms(asked, LEASE_MS);
}

bool outlier_needs_other_partner(const struct outlier_group *g)
{
	/* The reply of a partner whose servers are down can arrive before its announcement. */
	if (has_lease(g))
		return g->partner.reply.is_broken;
	return mono_diff_us(g->partner.helped_at, g->partner.asked_at) / 1000 >= USELESS_MS;
}

void outlier_forget_partner(struct outlier_group *g)
{
	g->partner =
		(struct outlier_partner){.replaced_at = has_lease(g) ? g->now : (struct mono){0},
			.promised_to = g->partner.promised_to,
			.promised_until = g->partner.promised_until};
}
