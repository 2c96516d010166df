#include "runtime/access/rewritten.h"

#include "config/access/prepare.h"
#include "config/access/rewrites.h"
#include "config/access/server_sets.h"
#include "http/path.h"
#include "http/readings.h"
#include "runtime/route.h"
#include "runtime/snapshot.h"

enum { SERVER_PAIRS_MAX = 1024 };

struct check {
	const struct rewrites *rewrites;
	const struct config_route *route;
	struct match_input *in;
	int host;
	struct span path; /* as rewritten, without the listener's prefix */
	struct rewritten_limits *limits;
	const struct reach *reach;
};

bool rewritten_needs_check(
	const struct config_listener *l, int route, const struct config_middleware *group)
{
	const struct rewrites *w = l->access->rewrites;

	return w && route >= 0 && w->reaches[route].is_rewritten && w->reaches[route].last == group;
}

static const struct snapshot_backend *servers_of(const struct match_input *in, int backend)
{
	uint16_t slot = generation_backend_slot(in->generation, backend);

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
static bool shares_servers(const struct check *c, const struct guarded *g)
{
	if (rewrites_share_servers(c->rewrites, c->route, g))
		return true;
	for (size_t i = 0; c->in->snapshot && i < config_route_n_backends(c->route); i++)
		for (size_t k = 0; k < config_route_n_backends(g->carrier); k++)
			if (overlap(servers_of(c->in, config_route_backend(c->route, i)),
				    servers_of(c->in, config_route_backend(g->carrier, k))))
				return true;
	return false;
}

/* Returns false if the list is full. */
static bool add_limits(struct rewritten_limits *limits, int route)
{
	for (size_t i = 0; i < limits->n; i++)
		if (limits->routes[i] == route)
			return true;
	if (limits->n == REWRITTEN_LIMITS_MAX)
		return false;
	limits->routes[limits->n++] = route;
	return true;
}

/* Routes the path that a client would request to reach the same resource, through `carrier` or else
 * without a rewrite. */
static bool is_guarded(const struct check *c, struct span path, const struct config_route *carrier)
{
	const struct config_listener *l = c->rewrites->listener;
	int found = route_reading(l, c->in, path);
	enum rewrite_verdict verdict;
	struct guarded g;

	if (found < 0)
		return found != ROUTE_NONE;
	if (&l->routes[found] == c->route) /* the request passes these guards anyway */
		return false;
	if (!rewrites_describe(c->rewrites, c->host, &l->routes[found], &g) ||
		carrier != (g.is_moved ? g.carrier : NULL))
		return false;
	verdict = rewrites_judge(c->rewrites, c->route, c->reach, &g, c->path);
	if (verdict == REWRITE_PASSES || !shares_servers(c, &g))
		return false;
	return verdict == REWRITE_REFUSED || !add_limits(c->limits, found);
}

static bool is_guarded_through(
	const struct check *c, struct span path, const struct route_list *list)
{
	const struct rewrites *w = c->rewrites;
	uint8_t buf[HTTP_HEAD_MAX + ANNOUNCED_PATH_MAX + 1];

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
		if (is_guarded(c, span_of(buf, wire_written(&alias)), list->route))
			return true;
	}
	return false;
}

/* Tries the routes whose own rewrite leads to a prefix of the path, on the same servers. */
static bool is_guarded_elsewhere(const struct check *c, struct span path, size_t group)
{
	const struct rewrites *w = c->rewrites;

	for (int at = c->host; at >= 0; at = w->listener->hosts[at].next)
		for (size_t n = 0; n <= path.n && n <= w->longest_moved; n++) {
			const struct route_list *list = route_list_find(
				&w->moved, rewrites_scope(w, at, group), span_of(path.p, n));

			if (list && is_guarded_through(c, path, list))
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

static bool check_reading(const struct check *c, struct span path)
{
	const struct rewrites *w = c->rewrites;

	path = without_added(w, path);
	for (size_t i = 0; w->moved.used > 0 && i < config_route_n_backends(c->route); i++)
		if (is_guarded_elsewhere(
			    c, path, w->servers[config_route_backend(c->route, i)].group))
			return true;
	return is_guarded(c, path, NULL);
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
	struct match_input *in, struct rewritten_limits *ret)
{
	const struct rewrites *w = l->access->rewrites;
	struct span path = in->request->path;
	struct check c = {w, &l->routes[route], in, hostmatch_find(l->match, in->host),
		without_added(w, path), ret, &w->reaches[route]};

	for (; missed_regexes > 0 && c.reach->unmatched; missed_regexes--)
		c.reach = c.reach->unmatched;
	ret->n = 0;
	in->listener = l;
	return http_path_is_plain(path) ? check_reading(&c, path) : check_readings(&c, path);
}
