/* Warns about redirect loops. */
#include "config/advice/parts.h"

#include "config/forms/redirect.h"
#include "config/middleware/settings.h"
#include "config/schema/hosts.h"
#include "config/sites/sites.h"
#include "http/authority.h"
#include "http/path.h"

#include <string.h>

static bool has_port(const struct config_listener *l, uint16_t port)
{
	for (size_t i = 0; i < l->n_binds; i++)
		if (port >= l->binds[i].addr.port &&
			port - l->binds[i].addr.port <= l->binds[i].extra_ports)
			return true;
	return false;
}

/* Returns the route's own name for this host, which may include a port, or NULL. */
static const char *own_host(
	const struct config_listener *l, const struct config_route *route, const char *host)
{
	struct http_authority authority;
	char name[HOSTNAME_SIZE];

	if (!http_authority_parse(span_str(host), &authority) ||
		!has_port(l, authority.port ? authority.port
			     : l->tls	    ? 443
					    : 80) ||
		hostname_normalize(authority.host, name) < 0)
		return NULL;
	for (size_t i = 0; i < route->n_names; i++)
		if (strcmp(route->names[i], name) == 0)
			return route->names[i];
	return NULL;
}

static bool has_path(const struct config_route *route, struct span path, bool exact)
{
	return (!route->path[0] && !exact) ||
	       http_path_matches(path, (struct http_path_rule){span_str(route->path), exact,
					       route->all_endings && !exact, route->any_case});
}

/* Tests whether `other` wins against `route` for some name of `pattern`, if both match a request. */
static bool may_win(
	const struct config_route *other, const struct config_route *route, const char *pattern)
{
	for (size_t i = 0; i == 0 || i < other->n_names; i++) {
		const char *theirs = other->n_names ? other->names[i] : "";
		bool is_narrower = precedence_host_covers(pattern, theirs);
		bool is_wider = precedence_host_covers(theirs, pattern);

		if (!is_narrower && !is_wider)
			continue;
		if (other->priority != route->priority)
			return other->priority > route->priority;
		if (is_narrower && (!is_wider || config_route_compare(other, route) < 0))
			return true;
	}
	return false;
}

static bool is_taken_by_another(const struct config_listener *l, const struct config_route *route,
	const char *pattern, struct span path)
{
	for (const struct config_route *other = l->routes; other < l->routes + l->n_routes; other++)
		if (other != route && has_path(other, path, other->exact) &&
			may_win(other, route, pattern))
			return true;
	return false;
}

/* Tests whether the request for the redirect's path gets the same redirect, on any host of the route. */
static bool comes_back(
	const struct config_listener *l, const struct config_route *route, struct span path)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];

	if (!has_path(route, path, route->exact))
		return false;
	for (size_t i = config_middleware_chain(l, route, chain); i-- > 0;)
		if (config_middleware_redirects(chain[i], route->has_tls))
			return false;
	if (route->redirect.host)
		return !is_taken_by_another(
			l, route, own_host(l, route, route->redirect.host), path);
	for (size_t i = 0; i == 0 || i < route->n_names; i++)
		if (!is_taken_by_another(l, route, route->n_names ? route->names[i] : "", path))
			return true;
	return false;
}

static const char *redirect_line(
	struct config_reader *r, const config_setting_t *s, const struct config_redirect *to)
{
	if (to->status != 301)
		return config_redirect_line(r, s, NULL);
	return arena_printf(
		r->scratch, "redirect = \"%s\";", config_note(r, s)->written ? "URL" : to->path);
}

/* Returns how to restrict the redirect to the route's own path. */
static const char *how_to_be_exact(
	struct config_reader *r, const config_setting_t *s, const struct config_route *route)
{
	const char *path = route->private_path ? "PATH" : route->path[0] ? route->path : "/";

	/* With `exact` on the site itself, nothing would serve the target. */
	if (config_member(s, "paths") || (config_is_site(r, s) && !route->path[0]))
		return arena_printf(r->scratch,
			"give the site servers, and move the redirect to paths = ( { path = "
			"\"%s\"; exact = true; %s } );",
			path, redirect_line(r, config_member(s, "redirect"), &route->redirect));
	if (config_member(s, "path_prefix"))
		return arena_printf(
			r->scratch, "replace path_prefix with path = \"%s\"; exact = true;", path);
	return arena_printf(r->scratch, "write path = \"%s\"; exact = true;", path);
}

static void warn_path(struct config_reader *r, const config_setting_t *s,
	const struct config_listener *l, const struct config_route *route)
{
	const config_setting_t *at = config_member(s, "redirect");
	struct span target = span_str(route->redirect.path);
	uint8_t *normal = arena_alloc(r->scratch, target.n);
	int n = http_path_normalize(target, normal);

	if (n < 0 || !comes_back(l, route, span_of(normal, (size_t)n)))
		return;
	if (has_path(route, span_of(normal, (size_t)n), true))
		config_warning(r, at,
			"causes a redirect loop, because requests here have that path already; "
			"expected another scheme, host or path");
	else if (!r->config->discovery.socket) /* a container's route could take the target */
		config_warning(r, at,
			"causes a redirect loop, because this route also matches the new path; %s",
			how_to_be_exact(r, s, route));
}

void advise_redirect(struct config_reader *r, const config_setting_t *s,
	const struct config_listener *l, const struct config_route *route)
{
	const struct config_redirect *to = &route->redirect;
	const char *scheme = l->tls ? "https" : "http";

	if (!config_route_is_redirect(route) || route->match ||
		(to->scheme && strcmp(to->scheme, scheme) != 0) ||
		(to->host && !own_host(l, route, to->host)))
		return;
	if (to->path)
		warn_path(r, s, l, route);
	else
		config_warning(r, config_member(s, "redirect"),
			"causes a redirect loop, because requests here have that %s already; "
			"expected another scheme, host or path",
			to->host ? "host" : "scheme");
}
