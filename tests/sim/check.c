#include "check.h"

#include "../unit/lib/elect/invariants.h"
#include "base/bug.h"
#include "network.h"
#include "node.h"

#include <stdlib.h>

enum {
	SWEEP_US = 250000,
	SETTLED_US = 2500000, /* minimum run time after the last fault */
	PENDING_MAX = 256,
	KNOWN_US = 1500000, /* two members know each other's claims after this time */
	CALM_US = 1000000,  /* fault-free time before a write's latency is checked */
};

struct seen {
	uint64_t epoch;
	uint32_t incarnation;
};

struct overlap {
	uint32_t vip, a, b;
	uint64_t from, since_a, since_b;
};

struct written {
	uint8_t kind, key_n;
	uint8_t key[32];
	uint64_t stamp, at;
};

struct check {
	struct seen *seen; /* indexed [observer][target] */
	struct overlap overlaps[PENDING_MAX];
	struct written written[PENDING_MAX];
	uint32_t n_overlaps, n_written;	   /* positions in the two ring buffers */
	uint64_t both_since[SIM_VIPS_MAX]; /* start of a split brain, per VIP; 0: none */
	uint64_t cut_off_at;		   /* when a lone owner last lacked the gateway */
	bool harmless;			   /* no fault justifies declaring a node dead */
	bool shrinks;			   /* the number of voters may fall to two */
	bool blind;			   /* some nodes cannot know the current voters */
	bool both_ask;			   /* two partitioned voters may both reach the gateway */
};

/* Returns whether no fault of the scenario can separate live nodes for long. */
static bool is_harmless(const struct scenario *c)
{
	uint32_t loss = c->loss;

	for (uint32_t i = 0; i < c->n_faults; i++) {
		switch (c->faults[i].kind) {
		case FAULT_LOSS:
			loss += (uint32_t)c->faults[i].p;
			break;
		case FAULT_GATEWAY:
		case FAULT_DOUBLE:
		case FAULT_SHUFFLE:
		case FAULT_REPLAY:
		case FAULT_CLOCK:
		case FAULT_ITEM:
		case FAULT_RECORD:
		case FAULT_MOVE:
		case FAULT_PRIORITY:
		case FAULT_UNFIT:
		case FAULT_FORGET:
		case FAULT_STUCK:
		case FAULT_CANNOT:
		case FAULT_DIGEST:
		case FAULT_ITEMS:
		case FAULT_RECORDS:
			break;
		default:
			return false;
		}
	}
	return loss <= 200;
}

/* Returns whether two voters may lose contact while both still reach the gateway. */
static bool lets_both_ask(const struct scenario *c)
{
	if (c->loss > 0)
		return true;
	for (uint32_t i = 0; i < c->n_faults; i++) {
		const struct fault *f = &c->faults[i];

		switch (f->kind) {
		case FAULT_DEAF:
		case FAULT_MUTE:
		case FAULT_LINK:
		case FAULT_ONEWAY:
		case FAULT_LOSS:
		case FAULT_SHUFFLE:
		case FAULT_PAUSE:
			return true;
		case FAULT_SPLIT:
			if (f->b == 2)
				return true;
			break;
		default:
			break;
		}
	}
	return false;
}

/*
 * Detects a leave combined with a lost disk, after which half of the voters may not know the set.
 */
static bool half_forget(const struct scenario *c)
{
	bool leaves = false, forgets = false;

	for (uint32_t i = 0; i < c->n_faults; i++) {
		leaves = leaves || c->faults[i].kind == FAULT_LEAVE;
		forgets = forgets || c->faults[i].forgets;
	}
	return leaves && forgets;
}

void check_init(struct sim *s)
{
	s->check = calloc(1, sizeof *s->check);
	BUG_ON(!s->check);
	s->check->seen = calloc((size_t)s->n * s->n, sizeof(struct seen));
	BUG_ON(!s->check->seen);
	s->check->harmless = is_harmless(&s->scenario);
	s->check->blind = half_forget(&s->scenario);
	s->check->both_ask = s->scenario.gateway && lets_both_ask(&s->scenario);
	for (uint32_t i = 0; i < s->scenario.n_faults; i++)
		s->check->shrinks |= s->scenario.faults[i].kind == FAULT_FORGET ||
				     s->scenario.faults[i].kind == FAULT_LEAVE;
	agenda_put(&s->agenda, SWEEP_US, EVENT_SWEEP, 0, 0, 0);
}

