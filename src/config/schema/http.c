/* Reads an HTTP listener and its routes. */
#include "config/schema/groups.h"

#include "config/discovered/discovery.h"
#include "config/forms/redirect.h"
#include "config/middleware/group.h"
#include "config/reader/misspelt.h"
#include "config/reader/placement.h"
#include "config/routing/keys.h"
#include "config/routing/stars.h"
#include "config/schema/acme.h"
#include "config/schema/address.h"
#include "config/schema/backend.h"
#include "config/schema/files.h"
#include "config/schema/hosts.h"
#include "config/schema/hsts.h"
#include "config/schema/listener.h"
#include "config/sites/inherit.h"
#include "config/sites/paths.h"
#include "config/value.h"
#include "http/authority.h"
#include "http/bytes.h"
#include "http/field.h"
#include "http/path.h"

#include <string.h>

enum { BODY_MAX = 1 << 20, TEXT_MAX = 1024, HEALTHY_IF_MAX = 4096 };

#define HOST_EXPECTED                                                                              \
	"a host name such as \"example.com\" or \"*.example.com\" (without host a route matches "  \
	"any name)"

/* --- timeouts --- */

static const struct config_key timeouts_keys[] = {
	CONFIG_KEY_TIMEOUT("request", config_listener_timeouts, request_ms, CONFIG_DAY_MS),
	CONFIG_KEY_TIMEOUT("idle", config_listener_timeouts, idle_ms, CONFIG_DURATION_MAX_MS),
	CONFIG_KEY_DURATION("connect", config_listener_timeouts, connect_ms, 0, CONFIG_DAY_MS,
		.can_be_off = true, .hides_default = true),
	CONFIG_KEY_TIMEOUT("response", config_listener_timeouts, response_ms, CONFIG_DAY_MS),
	CONFIG_KEY_TIMEOUT("silence", config_listener_timeouts, silence_ms, CONFIG_DURATION_MAX_MS),
	CONFIG_KEY_TIMEOUT("tunnel", config_listener_timeouts, tunnel_ms, CONFIG_DURATION_MAX_MS),
	CONFIG_KEY_PASSTHROUGH("hello", "use \"request\""),
	CONFIG_KEY_PASSTHROUGH("half_close", "use \"tunnel\""),
	{0},
};

/* --- redirects --- */

/* Fills a const char *. */
static void read_redirect_scheme(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);
	const char *scheme = NULL;

	if (text && strcasecmp(text, "https") == 0)
		scheme = "https";
	else if (text && strcasecmp(text, "http") == 0)
		scheme = "http";
	if (scheme)
		memcpy(to, &scheme, sizeof(scheme));
	else
		config_error_found(r, s, "\"https\" or \"http\"");
}

static bool is_authority(const char *text)
{
	struct http_authority authority;

	return http_authority_parse(span_str(text), &authority);
}

static bool is_path(const char *text)
{
	return text[0] == '/' && http_is_all(span_str(text), HTTP_BYTE_TARGET) &&
	       !strchr(text, '?');
}

static const struct config_key redirect_keys[] = {
	CONFIG_KEY_OWN("scheme", config_redirect, scheme, read_redirect_scheme),
	CONFIG_KEY_TEXT("host", config_redirect, host, TEXT_MAX, is_authority,
		"a host name, optionally with a port, such as \"example.com\" or "
		"\"example.com:8443\""),
	CONFIG_KEY_TEXT("path", config_redirect, path, TEXT_MAX, is_path, "a path, without query"),
	CONFIG_KEY_OWN("status", config_redirect, status, config_read_redirect_status,
		.print = config_show_status),
	{0},
};

/* --- actions; each reader fills the route --- */

static void read_backend(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_route *route = to;

	route->action = ACTION_BACKEND;
	config_read_backend_name(r, s, &route->backend);
}

static void read_redirect(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_route *route = to;
	struct config_redirect *redirect = &route->redirect;
	size_t errors = r->errors->n_errors;

	route->action = ACTION_REDIRECT;
	redirect->status = 301;
	if (config_setting_get_string(s))
		return config_refuse_redirect_url(r, s);
	config_read_group(r, s, redirect_keys, redirect);
	if (r->errors->n_errors == errors && !redirect->scheme && !redirect->host &&
		!redirect->path)
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"has no target; expected scheme, host or path");
}

