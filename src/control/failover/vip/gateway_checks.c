/* Checks this node's way to its visitors: the default route, the gateway's ARP replies, and pings. */
#include "base/prng.h"
#include "control/failover/vip/internal.h"

enum {
	/* In rounds without an answer. */
	DOUBT_ROUNDS = 3,
	FAIL_ROUNDS = 5,
	FAIL_ALONE_ROUNDS = 12, /* for lost pings, while cluster traffic passes */
	FORGET_ROUNDS = 40,

	LOSSY_MS = 15000,
};

/* The interval varies, so that no node always gets the reply of a gateway that limits their rate. */
static void answer(struct vip_question *q, struct mono now)
{
	*q = (struct vip_question){.was_answered = true, .wait = 2 + (prng_mix(now.us) & 1)};
}

/* A question that was never answered returns to the slow pace once it has failed. */
static bool ask(struct vip_question *q)
{
	if (q->wait > 0) {
		q->wait--;
		return false;
	}
	q->unanswered += q->unanswered < FAIL_ALONE_ROUNDS;
	q->wait = q->was_answered || q->unanswered < FAIL_ROUNDS ? 0 : 1000 / VIP_CHECK_MS - 1;
	return true;
}

static bool passes(const struct vip_question *q)
{
	return q->was_answered && q->unanswered < DOUBT_ROUNDS;
}

void vip_check_gateway_heard(struct vip *v, struct mono now)
{
	answer(&v->fitness.gateway.neighbor, now);
}

/* The gateway says nothing about visitors who arrive on another interface. */
static bool is_on_a_vip_link(const struct vip *v)
{
	for (size_t i = 0; i < v->n_slots; i++)
		if (v->slots[i].link.ifindex == v->gateway.link.ifindex)
			return true;
	return false;
}

/* Returns whether the route has gone. A node that never had one may not need it. */
static bool look_up_route(struct vip *v, struct mono now, struct vip_question *q, bool v6)
{
	if (vipaddr_has_default_route(v->addrs, v6))
		answer(q, now);
	else
		ask(q);
	return q->was_answered && q->unanswered >= FAIL_ROUNDS;
}

/* The second route is for the VIPs of the other IP version than the gateway's. */
static void check_routes(struct vip *v, struct mono now, struct vip_results *r)
{
	struct vip_gateway_checks *c = &v->fitness.gateway;
	bool v6 = !vipaddr_ip_is_v4(&v->gateway.ip), needs_second = false;
	bool is_lost = look_up_route(v, now, &c->route, v6);

	for (size_t i = 0; i < v->n_slots; i++)
		needs_second = needs_second || vipaddr_ip_is_v4(&v->slots[i].ip) == v6;
	if (needs_second && look_up_route(v, now, &c->second_route, !v6))
		is_lost = is_lost || elect_passed_elsewhere(v->elect) & ELECT_HAS_SECOND_ROUTE;
	if (needs_second && passes(&c->second_route))
		r->passed |= ELECT_HAS_SECOND_ROUTE;
	if (is_lost)
		r->failed |= ELECT_CHECK_ROUTE;
	else if (passes(&c->route))
		r->passed |= ELECT_CHECK_ROUTE;
}

static void check_neighbor(struct vip *v, struct vip_results *r)
{
	struct vip_gateway_checks *c = &v->fitness.gateway;
	bool is_implied = c->echo.was_answered && c->echo.unanswered == 0;

	if (!is_implied && ask(&c->neighbor))
		vipaddr_ask(v->addrs, &v->gateway.ip, &v->gateway.link);
	if (passes(&c->neighbor))
		r->passed |= ELECT_CHECK_GATEWAY;
	else if (c->neighbor.unanswered >= FAIL_ROUNDS)
		r->failed |= ELECT_CHECK_GATEWAY;
}

static void read_replies(struct vip *v, struct mono now)
{
	struct vip_gateway_checks *c = &v->fitness.gateway;

	if (c->ping.fd < 0 || !vipaddr_ip_eq(&c->ping.to, &v->gateway.ip)) {
		vipaddr_ping_close(&c->ping);
		vipaddr_ping_open(&c->ping, &v->gateway.ip, (uint16_t)prng_mix(now.us));
		c->echo = (struct vip_question){0};
	} else if (vipaddr_ping_has_reply(&c->ping)) {
		if (c->echo.was_answered && c->echo.unanswered > 1)
			c->lossy_until = mono_add_ms(now, LOSSY_MS);
		answer(&c->echo, now);
		answer(&c->neighbor, now);
	}
}

/* Tests whether the gateway has stopped answering the pings of the other balancers too. */
static bool ignores_all_pings(struct vip *v)
{
	struct vip_gateway_checks *c = &v->fitness.gateway;
	unsigned elsewhere = elect_passed_elsewhere(v->elect);
	bool is_shared = elsewhere & ELECT_CHECK_GATEWAY && !(elsewhere & ELECT_HAS_PING_REPLIES);

	c->ignored_rounds = is_shared && !passes(&c->echo) ? c->ignored_rounds + 1 : 0;
	return c->ignored_rounds >= FORGET_ROUNDS;
}

/* Lost pings count only after replies, and while nothing else explains them. A gateway that limits
 * their rate may answer one node and starve another, so the first one must not pass either. */
static void check_echo(struct vip *v, struct mono now, bool is_isolated, struct vip_results *r)
{
	struct vip_gateway_checks *c = &v->fitness.gateway;
	struct vip_question *q = &c->echo;
	bool is_in_doubt =
		!passes(&c->neighbor) || r->failed & ELECT_CHECK_ROUTE || v->fitness.has_traffic;

	if (ignores_all_pings(v))
		q->was_answered = false;
	if (c->ping.fd >= 0 && ask(q))
		vipaddr_ping_send(&c->ping, v->gateway.link.ifindex);
	if (is_in_doubt && q->was_answered && q->unanswered > DOUBT_ROUNDS)
		q->unanswered = DOUBT_ROUNDS;
	r->passed |= passes(q) ? ELECT_HAS_PING_REPLIES : 0U;
	if (!mono_reached(now, c->lossy_until))
		return;
	if (passes(q))
		r->passed |= ELECT_CHECK_IP;
	else if (q->was_answered &&
		 q->unanswered >= (is_isolated ? FAIL_ROUNDS : FAIL_ALONE_ROUNDS))
		r->failed |= ELECT_CHECK_IP;
}

void vip_check_gateway(struct vip *v, struct mono now, bool is_isolated, struct vip_results *r)
{
	if (!v->gateway.known || !is_on_a_vip_link(v))
		return;
	check_routes(v, now, r);
	if (!v->gateway.link.ethernet)
		return;
	read_replies(v, now);
	check_neighbor(v, r);
	check_echo(v, now, is_isolated, r);
}
