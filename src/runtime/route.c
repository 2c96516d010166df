#include "runtime/route.h"
#include "runtime/access/routers.h"

#include "base/wire.h"
#include "config/access/inheritance.h"
#include "config/routing/condition.h"
#include "config/routing/prefix_index.h"
#include "config/sites/fallback.h"
#include "http/path.h"
#include "http/paths/readings.h"
#include "runtime/access/inherited.h"
#include "runtime/access/protected_routes.h"
#include "runtime/access/stand_in.h"
#include "runtime/generation.h"
#include "runtime/snapshot.h"
#include "runtime/unlisted_proxy.h"
#include "sni/sni.h"

int route_by_alpn(const struct config_listener *listener, struct span normal, struct span alpn)
{
	for (const struct config_alpn_routes *a = listener->by_alpn; a; a = a->next)
		if (span_eq(span_str(a->protocol), alpn))
			return hostmatch_find(a->match, normal);
	return ROUTE_NONE;
}

struct span route_protocol(const struct config_listener *listener, const struct sni *hello)
{
	struct wire_reader r = wire_read(span_of(hello->alpn, hello->alpn_len));

	while (listener->by_alpn && wire_left(&r) > 0) {
		struct span alpn = wire_bytes(&r, wire_u8(&r));

		if (route_by_alpn(listener, span_of(hello->name, hello->name_len), alpn) >= 0)
			return alpn;
	}
	return sni_alpn_first(hello);
}

int route_normal(const struct config_listener *listener, struct span normal, struct span alpn,
	int *ret_route)
{
	int route = listener->by_alpn ? route_by_alpn(listener, normal, alpn) : ROUTE_NONE;

	if (route < 0)
		route = hostmatch_find(listener->match, normal);
	if (route == HOSTMATCH_NONE) {
		*ret_route = ROUTE_NONE;
		return listener->default_backend;
	}
	*ret_route = route;
	return listener->routes[route].backend;
}

int route_backend(const struct config_listener *listener, struct span name, int *ret_route)
{
	char normal[HOSTNAME_SIZE];
	int n = hostname_normalize(name, normal);

	/* An invalid host name matches only a route without names. */
	return route_normal(
		listener, span_of(normal, n > 0 ? (size_t)n : 0), span_str(""), ret_route);
}

static inline bool has_path(const struct config_route *route, struct span path)
{
	if (!route->path[0] && !route->exact)
		return true;
	return http_path_matches(path, (struct http_path_rule){span_str(route->path), route->exact,
					       route->all_endings, route->any_case});
}

bool route_has_path(const struct config_route *route, struct span path)
{
	return has_path(route, path);
}

bool route_matches(const struct config_route *route, struct match_input *in, struct span path)
{
	return has_path(route, path) &&
	       (!route->match || match_condition(route->match, in, path) == MATCH_YES);
}

/* Tests whether `r` refuses all requests, or has middleware that refuses, limits or counts them and that `other`
 * lacks. */
static __attribute__((noinline)) bool has_extra_rule(
	const struct config_route *r, const struct config_route *other)
{
	return config_route_refuses(r) ||
	       access_lacks(access_of_route(other), access_of_route(r), ACCESS_SAME_INSTANCES);
}

static inline enum match_result meets_condition(
	const struct config_route *r, struct match_input *in, struct span path)
{
	if (!r->match || (in->assumed_match && text_eq(r->match_text, in->assumed_match)))
		return MATCH_YES;
	return match_condition(r->match, in, path);
}

static __attribute__((noinline)) bool is_skipped(
	const struct config_route *r, const struct match_input *in)
{
	return access_is_block(r) ? in->skips_blocks || in->is_other_name
				  : !access_share_servers(in->only_servers_of, r, in);
}