/* Fills the struct config_respond. */
static void read_respond_body(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_respond *respond = to;
	const char *text = config_read_text(r, s, BODY_MAX, "a string");

	if (!text)
		return;
	respond->body = text;
	respond->body_len = strlen(text);
}

static const struct config_key respond_keys[] = {
	CONFIG_KEY_OWN("status", config_respond, status, config_read_respond_status),
	CONFIG_KEY_OWN("type", config_respond, type, config_read_media_type),
	{.name = "body", .type = CONFIG_OWN, .read = read_respond_body},
	{.name = "healthy_if",
		.type = CONFIG_LIST,
		.read = config_read_watched_backend,
		.file_only = true,
		.min = 1,
		.max = HEALTHY_IF_MAX,
		.expected = "a list of backends",
		CONFIG_ELEMENTS(config_respond, healthy_if, n_healthy_if)},
	CONFIG_KEY("status_page", CONFIG_FLAG, config_respond, status_page, .file_only = true,
		.hides_default = true),
	{0},
};

static void read_respond(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_route *route = to;
	size_t errors = r->errors->n_errors;

	route->action = ACTION_RESPOND;
	route->respond = (struct config_respond){
		.status = 200, .type = "text/plain; charset=utf-8", .body = ""};
	config_read_group(r, s, respond_keys, &route->respond);
	if (r->errors->n_errors > errors)
		return;
	if (route->respond.n_healthy_if > 0)
		route->action = ACTION_HEALTH;
	else if (route->respond.status_page)
		route->action = ACTION_STATUS;
	else
		return;
	if (config_setting_length(s) > 1)
		config_error(r, s, "%s cannot be combined with other keys; remove them",
			config_route_action(route)->respond_key);
	if (config_route_is_status_page(route) && r->config->status.n_http_binds == 0)
		config_error_needs(r, CONFIG_UNDEFINED, s, "status.http",
			"status_page needs the HTTP status server, so add it");
}

static void read_host(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_host_name(r, s, HOST_EXPECTED, to);
}

/* --- other route settings --- */

static const struct config_key route_timeouts_keys[] = {
	CONFIG_KEY_TIMEOUT("connect", config_listener_timeouts, connect_ms, CONFIG_DAY_MS),
	CONFIG_KEY_TIMEOUT("response", config_listener_timeouts, response_ms, CONFIG_DAY_MS),
	CONFIG_KEY_TIMEOUT("idle", config_listener_timeouts, idle_ms, CONFIG_DURATION_MAX_MS),
	CONFIG_KEY_TIMEOUT("silence", config_listener_timeouts, silence_ms, CONFIG_DURATION_MAX_MS),
	CONFIG_KEY_TIMEOUT("tunnel", config_listener_timeouts, tunnel_ms, CONFIG_DURATION_MAX_MS),
	{0},
};

static void inherit(uint64_t *ms, uint64_t listeners)
{
	if (*ms == CONFIG_UNSET)
		*ms = listeners;
}

/* In a group that sets `idle` without `silence`, `idle` also limits running exchanges. */
static void follow_idle(struct config_listener_timeouts *t)
{
	if (t->silence_ms != CONFIG_UNSET || t->idle_ms == CONFIG_UNSET)
		return;
	t->silence_ms = t->idle_ms;
	t->silence_is_idle = true;
}

/* A route inherits the timeouts it does not set from its listener. */
static void complete_timeouts(
	struct config_listener_timeouts *t, const struct config_listener_timeouts *of)
{
	follow_idle(t);
	if (t->silence_ms == CONFIG_UNSET)
		t->silence_is_idle = of->silence_is_idle;
	t->has_connect = t->connect_ms != CONFIG_UNSET || of->has_connect;
	inherit(&t->silence_ms, of->silence_ms);
	inherit(&t->connect_ms, of->connect_ms);
	inherit(&t->response_ms, of->response_ms);
	inherit(&t->idle_ms, of->idle_ms);
	inherit(&t->tunnel_ms, of->tunnel_ms);
	t->request_ms = of->request_ms;
}

static bool rewrites_path(const struct config_middleware *m)
{
	for (size_t i = 0; m && i < m->n_uses; i++)
		if (config_rewrites_path(&m->uses[i]->rewrite))
			return true;
	return m && config_rewrites_path(&m->rewrite);
}

