/* Adds discovered routes to a listener. */
#include "config-build.h"

#include "config/advice/advice.h"
#include "config/discovered/internal.h"
#include "config/middleware/settings.h"
#include "config/reader/parse.h"
#include "config/routing/keys.h"
#include "config/routing/nodes.h"
#include "config/schema/backend.h"
#include "config/schema/groups.h"
#include "config/schema/hosts.h"
#include "config/schema/listener.h"

#include <fnmatch.h>
#include <string.h>

static struct span route_key(struct adding *a, const char *name, const struct config_route *route)
{
	return span_str(arena_printf(a->own.scratch, "%s %s", name, route->path));
}

/* Records a route's hosts and path. If the configuration file routes "/admin", a discovered route can
 * still close "/admin.php", but not "/admin" itself. */
static void mark_routed(struct adding *a, const struct config_route *route, bool from_file)
{
	for (size_t i = 0; i < route->n_names; i++) {
		struct span key = route_key(a, route->names[i], route);

		config_index_add(&a->routed, config_route_reach(route), key, 0);
		if (from_file)
			config_index_add(&a->routed, REACH_EXACT, key, 0);
	}
}

static bool is_routed(struct adding *a, const char *name, const struct config_route *route)
{
	return config_index_find(&a->routed, config_route_reach(route),
		       route_key(a, name, route)) != CONFIG_INDEX_NONE;
}

/* Removes the hosts that are invalid or already routed. Returns false if none is left, because a route
 * without hosts would match every host. */
static bool claim(struct adding *a, const config_setting_t *s, struct config_route *route)
{
	struct hostmatch *names = hostmatch_new(a->own.scratch);
	size_t n = 0;
	int other;

	for (size_t i = 0; i < route->n_names; i++) {
		const char *name = route->names[i];

		if (hostmatch_add(names, span_str(name), 0, &other) != HOSTMATCH_ADDED)
			config_warning(&a->own, s,
				"skipped: \"%s\" is not a valid host name, or is listed twice",
				name);
		else if (a->is_format_1 && is_routed(a, name, route))
			config_warning(&a->own, s,
				"skipped: %s%s already has a route, which takes precedence", name,
				route->path);
		else
			route->names[n++] = name;
	}
	route->n_names = n;
	return n > 0;
}

/* Returns why the route is invalid, or NULL. */
static const char *read_route(struct adding *a, const config_setting_t *s, struct config_route *ret)
{
	*ret = (struct config_route){0};
	if (!s)
		return "the saved route is incomplete";
	if (discovered_begin(a, s))
		config_read_http_route(&a->own, s, a->listener, ret);
	return discovered_end(a, s);
}

static bool read_format_1(struct adding *a, const config_setting_t *s, struct config_route *ret)
{
	if (read_route(a, s, ret) || a->listener->mode != MODE_HTTP)
		return false;
	/* As with Traefik's PathPrefix, closing "/wp-login" also closes "/wp-login.php". */
	ret->all_endings = config_route_is_fixed(ret) && !ret->exact;
	if (!claim(a, s, ret))
		return false;
	mark_routed(a, ret, false);
	return true;
}

/* Returns why a backend or middleware that `s` names was rejected, or NULL. */
static const char *find_rejected(struct adding *a, const config_setting_t *s)
{
	size_t at = config_index_find(&a->rejected, 0, span_str(string_of(s)));
	const char *why = at == CONFIG_INDEX_NONE ? NULL : a->reasons[at];

	for (unsigned i = 0; !why && i < length_of(s); i++)
		why = find_rejected(a, config_setting_get_elem(s, i));
	return why;
}

static bool is_within(const config_setting_t *s, const config_setting_t *outer)
{
	while (s && s != outer)
		s = config_setting_parent(s);
	return s != NULL;
}

static void open_route(struct adding *a, const config_setting_t *s, struct config_route *route)
{
	const config_setting_t *middleware = config_member(s, "middleware");
	struct config_route then;

	route->closed = find_rejected(a, s);
	if (route->closed) {
		if (middleware && route->closed == find_rejected(a, middleware))
			route->closed_by = CLOSED_BY_MIDDLEWARE;
		return;
	}
	route->closed = read_route(a, s, &then);
	if (route->closed) {
		if (middleware && is_within(a->first_error_at, middleware))
			route->closed_by = CLOSED_BY_MIDDLEWARE;
		return;
	}
	route->action = then.action;
	route->backend = then.backend;
	route->respond = then.respond;
	route->middleware = then.middleware;
	route->nodes = then.nodes;
	route->n_nodes = then.n_nodes;
	route->spread = then.spread;
}

static bool has_text(const config_setting_t *router, const char *key, const char *text)
{
	return text_eq(string_of(config_member(router, key)), text);
}

static enum container_state state_of(const config_setting_t *router)
{
	if (has_text(router, "mode", CONFIG_MODE_AWAY))
		return CONTAINER_STOPPED;
	return has_text(router, "closed", CONFIG_CONTAINER_STOPPED) ? CONTAINER_STOPPING
								    : CONTAINER_SERVING;
}

