#include "config/routing/stars.h"

#include "config/middleware/settings.h"
#include "config/reader/index.h"
#include "config/reader/keys.h"
#include "config/routing/check.h"
#include "config/routing/star_warnings.h"
#include "config/schema/hosts.h"
#include "config/schema/listener.h"
#include "config/sites/entries.h"

#include <string.h>

const char *config_without_star(struct arena *a, const char *path)
{
	if (!text_ends(path, "/*") || strchr(path, '*')[1])
		return NULL;
	return arena_printf(a, "%.*s", (int)strlen(path) - 2, path);
}

/* Looks at the text too, because %2A is a literal star. */
static void remove_star(
	struct config_reader *r, const config_setting_t *s, struct config_route *route)
{
	const config_setting_t *key = config_member(s, "path");
	const char *plain = key && config_without_star(r->scratch, config_setting_get_string(key))
				    ? config_without_star(r->arena, route->path)
				    : NULL;

	config_warn_other_stars(r, s, plain != NULL);
	if (!plain)
		return;
	route->path = plain;
	route->is_starred = true;
	if (route->exact)
		config_warning(
			r, key, "covers nothing below this path, despite the *; remove exact");
}

/* --- a path that is written with and without a star --- */

/* Returns what must differ between two routes with the same reach, for the route's host i. */
static struct span key_of(struct arena *a, const struct config_route *route, size_t i)
{
	return span_str(arena_printf(a, "%s\n%s\n%s", route->n_names > 0 ? route->names[i] : "",
		route->match ? route->selector : "", route->path));
}

static void take_path(struct config_index *taken, const struct config_route *route)
{
	for (size_t i = 0; i == 0 || i < route->n_names; i++)
		config_index_add(taken, config_route_reach(route), key_of(taken->arena, route, i),
			(uintptr_t)route);
}

static const struct config_route *find_twin(
	const struct config_index *taken, const struct config_route *route)
{
	size_t found = CONFIG_INDEX_NONE;

	for (size_t i = 0; (i == 0 || i < route->n_names) && found == CONFIG_INDEX_NONE; i++)
		found = config_index_find(
			taken, config_route_reach(route), key_of(taken->arena, route, i));
	return found == CONFIG_INDEX_NONE ? NULL : (const struct config_route *)found;
}

/* Beside a route for the path without the star, the starred one gets what lies below that path. */
static void avoid_twin(struct config_reader *r, const config_setting_t *s,
	const struct config_index *taken, struct config_route *route)
{
	const struct config_route *twin = find_twin(taken, route);
	const config_setting_t *key = config_member(s, "path");
	bool is_taken;

	if (!twin)
		return;
	if (!text_ends(route->path, "/"))
		route->path = arena_printf(r->arena, "%s/", route->path);
	is_taken = find_twin(taken, route) != NULL;
	if (is_taken)
		route->path = arena_printf(r->arena, "%s*", route->path);
	config_warning(r, key,
		"means the same path as the route at line %d%s, so this one %s; merge the two",
		twin->line, twin->of_file,
		is_taken ? "only matches a literal *" : "only takes the requests below that path");
}

/* An entry that would leave its site by losing the slash and the star takes the site's path. */
static void stay_within(const struct config_route *site, struct config_route *entry)
{
	const char *rest;

	if (site_is_within(entry, site) || !text_starts(site->path, entry->path))
		return;
	rest = site->path + strlen(entry->path);
	if (text_eq(rest, "/") || text_eq(rest, "/*"))
		entry->path = site->path;
}

/* Lets the rule of an entry apply whose path, with a final slash, is that of its site. The site becomes a prefix,
 * which matches the same requests but ranks below the entry. Returns whether it did. */
static bool outrank_site(struct arena *a, const struct config_index *taken,
	struct config_route *site, const struct config_route *entry)
{
	bool has_rule = entry->is_public || config_middleware_protects(entry->middleware) ||
			config_route_refuses(entry);
	struct config_route prefix = *site;

	prefix.all_endings = true;
	if (!has_rule || entry->exact || !text_ends(entry->path, "/") ||
		find_twin(taken, entry) != site)
		return false;
	prefix.selector = arena_printf(a, "*%s", site->match ? site->selector : "");
	if (find_twin(taken, &prefix))
		return false;
	*site = prefix;
	return true;
}

void config_resolve_stars(struct config_reader *r, const config_setting_t *list,
	struct config_route *routes, size_t n)
{
	struct config_index taken = {.arena = r->scratch};
	struct config_route *site = routes;
	bool has_stars = false;

	for (size_t i = 0; i < n; i++) {
		remove_star(r, config_element(list, i), &routes[i]);
		has_stars |= routes[i].is_starred;
	}
	for (size_t i = 0; has_stars && i < n; i++)
		if (!routes[i].is_starred)
			take_path(&taken, &routes[i]);
	for (size_t i = 0; i < n; i++) {
		const config_setting_t *s = config_element(list, i);
		struct config_route *route = &routes[i];

		if (!config_site_of(s))
			site = route;
		if (!route->is_starred)
			continue;
		stay_within(site, route);
		if (!outrank_site(r->arena, &taken, site, route))
			avoid_twin(r, s, &taken, route);
		take_path(&taken, route);
	}
}
