/* Executes and logs the actions that lib/elect requests. */
#include "base/wire.h"
#include "control/cluster/cluster.h"
#include "control/cluster/vip_remote.h"
#include "control/core/event_log.h"
#include "control/core/notifier.h"
#include "control/core/process.h"
#include "control/failover/mirror/mirror.h"
#include "control/failover/vip/internal.h"
#include "log/log.h"

#include <stdio.h>

static const char *name_of(const struct vip *v, uint64_t id)
{
	const struct cluster_member *m = id ? cluster_find(v->deps.cluster, id) : NULL;

	return m ? m->name : id ? "a forgotten node" : "nobody";
}

/* lib/elect has one cause for every kind of unhealthy node. */
static const char *cause_text(const struct vip *v, enum elect_cause cause)
{
	if (cause == ELECT_WORKERS_STUCK && tracks_failure(&v->tracks))
		return "a tracked command failed";
	if (cause == ELECT_WORKERS_STUCK && cluster_connectivity(v->deps.cluster).yielded)
		return "another node has this node's name";
	return elect_cause_string(cause);
}

/* Runs the notify program, which may move the address through a cloud provider's API. */
static void notify(struct vip *v, const struct vip_slot *s, const char *state, const char *owner,
	enum elect_cause cause)
{
	const struct notifier_var vars[] = {
		{"VIP", s->conf->text},
		{"INTERFACE", s->conf->interface},
		{"STATE", state},
		{"OWNER", owner},
		{"STOPPING", v->stopped || v->stops[0].done ? "1" : NULL},
		{"CAUSE", cause != ELECT_CAUSE_NONE ? cause_text(v, cause) : NULL},
		{0},
	};

	notifier_add(v->deps.notifier, "vip", vars);
}

void vip_report_notifying(struct vip *v, struct mono now)
{
	for (size_t i = 0; i < v->n_slots; i++)
		elect_set_notifying(v->elect, now, i,
			notifier_is_taking(v->deps.notifier, v->slots[i].conf->text));
}

void vip_notify_taken(
	struct vip *v, const struct vip_slot *s, enum elect_cause cause, struct mono now)
{
	notify(v, s, "taken", v->deps.process->config->node, cause);
	vip_report_notifying(v, now);
}

static void on_repeat(struct vip *v, const struct elect_event *e, struct mono now)
{
	const struct config_cluster *conf = &v->deps.process->config->cluster;
	const struct vip_slot *s = &v->slots[e->vip];
	const char *why = "running the notify program again, because another node may have run it";

	if (!conf->notify && !conf->notify_command)
		return;
	vip_notify_taken(v, s, e->cause, now);
	log_notice("vip", "%s: %s", s->text, why);
	event_log_add(v->deps.event_log, "vip: %s: %s", s->text, why);
}

/* Publishes VIP ownership for nodes without VIPs, as many as fit in one record. */
void vip_publish(struct vip *v)
{
	uint8_t value[CLUSTER_VALUE_MAX];
	struct wire_writer w = wire_write(value, sizeof(value));
	size_t n = 0;

	for (size_t i = 0; i < v->n_slots && !w.failed; i++) {
		vip_remote_put(
			&w, v->slots[i].conf, v->slots[i].held ? v->slots[i].since_wall_us : 0);
		if (!w.failed)
			n = wire_written(&w);
	}
	cluster_publish(v->deps.cluster, CLUSTER_RECORD_VIPS, span_of(value, n));
}

static void on_hold(struct vip *v, const struct elect_event *e, struct mono now)
{
	struct vip_slot *s = &v->slots[e->vip];
	bool ok;

	/* This must precede the address. The kernel has no socket for a mirrored connection, and
	 * would answer its next packet with a RST. */
	mirror_vip_arrives(v->deps.mirror, s->conf, now);
	ok = vip_address_add(v, s, now);
	elect_held(v->elect, now, e->vip, ok);
	if (!ok)
		return;
	s->taken++;
	s->held_term = e->term;
	vip_monitor_alone(v);
	vip_notify_taken(v, s, e->cause, now);
	if (e->node != 0 && e->node != cluster_self(v->deps.cluster)) {
		const char *from = name_of(v, e->node);

		log_notice("vip", "%s is taken over from %s: %s (term %llu)", s->text, from,
			elect_cause_string(e->cause), (unsigned long long)e->term);
		event_log_add(v->deps.event_log, "vip: %s is taken over from %s: %s", s->text, from,
			elect_cause_string(e->cause));
	} else {
		log_notice("vip", "%s is taken: %s (term %llu)", s->text,
			elect_cause_string(ELECT_WAS_FREE), (unsigned long long)e->term);
		event_log_add(v->deps.event_log, "vip: %s is taken: %s", s->text,
			elect_cause_string(ELECT_WAS_FREE));
	}
}

void vip_log_released(struct vip *v, struct vip_slot *s, uint64_t node, enum elect_cause cause)
{
	char to[128] = "";

	s->dropped++;
	notify(v, s, "dropped", node ? name_of(v, node) : NULL, cause);
	if (node != 0)
		snprintf(to, sizeof(to), " to %s", name_of(v, node));
	if (cause == ELECT_HANDED_OVER)
		log_notice("vip", "%s is handed over%s", s->text, to);
	else
		log_warning("vip", "%s is released%s: %s", s->text, to, cause_text(v, cause));
	event_log_add(
		v->deps.event_log, "vip: %s is released%s: %s", s->text, to, cause_text(v, cause));
}

