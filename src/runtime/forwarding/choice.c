#include "runtime/forwarding/choice.h"

#include "config/routing/check.h"
#include "config/routing/nodes.h"
#include "config/sites/fallback.h"
#include "hostmatch/directory_pattern.h"
#include "http/path.h"
#include "http/paths/readings.h"
#include "runtime/forwarding/away.h"
#include "runtime/forwarding/nodes.h"
#include "runtime/forwarding/owner.h"
#include "runtime/forwarding/rank.h"
#include "runtime/route.h"

/* --- the nodes that may serve the request --- */

static __attribute__((noinline)) bool has_several_readings(struct span path)
{
	struct http_readings readings;

	return !http_readings_list(path, &readings) || readings.n > 1;
}

/* Tests whether the path may be spelled so as to avoid a protected route of this node. */
static bool may_evade_route(const struct own_request *own)
{
	const struct config_listener *l = own->listener;
	struct span path = own->in->request->path;

	if (path.n == 0 || path.p[0] != '/' || http_path_is_plain(path))
		return false;
	for (int at = hostmatch_find(l->match, own->in->host); at != HOSTMATCH_NONE;
		at = l->hosts[at].next)
		for (size_t i = 0; i < l->hosts[at].n_routes; i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];

			if (r != own->route && !config_route_lacks_container(r) &&
				(r->match || r->may_inherit || access_is_restricted(r)))
				return has_several_readings(path);
		}
	return false;
}

/* Tests whether the host asks for a client certificate. Its requests are not forwarded, because the
 * client's identity would not reach the other node's server. */
static bool asks_for_certificate(const struct own_request *own)
{
	return access_client_policy(own->listener, own->in->host) != NULL;
}

/* Tests for the 404 page of a listener, which is no access rule. */
static bool is_not_found_page(const struct config_route *r)
{
	return config_route_is_fixed(r) && r->respond.status == 404 && r->n_names == 0 &&
	       !r->middleware;
}

/* Returns why the two configurations keep the request from a listener that has its route, or NULL. */
static const char *why_forbidden(const struct forwarding_search *s,
	const struct forwarding_listener *l, const struct forwarding_offer *offer)
{
	struct own_request own = s->request->own;
	bool is_foreign = s->owner != &s->own;

	if (!is_foreign && s->own.flags & ANNOUNCED_NO_FORWARD)
		return "the route has forward = false on this node";
	if (offer->route->flags & ANNOUNCED_NO_FORWARD)
		return "its route has forward = false";
	if (own.route && is_not_found_page(own.route))
		own.route = NULL;
	if (asks_for_certificate(&own) || !member_rules_are_kept(&offer->found, &own) ||
		(is_foreign && may_evade_route(&own)))
		return "its access rules or limits differ from those of this node, or it needs a "
		       "client certificate";
	if (member_rules_rewrite_may_evade(
		    s->request->arrival.listener->routes, l->routes, &offer->found, &own))
		return "it rewrites the path, and lacks an access rule or limit that this node has "
		       "on the host";
	if (member_rules_lack_added(
		    s->request->arrival.listener->routes, l->routes, &offer->found, &own))
		return "it lacks an access rule that the route inherits here, or that this node "
		       "has for "
		       "another spelling of the path";
	if (forwarding_away_bars(s, l, offer->route))
		return "it lacks an access rule that a stopped container has for the request";
	return NULL;
}

const char *forwarding_why_unavailable(
	const struct forwarding_node *node, enum forwarding_reach reach)
{
	if (!node->key)
		return "it has other keys in cluster.tls_keys";
	if (!node->is_live)
		return "it is down";
	if (reach == FORWARDING_DRAINED || reach == FORWARDING_DISABLED)
		return "it is drained, in maintenance or has weight 0 on the balancer";
	if (reach == FORWARDING_BARRED)
		return "it may not take over the address: a required cluster.track command fails, "
		       "or "
		       "anycast is drained";
	return NULL;
}

/* --- the choice among them --- */

static bool is_sticky(const struct forwarding_request *r, uint64_t node)
{
	const struct sticky *secrets = r->own.snapshot->sticky;

	for (size_t i = 0; secrets && i < r->n_cookies; i++)
		if (sticky_names_node(secrets, r->cookies[i], node))
			return true;
	return false;
}

