#include "config/reader/placement.h"

#include "config/reader/guesses.h"
#include "config/reader/tree.h"
#include "config/sites/ports.h"
#include "config/sites/sites.h"

#include <strings.h>

static bool is_key(const struct keydoc *key, const char *path)
{
	return key && text_eq(key->path, path);
}

static const char *enclosing_group(struct config_reader *r, const struct keydoc *group)
{
	static const struct {
		const char *path, *words;
	} owners[] = {
		{"sites", " on the site itself"},
		{"listeners.routes.paths", " on the entry of paths itself"},
		{"listeners.routes", " on the route itself"},
		{"listeners", " on the listener itself"},
		{"backends", " on the backend itself"},
		{"middleware", " on the named middleware itself"},
	};

	if (!group)
		return " at the top level";
	for (size_t i = 0; i < sizeof(owners) / sizeof(owners[0]); i++)
		if (is_key(group, owners[i].path))
			return owners[i].words;
	return arena_printf(r->scratch, " directly in \"%s\"", keydoc_name(group));
}

struct config_placement config_place_on_sites_listener(
	struct config_reader *r, const config_setting_t *s, const char *name, const char *line)
{
	const char *entry = arena_printf(r->scratch, "{ name = \"%s\"; %s }", name, line);
	const config_setting_t *list = config_lookup(s->config, "listeners"), *listener;
	bool has_list = false;

	for (unsigned i = 0; (listener = tree_element(list, i)) != NULL; i++) {
		if (config_note(r, listener)->origin)
			continue; /* `sites` has added it */
		if (text_eq(tree_first(r, config_member(listener, "name")), name))
			return (struct config_placement){
				arena_printf(r->scratch, " on the listener \"%s\"", name), line};
		has_list = true;
	}
	if (has_list)
		return (struct config_placement){
			" on the listener of the sites, so add this entry to \"listeners\"", entry};
	return (struct config_placement){
		" on the listener of the sites, so write this at the top level",
		arena_printf(r->scratch, "listeners = ( %s );", entry)};
}

/* The `servers` of a listener take no further keys, so they must move too. */
static struct config_placement place_beside_servers(
	struct config_reader *r, const config_setting_t *listener, const char *line)
{
	const char *servers = keydoc_find("listeners.servers")->example;

	if (strcasecmp(tree_first(r, config_member(listener, "mode")), "http") == 0)
		return (struct config_placement){" on a route, beside its servers",
			arena_printf(r->scratch, "routes = ( { %s %s } );", servers, line)};
	return (struct config_placement){arena_printf(r->scratch,
						 " in a backend, so replace the listener's servers "
						 "with %s and write this at "
						 "the top level",
						 keydoc_find("listeners.default_backend")->example),
		arena_printf(r->scratch, "backends = ( { %s %s %s } );",
			keydoc_find("backends.name")->example, servers, line)};
}

static bool has_sites(const config_setting_t *s)
{
	return config_lookup(s->config, "sites") || !config_lookup(s->config, "listeners");
}

/* A setting of a plain site, or of a file that has only those, concerns the plain listener. */
static const char *sites_listener_for(
	struct config_reader *r, const config_setting_t *s, const struct keydoc *key)
{
	const config_setting_t *list = config_lookup(s->config, "listeners"), *listener;
	bool has_https = !config_lookup(s->config, "sites");

	if (text_starts(key->path, "listeners.tls") || text_eq(key->path, "listeners.quic"))
		return SITES_LISTENER;
	while (s && config_setting_parent(s) != list)
		s = config_setting_parent(s);
	for (unsigned i = 0; (listener = tree_element(list, i)) != NULL; i++) {
		const char *name = tree_first(r, config_member(listener, "name"));

		if (listener == s && text_eq(name, SITES_PLAIN_LISTENER))
			return SITES_PLAIN_LISTENER;
		has_https |= text_eq(name, SITES_LISTENER);
	}
	return has_https ? SITES_LISTENER : SITES_PLAIN_LISTENER;
}

/* Places a key of a route, listener or backend that does not enclose `s`. */
static struct config_placement place_elsewhere(struct config_reader *r, const config_setting_t *s,
	bool is_on_listener, const struct keydoc *key, const char *line)
{
	const struct keydoc *owner = keydoc_parent(keydoc_outermost(key));

	if (is_key(owner, "backends"))
		return is_on_listener ? place_beside_servers(r, config_setting_parent(s), line)
				      : (struct config_placement){" in a backend", line};
	if (!is_key(owner, "listeners") && key->is_for_streams && !is_on_listener)
		return (struct config_placement){
			" on a route of a passthrough listener, at the top level",
			arena_printf(r->scratch,
				"listeners = ( { bind = [\"*:443\"]; routes = ( { %s servers = "
				"[\"192.0.2.11:443\"]; } ); } );",
				line)};
	if (!is_key(owner, "listeners"))
		return (struct config_placement){" on a route of a listener", line};
	if (key->is_for_streams)
		return (struct config_placement){" on a passthrough or TCP listener", line};
	if (!has_sites(s))
		return (struct config_placement){" on a listener", line};
	if (is_key(key, "listeners.bind"))
		return config_place_bind(r, s, sites_listener_for(r, s, key));
	return config_place_on_sites_listener(r, s, sites_listener_for(r, s, key), line);
}

static const char *line_for(
	struct config_reader *r, const config_setting_t *s, const struct config_way *way)
{
	const char *guessed = way->outer == way->key ? config_guessed_line(r, s, way->key) : NULL;

	return guessed ? guessed
		       : keydoc_example(way->key, way->outer,
				 arena_alloc(r->scratch, KEYDOC_EXAMPLE_SIZE));
}

struct config_placement config_placement(
	struct config_reader *r, const config_setting_t *s, struct config_way *way)
{
	const struct config_key_path site = {{keydoc_find("sites")}, 1};
	struct config_key_path from = config_key_path(config_setting_parent(s));
	struct config_way on_site = config_way_to(&site, way->key);
	bool is_on_listener = is_key(config_key_above(&from, 0), "listeners");
	const char *line;

	if (!way->is_found && on_site.is_found && has_sites(s) && !is_on_listener) {
		way->outer = on_site.outer;
		way->downs = on_site.downs;
		return (struct config_placement){" on a site", line_for(r, s, way)};
	}
	line = line_for(r, s, way);
	if (!way->is_found)
		return place_elsewhere(r, s, is_on_listener, way->key, line);
	return (struct config_placement){
		way->ups > 0 ? enclosing_group(r, config_key_above(&from, way->ups)) : "", line};
}

void config_error_needs(struct config_reader *r, enum config_severity severity,
	const config_setting_t *s, const char *path, const char *text)
{
	struct config_placement at = {"", NULL};

	if (r->errors->n_errors < CONFIG_MESSAGES_MAX && !r->is_discovery) {
		struct config_key_path from = config_key_path(config_setting_parent(s));
		struct config_way way = config_way_to(&from, keydoc_find(path));

		at = config_placement(r, s, &way);
	}
	config_error_as(r, severity, s, at.example, "%s%s", text, at.where);
}
