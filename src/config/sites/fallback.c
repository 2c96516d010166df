#include "config/sites/fallback.h"

#include "config/reader/tree.h"
#include "config/schema/listener.h"
#include "config/sites/sites.h"
#include "idna/idna.h"

#include <ctype.h>
#include <string.h>

/* Returns the name as a route will have it, or NULL for one that its route will refuse. */
static const char *normal_name(struct config_reader *r, const config_setting_t *host)
{
	const char *text = config_scalar_text(r, host), *wrong;
	char name[IDNA_SIZE];

	if (!text || idna_to_ascii(span_str(text), name, &wrong) != IDNA_OK)
		return NULL;
	if (text_ends(name, "."))
		name[strlen(name) - 1] = '\0';
	for (char *c = name; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	return arena_strdup(r->scratch, name);
}

/* Tests whether a route takes every request for its hosts. A second such route would be an error. */
static bool is_whole(struct config_reader *r, const config_setting_t *route)
{
	const char *path = tree_first(r, config_member(route, "path"));
	const char *prefix = tree_first(r, config_member(route, "path_prefix"));
	const config_setting_t *exact = config_member(route, "exact");

	return (!path[strspn(path, "/")] || text_eq(path, "/*")) && !prefix[strspn(prefix, "/")] &&
	       !config_member(route, "match") && !(exact && config_boolean(exact) != 0);
}

/* Adds the hosts of a route to `known`, and copies the new ones to `list` unless that is NULL. */
static void add_hosts(struct config_reader *r, const config_setting_t *route,
	struct config_index *known, config_setting_t *list)
{
	const config_setting_t *host;

	for (unsigned i = 0; (host = sites_host_at(route, i)) != NULL; i++) {
		const char *name = normal_name(r, host);
		config_setting_t *copy;

		if (!name || config_index_find(known, 0, span_str(name)) != CONFIG_INDEX_NONE)
			continue;
		config_index_add(known, 0, span_str(name), 0);
		if (!list || config_setting_length(list) == CONFIG_HOST_NAMES_MAX)
			continue;
		copy = config_add(list, NULL, CONFIG_TYPE_STRING);
		config_setting_set_string(copy, config_scalar_text(r, host));
		copy->line = config_place_of(r, host).order;
		config_note(r, copy)->origin = host;
	}
}

/* Returns false if no host needs the route. */
static bool list_hosts(struct config_reader *r, const config_setting_t *https,
	struct config_index *known, config_setting_t *route)
{
	config_setting_t *list = config_add(route, "host", CONFIG_TYPE_LIST), *site;

	for (unsigned i = 0; (site = tree_element(config_member(https, "routes"), i)) != NULL; i++)
		if (config_is_site(r, site))
			add_hosts(r, site, known, list);
	return config_setting_length(list) > 0;
}

static bool has_site_for_any_host(struct config_reader *r, const config_setting_t *https)
{
	const config_setting_t *site;

	for (unsigned i = 0; (site = tree_element(config_member(https, "routes"), i)) != NULL; i++)
		if (config_is_site(r, site) && !config_member(site, "host"))
			return true;
	return false;
}

/* A trusted proxy passes through a redirect to HTTPS (config/routing/offload.h). The listener's routes may
 * be all that a tunnel is meant to reach. */
static bool may_add(struct config_reader *r, const config_setting_t *http)
{
	const config_setting_t *routes = config_member(http, "routes");

	return sites_listener_is_plain(r, http) && !config_member(http, "servers") &&
	       !config_member(http, "trusted_proxies") && config_setting_is_list(routes) &&
	       config_setting_length(routes) < CONFIG_ROUTES_MAX;
}

void config_add_fallback(struct config_reader *r, const config_setting_t *https,
	config_setting_t *http, bool is_for_any_host)
{
	config_setting_t *routes = config_member(http, "routes"), *route;
	struct config_index known = {.arena = r->scratch};

	if (!may_add(r, http))
		return;
	for (unsigned i = 0; (route = tree_element(routes, i)) != NULL; i++) {
		if (!is_whole(r, route))
			continue;
		if (!config_member(route, "host"))
			return;
		add_hosts(r, route, &known, NULL);
	}
	route = tree_append(r, http, "routes", config_lookup(http->config, "sites"));
	if (!is_for_any_host && !has_site_for_any_host(r, https) &&
		!list_hosts(r, https, &known, route)) {
		config_setting_remove_elem(routes, (unsigned)config_setting_length(routes) - 1);
		return;
	}
	config_setting_set_int(
		config_add(route, "priority", CONFIG_TYPE_INT), CONFIG_FALLBACK_PRIORITY);
	tree_set_default(r, config_add(route, "redirect", CONFIG_TYPE_GROUP), "scheme", "https");
}

bool config_is_added_fallback(const config_setting_t *s)
{
	const struct config_note *note = config_setting_get_hook(s);

	return note && note->origin && config_member(s, "priority") &&
	       note->origin == config_lookup(s->config, "sites");
}