/* Returns the first matching route whose priority is above `floor`. */
static inline int route_among(const struct config_listener *listener, const uint16_t *routes,
	size_t n, struct match_input *in, struct span path, int32_t floor)
{
	for (size_t i = 0; i < n; i++) {
		int route = routes[i];
		const struct config_route *r = &listener->routes[route];
		enum match_result result;

		if (!has_path(r, path) || config_route_lacks_container(r))
			continue;
		if (in->only_servers_of && is_skipped(r, in))
			continue;
		if (r->priority <= floor)
			break;
		result = meets_condition(r, in, path);
		if (result == MATCH_MAYBE && !has_extra_rule(r, in->chosen))
			continue;
		if (result != MATCH_NO)
			return result == MATCH_LIMIT ? ROUTE_MATCH_LIMIT : route;
		if (in->skipped)
			in->skipped[route] = true;
	}
	return ROUTE_NONE;
}

static void mark_candidates(const struct prefix_index *index, size_t subject,
	const struct match_input *in, struct span path, uint64_t *positions)
{
	const struct prefix_subject *s = &index->subjects[subject];

	if (s->kind != CONDITION_HEADER)
		return prefix_index_mark(
			index, subject, s->kind == CONDITION_HOST ? in->host : path, positions);
	for (size_t i = 0; in->head && i < in->head->n_fields; i++)
		if (http_field_same(http_part(in->bytes, in->head->fields[i].name), s->name))
			prefix_index_mark(index, subject,
				http_part(in->bytes, in->head->fields[i].value), positions);
}

static inline void mark_all(const struct prefix_index *index, const struct match_input *in,
	struct span path, uint64_t *positions)
{
	memcpy(positions, index->always, index->n_words * sizeof(*positions));
	for (size_t i = 0; i < index->n_subjects; i++)
		mark_candidates(index, i, in, path, positions);
}

/* Like route_among(), for the routes that the index does not rule out. */
static __attribute__((noinline)) int route_indexed(const struct config_listener *listener,
	const struct prefix_index *index, const uint16_t *routes, struct match_input *in,
	struct span path, int32_t floor)
{
	uint64_t positions[PREFIX_INDEX_WORDS];
	int route = ROUTE_NONE;

	mark_all(index, in, path, positions);
	for (size_t i = 0; i < index->n_words && route == ROUTE_NONE; i++)
		for (uint64_t bits = positions[i]; bits != 0 && route == ROUTE_NONE;
			bits &= bits - 1)
			route = route_among(listener, routes + i * 64 + __builtin_ctzll(bits), 1,
				in, path, floor);
	return route;
}

/* A path prefix skips ";parameters", and an explanation lists the routes that did not match. */
static bool needs_scan(const struct match_input *in, struct span path)
{
	return in->skipped || memchr(path.p, ';', path.n);
}

/* A matching route. `depth` counts the host patterns that are more specific than the route's own. */
struct candidate {
	int route, depth;
	int32_t priority;
};

/* Searches either the configured or the discovered routes, from host `at` on. */
static inline __attribute__((always_inline)) struct candidate best_route(
	const struct config_listener *listener, int at, bool discovered, struct match_input *in,
	struct span path)
{
	struct candidate best = {.route = ROUTE_NONE, .priority = INT32_MIN};

	for (int depth = 0; at != HOSTMATCH_NONE; at = listener->hosts[at].next, depth++) {
		const struct config_host *h = &listener->hosts[at];
		size_t configured = h->n_routes - h->n_discovered;
		const uint16_t *routes = h->routes + (discovered ? configured : 0);
		int route = h->index[discovered] && !needs_scan(in, path)
				    ? route_indexed(listener, h->index[discovered], routes, in,
					      path, best.priority)
				    : route_among(listener, routes,
					      discovered ? h->n_discovered : configured, in, path,
					      best.priority);

		if (route == ROUTE_MATCH_LIMIT)
			return (struct candidate){.route = route};
		if (route == ROUTE_NONE)
			continue;
		best = (struct candidate){route, depth, listener->routes[route].priority};
		if (!discovered && best.priority >= h->next_priority)
			break;
	}
	return best;
}

/* The priorities of discovered routes only order them among themselves. Against a configured route,
 * the best of them counts as priority 0 and loses a tie. */
