#include "runtime/access/added.h"

#include "config/access/prepare.h"
#include "config/access/protected_paths.h"
#include "config/access/server_sets.h"
#include "http/path.h"
#include "http/readings.h"
#include "http/spellings.h"
#include "runtime/access/members.h"
#include "runtime/route.h"
#include "runtime/snapshot.h"

enum { SERVER_PAIRS_MAX = 1024 };

/* --- the list --- */

bool added_rules_include(const struct added_rules *list, const struct access_rule *rule)
{
	for (size_t i = 0; i < list->n; i++)
		if (list->all[i].rule.group == rule->group && list->all[i].rule.type == rule->type)
			return true;
	return false;
}

static void put_once(struct added_rules *to, struct added_rule next)
{
	if (added_rules_include(to, &next.rule))
		return;
	if (to->n < ADDED_RULES_MAX)
		to->all[to->n++] = next;
	else
		to->has_failed = true;
}

void added_rules_put(struct added_rules *to, const struct config_route *own,
	const struct config_route *from, enum added_reason reason, const struct match_input *in)
{
	struct access_comparison c = {.have = access_of_route(own), .want = access_of_route(from)};
	bool blocks = reason == ADDED_FOR_SPELLING && access_is_block(from);
	struct access_rule rule;

	c.have.users = c.want.users = access_current_users(in->snapshot);
	for (size_t at = 0; access_next(&c.want, &at, &rule);) {
		c.policy = reason == ADDED_FOR_SPELLING || rule.kind == ANNOUNCED_RULE_DENY
				   ? ACCESS_SAME_RULES
				   : ACCESS_SAME_KINDS;
		if ((rule.kind == ANNOUNCED_RULE_REFUSAL) == blocks &&
			(rule.rule_class == ACCESS_LIMIT) == (reason == ADDED_FOR_REWRITE) &&
			access_keeps(&c, &rule) != ACCESS_YES)
			put_once(to, (struct added_rule){rule, from, reason});
	}
}

bool added_rules_have(const struct added_rules *list, const struct config_route *from)
{
	for (size_t i = 0; i < list->n; i++)
		if (list->all[i].from == from)
			return true;
	return false;
}

/* --- servers --- */

static const struct snapshot_backend *servers_of(const struct match_input *in, int backend)
{
	uint16_t slot = generation_backend_slot(
		in->generation ? in->generation : in->snapshot->generation, backend);

	return slot < in->snapshot->n_backends ? &in->snapshot->backends[slot] : NULL;
}

static bool overlap(const struct snapshot_backend *a, const struct snapshot_backend *b)
{
	for (size_t i = 0; a && b && i < a->n_servers * b->n_servers && i < SERVER_PAIRS_MAX; i++)
		if (server_address_eq(
			    &a->servers[i / b->n_servers].addr, &b->servers[i % b->n_servers].addr))
			return true;
	return false;
}

/* The current addresses also cover host names, members and servers that were added at runtime. */
bool access_share_servers(
	const struct config_route *a, const struct config_route *b, const struct match_input *in)
{
	int x, y;

	if (server_sets_are_shared(in->listener->access->servers, a, b))
		return true;
	for (size_t i = 0; in->snapshot && (x = server_sets_backend(a, i)) != CONFIG_NO_BACKEND;
		i++)
		for (size_t k = 0; (y = server_sets_backend(b, k)) != CONFIG_NO_BACKEND; k++)
			if (overlap(servers_of(in, x), servers_of(in, y)))
				return true;
	return false;
}

/* --- routers --- */

static bool matches(const struct config_route *r, struct match_input *in, struct span path)
{
	return route_has_path(r, path) &&
	       (!r->match || match_condition(r->match, in, path) == MATCH_YES);
}

static bool may_keep_router(const struct config_route *own, const struct config_listener *l)
{
	const struct config_route *site = config_route_site(own);

	return l->n_discovered > 0 && !route_is_discovered(l, (int)(own - l->routes)) &&
	       config_route_serves_content(own) && !own->is_public && !site->is_public &&
	       !access_admits_few(access_of_route(site));
}

bool access_covers_router(const struct config_route *site, const struct config_route *router)
{
	size_t n = strlen(site->path) - text_ends(site->path, "/");

	return strncmp(site->path, router->path, n) == 0 && (!site->exact || router->exact) &&
	       (!site->match || router->match);
}

/* A site with the router's host may reach the container by a published port. */
bool access_keeps_router(const struct config_route *own, const struct config_route *router,
	const struct match_input *in)
{
	return may_keep_router(own, in->listener) && router->closed_by != CLOSED_BY_ENTRYPOINT &&
	       access_covers_router(config_route_site(own), router) &&
	       ((router->n_names > 0 && route_has_exact_host(own, router->names[0])) ||
		       access_share_servers(own, router, in));
}

/* A container that is not ready can have its port open, so its rules stay until it is removed. */
static const struct config_route *absent_router(struct match_input *in, struct span path)
{
	const struct config_listener *l = in->listener;
	const struct config_route *best = NULL;

	for (int at = hostmatch_find(l->match, in->host); at >= 0; at = l->hosts[at].next)
		for (size_t i = 0; l->hosts[at].has_away && i < l->hosts[at].n_routes; i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];

			if (config_route_lacks_container(r) &&
				(!best || r->priority > best->priority) && matches(r, in, path))
				best = r;
		}
	return best;
}