/* The path is forwarded unchanged, so it must be one that the status server knows. */
static void check_status_path(
	struct config_reader *r, const config_setting_t *s, const struct config_route *route)
{
	static const char *const pages[] = {"/metrics", "/health", "/ready", "/api", "/;csv"};
	struct span path = span_str(route->path ? route->path : "");

	for (size_t i = 0; i < sizeof(pages) / sizeof(pages[0]); i++)
		if (path.n == 0 || http_path_is_under(path, span_str(pages[i])))
			return;
	config_error_found(r,
		config_setting_get_member(s, route->all_endings ? "path_prefix" : "path"),
		"no path (the dashboard is served at /), or one of \"/metrics\", \"/health\", "
		"\"/ready\", \"/api\"");
}

static const struct config_key route_keys[] = {
	{.name = "host",
		.type = CONFIG_LIST,
		.read = read_host,
		.min = 1,
		.max = CONFIG_HOST_NAMES_MAX,
		.expected = "a list of names; without host a route matches any name",
		CONFIG_ELEMENTS(config_route, names, n_names)},
	CONFIG_ROUTING_KEYS,
	{.name = "paths", .type = CONFIG_OWN, .read = config_read_paths, .file_only = true},
	CONFIG_KEY("public", CONFIG_FLAG, config_route, is_public, .file_only = true,
		.hides_default = true),
	CONFIG_KEY("forward", CONFIG_FLAG, config_route, forward),
	CONFIG_KEY("spread", CONFIG_FLAG, config_route, spread, .hides_default = true),
	{.name = "backend", .type = CONFIG_OWN, .read = read_backend},
	CONFIG_KEY_SHORT("servers"),
	CONFIG_KEY_OWN(
		"balance", config_route, balance, config_read_route_balance, .file_only = true),
	CONFIG_KEY_OWN("hash_key", config_route, hash_key, config_read_hash_key, .file_only = true),
	{.name = "redirect", .type = CONFIG_OWN, .read = read_redirect, .file_only = true},
	{.name = "respond", .type = CONFIG_OWN, .read = read_respond},
	{.name = "files", .type = CONFIG_OWN, .read = config_read_files, .file_only = true},
	CONFIG_KEY_OWN("acme", config_route, acme, config_read_acme_use),
	CONFIG_KEY_OWN("hsts", config_route, hsts, config_read_hsts, .file_only = true),
	CONFIG_KEY_PASSTHROUGH("sni", "use \"host\""),
	CONFIG_KEY_GROUP(
		"timeouts", config_route, timeouts, route_timeouts_keys, .file_only = true),
	{0},
};

/* Returns an action's key as the file has it: `servers` has become `backend`. */
static const char *written_key(const config_setting_t *action)
{
	const struct config_note *note = config_setting_get_hook(action);

	return note && note->origin && text_eq(config_setting_name(action), "backend")
		       ? "servers"
		       : config_setting_name(action);
}

static const char *expected_actions(struct config_reader *r)
{
	const char *text = arena_printf(r->scratch, "exactly one of %s", config_action_key(0)),
		   *key;

	for (size_t i = 1; (key = config_action_key(i)) != NULL; i++)
		text = arena_printf(
			r->scratch, "%s%s%s", text, config_action_key(i + 1) ? ", " : " or ", key);
	return text;
}

/* Returns whether the route has exactly one action. */
static bool check_action(struct config_reader *r, const config_setting_t *s)
{
	const char *found[2], *key;
	bool is_misspelt = false;
	unsigned n = 0;

	if (!config_setting_is_group(s))
		return false;
	for (size_t i = 0; (key = config_action_key(i)) != NULL; i++) {
		/* A `servers` that has not become `backend` has an error of its own. */
		if (n < 2 && config_member(s, key) && !text_eq(key, "servers"))
			found[n++] = written_key(config_member(s, key));
		is_misspelt |= config_is_misspelt(r, s, key);
	}
	if (n > 1)
		config_error(r, s, "has both %s and %s; expected %s, so remove one", found[0],
			found[1], expected_actions(r));
	else if (n == 0 && !is_misspelt && config_member(s, "paths"))
		config_error(r, s,
			"has no action for the paths that it does not list; add servers, or "
			"respond = { status = 404; }");
	else if (n == 0 && !is_misspelt)
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, "servers"),
			"has no action; expected %s", expected_actions(r));
	return n == 1;
}

