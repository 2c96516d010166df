/* Finds the same application on another node, and carries the messages of lib/outlier to it. Two
 * backends are the same application if a request for one may be forwarded to the other. */
#include "base/fnv.h"
#include "base/list.h"
#include "base/prng.h"
#include "config/access/listing.h"
#include "control/backends/outliers/internal.h"
#include "control/cluster/cluster.h"
#include "runtime/forwarding/copies.h"
#include "runtime/forwarding/cover.h"
#include "runtime/forwarding/reach.h"

#include <stdio.h>

static uint64_t route_digest(const char *listener, const struct config_listener *l, size_t route)
{
	struct announced_route entry = route_listing_entry(l, route);
	uint64_t digest = fnv64_byte(
		fnv64(FNV64_START, span_str(listener)), entry.flags & ANNOUNCED_EXACT ? 1 : 0);

	return fnv64(digest, span_str(entry.path)) ^ entry.condition;
}

/* Nodes that share their servers are no siblings: that would count each server twice. */
static uint64_t servers_digest(const struct config *c, const struct backend *b)
{
	char text[ADDR_TEXT_MAX];
	uint64_t digest = 0;

	for (size_t i = 0; i < b->n_servers; i++) {
		if (server_home(c, b->servers[i]))
			return 0;
		digest += prng_mix(
			fnv64(FNV64_START, span_str(addr_format(&b->servers[i]->addr, text))));
	}
	return digest;
}

static bool has_one_backend(const struct config_route *r)
{
	return config_route_has_application(r) && !r->closed && !r->split && r->backend >= 0;
}

static bool is_spread(
	const struct snapshot *v, const struct config_listener *l, const char *pattern)
{
	const struct forwarding *f = forwarding_of(v);

	return forwarding_is_spread(
		f, forwarding_own_listener(f, l->name), span_str(pattern + (pattern[0] == '*')));
}

static bool is_behind_balancer(
	const struct snapshot *v, const struct config_listener *l, const char *pattern)
{
	const struct forwarding *f = forwarding_of(v);
	struct forwarding_arrival typical =
		forwarding_typical_arrival(f, forwarding_own_listener(f, l->name),
			span_str(l->tls ? pattern + (pattern[0] == '*') : ""));

	return forwarding_is_behind_balancer(f, &typical);
}

/* Looks for the first stand-in for one route, in the circular order of node ids from `from` on. */
static bool find_for_route(
	struct watched_backend *w, const struct config_listener *l, size_t route, uint64_t from)
{
	const struct snapshot *v = servers_snapshot(w->all->deps.servers);
	const struct config_route *r = &l->routes[route];

	for (size_t i = 0; i < r->n_names || i == 0; i++) {
		const char *pattern = r->n_names > 0 ? r->names[i] : "";
		const struct forwarding_listener *to = forwarding_stand_in(v, l, r, pattern, from);

		if (!to)
			continue;
		w->partner = to->node->id;
		w->group.spreads = is_spread(v, l, pattern) || forwarding_spreads_to(to, l, r);
		w->is_pinned = !w->group.spreads && is_behind_balancer(v, l, pattern);
		w->route = route_digest(to->name, l, route);
		snprintf(w->pattern, sizeof(w->pattern), "%s", pattern);
		return true;
	}
	return false;
}

static bool find_among(struct watched_backend *w, uint64_t from, bool with_spread)
{
	for (const struct backend_route *at = w->backend->http_routes; at; at = at->next) {
		const struct config_route *r = &at->listener->routes[at->index];

		if (has_one_backend(r) && r->spread == with_spread &&
			find_for_route(w, at->listener, at->index, from))
			return true;
	}
	return false;
}

/* Tests whether a route of the backend keeps its clients on the node that they have reached. */
static bool has_unspread_route(const struct watched_backend *w)
{
	const struct snapshot *v = servers_snapshot(w->all->deps.servers);

	for (const struct backend_route *at = w->backend->http_routes; at; at = at->next) {
		const struct config_route *r = &at->listener->routes[at->index];

		if (has_one_backend(r) && !r->spread &&
			!is_spread(v, at->listener, r->n_names > 0 ? r->names[0] : ""))
			return true;
	}
	return false;
}

/* A route with `spread` comes first, because it makes the traffic of the two nodes comparable. */
static void find_from(struct watched_backend *w, uint64_t from)
{
	if (find_among(w, from, true))
		w->is_pinned |= w->group.spreads && has_unspread_route(w);
	else
		find_among(w, from, false);
}

