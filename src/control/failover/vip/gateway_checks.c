/* Checks this node's way to its visitors: the default route and the gateway's ARP replies. Pings
 * only tell an isolated node whether its own firewall is the cause. */
#include "base/prng.h"
#include "control/core/process.h"
#include "control/failover/vip/internal.h"

enum {
	/* In questions without an answer. */
	DOUBT_COUNT = 3,
	FAIL_COUNT = 5,

	/* In rounds between two questions. */
	SECOND = 1000 / VIP_CHECK_MS - 1,
	RETRY = 4000 / VIP_CHECK_MS - 1, /* the first pings after a boot may be lost */
	MINUTE = 60000 / VIP_CHECK_MS - 1,
};

static void answer(struct vip_question *q, unsigned wait)
{
	*q = (struct vip_question){.was_answered = true, .wait = wait};
}

/* Returns whether the question is due. An unanswered one is due in every round until it has failed. */
static bool ask(struct vip_question *q)
{
	if (q->wait > 0) {
		q->wait--;
		return false;
	}
	q->unanswered += q->unanswered < FAIL_COUNT;
	q->wait = q->unanswered < FAIL_COUNT ? 0 : SECOND;
	return true;
}

static bool passes(const struct vip_question *q)
{
	return q->was_answered && q->unanswered < DOUBT_COUNT;
}

static bool is_lost(const struct vip_question *q)
{
	return q->was_answered && q->unanswered >= FAIL_COUNT;
}

/* The interval varies, so that no node always gets the reply of a gateway that limits their rate. */
void vip_check_gateway_heard(struct vip *v, struct mono now)
{
	answer(&v->fitness.gateway.neighbor, SECOND - (prng_mix(now.us) & 1));
}

/* The gateway says nothing about visitors who arrive on another interface. */
static bool is_on_a_vip_link(const struct vip *v)
{
	for (size_t i = 0; i < v->n_slots; i++)
		if (v->slots[i].link.ifindex == v->gateway.link.ifindex)
			return true;
	return false;
}

/* With cluster.gateway, a node needs no default route. But one that has lost both the route and
 * cluster traffic has probably lost its address, and its pings may still pass from the VIP. */
static void check_route(struct vip *v, bool is_isolated, struct vip_results *r)
{
	struct vip_question *q = &v->fitness.gateway.route;
	bool is_needed = v->deps.process->config->cluster.gateway.family == AF_UNSPEC;

	if (is_needed && !passes(q) && vip_holds_any(v)) /* the route may follow the VIP */
		q->wait = 0;
	if (ask(q) && !vipaddr_lacks_default_route(vip_has_only_ipv6(v)))
		answer(q, SECOND);
	if (passes(q))
		r->passed |= ELECT_CHECK_ROUTE;
	else if (is_needed ? !q->was_answered || is_lost(q) : is_isolated && is_lost(q))
		r->failed |= ELECT_CHECK_ROUTE;
}

/* One ping a minute shows whether the gateway answers pings at all. If it did, an isolated node
 * repeats its ping until it gets a reply. */
static void check_echo(struct vip *v, struct mono now, bool is_isolated, struct vip_results *r)
{
	struct vip_gateway_checks *c = &v->fitness.gateway;
	struct vip_question *q = &c->echo;

	if (c->ping.fd < 0 || !vipaddr_ip_eq(&c->ping.to, &v->gateway.ip)) {
		vipaddr_ping_close(&c->ping);
		vipaddr_ping_open(&c->ping, &v->gateway.ip, (uint16_t)prng_mix(now.us));
		*q = (struct vip_question){0};
	} else if (vipaddr_ping_has_reply(&c->ping)) {
		answer(q, MINUTE);
	}
	/* A silent gateway explains lost pings, so the count starts when it is back. The owner asks
	 * first, in case the gateway answers only one node. */
	if (is_isolated != v->fitness.is_isolated || !passes(&c->neighbor))
		*q = (struct vip_question){.was_answered = q->was_answered,
			.wait = is_isolated && !vip_holds_any(v) ? 2 : 0};
	if (c->ping.fd >= 0 && passes(&c->neighbor) && ask(q)) {
		vipaddr_ping_send(&c->ping, v->gateway.link.ifindex);
		q->was_answered = q->was_answered && (is_isolated || q->unanswered == 1);
		if (!is_isolated || !q->was_answered)
			q->wait = q->was_answered || q->unanswered >= DOUBT_COUNT ? MINUTE : RETRY;
	}
	if (is_lost(q))
		r->failed |= ELECT_CHECK_IP;
}

void vip_check_gateway(struct vip *v, struct mono now, bool is_isolated, struct vip_results *r)
{
	struct vip_question *q = &v->fitness.gateway.neighbor;

	if (v->gateway.known && !is_on_a_vip_link(v))
		return;
	check_route(v, is_isolated, r);
	if (!v->gateway.known || !v->gateway.link.ethernet)
		return;
	if (ask(q))
		vipaddr_ask(v->addrs, &v->gateway.ip, &v->gateway.link);
	if (passes(q))
		r->passed |= ELECT_CHECK_GATEWAY;
	else if (q->unanswered >= FAIL_COUNT)
		r->failed |= ELECT_CHECK_GATEWAY;
	check_echo(v, now, is_isolated, r);
}