static bool is_for(const config_setting_t *router, const struct config_listener *l)
{
	return has_text(router, "listener", l->name) &&
	       (has_text(router, "mode", config_modes[l->mode].name) ||
		       (l->mode == MODE_HTTP && has_text(router, "mode", CONFIG_MODE_AWAY)));
}

/* Middleware that does not load may be an access rule, so the route then gives way to no other. */
static void keep_rules(struct adding *a, const config_setting_t *s, struct config_route *route)
{
	const config_setting_t *away = config_member(s, "away");
	struct config_route with;

	if (!away || find_rejected(a, away) || read_route(a, away, &with))
		return;
	route->middleware = with.middleware;
	route->has_middleware_loaded = true;
}

/* A copy that aegislb.nodes leaves out serves nobody, so no request waits for it. */
static void read_awaited(struct adding *a, const config_setting_t *s, struct config_route *route)
{
	const config_setting_t *nodes = config_member(s, "nodes");
	int at = config_find_backend(&a->own, string_of(config_member(s, "awaits")));
	unsigned n = length_of(nodes);
	bool is_here = n == 0;
	const char **names;

	if (route->state == CONTAINER_SERVING || a->listener->mode != MODE_HTTP ||
		at == CONFIG_NO_BACKEND || a->own.config->backends[at].restart_wait_ms == 0 ||
		n > CONFIG_ROUTE_NODES_MAX)
		return;
	names = arena_array(a->own.arena, n, sizeof(*names));
	for (unsigned i = 0; i < n; i++) {
		names[i] = arena_strdup(a->own.arena, string_of(config_setting_get_elem(nodes, i)));
		is_here |= text_eq(names[i], a->own.config->node);
	}
	if (!is_here)
		return;
	route->awaited_backend = (unsigned)at + 1;
	route->nodes = names;
	route->n_nodes = n;
}

static void read_kept_hosts(
	struct adding *a, const config_setting_t *list, struct config_route *route)
{
	route->may_inherit = length_of(list) > 0 && a->listener->mode == MODE_HTTP;
	route->other_names = arena_array(a->own.arena, length_of(list), sizeof(char *));
	for (unsigned i = 0; route->may_inherit && i < length_of(list); i++) {
		char name[HOSTNAME_SIZE];

		if (hostname_normalize(
			    span_str(string_of(config_setting_get_elem(list, i))), name) > 0)
			route->other_names[route->n_other_names++] =
				arena_strdup(a->own.arena, name);
	}
}

/* discovered.conf has only the text. */
static enum config_closed_by closed_by_of(const char *stored)
{
	if (text_eq(stored, CONFIG_ROUTER_UNPUBLISHED))
		return CLOSED_BY_ENTRYPOINT;
	if (fnmatch(CONFIG_MIDDLEWARE_LABEL_PATTERN, stored, FNM_CASEFOLD) == 0)
		return CLOSED_BY_MIDDLEWARE;
	return CLOSED_BY_OTHER;
}

/* Tests whether a route `when`, whose error is `why`, can be added. One bad router must not close every host. */
static bool has_place(
	struct adding *a, const config_setting_t *s, struct config_route *route, const char *why)
{
	if (!config_route_is_fixed(route) || route->n_names > 1 || route->middleware)
		return false;
	return route->n_names > 0 ? route->names[0] && claim(a, s, route) : !why;
}

static bool read_format_2(struct adding *a, const config_setting_t *s, struct config_route *ret)
{
	const char *why;

	if (!is_for(s, a->listener))
		return false;
	a->is_quiet = state_of(s) != CONTAINER_SERVING;
	why = read_route(a, config_member(s, "when"), ret);
	ret->state = state_of(s);
	ret->closed_by = closed_by_of(string_of(config_member(s, "closed")));
	if (!has_place(a, s, ret, why))
		return false;
	if (config_member(s, "container"))
		ret->container =
			arena_strdup(a->own.arena, string_of(config_member(s, "container")));
	if (why) { /* close all that it might have matched on its host */
		ret->exact &= ret->path != NULL;
		ret->path = ret->path ? ret->path : "";
		ret->match = NULL;
		ret->match_text = ret->selector = NULL;
		ret->closed = why;
	} else if (config_member(s, "closed")) {
		ret->closed = arena_strdup(a->own.arena, string_of(config_member(s, "closed")));
		keep_rules(a, s, ret);
		read_awaited(a, s, ret);
	} else {
		open_route(a, config_member(s, "then"), ret);
		read_kept_hosts(a, config_member(s, "keeps"), ret);
	}
	ret->has_unknown_rules =
		ret->closed && !ret->has_middleware_loaded &&
		ret->closed_by != CLOSED_BY_ENTRYPOINT &&
		(ret->closed_by == CLOSED_BY_MIDDLEWARE || config_member(s, "protects"));
	return true;
}

/* Turns the route into one for a passthrough or TCP listener. Returns false if the file, or a router
 * with a higher priority, has its name. */
