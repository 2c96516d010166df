#include "control/routing/announcements/absent_routes.h"

#include "explain/forwarding.h"
#include "runtime/forwarding/away.h"
#include "runtime/forwarding/choice.h"
#include "runtime/route.h"

struct search {
	const struct snapshot *snapshot;
	const struct config_listener *listener;
	absent_route_cb *visit;
	void *arg;
};

static const struct config_route *route_of(const struct absent_routes_request *q, bool skips_away)
{
	const struct http_request get = {.method_text = span_str("GET"), .path = span_str(q->path)};
	struct match_input in = {.host = span_str(q->host),
		.request = &get,
		.snapshot = q->snapshot,
		.generation = q->snapshot ? q->snapshot->generation : NULL,
		.skips_away = skips_away,
		.assumed_match = q->match_text};
	int found = route_find(q->listener, &in, &(size_t){0});
	const struct config_route *r = found >= 0 ? &q->listener->routes[found] : NULL;

	if (r && config_route_lacks_container(r) &&
		explain_forwarding(q->snapshot, q->listener, found, &in, NULL).node)
		return NULL;
	return r;
}

const struct config_route *absent_routes_find(const struct absent_routes_request *request)
{
	return route_of(request, false);
}

/* Reports `b` if the route `other` would serve it. The refusal of unknown hosts serves nobody. */
static void visit_if_served(
	const struct search *s, struct absent_route b, const struct config_route *other)
{
	if (!other)
		return;
	b.is_named = route_has_exact_host(other, b.host);
	if (b.is_named || (!config_route_is_redirect(other) && !config_route_refuses(other)))
		s->visit(s->arg, &b);
}

static void search_own(const struct search *s)
{
	const struct config_listener *l = s->listener;
	const struct snapshot *v = s->snapshot;

	for (size_t i = l->n_routes - l->n_discovered; i < l->n_routes; i++) {
		const struct config_route *r = &l->routes[i];
		struct absent_route b = {.host = r->n_names > 0 ? r->names[0] : "",
			.path = r->path,
			.container = r->container,
			.is_conditional = r->match != NULL};
		struct absent_routes_request q = {v, l, b.host, b.path, r->match_text};

		if (r->state != CONTAINER_STOPPED || !r->container)
			continue;
		if (!forwarding_route_is_waiting(v, v->generation, r) && route_of(&q, false) == r)
			visit_if_served(s, b, route_of(&q, true));
	}
}

static void search_member(const struct search *s, const struct forwarding_listener *member)
{
	for (const struct announced_route *e = NULL; (e = route_table_next(member->away, e));) {
		struct absent_route b = {
			.host = e->pattern, .path = e->path, .node = member->node->name};
		const struct config_route *own = absent_routes_find(&(struct absent_routes_request){
			s->snapshot, s->listener, b.host, b.path, NULL});

		if (own && forwarding_away_bars_own(
				   e, s->listener, own, span_str(b.host), s->snapshot))
			visit_if_served(s, b, own);
	}
}

void absent_routes_each(const struct snapshot *v, absent_route_cb *visit, void *arg)
{
	const struct forwarding *f = forwarding_of(v);

	for (size_t i = 0; i < v->config->n_listeners; i++) {
		struct search s = {v, &v->config->listeners[i], visit, arg};
		const struct forwarding_listener *own =
			f ? forwarding_own_listener(f, s.listener->name) : NULL;

		if (s.listener->mode != MODE_HTTP)
			continue;
		search_own(&s);
		for (size_t k = 0; own && k < f->n_listeners; k++) {
			const struct forwarding_listener *member = &f->listeners[k];

			if (member->away && !member->node->is_self &&
				member->has_tls == own->has_tls &&
				forwarding_are_siblings(f, own, member))
				search_member(&s, member);
		}
	}
}
