#include "config/sites/sites.h"

#include "config/reader/tree.h"
#include "config/sites/certificates.h"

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

static void enable_acme(
	struct config_reader *r, const config_setting_t *sites, config_setting_t *tls)
{
	config_setting_t *acme = config_add(tls, "acme", CONFIG_TYPE_BOOL);

	config_setting_set_bool(acme, true);
	acme->line = sites->line;
	config_note(r, acme)->origin = sites;
}

static void expand_site(struct config_reader *r, config_setting_t *site, config_setting_t *route,
	config_setting_t *tls)
{
	config_setting_t *s;

	for (unsigned i = 0; (s = config_setting_get_elem(site, i)) != NULL;) {
		if (text_eq(config_setting_name(s), "certificates"))
			i++;
		else
			tree_move(r, s, route);
	}
	if (config_setting_is_group(tls))
		config_expand_site_certificates(r, site, route, tls);
}

void config_expand_sites(struct config_reader *r, config_setting_t *sites)
{
	config_setting_t *https = site_listener(r, sites, SITES_LISTENER, "*:443");
	config_setting_t *http = site_listener(r, sites, SITES_PLAIN_LISTENER, "*:80"), *site,
			 *route, *tls;
	bool may_order;

	if (!https)
		return;
	if (!config_member(https, "routes"))
		config_add(https, "routes", CONFIG_TYPE_LIST);
	tls = config_member(https, "tls") ? config_member(https, "tls")
					  : config_add(https, "tls", CONFIG_TYPE_GROUP);
	may_order = config_setting_is_group(tls) && !config_member(tls, "certificates") &&
		    !config_member(tls, "acme");
	if (!config_member(http, "routes") && !config_member(http, "servers")) {
		route = tree_append(r, http, "routes", sites);
		tree_set_default(
			r, config_add(route, "redirect", CONFIG_TYPE_GROUP), "scheme", "https");
	}
	for (unsigned i = 0; (site = tree_element(sites, i)) != NULL; i++) {
		if (!config_setting_is_group(site))
			config_error_found(r, site, "a group { host = ...; servers = [...]; }");
		else if ((route = tree_append(r, https, "routes", site)) != NULL)
			expand_site(r, site, route, tls);
	}
	if (may_order &&
		(!config_member(tls, "certificates") || config_lookup(sites->config, "acme")))
		enable_acme(r, sites, tls);
	config_note(r, sites)->is_dropped = true; /* kept for the key paths in messages */
}

bool config_is_site(struct config_reader *r, const config_setting_t *route)
{
	const config_setting_t *origin = config_note(r, route)->origin;

	return origin && config_setting_parent(origin) == config_lookup(route->config, "sites");
}

void config_print_empty_sites(struct config_reader *r, const config_setting_t *root)
{
	/* The real list cannot be emptied, because messages refer to its elements. */
	if (r->print_to && config_member(root, "sites"))
		config_note(r, config_add(root, "printed-sites", CONFIG_TYPE_LIST))->name = "sites";
}