static bool add_stream_route(struct adding *a, struct config_route *route)
{
	struct config_listener *l = a->listener;
	struct span name = span_str(route->n_names > 0 ? route->names[0] : "");
	int other = hostmatch_find(l->match, name), index = (int)l->n_routes;
	bool is_plain = l->mode == MODE_TCP && !l->tls;

	if (other >= (int)(l->n_routes - l->n_discovered) ||
		(name.n == 0 && l->default_backend >= 0))
		return false;
	if (route->middleware) {
		route->allow = route->middleware->allow;
		route->n_allow = route->middleware->n_allow;
		route->allow_set = route->middleware->allow_set;
		route->middleware = NULL;
	}
	l->has_route_lists |= l->mode == MODE_PASSTHROUGH && route->n_allow > 0;
	if (is_plain && route->n_allow > 0 && l->n_allow > 0)
		route->closed = "both the router and the listener have an allow list";
	if (config_route_leaves_out(route, a->own.config->node)) {
		route->closed = "the label aegislb.nodes leaves this node out, and TCP routers are "
				"not forwarded";
		route->closed_by = CLOSED_BY_OTHER;
		route->state = CONTAINER_SERVING;
	}
	route->n_nodes = 0;
	if (route->closed || !config_route_has_backends(route))
		route->backend = discovered_empty_backend(a);
	route->action = ACTION_BACKEND;
	route->priority = 0;
	if (route->backend == CONFIG_NO_BACKEND)
		return false;
	if (is_plain && name.n == 0) {
		l->default_backend = route->backend;
		if (l->n_allow == 0) {
			l->allow = route->allow;
			l->n_allow = route->n_allow;
			l->allow_set = route->allow_set;
		}
	}
	return (name.n > 0 ? hostmatch_add(l->match, name, index, &other)
			   : hostmatch_add_any(l->match, index, &other)) == HOSTMATCH_ADDED;
}

static bool has_room(struct adding *a)
{
	struct config *c = a->own.config;

	if (a->listener->n_routes < CONFIG_ROUTES_MAX)
		return true;
	c->discovery.limit = arena_printf(c->arena,
		"the file's routes and the containers' routers together reach the limit of %d "
		"routes "
		"on listener %s, so further containers are not served",
		CONFIG_ROUTES_MAX, a->listener->name);
	return false;
}

void discovered_add_routes(struct adding *a)
{
	const config_setting_t *list =
		config_member(a->known, a->is_format_1 ? "routes" : "routers");
	struct config_listener *l = a->listener;

	a->routed = (struct config_index){.arena = a->own.scratch};
	a->routes = arena_array(a->own.arena, l->n_routes + length_of(list), sizeof(*a->routes));
	for (size_t i = 0; i < l->n_routes; i++) {
		a->routes[i] = l->routes[i];
		if (l->mode == MODE_HTTP && !l->routes[i].match)
			mark_routed(a, &l->routes[i], true);
	}
	l->routes = a->routes;
	for (unsigned i = 0; i < length_of(list) && has_room(a); i++) {
		const config_setting_t *s = config_setting_get_elem(list, i);
		struct config_route *route = &a->routes[l->n_routes];

		if (!(a->is_format_1 ? read_format_1 : read_format_2)(a, s, route) ||
			(l->mode != MODE_HTTP && !add_stream_route(a, route)))
			continue;
		l->n_routes++;
		l->n_discovered++;
		if (l->tls && !config_route_lacks_container(route))
			config_advise_names(&a->own, a->is_format_1 ? s : config_member(s, "when"),
				l->tls, route);
	}
}

/* --- reading one route in advance --- */

struct preview {
	struct adding adding;
	const char *when;
	struct config_text *text;
	config_t parsed;
	bool gets_route;
};

static void read_preview(void *arg)
{
	struct preview *p = arg;
	struct adding *a = &p->adding;
	const config_setting_t *s;
	struct config_route route;
	const char *why;

	a->listener = arena_alloc(a->own.arena, sizeof(*a->listener));
	a->own.config = arena_alloc(a->own.arena, sizeof(*a->own.config));
	a->own.config->arena = a->own.arena;
	a->own.text = p->text = config_text_make(CONFIG_DISCOVERED_FILE,
		arena_printf(a->own.arena, "when = { %srespond = { status = 503; }; };", p->when),
		a->errors);
	if (!p->text || !config_parse(p->text, &p->parsed, a->errors))
		return;
	s = config_lookup(&p->parsed, "when");
	why = read_route(a, s, &route);
	p->gets_route = has_place(a, s, &route, why);
}

bool config_discovered_gets_route(const char *when)
{
	struct arena *arena = arena_try_new(), *scratch = arena_try_new();
	struct config_errors errors = {0};
	struct preview p = {.when = when,
		.adding = {.own = {.arena = arena,
				   .scratch = scratch,
				   .errors = &errors,
				   .is_discovery = true},
			.errors = &errors,
			.is_quiet = true}};
	struct config_report discarded;

	if (arena && scratch)
		config_try(&p.adding.own, read_preview, &p);
	config_errors_report(&p.adding.trial, &discarded);
	config_report_release(&discarded);
	config_errors_report(&errors, &discarded);
	config_report_release(&discarded);
	config_parsed_release(&p.parsed);
	config_text_free(p.text);
	arena_free(scratch);
	arena_free(arena);
	return p.gets_route;
}
