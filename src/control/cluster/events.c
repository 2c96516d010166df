/* Handles the events of lib/gossip: logs them, updates liveness connections and calls
 * subscribers. */
#include "control/cluster/epoch_internal.h"
#include "control/cluster/internal.h"
#include "control/core/event_log.h"
#include "control/core/notifier.h"
#include "log/log.h"

#include <stdio.h>
#include <string.h>

/* --- members --- */

/* Formats the evidence for a member's failure. */
static void why_dead(const struct cluster *cl, const struct gossip_member *g, char *ret, size_t n)
{
	struct mono now = mono_now();
	bool ended = cl->closed_id == g->id &&
		     mono_diff_us(cl->closed_at, now) < UINT64_C(1000) * cl->conf->silent_ms;

	if (g->heard_at.us == 0)
		snprintf(ret, n, ": reported by its observers");
	else
		snprintf(ret, n, ": last heard %llu ms ago%s",
			(unsigned long long)mono_diff_us(g->heard_at, now) / 1000,
			ended ? ", liveness connection closed" : "");
}

static const char *describe_state(const struct gossip_event *e)
{
	switch (e->state) {
	case GOSSIP_ALIVE:
		return e->was == e->state ? "joined" : "is alive again";
	case GOSSIP_SUSPECT:
		return "is suspect";
	case GOSSIP_DEAD:
		return "is dead";
	case GOSSIP_LEFT:
		return "has left";
	}
	return "changed";
}

/* A suspicion that is withdrawn does not count as a change. */
static bool is_change(const struct gossip_event *e)
{
	return e->state != GOSSIP_SUSPECT &&
	       !(e->state == GOSSIP_ALIVE && e->was == GOSSIP_SUSPECT);
}

static void notify_member(struct cluster *cl, const char *name, const char *addr, const char *state)
{
	const struct notifier_var vars[] = {
		{"MEMBER", name}, {"ADDRESS", addr}, {"STATE", state}, {0}};

	notifier_add(cl->setup.notifier, "member", vars);
}

static void log_change(struct cluster *cl, const struct gossip_event *e)
{
	char why[96] = "", where[ADDR_TEXT_MAX];
	struct gossip_member g;
	struct addr a;

	if (!gossip_find(cl->gossip, e->id, &g) || g.self)
		return;
	a = cluster_addr_from(&g.addr);
	if (e->state == GOSSIP_DEAD || e->state == GOSSIP_SUSPECT)
		why_dead(cl, &g, why, sizeof(why));
	addr_format(&a, where);
	if (!is_change(e))
		log_info("cluster", "%s (%s) %s%s", g.name, where,
			e->state == GOSSIP_ALIVE ? "is no longer suspect" : describe_state(e), why);
	else if (e->state == GOSSIP_DEAD)
		log_warning("cluster", "%s (%s) %s%s", g.name, where, describe_state(e), why);
	else
		log_notice("cluster", "%s (%s) %s", g.name, where, describe_state(e));
	if (!is_change(e))
		return;
	if (cl->setup.events)
		event_log_add(cl->setup.events, "cluster: %s %s%s", g.name, describe_state(e), why);
	notify_member(cl, g.name, where, cluster_state_name((enum cluster_state)e->state));
}

/* A member that returns with votes still against it is first reported alive, because the end of
 * a suspicion is not reported. */
static void log_member(struct cluster *cl, const struct gossip_event *e)
{
	if (e->state == GOSSIP_SUSPECT && (e->was == GOSSIP_DEAD || e->was == GOSSIP_LEFT))
		log_change(cl,
			&(struct gossip_event){.id = e->id, .state = GOSSIP_ALIVE, .was = e->was});
	log_change(cl, e);
}

static void call_member_hooks(struct cluster *cl, uint64_t id)
{
	cl->digests_changed = true;
	for (const struct cluster_subscriber *s = cl->subscribers; s; s = s->_next) {
		const struct cluster_member *m = cluster_find(cl, id);

		if (m && s->_hooks->member)
			s->_hooks->member(s->_arg, m);
	}
}

