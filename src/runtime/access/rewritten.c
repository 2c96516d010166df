#include "runtime/access/rewritten.h"

#include "config/access/prepare.h"
#include "config/access/rewrites.h"
#include "http/path.h"
#include "http/paths/readings.h"
#include "runtime/access/inherited.h"
#include "runtime/access/routers.h"
#include "runtime/access/spellings.h"
#include "runtime/route.h"

#include <stdio.h>

struct check {
	const struct rewrites *rewrites;
	const struct config_route *route;
	struct match_input *in;
	int host;
	struct span path; /* as rewritten, without the listener's prefix */
	struct added_rules *added;
	const struct reach *reach;
	const struct spelling_search *spelled; /* NULL while the path itself is checked */
	const struct match_input *as_sent;     /* has the request's own host, which `in` may not */
};

bool rewritten_needs_check(
	const struct config_listener *l, int route, const struct config_middleware *group)
{
	const struct rewrites *w = l->access->rewrites;

	return w && route >= 0 && w->reaches[route].is_rewritten && w->reaches[route].last == group;
}

/* Tests whether the rules of `g` leave out the rewritten path, although it is a spelling of `path`. */
static bool is_exception(const struct check *c, const struct protected_target *g, struct span path)
{
	const struct config_listener *l = c->rewrites->listener;
	int taker;

	if (g->is_moved)
		return !g->path[0] && !g->route->match;
	taker = route_reading(l, c->in, c->spelled->path);
	return spellings_is_exception(
		c->spelled, taker >= 0 ? &l->routes[taker] : NULL, g->route, path);
}

/* An inherited rule can be for a part of the route's requests, which then counts as the protected one. */
static void narrow(struct protected_target *g, const struct config_route *from)
{
	size_t n = strlen(g->route->path), at = strlen(g->path);

	if (strlen(from->path) < n || (!from->match && !from->path[n]))
		return;
	snprintf(g->path + at, sizeof(g->path) - at, "%s", from->path + n);
	g->route = from;
}

/* `public` drops the rules that a site keeps of a router for its whole host. */
static bool is_left_to_route(
	const struct check *c, const struct protected_target *g, const struct added_rule *a)
{
	if (c->in->is_other_name && inherited_is_routed_apart(c->route, a->from, c->as_sent))
		return true;
	return c->route->is_public && a->heir && a->from->container && !g->path[0] &&
	       !a->from->match;
}

static void add_target(const struct check *c, struct protected_target *g, struct span path)
{
	const struct config_route *taker = g->route;
	struct access_rule rules[ADDED_RULES_MAX];
	struct added_rules found;
	unsigned classes;

	added_rules_list(&found, taker, config_route_refuses(taker), c->in, path);
	c->added->has_failed |= found.has_failed;
	for (size_t i = 0; i < found.n; i++) {
		rules[i] = found.all[i].rule;
		if (found.all[i].heir)
			narrow(g, found.all[i].from);
	}
	if (!config_route_refuses(taker))
		g->rules.of_route = (struct access_list){found.n, rules, NULL};
	classes = rewrites_judge(c->rewrites, c->route, c->reach, g, c->path);
	if (c->spelled || c->in->is_other_name)
		classes &= c->spelled && is_exception(c, g, path) ? 0 : ACCESS_ANY_RULE;
	for (struct added_rule *a = found.all; a < found.all + found.n; a++) {
		a->reason = c->spelled ? ADDED_FOR_SPELLING : ADDED_FOR_REWRITE;
		if (a->rule.rule_class & classes && !is_left_to_route(c, g, a))
			added_rules_put(c->added, c->route, *a, c->in);
	}
}

/* Routes the path that a client would request to reach the same resource, through `carrier` or else
 * without a rewrite. */
static void add_path(const struct check *c, struct span path, const struct config_route *carrier)
{
	const struct config_listener *l = c->rewrites->listener;
	int found = route_reading(l, c->in, path);
	struct protected_target g;

	c->added->has_failed |= found < ROUTE_NONE;
	/* The request passes the rules of its own route anyway. */
	if (found < 0 || (&l->routes[found] == c->route && !c->route->may_inherit &&
				 !c->route->may_keep_routers))
		return;
	if (rewrites_describe(c->rewrites, c->host, &l->routes[found], &g) &&
		carrier == (g.is_moved ? g.carrier : NULL) &&
		(!g.carrier || access_share_servers(c->route, g.carrier, c->in)))
		add_target(c, &g, path);
}

/* `path` starts with the result of the route's own rewrite. */
static void put_alias(struct wire_writer *to, const struct rewrites *w,
	const struct config_route *r, struct span path)
{
	const char *start = w->reaches[r - w->listener->routes].moved_to;
	size_t n = strlen(start) - text_ends(start, "/");

	wire_put_bytes(to, span_of(r->path, strlen(r->path) - text_ends(r->path, "/")));
	wire_put_bytes(to, span_of(path.p + n, path.n - n));
}