static uint64_t mix(uint64_t x)
{
	x = (x ^ x >> 32) * UINT64_C(0x9e3779b97f4a7c15);
	x = (x ^ x >> 29) * UINT64_C(0xbf58476d1ce4e5b9);
	return x ^ x >> 32;
}

static const struct generation *generation_of(const struct own_request *own)
{
	return own->in->generation ? own->in->generation : own->snapshot->generation;
}

/* Returns the node that outlier detection has tested for the clients of the request's backend, or 0. */
static uint64_t refuge_of(const struct own_request *own)
{
	const struct snapshot *v = own->snapshot;
	const struct config_route *r = own->route;
	const struct generation *g = generation_of(own);

	return r && config_route_has_backends(r) && !r->closed && !r->split
		       ? v->backends[generation_backend_slot(g, r->backend)].ejection.refuge
		       : 0;
}

/* Ranks a candidate by `wanted`, the sticky cookie, a usable server, a restart, a passed test, and then by a
 * hash of the client and the node. The hash spreads the clients, and keeps each on one node (rendezvous hashing). */
static uint64_t score_of(const struct forwarding_request *r, const struct forwarding_choice *c)
{
	uint8_t source[ADDR_SOURCE_BYTES] = {0};
	uint64_t client = 0;

	if (c->is_copy && c->to->node->id == r->wanted)
		return UINT64_MAX;
	if (r->own.in->client)
		addr_source_key(r->own.in->client, source);
	for (size_t i = 0; i < sizeof(source); i++)
		client = client * 257 + source[i];
	return (uint64_t)c->is_sticky << 63 | (uint64_t)c->is_usable << 62 |
	       (uint64_t)(c->may_wait && !c->is_usable) << 61 |
	       (uint64_t)(c->to->node->id == refuge_of(&r->own)) << 60 |
	       mix(client ^ c->to->node->id) >> 4;
}

/* Tests whether a candidate takes part in the `spread` of this node's route, and lists it. The member skips the
 * limits that this node counts, so it must have no others. */
static bool add_copy(const struct forwarding_search *s, const struct forwarding_listener *l,
	const struct forwarding_offer *offer)
{
	const struct forwarding_request *r = s->request;
	struct forwarding_copy copy = {.node = l->node->id};
	const char *why = NULL;

	if (s->owner != &s->own || !config_route_spreads(r->own.route))
		return false;
	if (!forwarding_decode_copy(offer->route, &copy))
		why = "its route lacks spread = true";
	else if (member_rules_are_exceeded(&offer->found, &r->own))
		why = "it has further access rules or limits";
	if (why && r->on_no_copy)
		r->on_no_copy(r->arg, l, why);
	if (!why && r->copies)
		forwarding_add_copy(r->copies, copy);
	return !why;
}

static void add_candidate(const struct forwarding_search *s, const struct forwarding_listener *l,
	const struct forwarding_offer *offer, struct forwarding_choice *best)
{
	const struct forwarding_request *r = s->request;
	struct forwarding_choice c = {.to = l,
		.rank = forwarding_rank(offer->route),
		.is_sticky = is_sticky(r, l->node->id),
		.is_copy = (r->wanted || r->copies) && add_copy(s, l, offer),
		.n_candidates = ++best->n_candidates};

	for (size_t i = 0; i < offer->found.n; i++) {
		const struct announced_route *possible = offer->found.all[i];

		c.is_usable |= possible->flags & ANNOUNCED_USABLE;
		c.may_wait |= possible->flags & ANNOUNCED_WAITS;
		c.has_no_retries |= possible->flags & ANNOUNCED_NO_RETRIES;
		/* If a condition is unknown here, the member may choose any of these routes, by its
		 * priority or its secret path. The rank must allow them all, or it would
		 * decline. */
		if (!r->own.route && forwarding_rank(possible) < c.rank)
			c.rank = forwarding_rank(possible);
	}
	c.n_usable = best->n_usable += c.is_usable;
	if (!best->to || score_of(r, &c) > score_of(r, best))
		*best = c;
}

/* Tests whether this node's own result for a request is a refusal or a redirect. */
static bool turns_away(const struct config_route *own)
{
	return !own || config_route_refuses(own) || config_route_is_redirect(own);
}