void vip_log_removed(struct vip *v, const struct vip_slot *s)
{
	if (s->held)
		notify(v, s, "dropped", NULL, ELECT_CAUSE_NONE);
	log_notice("vip", "%s is removed by a reload", s->text);
	event_log_add(v->deps.event_log, "vip: %s is removed by a reload", s->text);
}

static void on_drop(struct vip *v, const struct elect_event *e, struct mono now)
{
	struct vip_slot *s = &v->slots[e->vip];
	bool is_planned = e->cause == ELECT_STOPPING ||
			  (e->cause == ELECT_WORKERS_STUCK && tracks_failure(&v->tracks));

	/* A VIP that is lost to a fault may return at once, so its connections stay until another
	 * node holds it. So do those of an address that another program has configured, because
	 * that address keeps working. */
	if (e->node != 0 || (is_planned && !s->foreign)) {
		mirror_vip_leaves(v->deps.mirror, &s->conf->addr, e->node);
		vip_release(s, now);
	} else {
		vip_address_drop(v, s);
	}
	if (e->cause == ELECT_HANDED_OVER && !v->stops[0].done)
		vip_log_rank(v, s, e->node);
	vip_log_released(v, s, e->node, e->cause);
	vip_pause_on_drop(v, e, now);
}

static void on_owner(struct vip *v, const struct elect_event *e, struct mono now)
{
	struct vip_slot *s = &v->slots[e->vip];
	uint64_t self = cluster_self(v->deps.cluster);

	s->since_wall_us = log_wall_us();
	s->owner_since = now;
	vip_publish(v);
	vip_pause_on_owner(v, e, now);
	s->moves += e->was != 0 || e->node != 0;
	if (e->node == self || (e->was == self && e->node == 0))
		return; /* already logged */
	notify(v, s, "moved", e->node ? name_of(v, e->node) : NULL, ELECT_CAUSE_NONE);
	log_info("vip", "%s is owned by %s (term %llu), previously by %s", s->text,
		name_of(v, e->node), (unsigned long long)e->term, name_of(v, e->was));
	if (e->was != self)
		event_log_add(v->deps.event_log, "vip: %s is owned by %s, previously by %s",
			s->text, name_of(v, e->node), name_of(v, e->was));
}

static void on_quorum(struct vip *v, const struct elect_event *e)
{
	if (e->ok)
		log_notice("vip", "quorum: %s", e->text);
	else
		log_warning("vip", "no quorum: %s; this node holds no VIP", e->text);
	event_log_add(v->deps.event_log, "vip: %s: %s", e->ok ? "quorum" : "no quorum", e->text);
}

void vip_complete_moves(struct vip *v, const struct vip_slot *s, bool ok, const char *text)
{
	for (size_t i = 0; i < VIP_WAITERS_MAX; i++) {
		struct vip_waiter w = v->waiters[i];

		if (!w.cb || !vipaddr_ip_eq(&w.ip, &s->ip))
			continue;
		v->waiters[i].cb = NULL;
		w.cb(w.arg, ok, text);
	}
}

/* Stores the change immediately, because `forget` replies once it is on disk. */
static void on_voter(struct vip *v, const struct elect_event *e)
{
	bool (*set)(struct cluster *, uint8_t, struct span, struct span) =
		e->provisional ? cluster_item_suggest : cluster_item_set;

	if (!set(v->deps.cluster, CLUSTER_ITEM_VOTER, e->key, e->value))
		log_error("vip", "the replicated table is full, so a voter change was lost; remove "
				 "bans (unban) to free space");
	v->deps.save_state(v->deps.state);
}

static void probe(struct vip *v, const struct vip_slot *s)
{
	if (s->has_link)
		vipaddr_probe(v->addrs, &s->ip, &s->link);
}

void vip_execute(struct vip *v, const struct elect_event *e, struct mono now)
{
	struct cluster *cl = v->deps.cluster;

	switch (e->kind) {
	case ELECT_DROP:
		on_drop(v, e, now);
		break;
	case ELECT_HOLD:
		on_hold(v, e, now);
		break;
	case ELECT_ANNOUNCE:
		if (v->slots[e->vip].held)
			vip_address_announce(v, &v->slots[e->vip], now);
		break;
	case ELECT_REPEAT:
		on_repeat(v, e, now);
		break;
	case ELECT_PUBLISH:
		cluster_publish(cl, CLUSTER_RECORD_CLAIMS, e->value);
		break;
	case ELECT_VOTER:
		on_voter(v, e);
		break;
	case ELECT_SEND:
		cluster_send(cl, e->node, e->message, e->value);
		break;
	case ELECT_PROBE_GATEWAY:
		elect_set_gateway(v->elect, now, vip_gateway_find(v, now));
		if (v->gateway.known)
			vipaddr_ask(v->addrs, &v->gateway.ip, &v->gateway.link);
		break;
	case ELECT_PROBE_VIPS:
		for (size_t i = 0; i < v->n_slots; i++)
			probe(v, &v->slots[i]);
		break;
	case ELECT_PROBE_OWNER:
		probe(v, &v->slots[e->vip]);
		break;
	case ELECT_DEFEND:
		vip_address_announce_once(v, &v->slots[e->vip], now);
		break;
	case ELECT_OWNER:
		on_owner(v, e, now);
		break;
	case ELECT_QUORUM:
		on_quorum(v, e);
		break;
	case ELECT_MOVED:
		vip_complete_moves(v, &v->slots[e->vip], e->ok, e->text);
		break;
	case ELECT_STOPPED:
		v->stopped = true;
		break;
	case ELECT_FULL:
		log_error("vip",
			"the limit of %d balancers is reached, so %s is not counted: `forget` "
			"nodes that will not return",
			ELECT_NODES_MAX, name_of(v, e->node));
		break;
	}
}