static void on_member(struct cluster *cl, const struct gossip_event *e)
{
	cluster_entry_changed(cl, e->id);
	if (e->event == GOSSIP_EVENT_MEMBER)
		log_member(cl, e);
	call_member_hooks(cl, e->id);
}

static void on_forgotten(struct cluster *cl, uint64_t id, struct span old_name)
{
	char name[GOSSIP_NAME_MAX + 1];

	cl->reorder = true;
	snprintf(name, sizeof(name), "%.*s", (int)old_name.n, (const char *)old_name.p);
	log_notice("cluster", "%s is forgotten", name);
	if (cl->setup.events)
		event_log_add(cl->setup.events, "cluster: %s is forgotten", name);
	notify_member(cl, name, NULL, "forgotten");
	for (const struct cluster_subscriber *s = cl->subscribers; s; s = s->_next)
		if (s->_hooks->forgotten)
			s->_hooks->forgotten(s->_arg, id);
}

/* --- records and items --- */

/* A copy of the value, because hooks may modify the cluster. */
struct value {
	uint8_t bytes[GOSSIP_MESSAGE_MAX + ITEMS_KEY_MAX];
	size_t n;
};

static struct span keep(struct value *v, struct span s)
{
	struct span kept = span_of(v->bytes + v->n, s.n);

	if (s.n > sizeof(v->bytes) - v->n)
		return span_of(NULL, 0);
	if (s.n > 0)
		memcpy(v->bytes + v->n, s.p, s.n);
	v->n += s.n;
	return kept;
}

/* Passes a record or a message to the documents and the subscribers. */
static void on_value(struct cluster *cl, struct gossip_event e)
{
	bool is_record = e.event == GOSSIP_EVENT_RECORD;
	struct value v = {.n = 0};

	e.value = keep(&v, e.value);
	cl->revision += is_record;
	if (is_record && e.key == CLUSTER_RECORD_NODE)
		call_member_hooks(cl, e.id);
	for (size_t i = 0; i < cl->n_documents; i++)
		document_on_event(cl->documents[i], cluster_now(), &e);
	for (const struct cluster_subscriber *s = cl->subscribers; s; s = s->_next) {
		if (is_record && s->_hooks->record)
			s->_hooks->record(s->_arg, e.id, e.key, e.value);
		else if (!is_record && s->_hooks->message)
			s->_hooks->message(s->_arg, e.id, e.kind, e.value);
	}
}

static void on_item(struct cluster *cl, const struct item *item)
{
	struct value v = {.n = 0};
	struct item copy = *item;

	copy.key = keep(&v, item->key);
	copy.value = keep(&v, item->value);
	for (const struct cluster_subscriber *s = cl->subscribers; s; s = s->_next)
		if (s->_hooks->item)
			s->_hooks->item(s->_arg, &copy);
}

/* --- dispatch --- */

static void on_liveness_wanted(struct cluster *cl, const struct gossip_event *e)
{
	struct addr to = cluster_addr_from(&e->addr);

	if (!cl->liveness)
		return;
	if (e->wanted)
		liveness_watch(cl->liveness, e->id, &to);
	else
		liveness_unwatch(cl->liveness, e->id);
}

void cluster_dispatch(struct cluster *cl, const struct gossip_event *e)
{
	switch (e->event) {
	case GOSSIP_EVENT_MEMBER:
	case GOSSIP_EVENT_DETAILS:
		on_member(cl, e);
		break;
	case GOSSIP_EVENT_FORGOTTEN:
		on_forgotten(cl, e->id, e->value);
		break;
	case GOSSIP_EVENT_RECORD:
	case GOSSIP_EVENT_MESSAGE:
		on_value(cl, *e);
		break;
	case GOSSIP_EVENT_ITEM:
		on_item(cl, &e->item);
		break;
	case GOSSIP_EVENT_LIVENESS:
		on_liveness_wanted(cl, e);
		break;
	case GOSSIP_EVENT_EPOCH:
		cluster_count_epoch(cl, e->epoch);
		cluster_epoch_save(cl->setup.store, e->epoch);
		break;
	}
}