static struct forwarding_choice choose(struct forwarding_search *s)
{
	const struct forwarding_request *r = s->request;
	struct forwarding_choice best = {0};
	struct forwarding_offer offer;
	bool is_allowed = false;

	forwarding_find_owner(s);
	for (size_t i = 0; i < s->table->n_listeners; i++) {
		const struct forwarding_listener *l = &s->table->listeners[i];
		const char *why;

		if (!forwarding_find_offer(s, l, &offer))
			continue;
		why = offer.why_void;
		if (!why && (!s->owner || forwarding_compare(offer.route, s->owner) != 0))
			why = "another node has a more specific route";
		why = why ? why : why_forbidden(s, l, &offer);
		is_allowed |= !why; /* by the configurations, even if the node is down now */
		if (!why && !l->node->is_live && !forwarding_is_left_out(s, l->node) &&
			!forwarding_leaves_out(offer.route, l->node->name))
			best.down = l->node->id;
		if (offer.reach == FORWARDING_DRAINED && is_sticky(r, l->node->id))
			offer.reach = FORWARDING_REACHABLE;
		why = why ? why : forwarding_why_unavailable(l->node, offer.reach);
		if (!why && forwarding_has_tried(r, l->node->id))
			why = "it is down";
		if (!why && (forwarding_is_left_out(s, l->node) ||
				    forwarding_leaves_out(offer.route, l->node->name)))
			why = "it is not in the route's nodes";
		if (!why)
			add_candidate(s, l, &offer, &best);
		else if (r->on_refusal)
			r->on_refusal(r->arg, l, why);
	}
	if ((!s->owner || s->owner == &s->own) &&
		forwarding_away_bars(s, r->arrival.listener, s->owner)) {
		best.is_foreign = true;
		return best;
	}
	if (!s->owner)
		return best;
	if (s->owner == &s->own) {
		best.is_left_out = forwarding_is_left_out(s, r->arrival.listener->node);
		/* If only another node has the list, the route still has servers here. */
		best.is_foreign = best.is_left_out && !config_route_has_nodes(r->own.route);
		return best;
	}
	/* No node may get the request, and this node would turn it away. The client gets that usual
	 * response, because a 503 would reveal a host that is not offered here. */
	if (!is_allowed && turns_away(r->own.route))
		return (struct forwarding_choice){0};
	/* Another node's catch-all route (rank 0) owns the request only while it is usable or restarts.
	 * Otherwise each request for an unknown host would get 503 instead of 404. */
	if (!r->own.route && !best.is_usable && !best.may_wait && forwarding_rank(s->owner) == 0)
		return (struct forwarding_choice){0};
	best.is_foreign = true;
	best.is_forbidden = !is_allowed;
	return best;
}

static struct forwarding_request without_fallback(struct forwarding_request r)
{
	if (r.own.route && config_route_is_fallback(r.own.route))
		r.own.route = NULL;
	return r;
}

/* Sets s->path, which may borrow `normal`. Returns false if the path cannot be normalized. */
static bool set_path(struct forwarding_search *s, uint8_t normal[HTTP_HEAD_MAX])
{
	int n;

	s->path = s->request->own.in->request->path;
	if (s->path.n == 0 || s->path.p[0] != '/') /* OPTIONS * */
		s->path = span_str("/");
	if (http_path_is_plain(s->path))
		return true;
	n = s->path.n <= HTTP_HEAD_MAX ? http_path_normalize(s->path, normal) : HTTP_PATH_BAD;
	if (n >= 0)
		s->path = span_of(normal, (size_t)n);
	return n >= 0;
}

static struct forwarding_choice choose_for(const struct forwarding *f,
	const struct forwarding_request *request, const struct config_route *away)
{
	const struct forwarding_request own = without_fallback(*request), *r = &own;
	struct forwarding_search s = {.table = f, .request = r, .away = away};
	uint8_t normal[HTTP_HEAD_MAX];
	struct forwarding_choice choice;
	bool is_normal;

	if (!r->arrival.listener)
		return (struct forwarding_choice){0};
	is_normal = set_path(&s, normal);
	choice = choose(&s);
	/* A path that cannot be normalized is not forwarded, because the nodes' access rules for it
	 * cannot be compared. If its start belongs to another node's route, no local route may
	 * serve it either. A route's own `nodes` leaves that judgment to the listed node. */
	if (!is_normal && (choice.is_foreign || !choice.is_left_out))
		return (struct forwarding_choice){.is_foreign = choice.is_foreign};
	return choice;
}

