/* Decides whether this node has quorum: a majority of the voters or, with two voters, either the
 * other voter or the gateway. */
#include "elect/private.h"

#include <stdarg.h>
#include <stdio.h>

enum {
	GATEWAY_IDLE_MS = 1000,
	GATEWAY_SILENT_MS = 3 * GATEWAY_IDLE_MS,
	VIP_PROBE_MS = 250,
	VIP_PROBES_MIN = 8, /* unanswered while the link works, before a VIP counts as free */
	GRACE_HEARTBEATS = 4,
	EARLY_MS = 5000
};

/* The other one of two voters. */
struct other {
	const struct node *node; /* NULL: a configured peer that was never seen */
	const char *name;
	bool alive; /* not suspected */
	bool heard; /* alive or suspected */
	bool left;  /* announced that it left, so it holds no VIP */
};

bool elect_majority_decides(const struct elect *e)
{
	return e->rule == ELECT_MAJORITY && e->quorum.voters > 2;
}

bool elect_has_left(const struct elect *e, const struct node *n)
{
	if (!n->member)
		return e->other_left;
	return n->state == ELECT_LEFT || (n->state == ELECT_DEAD && n->leaving);
}

static struct other find_other(const struct elect *e)
{
	struct other o = {.name = "the other voter"};

	for (size_t i = 1; i < e->n_nodes; i++) {
		const struct node *n = &e->nodes[i];

		if (!elect_is_voter(n))
			continue;
		o.node = n;
		o.name = n->name[0] ? n->name : o.name;
		o.heard = elect_is_heard(e, n);
		o.alive = o.heard && n->state == ELECT_ALIVE;
		o.left = !e->isolated && elect_has_left(e, n);
		return o;
	}
	for (size_t i = 0; i < e->n_peers; i++)
		if (elect_peer_counts(e, &e->peers[i]))
			o.name = e->peers[i].text;
	return o;
}

static void watch_other(struct elect *e, struct mono now, const struct other *o)
{
	if (e->other_alive && !o->alive)
		e->other_suspected = e->gateway_next = now;
	if (e->other_heard && !o->heard)
		e->other_lost = now;
	e->other_left = e->other_left && !(o->node && o->node->member);
	e->other_alive = o->alive;
	e->other_heard = o->heard;
}

/* --- Gateway --- */

static bool responded_within(const struct elect *e, struct mono now, uint64_t ms)
{
	return e->gateway_responded && mono_diff_us(e->gateway_at, now) <= ms * 1000;
}

/* Schedules gateway probes. They run every heartbeat once the other voter is suspected, so that a
 * response is available when it is declared dead. They already start while a second voter is
 * joining, because it may die before its admission is complete. */
static void decide_gateway(struct elect *e, struct mono now)
{
	struct mono slower_at = mono_add_ms(e->other_lost, 2 * e->failure_timeout_ms);
	bool is_long_lost = !e->other_heard && mono_reached(now, slower_at);
	uint32_t every = GATEWAY_IDLE_MS;

	e->quorum.gateway_silent = false;
	if (!e->has_gateway || (e->quorum.voters != 2 && elect_joint_voters(e) != 2)) {
		e->gateway_probed.us = 0;
		return;
	}
	if (e->gateway_probed.us == 0)
		e->gateway_probed = now;
	e->quorum.gateway_silent =
		mono_reached(now, mono_add_ms(e->gateway_probed, GATEWAY_SILENT_MS)) &&
		!responded_within(e, now, GATEWAY_SILENT_MS);
	if (!e->other_alive)
		every = is_long_lost ? 2 * e->heartbeat_ms : e->heartbeat_ms;
	if (e->gateway_next.us > mono_add_ms(now, every).us)
		e->gateway_next = now; /* switch to the shorter interval now */
	if (elect_is_future(e, now, e->gateway_next))
		return;
	e->gateway_due = true;
	e->gateway_next = mono_add_ms(now, every);
	elect_wake_at(e, e->gateway_next);
}