static bool is_moved_to(const struct rewrites *w, const struct config_route *r, struct span path)
{
	const char *start = w->reaches[r - w->listener->routes].moved_to;

	return start && strlen(start) <= path.n && memcmp(start, path.p, strlen(start)) == 0;
}

static void add_aliases(const struct check *c, struct span path, const struct route_list *list)
{
	uint8_t buf[HTTP_HEAD_MAX + 3 * ANNOUNCED_PATH_MAX + 1];

	for (; list; list = list->next) {
		struct wire_writer alias = wire_write(buf, sizeof(buf));

		if (list->route == c->route || !is_moved_to(c->rewrites, list->route, path))
			continue;
		put_alias(&alias, c->rewrites, list->route, path);
		add_path(c, span_of(buf, wire_written(&alias)), list->route);
	}
}

/* Tries the routes whose own rewrite leads to a prefix of the path, on the same servers. */
static void add_moved(const struct check *c, struct span path, size_t group)
{
	const struct rewrites *w = c->rewrites;

	for (int at = c->host; at >= 0; at = w->listener->hosts[at].next)
		for (size_t n = 0; n <= path.n && n <= w->longest_moved; n++) {
			const struct route_list *list = route_list_find(
				&w->moved, rewrites_scope(w, at, group), span_of(path.p, n));

			if (list)
				add_aliases(c, path, list);
		}
}

static struct span without_added(const struct rewrites *w, struct span path)
{
	struct span added = span_str(w->added);

	if (added.n == 0 || path.n < added.n || memcmp(path.p, added.p, added.n) != 0)
		return path;
	return path.n > added.n ? span_of(path.p + added.n, path.n - added.n) : span_str("/");
}

void rewritten_put_alias(
	struct wire_writer *w, const struct config_listener *l, int route, struct span path)
{
	const struct rewrites *all = l->access->rewrites;

	path = without_added(all, path);
	if (is_moved_to(all, &l->routes[route], path))
		put_alias(w, all, &l->routes[route], path);
	else
		wire_put_bytes(w, path);
}

static void check_path(const struct check *c, struct span path)
{
	const struct rewrites *w = c->rewrites;

	for (size_t i = 0; w->moved.used > 0 && i < config_route_n_backends(c->route); i++)
		add_moved(c, path, w->servers[config_route_backend(c->route, i)].group);
	add_path(c, path, NULL);
}

static void check_spelling(const struct spelling_search *s, struct span spelling)
{
	struct check c = *(const struct check *)s->arg;

	c.spelled = s;
	check_path(&c, spelling);
}

static void check_reading(const struct check *c, struct span path)
{
	struct spelling_search s = {
		c->added, c->route, c->in, without_added(c->rewrites, path), check_spelling, c};

	check_path(c, s.path);
	spellings_search(&s);
}

static __attribute__((noinline)) void check_readings(const struct check *c, struct span path)
{
	struct http_readings readings;

	if (!http_readings_list(path, &readings)) {
		c->added->has_failed = true;
		return;
	}
	for (size_t i = 0; i < readings.n; i++)
		check_reading(c, readings.paths[i]);
}

void rewritten_find_rules(const struct config_listener *l, int route, unsigned missed_regexes,
	struct match_input *in, struct added_rules *ret)
{
	const struct rewrites *w = l->access->rewrites;
	struct span path = in->request->path;
	struct match_input as_sent = *in;
	struct check c = {.rewrites = w,
		.route = &l->routes[route],
		.in = in,
		.as_sent = &as_sent,
		.path = without_added(w, path),
		.added = ret,
		.reach = &w->reaches[route]};
	size_t at = 0;

	for (; missed_regexes > 0 && c.reach->unmatched; missed_regexes--)
		c.reach = c.reach->unmatched;
	added_rules_clear(ret);
	in->listener = as_sent.listener = l;
	do {
		c.host = hostmatch_find(l->match, in->host);
		(http_path_is_plain(path) ? check_reading : check_readings)(&c, path);
		in->is_other_name = true;
		in->only_servers_of = c.route;
	} while (inherited_next_name(c.route, as_sent.host, &at, &in->host));
}

void rewritten_predict(struct arena *arena, const struct config_listener *l, int route,
	const struct match_input *in, struct added_rules *to)
{
	const struct rewrites *w = l->access->rewrites;
	struct http_request request = *in->request;
	struct match_input after = *in;
	struct added_rules found;
	unsigned missed;

	if (!w || !w->reaches[route].is_rewritten || request.path.n == 0)
		return;
	request.path = span_str(rewrites_apply(arena, l, &l->routes[route],
		arena_printf(arena, "%.*s", (int)request.path.n, (const char *)request.path.p),
		&missed));
	after.request = &request;
	after.skipped = NULL;
	if (span_eq(request.path, in->request->path))
		return;
	rewritten_find_rules(l, route, missed, &after, &found);
	to->has_failed |= found.has_failed;
	for (size_t i = 0; i < found.n; i++)
		added_rules_append(to, found.all[i]);
}