static bool discovered_wins(
	const struct config_listener *listener, struct candidate own, struct candidate found)
{
	if (own.priority < 0)
		return true;
	if (found.depth != own.depth)
		return found.depth < own.depth;
	return strlen(listener->routes[found.route].path) >
	       strlen(listener->routes[own.route].path);
}

/* Tests whether a matching discovered route takes the request from the file's. */
static bool takes_request(const struct config_listener *listener, struct candidate own,
	struct candidate found, struct match_input *in, struct span path)
{
	const struct config_route *r = &listener->routes[found.route];

	if (!discovered_wins(listener, own, found))
		return false;
	if (in->skips_blocks || !access_protects_host(listener, in) ||
		!access_protects_request(listener, r, in, path))
		return true;
	if (own.route >= 0 &&
		stand_in_exposes(listener, &listener->routes[own.route], r, in->snapshot))
		in->closed_by = r;
	return false;
}

static bool has_away(const struct config_listener *listener, int at)
{
	while (at != HOSTMATCH_NONE && !listener->hosts[at].has_away)
		at = listener->hosts[at].next;
	return at != HOSTMATCH_NONE;
}

static bool is_waiting(const struct config_route *r, const struct match_input *in)
{
	const struct snapshot *v = in->snapshot;
	uint16_t slot;

	if (r->awaited_backend == 0 || !v)
		return false;
	slot = generation_backend_slot(
		in->generation ? in->generation : v->generation, (int)r->awaited_backend - 1);
	return slot < v->n_backends && v->backends[slot].restart == RESTART_WAITING;
}

/* A more specific route is another application's. A forgotten rule for all hosts must not close it. */
static bool keeps_from(const struct config_listener *listener, struct candidate away,
	struct candidate stand_in, const struct match_input *in)
{
	const struct config_route *r = &listener->routes[away.route];

	if (stand_in.route == ROUTE_NONE ||
		config_route_is_fallback(&listener->routes[stand_in.route]))
		return r->closed_by != CLOSED_BY_ENTRYPOINT;
	if (stand_in.depth != away.depth
			? stand_in.depth < away.depth
			: strlen(listener->routes[stand_in.route].path) > strlen(r->path))
		return false;
	if (is_waiting(r, in) &&
		!stand_in_is_successor(listener, &listener->routes[stand_in.route], r))
		return true;
	return stand_in_is_barred(listener, &listener->routes[stand_in.route], r, in->snapshot);
}

/* Returns the route of an absent container that keeps the request from `stand_in`, or else `stand_in`.
 * Only routes above stand_in.priority count, and of those either the waiting ones or the others. */
static struct candidate best_away(const struct config_listener *listener, struct candidate own,
	struct candidate stand_in, bool waiting, struct match_input *in, struct span path)
{
	struct candidate best = stand_in;

	for (int at = hostmatch_find(listener->match, in->host), depth = 0; at != HOSTMATCH_NONE;
		at = listener->hosts[at].next, depth++) {
		const struct config_host *h = &listener->hosts[at];

		for (size_t i = h->n_routes - h->n_discovered; h->has_away && i < h->n_routes;
			i++) {
			const struct config_route *r = &listener->routes[h->routes[i]];
			struct candidate away = {h->routes[i], depth, r->priority};

			if (config_route_lacks_container(r) && r->priority > best.priority &&
				has_path(r, path) && is_waiting(r, in) == waiting &&
				keeps_from(listener, away, stand_in, in) &&
				meets_condition(r, in, path) != MATCH_NO &&
				takes_request(listener, own, away, in, path))
				best = away;
		}
	}
	return best;
}

/* A restarting container stands in for the other absent ones, as it did while it ran. */
static __attribute__((noinline)) int route_away(const struct config_listener *listener,
	struct candidate own, struct candidate stand_in, struct match_input *in, struct span path)
{
	stand_in = best_away(listener, own, stand_in, true, in, path);
	return best_away(listener, own, stand_in, false, in, path).route;
}

/* Decides between the file's best route, whose priority is at most 0, and the discovered ones. */
static inline int route_with_labels(const struct config_listener *listener, int at,
	struct candidate own, struct match_input *in, struct span path)
{
	struct candidate found = best_route(listener, at, true, in, path);