bool elect_gateway_confirms(const struct elect *e)
{
	const struct elect_quorum *q = &e->quorum;
	bool needs_gateway =
		e->rule != ELECT_NONE && q->voters == 2 && !e->other_heard && !q->other_left;

	return !needs_gateway || mono_reached(e->gateway_at, e->sync_from);
}

/* --- Serving alone --- */

static void probe_vips(struct elect *e, struct mono now)
{
	if (elect_is_future(e, now, e->vip_probe_next))
		return;
	e->vip_probe_due = true;
	e->vip_probe_next = mono_add_ms(now, VIP_PROBE_MS);
	elect_wake_at(e, e->vip_probe_next);
}

/* Tests whether the VIPs have been unanswered for long enough. Silence proves nothing unless the
 * gateway responds meanwhile, because the link may have come up late. */
static bool vips_are_free(struct elect *e, struct mono now)
{
	uint32_t probing_ms = VIP_PROBES_MIN * VIP_PROBE_MS;

	probe_vips(e, now);
	return responded_within(e, now, e->failure_timeout_ms) &&
	       !elect_is_future(e, now, mono_add_ms(e->started, e->alone_ms)) &&
	       !elect_is_future(e, now, mono_add_ms(e->vip_heard_at, e->alone_ms)) &&
	       !elect_is_future(e, now, mono_add_ms(e->vip_heard_at, probing_ms)) &&
	       !elect_is_future(e, now, mono_add_ms(e->other_lost, probing_ms)) &&
	       !elect_is_future(e, now, mono_add_ms(e->gateway_since, probing_ms));
}

/* Tests whether an owner may outlast a silent gateway. An owner that is cut off loses the other
 * voter and the gateway together, so the gateway must have responded after the other voter's loss. */
static bool may_keep_without_gateway(struct elect *e, struct mono now)
{
	bool holds = false;

	for (size_t i = 0; i < e->n_vips; i++)
		holds = holds || e->vips[i].phase == PHASE_HOLDING;
	if (e->alone_ms == 0 || !holds || !mono_reached(e->gateway_at, e->other_lost))
		return false;
	probe_vips(e, now);
	return mono_reached(e->gateway_at, e->vip_heard_at);
}

/* --- Quorum rules --- */

