#include "runtime/access/added.h"

#include "config/access/prepare.h"
#include "config/access/protected_paths.h"
#include "config/access/server_sets.h"
#include "config/routing/condition.h"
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
	bool blocks = reason == ADDED_FOR_SPELLING
			      ? access_is_block(from)
			      : reason == ADDED_FOR_ROUTER && from->has_unknown_rules;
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
	       config_route_has_backends(own) && !own->is_public && !site->is_public &&
	       !access_admits_few(access_of_route(site));
}

bool access_covers_router(const struct config_route *site, const struct config_route *router)
{
	size_t n = strlen(site->path) - text_ends(site->path, "/");

	return strncmp(site->path, router->path, n) == 0 && (!site->exact || router->exact) &&
	       (!site->match || router->match);
}

/* Tests whether a site has the backend of a router's container. A closed router has no backend of its own. */
static bool names_container(const struct config_listener *l, const struct config_route *own,
	const struct config_route *router)
{
	for (size_t i = 0; i < config_route_n_backends(own); i++) {
		const struct server_set *set = &l->access->servers[config_route_backend(own, i)];

		if (config_route_backend(own, i) == server_sets_backend(router, 0))
			return true;
		for (size_t k = 0; set->is_discovered && k < set->backend->n_servers; k++)
			if (text_eq(set->backend->servers[k].name, router->container))
				return true;
	}
	return false;
}

/* A site with the router's host may reach the container by a published port. Anyone's container can name that host
 * and see requests through a login service, so it gets no more than it could take by a longer path. */
bool access_keeps_router(const struct config_route *own, const struct config_route *router,
	const struct match_input *in)
{
	if (!may_keep_router(own, in->listener) || router->closed_by == CLOSED_BY_ENTRYPOINT ||
		!access_covers_router(config_route_site(own), router))
		return false;
	if (names_container(in->listener, own, router))
		return true;
	return !access_admits_few(access_of_route(own)) && own->priority <= 0 &&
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
	struct span key;

	if (all->index.used == 0)
		return;
	key = http_spellings_key(s->path, buf);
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

/* Evaluates a condition for the path as it is written, but leaves out the exceptions that only this path has. */
static bool names_path(
	const struct spelling_search *s, const struct config_condition *c, struct span spelling)
{
	bool has_exceptions = c->kind == CONDITION_NONE ||
			      (c->kind == CONDITION_PATH && c->regex && strstr(c->value, "(?!"));
	size_t n = 0;

	if (c->kind != CONDITION_ALL && c->kind != CONDITION_ANY)
		return match_condition(c, s->in, has_exceptions ? spelling : s->path) == MATCH_YES;
	for (size_t i = 0; i < c->n_children; i++)
		n += names_path(s, &c->children[i], spelling);
	return c->kind == CONDITION_ALL ? n == c->n_children : n > 0;
}

/* A route that names the path as it is written has made an exception for it, or has lost it to another route. The
 * audit reports if that is a mistake. */
bool spellings_is_exception(const struct spelling_search *s, const struct config_route *taker,
	const struct config_route *other, struct span spelling)
{
	return (route_has_path(other, s->path) &&
		       (!other->match || names_path(s, other->match, spelling))) ||
	       (taker && reopens(s, taker, spelling));
}

/* Routes a path among the routes to the request's own servers, and unless `skips_blocks` the blocks. */
static const struct config_route *route_of(const struct spelling_search *s, struct span path,
	bool skips_blocks, const struct config_route **ret_closed_by)
{
	struct match_input in = *s->in;
	int found;

	in.only_servers_of = s->own;
	in.skips_blocks = skips_blocks;
	in.closed_by = NULL;
	found = route_reading(in.listener, &in, path);
	s->in->regex_spent = in.regex_spent;
	s->to->has_failed |= found < ROUTE_NONE;
	*ret_closed_by = in.closed_by;
	return found >= 0 ? &in.listener->routes[found] : NULL;
}

/* A redirect that outranks a block is an exception, as from /.well-known to /index.php/.well-known in Nextcloud. */
static bool is_redirected(const struct spelling_search *s, struct span path)
{
	int found = route_reading(s->in->listener, s->in, path);

	return found >= 0 && config_route_is_redirect(&s->in->listener->routes[found]);
}

static void add_spelling(const struct spelling_search *s, struct span spelling)
{
	const struct config_route *router, *other = route_of(s, spelling, false, &router),
					   *carrier = other;

	/* A block protects the servers that would otherwise get its path. */
	if (other && access_is_block(other))
		carrier = is_redirected(s, spelling) ? NULL : route_of(s, spelling, true, &router);
	if (!carrier || !access_share_servers(s->own, carrier, s->in))
		return;
	router = router ? router : kept_router(s, other, spelling);
	if (!spellings_is_exception(s, s->own, other, spelling))
		added_rules_put(s->to, s->own, other, ADDED_FOR_SPELLING, s->in);
	if (router && !spellings_is_exception(s, s->own, router, spelling))
		added_rules_put(s->to, s->own, router, ADDED_FOR_SPELLING, s->in);
}

struct first_spelling {
	uint8_t *buf;
	size_t n;
};

static void keep_first(const struct spelling_search *s, struct span spelling)
{
	struct first_spelling *first = (struct first_spelling *)(uintptr_t)s->arg;

	if (first->n == 0 && spelling.n <= HTTP_HEAD_MAX && matches(s->own, s->in, spelling))
		memcpy(first->buf, spelling.p, first->n = spelling.n);
}

struct span spellings_as_protected(const struct config_route *r, struct match_input *in,
	struct span path, uint8_t buf[HTTP_HEAD_MAX])
{
	struct first_spelling first = {buf, 0};

	spellings_search(&(struct spelling_search){NULL, r, in, path, keep_first, &first});
	return span_of(buf, first.n);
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
