#include "config/sites/paths.h"

#include "config/middleware/type.h"
#include "config/reader/tree.h"
#include "config/routing/action.h"
#include "config/schema/backend.h"
#include "config/schema/listener.h"
#include "keydoc/keydoc.h"

#include <string.h>

static const char *const path_keys[] = {"path", "path_prefix", NULL};
static const char *const merged_keys[] = {"headers", "timeouts", NULL};
static const char *const admission_keys[] = {"auth", "forward_auth", "allow", "challenge", NULL};

static bool is_among(const char *key, const char *const *keys)
{
	while (*keys && strcmp(*keys, key) != 0)
		keys++;
	return *keys != NULL;
}

static bool has_any(const config_setting_t *group, const char *const *keys)
{
	while (*keys && !config_member(group, *keys))
		keys++;
	return *keys != NULL;
}

static bool has_action(const config_setting_t *route)
{
	const char *key;

	for (size_t i = 0; (key = config_action_key(i)) != NULL; i++)
		if (config_member(route, key))
			return true;
	return false;
}

/* Tests whether the entry sets an action on which `key`, which is `balance`, `nodes` or `spread`, has no effect.
 * Files are not spread with their site, because they may have other ETags on each node. */
static bool action_ignores(const config_setting_t *entry, const char *key)
{
	const char *own;

	for (size_t i = 0; (own = config_action_key(i)) != NULL; i++) {
		const struct config_action_type *t = config_action_find(own);
		bool applies = text_eq(key, "nodes") ? t->can_be_forwarded : t->has_application;

		if (!applies && config_member(entry, own))
			return true;
	}
	return false;
}

static bool is_middleware_key(const char *key)
{
	for (size_t i = 0; i < config_n_types; i++)
		if (text_eq(config_middleware_types[i]->key.name, key))
			return true;
	return text_eq(key, "middleware");
}

static bool is_word(const config_setting_t *s, const char *word)
{
	const char *text = config_setting_get_string(s);

	return text && strcasecmp(text, word) == 0;
}

static bool takes_copy(const config_setting_t *entry, const char *key)
{
	if (is_among(key, merged_keys))
		return true;
	if (text_eq(key, "paths") || text_eq(key, "public") || is_middleware_key(key) ||
		config_action_find(key))
		return false;
	if (text_eq(key, "hash_key")) {
		const config_setting_t *own = config_member(entry, "balance");

		return !action_ignores(entry, "balance") && (!own || is_word(own, "hash"));
	}
	if (text_eq(key, "balance") || text_eq(key, "nodes") || text_eq(key, "spread"))
		return !action_ignores(entry, key);
	return !config_is_backend_key(key) ||
	       (config_member(entry, "servers") && !config_member(entry, "backend"));
}

/* Both conditions must hold, because the site's can be what keeps strangers out. */
static void add_condition(
	struct config_reader *r, config_setting_t *match, const config_setting_t *of_site)
{
	config_setting_t *all = config_member(match, "all");

	if (!all) {
		all = config_add(match, "all", CONFIG_TYPE_LIST);
		config_note(r, all)->is_dropped = true;
	} else if (!config_setting_is_list(all)) {
		tree_enclose(r, all, NULL);
	}
	tree_copy(r, of_site, all);
}

static void add_missing(
	struct config_reader *r, config_setting_t *group, const config_setting_t *of_site)
{
	const config_setting_t *s;

	for (unsigned i = 0; (s = config_setting_get_elem(of_site, i)) != NULL; i++)
		if (!config_member(group, config_setting_name(s)))
			tree_copy(r, s, group);
}

static void inherit_keys(
	struct config_reader *r, config_setting_t *entry, const config_setting_t *site)
{
	bool has_own_path = has_any(entry, path_keys);
	const config_setting_t *s;

	for (unsigned i = 0; (s = config_setting_get_elem(site, i)) != NULL; i++) {
		const char *key = config_setting_name(s);
		config_setting_t *own = config_member(entry, key);
		bool are_groups = own && config_setting_is_group(own) && config_setting_is_group(s);
		bool is_of_path = is_among(key, path_keys) || text_eq(key, "exact");

		if (!own && (is_of_path ? !has_own_path : takes_copy(entry, key)))
			tree_copy(r, s, entry);
		else if (are_groups && text_eq(key, "match"))
			add_condition(r, own, s);
		else if (are_groups && is_among(key, merged_keys))
			add_missing(r, own, s);
	}
}

static bool is_off(const config_setting_t *s)
{
	return s && (config_boolean(s) == 0 || text_eq(config_setting_get_string(s), "none") ||
			    (config_setting_is_aggregate(s) && config_setting_length(s) == 0));
}