static bool verdict(struct elect *e, bool met, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

static bool verdict(struct elect *e, bool met, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	vsnprintf(e->quorum.text, sizeof(e->quorum.text), fmt, args);
	va_end(args);
	e->quorum.text_has_count = false;
	return met;
}

/* Breaks the tie when the other voter is unreachable. During a short grace period without a gateway
 * response, this node keeps its VIPs but takes over none. */
static bool gateway_quorum(struct elect *e, struct mono now, const struct other *o)
{
	const char *other = o->name;
	const char *is = e->isolated ? "is isolated" : "is dead";
	const char *name = e->isolated ? "this node" : other;
	struct mono grace = mono_add_ms(e->other_lost, GRACE_HEARTBEATS * e->heartbeat_ms);
	struct mono settled_at = mono_add_ms(e->gateway_since, e->failure_timeout_ms);
	bool was_late = e->gateway_late_at.us > e->other_lost.us;

	if (!e->has_gateway)
		return verdict(e, false,
			"%s %s, and there is no gateway to break the tie: start %s or, if you are "
			"sure it is down, run `forget %s`",
			name, is, other, other);
	if (responded_within(e, now, 2 * e->failure_timeout_ms)) {
		/* After an outage of this node's link, the gateway answers before the other voter's
		 * next heartbeat arrives. Without a wait, this node would take the VIPs of a
		 * healthy owner. */
		if (!e->quorum.met && elect_is_future(e, now, settled_at))
			return verdict(e, false,
				"%s %s, and the gateway has only just become reachable", name, is);
		e->quorum_fresh = responded_within(e, now, e->failure_timeout_ms / 2);
		/* A late response shows such an outage too, even if it was too short to cost the
		 * quorum. The wait is needless if the other voter's process is known to have
		 * exited. */
		if (e->quorum_fresh && was_late && !(o->node && o->node->has_exited))
			e->quorum_fresh = !elect_is_future(
				e, now, mono_add_ms(e->gateway_late_at, e->failure_timeout_ms));
		elect_wake_at(e, mono_add_ms((struct mono){e->gateway_at.us + 1},
					 2 * e->failure_timeout_ms));
		return verdict(e, true, "%s %s, the gateway answers", name, is);
	}
	e->quorum_fresh = false;
	if (e->other_lost.us != 0 && elect_is_future(e, now, grace))
		return verdict(e, true, "%s %s, probing the gateway", name, is);
	if (may_keep_without_gateway(e, now))
		return verdict(e, true,
			"%s was gone before the gateway stopped answering: keeping the VIPs",
			other);
	return verdict(e, false,
		"%s %s, and the gateway does not answer: check this node's network or, if you are "
		"sure %s is down, run `forget %s`",
		name, is, other, other);
}

/* Explains why a node that has not seen the other voter does not serve yet. */
static bool first_contact_quorum(struct elect *e, struct mono now, const char *other)
{
	const char *more = "";

	if (e->alone_ms > 0 && e->vip_heard_at.us != 0 &&
		!mono_reached(now, mono_add_ms(e->vip_heard_at, GATEWAY_SILENT_MS)))
		return verdict(e, false,
			"waiting for %s, which has not been seen since this node started, and "
			"another host answers for a VIP: check the cluster port and the key",
			other);
	if (e->alone_ms > 0 && responded_within(e, now, e->failure_timeout_ms))
		more = "; this node serves alone after cluster.alone_delay";
	return verdict(e, false,
		"waiting for %s, which has not been seen since this node started: start it or, if "
		"it will not return, run `forget %s`%s",
		other, other, more);
}

static bool two_voter_quorum(struct elect *e, struct mono now, const struct other *o)
{
	if (o->heard) {
		/* Require a direct response: other members may reach a voter that this node
		 * cannot. */
		e->may_serve_alone = e->may_serve_alone || o->node->responded;
		return verdict(e, true, "both voters are reachable");
	}
	/* After an isolation, wait to learn whether the other voter has come back. */
	if (o->left && !e->quorum.met &&
		elect_is_future(e, now, mono_add_ms(e->reconnected_at, e->failure_timeout_ms)))
		return verdict(
			e, false, "%s left, and this node has only just reconnected", o->name);
	if (!e->may_serve_alone && e->alone_ms > 0)
		e->may_serve_alone = o->left || vips_are_free(e, now);
	if (o->left)
		return verdict(e, true, "%s left", o->name);
	if (!e->may_serve_alone)
		return first_contact_quorum(e, now, o->name);
	return gateway_quorum(e, now, o);
}

/* Notes contact with a joining node. If that node dies now, it still becomes the second voter, and
 * this node would otherwise wait for a first contact that it has already had. */
static bool sole_voter_quorum(struct elect *e)
{
	for (size_t i = 1; i < e->n_nodes; i++)
		if (elect_is_joining(&e->nodes[i]) && e->nodes[i].responded)
			e->may_serve_alone = true;
	return verdict(e, true, "the only voter");
}

static bool returning_quorum(struct elect *e)
{
	const struct elect_quorum *q = &e->quorum;

	return verdict(e, false,
		"this node left or was removed: to rejoin it must reach %u of %u known voters, and "
		"it reaches %u; `forget` any that will not return",
		q->needed, q->voters, q->alive);
}

static bool majority_quorum(struct elect *e)
{
	const struct elect_quorum *q = &e->quorum;
	bool met = q->alive >= q->needed;

	if (met)
		e->may_serve_alone = true;
	verdict(e, met, "%u of %u voters alive, %u needed%s", q->alive, q->voters, q->needed,
		e->isolated ? ": this node is isolated" : "");
	e->quorum.text_has_count = true;
	return met;
}

/* Appends advice for the operator to the reason for a missing quorum. */
static void append_advice(struct elect *e)
{
	struct elect_quorum *q = &e->quorum;
	const char *more = "";
	size_t n = strlen(q->text);

	if (q->voters > 2 && !e->isolated && !elect_needs_admission(e, elect_self(e)))
		more = ": start the other voters, or `forget` those you are sure are down";
	for (size_t i = 1; i < e->n_nodes; i++)
		if (e->nodes[i].excluded && elect_is_heard(e, &e->nodes[i]))
			more = "; joining nodes do not count until quorum is restored: `forget` "
			       "voters that will not return";
	snprintf(q->text + n, sizeof(q->text) - n, "%s", more);
}

unsigned elect_joint_voters(const struct elect *e)
{
	unsigned n = e->quorum.voters;

	for (size_t i = 1; i < e->n_nodes; i++)
		n += elect_is_joining(&e->nodes[i]);
	return n;
}

/* Tests whether `n` is a majority `of` the joint voters. A total of two has its own rules. */
bool elect_is_joint_majority(const struct elect *e, unsigned n, unsigned of)
{
	return e->rule == ELECT_NONE || of <= e->quorum.voters || of == 2 || n > of / 2;
}

static bool joint_quorum(struct elect *e)
{
	unsigned of = elect_joint_voters(e), alive = e->quorum.alive;

	for (size_t i = 1; i < e->n_nodes; i++)
		alive += elect_is_joining(&e->nodes[i]) && elect_is_heard(e, &e->nodes[i]);
	if (elect_is_joint_majority(e, alive, of))
		return true;
	verdict(e, false, "%u of %u voters alive, including joining nodes", alive, of);
	e->quorum.text_has_count = true;
	return false;
}

void elect_decide_quorum(struct elect *e, struct mono now)
{
	struct elect_quorum *q = &e->quorum;
	struct other other = {0};

	elect_count_voters(e);
	if (q->voters == 2 && !q->returning)
		other = find_other(e);
	watch_other(e, now, &other);
	decide_gateway(e, now);
	q->other_left = other.left;
	q->rule = e->rule;
	e->quorum_fresh = true;
	if (e->rule == ELECT_NONE)
		q->met = verdict(
			e, true, "quorum = \"none\": in a partition, both sides hold the VIPs");
	else if (q->returning)
		q->met = returning_quorum(e);
	else if (q->voters == 1)
		q->met = sole_voter_quorum(e);
	else if (elect_needs_admission(e, elect_self(e)))
		q->met = verdict(e, false,
			e->permanent ? "this node left: restart it to rejoin"
				     : "this node is new: it is waiting to be admitted by a node "
				       "that has quorum");
	else if (q->voters == 2)
		q->met = two_voter_quorum(e, now, &other);
	else
		q->met = majority_quorum(e);
	q->met = q->met && joint_quorum(e);
	if (!q->met && !q->returning)
		append_advice(e);
}

/* Schedules ELECT_QUORUM. A gain is reported after the sync, which may reveal that this node needs
 * admission. A missing quorum at startup is reported after a delay, because the other nodes may be
 * starting too. */
void elect_report_quorum(struct elect *e, struct mono now)
{
	const struct elect_quorum *q = &e->quorum;

	if (q->met)
		e->quorum_due = e->synced && e->quorum_reported != REPORTED_WON;
	else if (e->quorum_reported == REPORTED_NOTHING)
		e->quorum_due = !elect_is_future(e, now, mono_add_ms(e->started, EARLY_MS));
	else
		e->quorum_due = e->quorum_reported != REPORTED_LOST && !e->permanent;
}

unsigned elect_votes_needed(const struct elect *e)
{
	const struct elect_quorum *q = &e->quorum;

	if (e->rule == ELECT_NONE || q->voters == 1)
		return 1;
	if (q->voters == 2)
		return e->other_heard ? 2 : 1;
	return q->needed;
}

void elect_note_gateway_response(struct elect *e, struct mono now)
{
	if (!responded_within(e, now, 2 * e->failure_timeout_ms))
		e->gateway_since = now;
	/* The probes began with the suspicion. If the first response takes more than a heartbeat,
	 * the fault may have been on this node's own link. */
	if (!e->other_heard && !mono_reached(e->gateway_at, e->other_suspected) &&
		mono_reached(now, mono_add_ms(e->other_suspected, e->heartbeat_ms)))
		e->gateway_late_at = now;
	e->gateway_responded = true;
	e->gateway_at = now;
}