static void read_route(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_key keys[CONFIG_OWNER_KEYS_MAX];
	struct config_route *route = to;
	bool has_action;

	*route = (struct config_route){
		.path = "",
		.forward = true,
		.backend = CONFIG_NO_BACKEND,
		.timeouts = {.connect_ms = CONFIG_UNSET,
			.response_ms = CONFIG_UNSET,
			.idle_ms = CONFIG_UNSET,
			.silence_ms = CONFIG_UNSET,
			.tunnel_ms = CONFIG_UNSET},
		.line = (int)config_place_of(r, s).line,
		/* The discovered text and its name are freed after the load. */
		.file = r->is_discovery ? CONFIG_DISCOVERED_FILE : config_place_of(r, s).file,
		.of_file = config_of_file(r, s),
		.is_shared = config_is_shared(r, s),
	};
	config_read_group(r, s, config_with_middleware_keys(route_keys, OWNER_ROUTE, keys), route);
	has_action = check_action(r, s);
	config_check_hash_key(
		r, s, config_route_balance(route, BALANCE_ROUNDROBIN), route->hash_key);
	if (!config_route_action(route)->allows_labels && config_refuse_discovered(r, s))
		return;
	if (config_route_is_status_page(route) && !rewrites_path(route->middleware))
		check_status_path(r, s, route);
	if (config_member(s, "paths")) /* its entries may have a backend */
		return;
	if (route->middleware && route->middleware->compress.on &&
		!config_route_has_backends(route) && has_action)
		config_warning(r, config_setting_get_member(s, "compress"),
			"has no effect on a route without a backend");
	if (route->balance.is_set && !config_route_has_application(route) && has_action)
		config_warning(r, config_setting_get_member(s, "balance"),
			"has no effect on a route without %s",
			route->files ? "servers" : "a backend");
}

/* --- the listener --- */

/* Fills the listener, whose trusted_proxies must have been read. */
static void read_client_address(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "\"peer\" or a header";
	const char *text = config_read_text(r, s, TEXT_MAX, expected), *name;
	struct config_listener *l = to;

	if (!text || strcasecmp(text, "peer") == 0)
		return;
	name = config_header_selector(text);
	if (!name)
		config_error_found(r, s, expected);
	else if (l->n_trusted_proxies == 0)
		config_error_as(r, CONFIG_ERROR, s, "trusted_proxies = [\"192.0.2.0/24\"];",
			"needs trusted_proxies, because any client can send this header; list only "
			"the networks of your proxies");
	else
		l->client_address_header = name;
}

static const struct config_word forwarded_words[] = {
	{"X-Forwarded-For", HTTP_X_FORWARDED_FOR},
	{"X-Forwarded-Proto", HTTP_X_FORWARDED_PROTO},
	{"X-Forwarded-Host", HTTP_X_FORWARDED_HOST},
	{"X-Forwarded-Port", HTTP_X_FORWARDED_PORT},
	{"X-Real-IP", HTTP_X_REAL_IP},
	{"X-Request-Id", HTTP_X_REQUEST_ID},
	{"Forwarded", HTTP_FORWARDED},
	{0},
};

_Static_assert(HTTP_FIELD_IDS <= 32, "omitted_headers has a bit for each");

static void read_forwarded_name(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct config_key name = {
		.type = CONFIG_CHOICE, .size = sizeof(int), .words = forwarded_words};

	config_read_key(r, s, &name, to);
}

static void read_forwarded_headers(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct chosen {
		const int *ids;
		size_t n;
	} chosen = {0};
	static const struct config_key list = {.name = "forwarded_headers",
		.type = CONFIG_LIST,
		.read = read_forwarded_name,
		.max = HTTP_FIELD_IDS,
		.expected = "a list of headers",
		CONFIG_ELEMENTS(chosen, ids, n)};
	uint32_t *omitted = to;

	config_read_key(r, s, &list, &chosen);
	for (const struct config_word *w = forwarded_words; w->name; w++)
		*omitted |= 1u << w->value;
	for (size_t i = 0; i < chosen.n; i++)
		*omitted &= ~(1u << chosen.ids[i]);
}

