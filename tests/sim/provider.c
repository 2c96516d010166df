#include "provider.h"

#include "node.h"

#include <sys/param.h>

enum { RETRY_FIRST_MS = 2000, RETRY_MAX_MS = 120000 }; /* as in the daemon */
enum { QUICK_CALL_MS = 400, STEP_US = 250000 };

void provider_init(struct sim *s)
{
	prng_init(&s->provider.rng, prng_mix(s->scenario.seed));
	s->provider.call_ms = QUICK_CALL_MS;
}

/* --- the notifier --- */

static void start_next(struct sim *s, struct node *node)
{
	struct provider *p = &s->provider;
	struct notifier *n = &node->notifier;

	for (uint32_t v = 0; v < s->scenario.vips && !n->is_running; v++) {
		uint64_t lasts_us;

		if (!n->is_waiting[v] || n->due[v] > s->now)
			continue;
		n->is_waiting[v] = n->is_outdated = n->has_succeeded = false;
		n->is_running = true;
		n->vip = v;
		lasts_us = 1 + prng_below(&p->rng, UINT64_C(1000) * p->call_ms);
		agenda_put(
			&s->agenda, s->now + lasts_us, EVENT_NOTIFIED, node->index, node->run, 0);
		if (!vip_reaches_gateway(s, node))
			continue;
		p->requests++;
		agenda_put(&s->agenda, s->now + prng_below(&p->rng, lasts_us), EVENT_REQUEST,
			node->index, node->run, v);
	}
}

static bool is_taking(const struct notifier *n, uint32_t vip)
{
	return n->is_waiting[vip] || (n->is_running && n->vip == vip);
}

void provider_report(struct sim *s, struct node *node)
{
	for (uint32_t v = 0; v < s->scenario.vips; v++)
		elect_set_notifying(
			node->elect, node_mono(s, node), v, is_taking(&node->notifier, v));
}

void provider_dropped(struct sim *s, struct node *node, uint32_t vip)
{
	struct notifier *n = &node->notifier;

	n->is_waiting[vip] = false;
	n->is_outdated |= n->vip == vip;
	provider_report(s, node);
}

void provider_taken(struct sim *s, struct node *node, uint32_t vip, bool is_repeat)
{
	struct notifier *n = &node->notifier;

	if (is_repeat)
		sim_trace(s, node, "repeats `taken` for vip %u", vip);
	s->provider.takens++;
	s->provider.repeats += is_repeat;
	n->is_outdated |= n->vip == vip;
	n->is_waiting[vip] = true;
	n->due[vip] = s->now;
	n->pause_ms[vip] = 0;
	start_next(s, node);
	provider_report(s, node);
}

/* Tests whether the process can handle the event now. A paused one gets it again later. */
static bool can_handle(struct sim *s, struct node *node, uint32_t run, enum event_kind kind)
{
	if (node->run == run && node->state == NODE_PAUSED)
		agenda_put(&s->agenda, s->now + STEP_US, kind, node->index, run, 0);
	return node->run == run && node->state == NODE_RUNNING;
}

void provider_notified(struct sim *s, struct node *node, uint32_t run)
{
	struct notifier *n = &node->notifier;
	uint32_t v = n->vip;

	if (!can_handle(s, node, run, EVENT_NOTIFIED))
		return;
	n->is_running = false;
	if (!n->has_succeeded && !n->is_outdated) {
		n->pause_ms[v] =
			n->pause_ms[v] ? MIN(n->pause_ms[v] * 3 / 2, RETRY_MAX_MS) : RETRY_FIRST_MS;
		n->is_waiting[v] = true;
		n->due[v] = s->now + UINT64_C(1000) * n->pause_ms[v];
		agenda_put(&s->agenda, n->due[v], EVENT_RETRY, node->index, run, 0);
	}
	start_next(s, node);
	provider_report(s, node);
	node_drain(s, node);
}

void provider_retry(struct sim *s, struct node *node, uint32_t run)
{
	if (can_handle(s, node, run, EVENT_RETRY))
		start_next(s, node);
}

/* --- the provider --- */

static uint64_t last_fault_us(const struct sim *s)
{
	return MAX(UINT64_C(1000) * scenario_last_ms(&s->scenario), s->calm_since);
}

static bool fails(struct sim *s)
{
	struct provider *p = &s->provider;

	for (size_t i = 0; i < PROVIDER_OUTAGES; i++)
		if (s->now >= p->outages[i].from && s->now < p->outages[i].until)
			return true;
	return s->now < last_fault_us(s) && prng_below(&p->rng, 1000) < p->errors;
}

static void finish_switch(struct sim *s, uint32_t vip)
{
	struct provider *p = &s->provider;

	if (p->target[vip] == p->next[vip] || s->now < p->locked_until[vip])
		return;
	p->target[vip] = p->next[vip];
	p->switches++;
	sim_trace(s, p->target[vip], "is the provider's target for vip %u", vip);
}

void provider_request(struct sim *s, struct node *node, uint32_t run, uint32_t vip)
{
	struct provider *p = &s->provider;

	p->requests--;
	finish_switch(s, vip);
	if (fails(s) || s->now < p->locked_until[vip])
		return;
	if (p->target[vip] != node) {
		p->next[vip] = node;
		p->locked_until[vip] = s->now + UINT64_C(1000) * p->switch_ms;
		finish_switch(s, vip);
	}
	if (node->run == run)
		node->notifier.has_succeeded = p->target[vip] == node && !fails(s);
}

/* --- the invariant --- */

static bool serves(const struct sim *s, const struct node *node, uint32_t vip)
{
	return node && node->state == NODE_RUNNING && node->holds[vip] &&
	       vip_reaches_gateway(s, node);
}

/* Returns an owner that the provider should point at instead, or NULL. In a split brain, either
 * owner is right. An owner that runs 0.8.0 promises nothing. Neither does any owner if the only
 * trace of the last call was on a disk that is lost. */
static const struct node *bypassed_owner(const struct sim *s, uint32_t vip)
{
	const struct node *target = s->provider.target[vip];

	if (serves(s, target, vip) || (target && target->has_lost_marker))
		return NULL;
	for (uint32_t i = 0; i < s->n; i++)
		if (serves(s, &s->nodes[i], vip) && s->nodes[i].notifier.repeats)
			return &s->nodes[i];
	return NULL;
}

void provider_watch(struct sim *s)
{
	for (uint32_t v = 0; v < s->scenario.vips; v++) {
		finish_switch(s, v);
		if (bypassed_owner(s, v))
			s->provider.wrong_at = s->now;
	}
}

/* Tests whether the provider is right, and only an owner can still call it. */
static bool is_settled(const struct sim *s)
{
	const struct provider *p = &s->provider;

	for (uint32_t v = 0; v < s->scenario.vips; v++)
		if (bypassed_owner(s, v) || p->target[v] != p->next[v])
			return false;
	return p->requests == 0;
}

bool provider_settle(struct sim *s)
{
	s->scenario.quiet_ms = 0; /* the nodes have agreed, which would end the run again */
	s->end = UINT64_MAX;
	while (!s->failure[0] && !is_settled(s)) {
		sim_run(s, s->now + STEP_US);
		if (s->provider.wrong_at >= last_fault_us(s) + PROVIDER_BOUND_US)
			sim_fail(s, NULL, "the provider does not point at an owner");
	}
	return !s->failure[0];
}