void check_release(struct sim *s)
{
	free(s->check->seen);
	free(s->check);
	s->check = NULL;
}

void sim_expect_deaths(struct sim *s)
{
	s->check->harmless = false;
}

static struct seen *seen_of(struct sim *s, const struct node *observer, const struct node *target)
{
	return &s->check->seen[observer->index * s->n + target->index];
}

/* Resets the epochs and incarnations that a restarted node has seen. */
void check_started(struct sim *s, struct node *node)
{
	for (uint32_t i = 0; i < s->n; i++)
		*seen_of(s, node, &s->nodes[i]) = (struct seen){0};
}

static void check_number(struct sim *s, struct node *observer, const struct node *target,
	uint64_t epoch, uint32_t incarnation)
{
	struct seen *seen = seen_of(s, observer, target);

	if (epoch < seen->epoch || (epoch == seen->epoch && incarnation < seen->incarnation))
		sim_fail(s, observer, "%s goes back from %llu/%u to %llu/%u", target->name,
			(unsigned long long)seen->epoch, seen->incarnation,
			(unsigned long long)epoch, incarnation);
	*seen = (struct seen){epoch, incarnation};
}

/* Returns whether the node had been down so long at `at` that its packets and leases were gone. */
static bool is_long_down(const struct node *node, uint64_t at)
{
	return (node->state == NODE_DOWN || node->state == NODE_OFF) &&
	       node->ended_at + SIM_OVERLAP_US < at;
}

void check_member(struct sim *s, struct node *observer, const struct gossip_event *event)
{
	static const char *const names[] = {"alive", "suspect", "dead", "left"};
	const struct node *target = sim_node(s, event->id);
	struct gossip_member m;

	if (!target || !gossip_find(observer->gossip, event->id, &m)) {
		sim_fail(s, observer, "an event of a member that does not exist");
		return;
	}
	sim_trace(s, observer, "%s is %s (%llu/%u)", target->name, names[event->state],
		(unsigned long long)m.epoch, m.incarnation);
	check_number(s, observer, target, m.epoch, m.incarnation);
	if (event->state == GOSSIP_DEAD && event->was != event->state) {
		s->figures.deaths++;
		if (s->n == 2)
			observer->lost_peer_at = s->now;
		if (s->check->harmless) {
			s->figures.false_deaths++;
			sim_fail(s, observer, "%s is declared dead, and nothing is wrong with it",
				target->name);
		}
	}
	if (observer->leaving && s->n == 2 && event->was == GOSSIP_DEAD &&
		event->state == GOSSIP_ALIVE && is_long_down(target, s->now))
		sim_fail(s, observer, "revives %s, which is down", target->name);
	if (s->on_state)
		s->on_state(s, observer, event->id, event->state);
}

void check_forgotten(struct sim *s, struct node *observer, uint64_t id)
{
	const struct node *target = sim_node(s, id);

	if (target)
		*seen_of(s, observer, target) = (struct seen){0};
}

/* --- owners --- */

static uint32_t count_owners(const struct sim *s, uint32_t vip)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < s->n; i++)
		n += s->nodes[i].holds[vip] && s->nodes[i].state == NODE_RUNNING;
	return n;
}

/* Returns whether there are at most two voters before the late nodes join. */
static bool is_of_two(const struct sim *s)
{
	return s->scenario.balancers - s->scenario.late <= 2;
}

/*
 * Returns whether split brain is forbidden. It is allowed, as documented, if two partitioned voters
 * both reach the gateway.
 */
static bool is_exclusive(const struct sim *s)
{
	return s->scenario.quorum && !s->check->blind &&
	       !((is_of_two(s) || s->check->shrinks) && s->check->both_ask);
}

/*
 * Checks that no other current owner has the same term. Past owners are ignored, because terms
 * restart once no node remembers them.
 */
static void check_term(struct sim *s, struct node *node, uint32_t vip)
{
	for (uint32_t i = 0; i < s->n; i++) {
		const struct node *other = &s->nodes[i];

		if (other != node && other->state == NODE_RUNNING && other->holds[vip] &&
			other->term[vip] == node->term[vip])
			sim_fail(s, node, "holds vip %u with term %llu, and so does %s", vip,
				(unsigned long long)node->term[vip], other->name);
	}
}

