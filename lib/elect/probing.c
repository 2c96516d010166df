/* Keeps a node from taking a VIP that a silent balancer still answers for, by ARP or neighbour
 * discovery.
 *
 * A reply shows only that a kernel, or a cache in the network, has the address. Replies therefore
 * count for about one lease. An owner that runs also announces the VIP when it is probed, and each
 * announcement renews that time. Announcements count only where no majority decides.
 *
 * The pace of the probes tells the owner whether the prober can serve, so that the ranking also
 * works while only ARP passes between the two. */
#include "elect/private.h"

#include <sys/param.h>

enum {
	PROBES = 4, /* unanswered in a row, before the VIP counts as free */
	QUICK_PROBES_PER_HEARTBEAT = 6,
	SLOW_PROBE_MAX_MS = 500,
	TRUST_MS = 2200,
	DEFEND_MS = 400, /* between two announcements for probes */
	/* A prober that cannot serve pauses after each announcement, which breaks its streak. */
	UNFIT_PAUSE_MS = 1500,
	PROBE_STREAK_BREAK_MS = 1000,
	SHARED_FAULT_MS = 750, /* with a failure timeout, for the prober to notice the same fault */
	TAKE_UP_MS = 5000,     /* after alone_ms, for the prober to take a VIP that was yielded */
	YIELD_AGAIN_MS = 60000,
};

/* Tests whether a balancer counts as dead although its liveness connection has not closed. Its
 * process may then still be running. A node that cannot send hears heartbeats but gets no new
 * claims, so all others count as silent for it. */
static bool is_silent(const struct elect *e, const struct node *n)
{
	if (!n->member || !n->balancer)
		return false;
	return n->state == ELECT_DEAD ? !n->has_exited : e->isolated && n->state != ELECT_LEFT;
}

/* --- The candidate --- */

/* Tests whether a silent balancer may hold the VIP. If the last known owner is this node or there
 * is none, any silent balancer may have taken the VIP unnoticed. */
static bool may_be_held(struct elect *e, const struct vip *v)
{
	const struct node *last = elect_find(e, v->last_owner);

	if (last && last != elect_self(e))
		return is_silent(e, last);
	for (size_t i = 1; i < e->n_nodes; i++)
		if (is_silent(e, &e->nodes[i]))
			return true;
	return false;
}

/* Probes for a VIP without an owner until PROBES probes in a row are unanswered. A time limit would
 * not do, because it could pass while this process is stalled and hears no reply. */
void elect_decide_probing(struct elect *e, struct mono now, struct vip *v)
{
	struct probing *p = &v->probing;

	if (v->owner != 0 || !elect_may_hold(e) || e->stopping || !may_be_held(e, v)) {
		*p = (struct probing){0};
		return;
	}
	if (p->unanswered > PROBES)
		return;
	p->is_running = true;
	v->free_since = now; /* the candidates' turns begin when the probes end */
	/* Silence proves nothing while this node may be cut off. */
	if (!e->quorum_fresh || elect_is_future(e, now, p->next))
		return;
	if (++p->unanswered > PROBES) {
		p->is_running = false;
		p->answered_by = 0;
		return;
	}
	p->due = true;
	/* An owner that is known to run gets a failure timeout to answer, like any other member. */
	if (p->is_announced)
		p->next = mono_add_ms(now, MIN(e->failure_timeout_ms / PROBES, SLOW_PROBE_MAX_MS));
	else
		p->next.us = now.us + UINT64_C(1000) * e->heartbeat_ms / QUICK_PROBES_PER_HEARTBEAT;
	elect_wake_at(e, p->next);
}

bool elect_group_is_probed(const struct elect *e, const struct vip *v)
{
	for (size_t i = 0; i < e->n_vips; i++)
		if (e->vips[i].leader == v->leader && e->vips[i].probing.is_running)
			return true;
	return false;
}

static void note_answer(
	struct elect *e, struct mono now, struct vip *v, const struct node *from, bool is_announced)
{
	struct probing *p = &v->probing;
	struct mono next = mono_add_ms(now, e->heartbeat_ms);