	if (found.route == ROUTE_MATCH_LIMIT)
		return found.route;
	if (found.route == ROUTE_NONE || !takes_request(listener, own, found, in, path))
		found = (struct candidate){own.route, own.depth, found.priority};
	if (has_away(listener, at) && !in->skips_away)
		return route_away(listener, own, found, in, path);
	return found.route;
}

/* Routes one interpretation of the request's path. */
static int route_once(
	const struct config_listener *listener, struct match_input *in, struct span path)
{
	int at = hostmatch_find(listener->match, in->host);
	struct candidate own = best_route(listener, at, false, in, path);

	if (listener->n_discovered == 0 || own.route == ROUTE_MATCH_LIMIT || own.priority > 0)
		return own.route;
	return route_with_labels(listener, at, own, in, path);
}

/* Routes one interpretation of the path. Returns ROUTE_BAD_PATH if a repeated or respelled header,
 * cookie or parameter could take the request past another route's access rule. */
int route_reading(const struct config_listener *listener, struct match_input *in, struct span path)
{
	int route = unlisted_proxy_route(listener, in, path, route_once), other;
	const struct config_route *chosen;

	if (!in->is_ambiguous || route < 0 || !config_route_has_backends(&listener->routes[route]))
		return route;
	in->chosen = chosen = &listener->routes[route];
	other = unlisted_proxy_route(listener, in, path, route_once);
	in->chosen = NULL;
	if (other < ROUTE_NONE)
		return other;
	return other >= 0 && has_extra_rule(&listener->routes[other], chosen) ? ROUTE_BAD_PATH
									      : route;
}

/* --- paths that servers may interpret in several ways ("readings") ---
 * The noinline functions keep their large stack frames away from ordinary requests. */

static __attribute__((noinline)) int route_normalized(
	const struct config_listener *listener, struct match_input *in, struct span path)
{
	uint8_t normal[HTTP_HEAD_MAX];
	int n = path.n <= sizeof(normal) ? http_path_normalize(path, normal) : HTTP_PATH_BAD;

	return n < 0 ? ROUTE_BAD_PATH : route_reading(listener, in, span_of(normal, (size_t)n));
}

/* Returns the route that all interpretations of the path lead to, or ROUTE_BAD_PATH if they differ. */
static __attribute__((noinline)) int route_ambiguous(
	const struct config_listener *listener, struct match_input *in, struct span path)
{
	struct http_readings readings;
	int route;

	if (!http_readings_list(path, &readings) || readings.leaves_root)
		return ROUTE_BAD_PATH;
	route = route_reading(listener, in, readings.paths[0]);
	for (size_t i = 1; i < readings.n; i++)
		if (route_reading(listener, in, readings.paths[i]) != route)
			return ROUTE_BAD_PATH;
	return route;
}

/* Tests whether route `r` enforces a rule that `chosen` lacks. A match condition can be such a
 * rule, because it can divert unauthorised clients. */
static bool may_be_evaded(const struct config_route *r, const struct config_route *chosen)
{
	return access_is_restricted(r) || has_extra_rule(r, chosen) ||
	       (r->match && (!config_route_has_backends(r) || condition_tests_client(r->match)));
}

enum host_rules { RULES_NONE, RULES_PROTECTION, RULES_CONDITIONS };

/* Returns the strictest kind of rule on the host that a request for `route` could evade. */
static enum host_rules rules_of(const struct config_listener *listener, struct span host, int route)
{
	enum host_rules found = RULES_NONE;

	for (int at = hostmatch_find(listener->match, host); at != HOSTMATCH_NONE;
		at = listener->hosts[at].next) {
		const struct config_host *h = &listener->hosts[at];

		for (size_t i = 0; i < h->n_routes; i++) {
			const struct config_route *r = &listener->routes[h->routes[i]];

			if (r->match)
				return RULES_CONDITIONS;
			if (h->routes[i] != route &&
				(r->may_inherit || may_be_evaded(r, &listener->routes[route])))
				found = RULES_PROTECTION;
		}
	}
	return found;
}

