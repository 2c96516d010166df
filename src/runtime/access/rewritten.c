#include "runtime/access/rewritten.h"

#include "config/access/prepare.h"
#include "config/access/rewrites.h"
#include "http/path.h"
#include "http/paths/readings.h"
#include "runtime/access/routers.h"
#include "runtime/access/spellings.h"
#include "runtime/route.h"

struct check {
	const struct rewrites *rewrites;
	const struct config_route *route;
	struct match_input *in;
	int host;
	struct span path; /* as rewritten, without the listener's prefix */
	struct added_rules *added;
	const struct reach *reach;
	const struct spelling_search *spelled; /* NULL while the path itself is checked */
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

/* Routes the path that a client would request to reach the same resource, through `carrier` or else
 * without a rewrite. */
static bool is_protected(
	const struct check *c, struct span path, const struct config_route *carrier)
{
	const struct config_listener *l = c->rewrites->listener;
	int found = route_reading(l, c->in, path);
	enum rewrite_verdict verdict;
	struct protected_target g;

	if (found < 0)
		return found != ROUTE_NONE;
	if (&l->routes[found] == c->route) /* the request passes these rules anyway */
		return false;
	if (!rewrites_describe(c->rewrites, c->host, &l->routes[found], &g) ||
		carrier != (g.is_moved ? g.carrier : NULL))
		return false;
	verdict = rewrites_judge(c->rewrites, c->route, c->reach, &g, c->path);
	if (verdict == REWRITE_PASSES ||
		(g.carrier && !access_share_servers(c->route, g.carrier, c->in)))
		return false;
	if (!c->spelled && verdict == REWRITE_LIMITED)
		added_rules_put(c->added, c->route, g.route, ADDED_FOR_REWRITE, c->in);
	if (c->spelled && verdict == REWRITE_REFUSED && !is_exception(c, &g, path))
		added_rules_put(c->added, c->route, g.route, ADDED_FOR_SPELLING, c->in);
	return !c->spelled && verdict == REWRITE_REFUSED;
}

static bool is_protected_through(
	const struct check *c, struct span path, const struct route_list *list)
{
	const struct rewrites *w = c->rewrites;
	uint8_t buf[HTTP_HEAD_MAX + 3 * ANNOUNCED_PATH_MAX + 1];

	for (; list; list = list->next) {
		struct span start =
			span_str(w->reaches[list->route - w->listener->routes].moved_to);
		struct span base = span_str(list->route->path);
		struct wire_writer alias = wire_write(buf, sizeof(buf));

		if (list->route == c->route || start.n > path.n)
			continue;
		start.n -= start.n > 0 && start.p[start.n - 1] == '/';
		base.n -= base.n > 0 && base.p[base.n - 1] == '/';
		wire_put_bytes(&alias, base);
		wire_put_bytes(&alias, span_of(path.p + start.n, path.n - start.n));
		if (is_protected(c, span_of(buf, wire_written(&alias)), list->route))
			return true;
	}
	return false;
}

/* Tries the routes whose own rewrite leads to a prefix of the path, on the same servers. */
static bool is_protected_elsewhere(const struct check *c, struct span path, size_t group)
{
	const struct rewrites *w = c->rewrites;

	for (int at = c->host; at >= 0; at = w->listener->hosts[at].next)
		for (size_t n = 0; n <= path.n && n <= w->longest_moved; n++) {
			const struct route_list *list = route_list_find(
				&w->moved, rewrites_scope(w, at, group), span_of(path.p, n));

			if (list && is_protected_through(c, path, list))
				return true;
		}
	return false;
}

static struct span without_added(const struct rewrites *w, struct span path)
{
	struct span added = span_str(w->added);

	if (added.n == 0 || path.n < added.n || memcmp(path.p, added.p, added.n) != 0)
		return path;
	return path.n > added.n ? span_of(path.p + added.n, path.n - added.n) : span_str("/");
}

static bool check_path(const struct check *c, struct span path)
{
	const struct rewrites *w = c->rewrites;

	for (size_t i = 0; w->moved.used > 0 && i < config_route_n_backends(c->route); i++)
		if (is_protected_elsewhere(
			    c, path, w->servers[config_route_backend(c->route, i)].group))
			return true;
	return is_protected(c, path, NULL);
}

static void check_spelling(const struct spelling_search *s, struct span spelling)
{
	struct check c = *(const struct check *)s->arg;

	c.spelled = s;
	s->to->has_failed |= check_path(&c, spelling);
}

static bool check_reading(const struct check *c, struct span path)
{
	struct spelling_search s = {
		c->added, c->route, c->in, without_added(c->rewrites, path), check_spelling, c};

	if (check_path(c, s.path))
		return true;
	spellings_search(&s);
	return c->added->has_failed;
}

static __attribute__((noinline)) bool check_readings(const struct check *c, struct span path)
{
	struct http_readings readings;

	if (!http_readings_list(path, &readings))
		return true;
	for (size_t i = 0; i < readings.n; i++)
		if (check_reading(c, readings.paths[i]))
			return true;
	return false;
}

bool rewritten_evades_rule(const struct config_listener *l, int route, unsigned missed_regexes,
	struct match_input *in, struct added_rules *ret)
{
	const struct rewrites *w = l->access->rewrites;
	struct span path = in->request->path;
	struct check c = {w, &l->routes[route], in, hostmatch_find(l->match, in->host),
		without_added(w, path), ret, &w->reaches[route], NULL};

	for (; missed_regexes > 0 && c.reach->unmatched; missed_regexes--)
		c.reach = c.reach->unmatched;
	ret->n = 0;
	ret->has_failed = false;
	in->listener = l;
	return http_path_is_plain(path) ? check_reading(&c, path) : check_readings(&c, path);
}

bool rewritten_predict(struct arena *arena, const struct config_listener *l, int route,
	const struct match_input *in, struct added_rules *ret)
{
	const struct rewrites *w = l->access->rewrites;
	struct http_request request = *in->request;
	struct match_input after = *in;
	unsigned missed;

	ret->n = 0;
	if (!w || !w->reaches[route].is_rewritten || request.path.n == 0)
		return false;
	request.path = span_str(rewrites_apply(arena, l, &l->routes[route],
		arena_printf(arena, "%.*s", (int)request.path.n, (const char *)request.path.p),
		&missed));
	after.request = &request;
	after.skipped = NULL;
	return !span_eq(request.path, in->request->path) &&
	       rewritten_evades_rule(l, route, missed, &after, ret);
}