/* Chooses as if the absent container had no route, because its labels may be long outdated. If no member
 * can take the request, that route responds. */
static struct forwarding_choice choose_stand_in(
	const struct forwarding *f, struct forwarding_request r)
{
	const struct config_route *away = r.own.route;
	struct match_input in = *r.own.in;
	struct forwarding_choice choice;
	int next;

	in.skips_away = true;
	next = route_find(r.own.listener, &in, &(size_t){0});
	if (next < ROUTE_NONE)
		return (struct forwarding_choice){0};
	r.own.route = next >= 0 ? &r.own.listener->routes[next] : NULL;
	choice = choose_for(f, &r, away);
	return choice.to && choice.is_foreign ? choice : (struct forwarding_choice){0};
}

/* A container that restarts keeps its route, so no wider one stands in. A member's container for the same
 * requests does, even if the deployment has changed its access rules. */
static struct forwarding_choice choose_during_restart(
	const struct forwarding *f, struct forwarding_request r)
{
	const struct config_route *away = r.own.route;
	struct announced_route entry = forwarding_own_entry(r.own.listener, away, r.own.in->host);
	struct forwarding_choice same = choose_for(f, &r, NULL), successor;

	if (same.is_usable)
		return same;
	r.on_refusal = NULL;
	successor = choose_stand_in(f, r);
	if (!successor.is_usable || successor.rank < forwarding_rank(&entry) ||
		config_route_leaves_out(away, successor.to->node->name))
		return same;
	successor.is_foreign = same.is_foreign;
	return successor;
}

struct forwarding_choice forwarding_choose(
	const struct forwarding *f, const struct forwarding_request *r)
{
	const struct own_request *own = &r->own;

	if (!own->route || !config_route_lacks_container(own->route))
		return choose_for(f, r, NULL);
	return forwarding_route_may_wait(own->snapshot, generation_of(own), own->route)
		       ? choose_during_restart(f, *r)
		       : choose_stand_in(f, *r);
}

/* --- this node's routes --- */

static bool waits(const struct snapshot *v, const struct generation *g,
	const struct config_route *r, bool counts_ready)
{
	size_t n = r->closed ? r->awaited_backend > 0 : config_route_n_backends(r);

	for (size_t i = 0; i < n; i++) {
		int index = r->closed ? (int)r->awaited_backend - 1 : config_route_backend(r, i);
		const struct snapshot_backend *b = &v->backends[generation_backend_slot(g, index)];

		if (!b->conf || b->conf->restart_wait_ms == 0 ||
			(r->split && r->split->shares[i].weight == 0))
			continue;
		if (b->restart == RESTART_WAITING ||
			(counts_ready && b->restart == RESTART_NONE && b->backups_end > 0))
			return !config_route_leaves_out(r, g->config->node);
	}
	return false;
}

bool forwarding_route_is_waiting(
	const struct snapshot *v, const struct generation *g, const struct config_route *r)
{
	return waits(v, g, r, false);
}

bool forwarding_route_may_wait(
	const struct snapshot *v, const struct generation *g, const struct config_route *r)
{
	return waits(v, g, r, true);
}

bool forwarding_route_serves_host(const struct snapshot *v, const struct generation *g,
	const struct config_route *r, struct span host)
{
	const struct snapshot_directory *d = v->directory;
	const char *pattern = forwarding_pattern(r, host);
	uint64_t others = d ? d->hosts->tags : 0;

	/* A `respond` or `redirect` route for any host is only a fallback, and serves no particular
	 * host. */
	if (!forwarding_route_is_waiting(v, g, r) &&
		(r->closed || (r->n_names == 0 && !config_route_can_be_forwarded(r)) ||
			!forwarding_route_is_usable(v, g, r)))
		return false;
	for (unsigned tag = 1; d && tag < DIRECTORY_TAGS && d->own[tag]; tag++)
		others &= ~(UINT64_C(1) << tag);
	return !d || (pattern[0] && pattern[0] != '*') ||
	       strlen(pattern) >= directory_pattern_length(d->hosts, host, others);
}