/* Tests whether a server could take the path for that of a protected route. "/admin/../x" normalises
 * to "/x", but stays under /admin for a server that does not resolve "..". On a host with match
 * conditions, an interpretation without a route may be one that a condition excludes. */
static __attribute__((noinline)) bool may_bypass_protection(const struct config_listener *listener,
	struct match_input *in, struct span path, int route, bool has_conditions)
{
	struct http_readings readings;

	if (!http_readings_list(path, &readings))
		return true;
	for (size_t i = 0; i < readings.n; i++) {
		int other = route_reading(listener, in, readings.paths[i]);

		if (other < 0 && has_conditions)
			return true;
		if (other >= 0 && other != route &&
			(may_be_evaded(&listener->routes[other], &listener->routes[route]) ||
				inherited_exist(&listener->routes[other], in, readings.paths[i])))
			return true;
	}
	return false;
}

/* Tests whether a server could take the path for one that the discovered route must not serve. */
static __attribute__((noinline)) bool may_be_claimed(
	const struct config_listener *listener, struct match_input *in, struct span path, int route)
{
	struct http_readings readings;

	if (!http_readings_list(path, &readings))
		return true;
	for (size_t i = 0; i < readings.n; i++)
		if (access_protects_request(
			    listener, &listener->routes[route], in, readings.paths[i]))
			return true;
	return false;
}

/* Counts the leading slashes to omit when forwarding. Some servers read "//a/b" as host "a" and
 * path "/b", so it is sent as "/a/b" if "/b" belongs to another route. */
static size_t slashes_to_skip(
	const struct config_listener *listener, struct match_input *in, struct span path, int route)
{
	size_t n = 0;

	while (n + 1 < path.n && path.p[n + 1] == '/')
		n++;
	if (n > 0 && route_normalized(listener, in, http_path_without_authority(path)) == route)
		return 0;
	return n;
}

static __attribute__((noinline)) int route_irregular(const struct config_listener *listener,
	struct match_input *in, struct span path, size_t *ret_skip)
{
	int route = route_normalized(listener, in, path);
	enum host_rules rules;

	if (route == ROUTE_BAD_PATH)
		return route_ambiguous(listener, in, path);
	if (route < 0)
		return route;
	*ret_skip = slashes_to_skip(listener, in, path, route);
	path = span_of(path.p + *ret_skip, path.n - *ret_skip);
	if (route_is_discovered(listener, route) && access_protects_host(listener, in) &&
		may_be_claimed(listener, in, path, route))
		return ROUTE_BAD_PATH;
	rules = rules_of(listener, in->host, route);
	/* No server reads the path of a local response. Conditions still matter, because a route
	 * for "/a" matches "/a;x" and the regular expression that protects it may not. */
	if (rules == RULES_NONE ||
		(rules == RULES_PROTECTION && !config_route_has_backends(&listener->routes[route])))
		return route;
	if (may_bypass_protection(listener, in, path, route, rules == RULES_CONDITIONS))
		return ROUTE_BAD_PATH;
	return route;
}

int route_find(const struct config_listener *listener, struct match_input *in, size_t *ret_skip)
{
	struct span path = in->request->path;

	*ret_skip = 0;
	in->listener = listener;
	in->closed_by = NULL;
	if (path.n == 0 || path.p[0] != '/') /* OPTIONS * */
		path = span_str("/");
	if (http_path_is_plain(path))
		return route_reading(listener, in, path);
	return route_irregular(listener, in, path, ret_skip);
}

/* --- all matching routes --- */

static bool add_match(struct inheritance *h, struct inheritance_match m, bool discovered,
	struct match_input *in, struct span path)
{
	const struct config_route *r = m.route;
	enum match_result result = MATCH_NO;

	if ((r == h->heir || discovered || inheritance_has_source(r)) && has_path(r, path))
		result = r == h->heir ? MATCH_YES : meets_condition(r, in, path);
	if (result == MATCH_NO)
		return true;
	if (result == MATCH_LIMIT || h->n == INHERITANCE_MATCHES_MAX)
		return false;
	h->all[h->n++] = m;
	return true;
}