static const struct config_key listener_keys[] = {
	CONFIG_LISTENER_KEYS,
	CONFIG_KEY_OWN("rate_limit", config_listener, rate_limit, config_read_http_rate_limit,
		.can_be_off = true),
	CONFIG_KEY_GROUP("timeouts", config_listener, timeouts, timeouts_keys, .is_implied = true),
	{.name = "routes",
		.type = CONFIG_LIST,
		.needs_brackets = true,
		.read = read_route,
		.required = true,
		.max = CONFIG_ROUTES_MAX,
		.counted = "sites, entries of `paths` and routes on one listener; list several "
			   "hosts in one site",
		.expected = "a list of routes",
		CONFIG_ELEMENTS(config_listener, routes, n_routes)},
	CONFIG_KEY_SHORT("servers"),
	CONFIG_KEY_PASSTHROUGH("default_backend", "use a route without host"),
	CONFIG_KEY_PASSTHROUGH("local_hosts", "set it on the listener that leads to this one"),
	CONFIG_KEY_OWN("tls", config_listener, tls, config_read_tls),
	CONFIG_KEY_NETWORKS("trusted_proxies", config_listener, trusted_proxies),
	{.name = "client_address", .type = CONFIG_OWN, .read = read_client_address},
	CONFIG_KEY_OWN(
		"forwarded_headers", config_listener, omitted_headers, read_forwarded_headers),
	CONFIG_KEY("pass_forwarded", CONFIG_FLAG, config_listener, pass_forwarded),
	CONFIG_KEY("abort_on_close", CONFIG_FLAG, config_listener, abort_on_close),
	CONFIG_KEY_SIZE("max_head", config_listener, max_head, 1024, CONFIG_MAX_HEAD_LIMIT),
	CONFIG_KEY_NUMBER(
		"max_headers", config_listener, max_headers, 16, CONFIG_MAX_HEADERS_LIMIT),
	CONFIG_KEY("quic", CONFIG_FLAG, config_listener, quic),
	CONFIG_KEY("via", CONFIG_FLAG, config_listener, via),
	CONFIG_KEY("coalescing", CONFIG_FLAG, config_listener, coalescing),
	{0},
};

/* Applies the listener's defaults once all of its keys have been read. */
static void complete_routes(
	struct config_reader *r, const config_setting_t *list, struct config_listener *l)
{
	struct config_route *routes =
		arena_array(r->config->arena, l->n_routes, sizeof(*l->routes));

	for (size_t i = 0; i < l->n_routes; i++) {
		routes[i] = l->routes[i];
		routes[i].has_tls = l->tls != NULL;
		l->has_route_hsts |= routes[i].hsts != NULL;
		complete_timeouts(&routes[i].timeouts, &l->timeouts);
	}
	l->routes = routes;
	if (r->errors->n_errors == 0) {
		config_resolve_stars(r, list, routes, l->n_routes);
		config_inherit_from_sites(r, list, l, routes);
	}
	config_build_hosts(r, list, l);
}

void config_read_http_route(struct config_reader *r, const config_setting_t *s,
	const struct config_listener *l, struct config_route *ret)
{
	read_route(r, s, ret);
	ret->has_tls = l->tls != NULL;
	complete_timeouts(&ret->timeouts, &l->timeouts);
}

void config_read_http_listener(
	struct config_reader *r, const config_setting_t *s, struct config_listener *l)
{
	struct config_key keys[CONFIG_OWNER_KEYS_MAX];

	l->abort_on_close = true;
	l->coalescing = true;
	l->max_head = CONFIG_MAX_HEAD_DEFAULT;
	l->max_headers = CONFIG_MAX_HEADERS_DEFAULT;
	l->timeouts.idle_ms = 60000;
	l->timeouts.response_ms = 600000;
	l->timeouts.silence_ms = config_sets_timeout(s, "idle") ? CONFIG_UNSET : 3600000;
	l->timeouts.tunnel_ms = 3600000;
	config_read_group(
		r, s, config_with_middleware_keys(listener_keys, OWNER_LISTENER, keys), l);
	follow_idle(&l->timeouts);
	if (config_member(s, "routes"))
		complete_routes(r, config_member(s, "routes"), l);
}