	/* Further replies do not extend the time. A switch that answers from its ARP cache would
	 * otherwise prevent the failover for ever. */
	if (is_announced || p->trusted_until.us == 0)
		p->trusted_until = mono_add_ms(now, TRUST_MS);
	if (mono_reached(now, p->trusted_until))
		return;
	p->is_announced |= is_announced;
	p->answered_by = from->id;
	if (p->unanswered > 0 && p->next.us < next.us)
		p->next = next;
	/* The owner announces at most every DEFEND_MS, so this reply may be the only answer. */
	if (p->is_announced && elect_cannot_serve(e) &&
		mono_diff_us(now, p->trusted_until) >= UINT64_C(1000) * (TRUST_MS - DEFEND_MS))
		p->next = mono_add_ms(now, UNFIT_PAUSE_MS);
	p->unanswered = 0;
	if (is_announced)
		v->yielded_at.us = 0;
}

/* --- The owner --- */

/* Adds a packet, and tests whether the streak has lasted for `ms`. */
static bool extend_streak(struct streak *s, struct mono now, uint64_t ms, uint64_t break_ms)
{
	if (s->last.us == 0 || mono_reached(now, mono_add_ms(s->last, break_ms)))
		s->since = now;
	s->last = now;
	return mono_reached(now, mono_add_ms(s->since, ms));
}

static bool has_yielded_within(const struct vip *v, struct mono now, uint64_t ms)
{
	return v->yielded_at.us != 0 && !mono_reached(now, mono_add_ms(v->yielded_at, ms));
}

/* A balancer's probes show that it runs and does not hear this node, whatever its state is here. An
 * unknown MAC address may belong to a voter that this node has never seen. */
static bool is_unreached_peer(const struct elect *e, const struct node *from)
{
	if (from)
		return from->member && from->state != ELECT_LEFT;
	for (size_t i = 1; i < e->n_nodes; i++)
		if (e->nodes[i].member && e->nodes[i].balancer)
			return false;
	return e->quorum.voters > 1;
}

/* An owner that cannot serve releases the VIP to a prober that can. It waits for a streak of
 * probes, because a node that is merely starting sends a few too. A prober that has not seen this
 * node takes the VIP only after alone_ms, so this node leaves it free while the probes continue. */
static void consider_yielding(
	struct elect *e, struct mono now, struct vip *v, const struct node *from)
{
	if (!elect_cannot_serve(e)) {
		v->yielded_at.us = 0;
		return;
	}
	if (!is_unreached_peer(e, from))
		return;
	if (v->phase == PHASE_HOLDING && !has_yielded_within(v, now, YIELD_AGAIN_MS) &&
		extend_streak(&v->probes, now, e->failure_timeout_ms + SHARED_FAULT_MS,
			PROBE_STREAK_BREAK_MS)) {
		v->yielded_at = now;
		elect_release(v, ELECT_HANDED_OVER, from ? from->id : 0);
	}
	if (v->phase == PHASE_NONE &&
		has_yielded_within(v, now, (uint64_t)e->alone_ms + TAKE_UP_MS))
		v->retry_at = mono_add_ms(now, 2 * e->failure_timeout_ms);
}

/* Responds to a probe with an announcement, which shows the prober that this process runs. */
static void on_probe(struct elect *e, struct mono now, struct vip *v, const struct node *from)
{
	if (!e->synced || elect_majority_decides(e))
		return;
	consider_yielding(e, now, v, from);
	if (!from || v->phase != PHASE_HOLDING || v->offer.to != 0 ||
		!mono_reached(now, v->defend_at))
		return;
	v->defend_due = true;
	v->defend_at = mono_add_ms(now, DEFEND_MS);
}

void elect_on_link_packet(
	struct elect *e, struct mono now, struct vip *v, struct node *from, enum elect_packet kind)
{
	bool is_announced = kind == ELECT_PACKET_ANNOUNCEMENT && !elect_majority_decides(e);

	if (!from && kind != ELECT_PACKET_PROBE)
		return;
	if (is_announced) /* only a running process announces */
		from->has_exited = false;
	if (kind == ELECT_PACKET_PROBE) {
		on_probe(e, now, v, from);
	} else if (is_silent(e, from) && v->phase == PHASE_NONE) {
		note_answer(e, now, v, from, is_announced);
	} else if (is_silent(e, from) && is_announced && from->id > elect_self(e)->id) {
		/* Both nodes hold the VIP, and only ARP works between them. Neither knows the
		 * other's term, so the lower id yields. It waits first, so that the terms can
		 * decide if the partition is healing. */
		if (extend_streak(&v->rival_announcements, now, TRUST_MS + e->failure_timeout_ms,
			    TRUST_MS))
			elect_release(v, ELECT_OUTBID, from->id);
	}
}