/* With the slow profile, an isolated owner alone needs longer than the usual limit. */
static uint64_t overlap_limit_us(const struct sim *s)
{
	uint64_t isolated_us = UINT64_C(2000) * s->scenario.failure_timeout_ms;

	return isolated_us > SIM_OVERLAP_US ? isolated_us : SIM_OVERLAP_US;
}

static void await_end_of_overlap(struct sim *s, uint32_t vip, uint32_t a, uint32_t b)
{
	struct check *c = s->check;
	uint32_t i = c->n_overlaps++ % PENDING_MAX;

	c->overlaps[i] =
		(struct overlap){vip, a, b, s->now, s->nodes[a].since[vip], s->nodes[b].since[vip]};
	agenda_put(&s->agenda, s->now + overlap_limit_us(s), EVENT_OVERLAP, i, 0, 0);
}

/* Returns the other node if the cluster has always had these two voters, or else NULL. */
static const struct node *other_of_two(const struct sim *s, const struct node *node)
{
	bool is_pair = s->n == 2 && s->scenario.balancers == 2 && s->scenario.late == 0;

	return is_pair && s->scenario.quorum && !s->check->shrinks ? &s->nodes[!node->index] : NULL;
}

static void check_first_contact(struct sim *s, struct node *node, uint32_t vip)
{
	const struct node *other = other_of_two(s, node);

	if (other && !node->resumed && seen_of(s, node, other)->epoch == 0 && !node->has_held &&
		vip_is_on(s, other, vip) && vip_shares_link(s, node, other) &&
		other->since[vip] + CALM_US < s->now && s->calm_since + CALM_US < s->now)
		sim_fail(s, node, "takes vip %u, which %s answers for", vip, other->name);
}

void check_lost_quorum(struct sim *s, const struct node *node)
{
	const struct node *other = other_of_two(s, node);

	if (other && !vip_is_strict(s, node) && is_long_down(other, node->gateway_at))
		sim_fail(s, node, "loses quorum, although %s was gone before the gateway",
			other->name);
}

void check_hold(struct sim *s, struct node *node, uint32_t vip)
{
	check_first_contact(s, node, vip);
	if (is_exclusive(s) && !is_of_two(s) && !s->check->shrinks)
		check_term(s, node, vip);
	check_owners(s);
	for (uint32_t i = 0; i < s->n; i++) {
		if (i != node->index && vip_is_on(s, &s->nodes[i], vip))
			await_end_of_overlap(s, vip, i, node->index);
	}
}

/* Measures how long two processes held a VIP at once, where that is forbidden. */
void check_owners(struct sim *s)
{
	for (uint32_t v = 0; is_exclusive(s) && v < s->scenario.vips; v++) {
		uint64_t *since = &s->check->both_since[v];
		bool both = count_owners(s, v) > 1;

		if (both && *since == 0)
			*since = s->now;
		if (both || *since == 0)
			continue;
		if (s->now - *since > s->figures.overlap_us)
			s->figures.overlap_us = s->now - *since;
		*since = 0;
	}
}

/*
 * Returns whether `node` has known `other` as alive for a while. After a restart it may not, if
 * none of its configured peers is running.
 */
static bool know(const struct sim *s, const struct node *node, const struct node *other)
{
	struct gossip_member m;

	return gossip_find(node->gossip, other->id, &m) && m.state == GOSSIP_ALIVE &&
	       mono_diff_us(m.since, node_mono(s, node)) > KNOWN_US;
}

void check_overlap(struct sim *s, uint32_t i)
{
	const struct overlap *o = &s->check->overlaps[i];
	struct node *a = &s->nodes[o->a], *b = &s->nodes[o->b];

	if (!vip_is_on(s, a, o->vip) || !vip_is_on(s, b, o->vip) ||
		a->since[o->vip] != o->since_a || b->since[o->vip] != o->since_b)
		return;
	/*
	 * Keep waiting if a lease has yet to expire, or if the two may not have heard each other
	 * yet.
	 */
	if (a->state != NODE_RUNNING || b->state != NODE_RUNNING ||
		!network_passable_since(s, o->from) || s->check->cut_off_at >= o->from) {
		await_end_of_overlap(s, o->vip, o->a, o->b);
		return;
	}
	if (is_exclusive(s) ||
		(network_clear_since(s, o->a, o->b, o->from) && know(s, a, b) && know(s, b, a)))
		sim_fail(s, b, "answers for vip %u, and %s too, for %u ms", o->vip, a->name,
			(unsigned)(overlap_limit_us(s) / 1000));
}