static bool list_host(struct inheritance *to, const struct config_host *h, size_t depth,
	bool discovered, struct match_input *in, struct span path)
{
	const struct prefix_index *index = needs_scan(in, path) ? NULL : h->index[discovered];
	size_t first = discovered ? h->n_routes - h->n_discovered : 0;
	size_t n = discovered ? h->n_discovered : h->n_routes - h->n_discovered;
	uint64_t positions[PREFIX_INDEX_WORDS];

	if (index)
		mark_all(index, in, path, positions);
	for (size_t i = 0; i < n; i++) {
		const struct config_route *r = &to->listener->routes[h->routes[first + i]];

		if (index && positions[i / 64] >> i % 64 == 0)
			i |= 63;
		else if ((!index || positions[i / 64] >> i % 64 & 1) &&
			 !add_match(to, (struct inheritance_match){r, depth}, discovered, in, path))
			return false;
	}
	return true;
}

bool route_list_matches(
	struct inheritance *to, bool discovered, struct match_input *in, struct span path)
{
	const struct config_listener *l = to->listener;
	size_t depth = 0;

	to->n = 0;
	for (int at = hostmatch_find(l->match, in->host); at >= 0; at = l->hosts[at].next)
		if (!list_host(to, &l->hosts[at], depth++, discovered, in, path))
			return false;
	return true;
}

/* --- reloads --- */

static const char *first_host(const struct config_route *r)
{
	return r->n_names > 0 ? r->names[0] : NULL;
}

/* A NULL host stands for a route without hosts. */
static bool lists_host(const struct config_route *r, const char *host)
{
	for (size_t i = 0; i < r->n_names; i++)
		if (text_eq(r->names[i], host))
			return true;
	return !host && r->n_names == 0;
}

static bool has_same_path(const struct config_route *a, const struct config_route *b)
{
	return text_eq(a->path, b->path) && a->exact == b->exact &&
	       a->all_endings == b->all_endings;
}

static bool uses_backend(const struct generation *g, const struct config_route *r, uint16_t slot)
{
	for (size_t i = 0; i < config_route_n_backends(r); i++)
		if (generation_backend_slot(g, config_route_backend(r, i)) == slot)
			return true;
	return false;
}

int route_successor(const struct generation *g, const struct config_listener *listener,
	const struct config_route *old, uint16_t backend)
{
	int found = ROUTE_NONE;

	for (size_t i = 0; listener && i < listener->n_routes; i++) {
		const struct config_route *r = &listener->routes[i];

		if (!lists_host(r, first_host(old)) || !has_same_path(r, old))
			continue;
		if (text_eq(first_host(r), first_host(old)) && text_eq(r->selector, old->selector))
			return uses_backend(g, r, backend) ? (int)i : ROUTE_NONE;
		if (uses_backend(g, r, backend))
			found = ROUTE_EDITED;
	}
	return found;
}

const char *route_ending(const struct config_route *route)
{
	if (route->exact)
		return route->path[0] ? " alone" : "/ alone";
	return route->all_endings && route->path[0] ? "*" : "";
}

static int best_router(const struct config_listener *l, struct match_input *in, struct span path)
{
	return best_route(l, hostmatch_find(l->match, in->host), true, in, path).route;
}

int route_by_labels(const struct config_listener *l, struct match_input *in, struct span path)
{
	return unlisted_proxy_route(l, in, path, best_router);
}

bool route_names_host(const struct config_listener *l, struct span host)
{
	int at = hostmatch_find(l->match, host);

	for (const struct config_alpn_routes *a = l->by_alpn; a && at == HOSTMATCH_NONE;
		a = a->next)
		at = hostmatch_find(a->match, host);
	if (l->mode != MODE_HTTP)
		return at != HOSTMATCH_NONE && l->routes[at].n_names > 0;
	return at != HOSTMATCH_NONE && l->hosts[at].n_routes > 0 &&
	       l->routes[l->hosts[at].routes[0]].n_names > 0;
}