static void refuse_without_path(struct config_reader *r, const config_setting_t *entry)
{
	const struct keydoc *match = keydoc_find("listeners.routes.match");
	char example[KEYDOC_EXAMPLE_SIZE];
	const config_setting_t *s;

	for (unsigned i = 0; (s = config_setting_get_elem(entry, i)) != NULL; i++) {
		const struct keydoc *key = keydoc_child(match, config_setting_name(s));

		if (key && !text_eq(keydoc_name(key), "host"))
			return config_error_as(r, CONFIG_UNKNOWN_KEY, s,
				keydoc_example(key, match, example),
				"unknown key; it belongs in \"match\"");
	}
	config_error_as(
		r, CONFIG_ERROR, entry, config_example(r, entry, "path"), "needs path or match");
}

static bool check_entry(
	struct config_reader *r, const config_setting_t *entry, const config_setting_t *site)
{
	const config_setting_t *path = config_member(entry, "path");
	const char *of_site = tree_first(r, config_member(site, "path"));
	size_t errors = r->errors->n_errors;

	if (!config_setting_is_group(entry))
		config_error_found(r, entry, "a group");
	else if (!has_any(entry, path_keys) && !config_member(entry, "match"))
		refuse_without_path(r, entry);
	else if (text_eq(tree_first(r, path), of_site[0] ? of_site : "/") &&
		 !config_member(entry, "match") && !config_member(entry, "exact"))
		config_error(r, path,
			"is the site's own path; move these keys to the site and remove the entry, "
			"or add exact = true; for that path alone");
	if (config_member(entry, "host"))
		config_error(r, config_member(entry, "host"),
			"an entry of paths has its site's hosts; remove this key, and add a site "
			"for another host");
	if (config_member(entry, "paths"))
		config_error(r, config_member(entry, "paths"),
			"cannot be nested; list the full paths in the site");
	for (const char *const *key = admission_keys; *key; key++)
		if (is_off(config_member(entry, *key)))
			config_error(r, config_member(entry, *key),
				"cannot be turned off; replace it with public = true; which drops "
				"the site's login, allow and challenge");
	return r->errors->n_errors == errors;
}

/* Returns the number of routes that now follow the site at index `at`. */
static unsigned expand_site(struct config_reader *r, config_setting_t *routes, unsigned at)
{
	config_setting_t *site = tree_element(routes, at), *entry;
	unsigned n = 0;

	for (unsigned i = 0; (entry = tree_element(config_member(site, "paths"), i)) != NULL; i++) {
		config_setting_t *route;

		if (!check_entry(r, entry, site) ||
			config_setting_length(routes) > CONFIG_ROUTES_MAX)
			continue;
		route = tree_insert(r, routes, at + ++n, entry);
		config_note(r, route)->site = site;
		config_note(r, route)->is_dropped = true;
		config_note(r, entry)->expansion = route;
		while (config_setting_length(entry) > 0)
			tree_move(r, config_setting_get_elem(entry, 0), route);
		/* Without a value here, the same routes without nesting would have the same digest. */
		config_add(entry, "expanded", CONFIG_TYPE_BOOL);
		inherit_keys(r, route, site);
	}
	return n;
}

void config_expand_paths(struct config_reader *r, config_setting_t *routes)
{
	for (unsigned i = 0; tree_element(routes, i); i++)
		if (has_action(tree_element(routes, i)))
			i += expand_site(r, routes, i);
}

void config_paths_complete_action(struct config_reader *r, config_setting_t *entry, uint32_t id)
{
	const config_setting_t *site = config_site_of(entry);
	config_setting_t *sticky = config_member(entry, "sticky");
	config_setting_t *cookie = config_member(sticky, "cookie");
	const config_setting_t *health = config_member(entry, "health");
	const char *key;

	if (config_member(health, "path") && config_note(r, health)->origin)
		config_warning(r, entry,
			"has its own servers, but inherits the site's health.path, and they go "
			"down if they lack that page; set health here");
	/* Two backends with one cookie would overwrite each other's choice of a server. */
	if (cookie && config_note(r, sticky)->origin && config_setting_get_string(cookie))
		config_setting_set_string(cookie,
			arena_printf(r->scratch, "%s-%08x", config_setting_get_string(cookie), id));
	for (size_t i = 0; !has_action(entry) && (key = config_action_key(i)) != NULL; i++)
		if (config_member(site, key))
			tree_copy(r, config_member(site, key), entry);
}

void config_read_paths(struct config_reader *r, const config_setting_t *s, void *to)
{
	(void)to;
	if (!config_setting_is_list(s))
		config_error_found(r, s, "a list of groups");
}