/* Returns the router whose rules `taker` keeps for a path, or NULL. */
static const struct config_route *kept_router(
	const struct spelling_search *s, const struct config_route *taker, struct span path)
{
	const struct config_listener *l = s->in->listener;
	const struct config_route *router;
	int found;

	if (!may_keep_router(taker, l))
		return NULL;
	found = route_by_labels(l, s->in, path);
	s->to->has_failed |= found == ROUTE_MATCH_LIMIT;
	router = found >= 0 ? &l->routes[found] : absent_router(s->in, path);
	return router && access_keeps_router(taker, router, s->in) ? router : NULL;
}

/* --- spellings --- */

static __attribute__((noinline)) void search_list(
	const struct spelling_search *s, const struct protected_path *p)
{
	uint8_t buf[HTTP_HEAD_MAX + 2 * ANNOUNCED_PATH_MAX];
	struct span spelling;

	for (; p; p = p->next) {
		struct http_spellings all = {.path = s->path,
			.rule = p->path,
			.has_scripts = !s->own->files,
			.is_pattern = p->is_pattern};

		while (http_spellings_next(&all, buf, &spelling))
			s->visit(s, spelling);
	}
}

void spellings_search(const struct spelling_search *s)
{
	const struct config_listener *l = s->in->listener;
	const struct protected_paths *all = l->access->paths;
	uint8_t buf[HTTP_SPELLINGS_KEY_MAX];
	struct span key = http_spellings_key(s->path, buf);

	for (int at = hostmatch_find(l->match, s->in->host); at >= 0; at = l->hosts[at].next)
		for (uint64_t left = all->key_lengths[at] & UINT64_MAX >> (63 - key.n); left;
			left &= left - 1) {
			size_t found = config_index_find(&all->index, (size_t)at,
				span_of(buf, (size_t)__builtin_ctzll(left)));

			if (found != CONFIG_INDEX_NONE)
				search_list(s, *(const struct protected_path **)found);
		}
}

/* Tests whether a route is meant for one spelling, and not for the protected path or for all scripts. Labels cannot
 * say `public`, so a router only needs a path of its own. */
static bool reopens(
	const struct spelling_search *s, const struct config_route *r, struct span spelling)
{
	const struct config_listener *l = s->in->listener;

	if ((text_ends(r->path, "/index.php") || text_ends(r->path, "/index.php/")) &&
		!http_path_is(s->path, span_str(r->path)))
		return false;
	if (route_is_discovered(l, (int)(r - l->routes)))
		return !route_has_path(r, spelling);
	return r->is_public && !matches(r, s->in, spelling);
}

/* A route that matches the path as it is written has lost it to another. The audit reports if that is a mistake. */
bool spellings_is_exception(const struct spelling_search *s, const struct config_route *taker,
	const struct config_route *other, struct span spelling)
{
	return matches(other, s->in, s->path) || (taker && reopens(s, taker, spelling));
}

static const struct config_route *route_of(
	const struct spelling_search *s, struct span path, bool skips_blocks)
{
	int found;

	s->in->closed_by = NULL;
	s->in->skips_blocks = skips_blocks;
	found = route_reading(s->in->listener, s->in, path);
	s->in->skips_blocks = false;
	s->to->has_failed |= found < ROUTE_NONE;
	return found >= 0 ? &s->in->listener->routes[found] : NULL;
}

static void add_spelling(const struct spelling_search *s, struct span spelling)
{
	const struct config_route *other = route_of(s, spelling, false), *router, *carrier;

	if (!other)
		return;
	/* A block protects the servers that would otherwise get its path. */
	carrier = access_is_block(other) ? route_of(s, spelling, true) : other;
	if (!carrier || !access_share_servers(s->own, carrier, s->in))
		return;
	router = s->in->closed_by ? s->in->closed_by : kept_router(s, other, spelling);
	if (!spellings_is_exception(s, s->own, other, spelling))
		added_rules_put(s->to, s->own, other, ADDED_FOR_SPELLING, s->in);
	if (router && !spellings_is_exception(s, s->own, router, spelling))
		added_rules_put(s->to, s->own, router, ADDED_FOR_SPELLING, s->in);
}

/* --- a request --- */

static void search_path(struct spelling_search *s, struct span path)
{
	const struct config_route *router = kept_router(s, s->own, path);

	if (router)
		added_rules_put(s->to, s->own, router, ADDED_FOR_ROUTER, s->in);
	s->path = path;
	spellings_search(s);
}

static __attribute__((noinline)) void search_readings(struct spelling_search *s, struct span path)
{
	struct http_readings readings;

	if (!http_readings_list(path, &readings)) {
		s->to->has_failed = true;
		return;
	}
	for (size_t i = 0; i < readings.n; i++)
		search_path(s, readings.paths[i]);
}

void added_rules_find(
	struct added_rules *to, const struct config_route *own, const struct match_input *in)
{
	struct match_input copy = *in;
	struct spelling_search s = {.to = to, .own = own, .in = &copy, .visit = add_spelling};
	struct span path = in->request->path;

	to->n = 0;
	to->has_failed = false;
	copy.skipped = NULL;
	if (!own->may_get_rules || server_sets_backend(own, 0) == CONFIG_NO_BACKEND)
		return;
	if (path.n == 0 || path.p[0] != '/') /* OPTIONS * */
		path = span_str("/");
	if (http_path_is_plain(path))
		search_path(&s, path);
	else
		search_readings(&s, path);
}