/* --- items --- */

static bool is_calm(const struct sim *s, uint64_t since)
{
	return s->faults_active == 0 && s->calm_since <= since && s->scenario.loss == 0;
}

/* Notes a removal that some balancer misses. That balancer will count the node's replacement. */
void check_removal(struct sim *s, const struct node *node, const struct node *gone)
{
	for (uint32_t i = 0; i < s->scenario.balancers; i++)
		if (i != gone->index &&
			(s->nodes[i].state != NODE_RUNNING || !network_hears(s, i, node->index)))
			s->check->blind = true;
}

void check_item_set(struct sim *s, struct node *node, const struct item *item)
{
	struct check *c = s->check;
	uint32_t i = c->n_written++ % PENDING_MAX;
	struct written *w = &c->written[i];

	(void)node;
	if (s->now < CALM_US || !is_calm(s, s->now - CALM_US) || s->scenario.tight > 0)
		return;
	*w = (struct written){item->kind, (uint8_t)item->key.n, {0}, item->stamp, s->now};
	memcpy(w->key, item->key.p, item->key.n);
	agenda_put(&s->agenda, s->now + SIM_ITEM_US, EVENT_ITEM, i, 0, 0);
}

void check_item(struct sim *s, uint32_t i)
{
	const struct written *w = &s->check->written[i];

	if (!is_calm(s, w->at - CALM_US) || w->at + SIM_ITEM_US != s->now)
		return; /* in the second case, a later write reused the entry */
	for (uint32_t k = 0; k < s->n; k++) {
		struct node *node = &s->nodes[k];
		struct item item;

		if (node->state != NODE_RUNNING)
			continue;
		if (!gossip_item(node->gossip, w->kind, span_of(w->key, w->key_n), &item) ||
			item.stamp < w->stamp)
			sim_fail(s, node, "does not have %.*s after %u ms", w->key_n,
				(const char *)w->key, SIM_ITEM_US / 1000);
	}
}

/* --- periodic checks --- */

/* Tests for a node that may serve alone without the gateway, while a peer that starts on the other
 * side may serve too. It must not have lost the gateway together with its peer. */
static bool is_cut_off_owner(const struct sim *s, const struct node *node)
{
	struct elect_quorum q;

	elect_quorum(node->elect, &q);
	if (s->scenario.alone_ms == 0 || !s->scenario.gateway || vip_reaches_gateway(s, node))
		return false;
	return q.met && q.alive == 1 &&
	       (q.voters == 1 || q.other_left || node->gateway_at >= node->lost_peer_at);
}

static void sweep_node(struct sim *s, struct node *node)
{
	size_t n = gossip_count(node->gossip);
	struct gossip_member m;

	for (size_t i = 0; i < n && gossip_member_at(node->gossip, i, &m); i++) {
		const struct node *target = sim_node(s, m.id);

		if (target)
			check_number(s, node, target, m.epoch, m.incarnation);
	}
	if (node->elect && is_cut_off_owner(s, node))
		s->check->cut_off_at = s->now;
	if (node->elect && !elect_is_valid(node->elect))
		sim_fail(s, node, "its election contradicts itself");
}

/* Ends the run once all nodes agree after the last fault, or fails it after quiet_ms. */
static void look_for_agreement(struct sim *s)
{
	uint64_t last = (uint64_t)scenario_last_ms(&s->scenario) * 1000;
	char why[192] = "";

	if (s->now < last)
		return;
	if (!agree(s, why, sizeof why)) {
		s->figures.converged_us = UINT64_MAX;
		if (s->now >= last + (uint64_t)s->scenario.quiet_ms * 1000)
			sim_fail(s, NULL, "%u ms after the last fault %s", s->scenario.quiet_ms,
				why);
		return;
	}
	if (s->figures.converged_us == UINT64_MAX)
		s->figures.converged_us = s->now - last;
	if (s->now >= last + SETTLED_US)
		s->end = s->now;
}

void check_sweep(struct sim *s)
{
	for (uint32_t i = 0; i < s->n; i++) {
		if (s->nodes[i].state == NODE_RUNNING)
			sweep_node(s, &s->nodes[i]);
	}
	provider_watch(s);
	if (s->scenario.quiet_ms > 0)
		look_for_agreement(s);
	agenda_put(&s->agenda, s->now + SWEEP_US, EVENT_SWEEP, 0, 0, 0);
}