void outliers_find_partner(struct watched_backend *w)
{
	const struct snapshot *v = servers_snapshot(w->all->deps.servers);
	const struct forwarding *f = forwarding_of(v);
	bool wants_other = outlier_needs_other_partner(&w->group);
	uint64_t before = w->partner;

	if (w->snapshot_number == v->number && !wants_other)
		return;
	w->snapshot_number = v->number;
	w->partner = 0;
	w->group.spreads = w->is_pinned = false;
	if (f && f->has_peers)
		find_from(w, before ? before + wants_other : f->self);
	if (w->partner != before || wants_other)
		outlier_forget_partner(&w->group);
	w->group.has_partner = w->partner != 0;
	w->group.partner_id = w->partner;
}

void outliers_ask_partner(struct outlier_group *g, struct outlier_query *q)
{
	const struct watched_backend *w = container_of(g, struct watched_backend, group);
	uint8_t bytes[CLUSTER_VALUE_MAX];
	struct wire_writer out = wire_write(bytes, sizeof(bytes));

	_Static_assert(
		OUTLIER_MESSAGE_MAX - OUTLIER_PATH_SIZE <= sizeof(bytes), "a query for / fits");
	q->backend = w->slot;
	q->route = w->route;
	q->servers = servers_digest(servers_snapshot(w->all->deps.servers)->config, w->backend);
	memcpy(q->pattern, w->pattern, sizeof(q->pattern));
	outlier_query_write(&out, q);
	if (!out.failed)
		cluster_send(w->all->deps.cluster, w->partner, CLUSTER_MESSAGE_OUTLIER_QUERY,
			span_of(bytes, wire_written(&out)));
}

static const struct backend *backend_for(
	const struct servers *servers, const struct outlier_query *q)
{
	const struct config *c = servers_snapshot(servers)->config;

	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners;
		l++) {
		int at = l->mode == MODE_HTTP ? hostmatch_find(l->match, span_str(q->pattern))
					      : HOSTMATCH_NONE;

		for (size_t i = 0; at != HOSTMATCH_NONE && i < l->hosts[at].n_routes; i++) {
			size_t route = l->hosts[at].routes[i];
			const struct config_route *r = &l->routes[route];

			if (has_one_backend(r) && r->forward &&
				route_digest(l->name, l, route) == q->route)
				return servers_backend(servers, (size_t)r->backend);
		}
	}
	return NULL;
}

static void respond(struct outliers *all, uint64_t from, const struct outlier_query *q)
{
	const struct snapshot *v = servers_snapshot(all->deps.servers);
	const struct backend *b = forwarding_of(v) ? backend_for(all->deps.servers, q) : NULL;
	uint8_t bytes[OUTLIER_MESSAGE_MAX];
	struct wire_writer out = wire_write(bytes, sizeof(bytes));
	struct watched_backend *w;
	struct outlier_reply reply;

	if (!b || (q->servers != 0 && q->servers == servers_digest(v->config, b)))
		return;
	w = outliers_watch(all, b);
	if (!w || !outliers_step(w))
		return;
	reply = outlier_respond(&w->group, from, q);
	outlier_reply_write(&out, &reply);
	cluster_send(all->deps.cluster, from, CLUSTER_MESSAGE_OUTLIER_REPLY,
		span_of(bytes, wire_written(&out)));
}

static void on_message(void *arg, uint64_t from, uint8_t kind, struct span value)
{
	struct outliers *all = arg;
	struct outlier_query query;
	struct outlier_reply reply;
	struct watched_backend *w;

	if (kind == CLUSTER_MESSAGE_OUTLIER_QUERY && outlier_query_read(value, &query))
		return respond(all, from, &query);
	if (kind != CLUSTER_MESSAGE_OUTLIER_REPLY || !outlier_reply_read(value, &reply) ||
		reply.backend >= all->deps.load->n_backends)
		return;
	w = all->backends[reply.backend];
	if (w && w->partner == from)
		outlier_replied(&w->group, &reply, mono_now());
}

void outliers_subscribe(struct outliers *all)
{
	static const struct cluster_hooks hooks = {.message = on_message};

	cluster_subscribe(all->deps.cluster, &all->subscriber, &hooks, all);
}
