#include "config/sites/sites.h"

#include "config/reader/tree.h"

#include <string.h>

/* Finds or creates an HTTP listener for `sites`. Returns NULL if `listeners` is no list. */
static config_setting_t *site_listener(
	struct config_reader *r, const config_setting_t *sites, const char *name, const char *bind)
{
	config_setting_t *root = config_setting_parent(sites), *listener;

	for (unsigned i = 0; (listener = tree_element(config_member(root, "listeners"), i)) != NULL;
		i++)
		if (strcmp(tree_first(r, config_member(listener, "name")), name) == 0)
			break;
	if (!listener && !(listener = tree_append(r, root, "listeners", sites)))
		return NULL;
	tree_set_default(r, listener, "name", name);
	tree_set_default(r, listener, "mode", "http");
	tree_set_default(r, listener, "bind", bind);
	return listener;
}

void config_expand_sites(struct config_reader *r, config_setting_t *sites)
{
	config_setting_t *https = site_listener(r, sites, SITES_LISTENER, "*:443");
	config_setting_t *http = site_listener(r, sites, "http", "*:80"), *site, *route, *tls;

	if (!https)
		return;
	if (!config_member(https, "routes"))
		config_add(https, "routes", CONFIG_TYPE_LIST);
	tls = config_member(https, "tls") ? config_member(https, "tls")
					  : config_add(https, "tls", CONFIG_TYPE_GROUP);
	if (config_setting_is_group(tls) && !config_member(tls, "certificates") &&
		!config_member(tls, "acme")) {
		config_setting_t *acme = config_add(tls, "acme", CONFIG_TYPE_BOOL);

		config_setting_set_bool(acme, true);
		acme->line = sites->line;
		config_note(r, acme)->origin = sites;
	}
	if (!config_member(http, "routes") && !config_member(http, "servers")) {
		route = tree_append(r, http, "routes", sites);
		tree_set_default(
			r, config_add(route, "redirect", CONFIG_TYPE_GROUP), "scheme", "https");
	}
	for (unsigned i = 0; (site = tree_element(sites, i)) != NULL; i++) {
		if (!config_setting_is_group(site))
			config_error_found(r, site, "a group { host = ...; servers = [...]; }");
		else if ((route = tree_append(r, https, "routes", site)) != NULL)
			while (config_setting_length(site) > 0)
				tree_move(r, config_setting_get_elem(site, 0), route);
	}
	config_note(r, sites)->is_dropped = true; /* kept for the key paths in messages */
}
