#include "config/sites/sites.h"

#include "config/reader/tree.h"
#include "config/sites/certificates.h"
#include "config/sites/fallback.h"
#include "config/sites/plain.h"

#include <string.h>
#include <strings.h>

/* Tests whether `discovery` names this listener. `any` is any setting of the file. */
static bool is_entrypoint(const config_setting_t *any, const char *name)
{
	const config_setting_t *all = config_lookup(any->config, "discovery.docker.entrypoint");
	int n = !all ? 0 : config_setting_is_scalar(all) ? 1 : config_setting_length(all);

	for (int i = 0; i < n; i++) {
		const char *text = config_setting_get_string(config_element(all, (size_t)i));

		if (text && (text_eq(text, name) || text_eq(text, sites_listener_alias(name))))
			return true;
	}
	return false;
}

static config_setting_t *find_listener(
	struct config_reader *r, const config_setting_t *root, const char *name)
{
	config_setting_t *listener;

	for (unsigned i = 0; (listener = tree_element(config_member(root, "listeners"), i)) != NULL;
		i++)
		if (strcmp(tree_first(r, config_member(listener, "name")), name) == 0)
			break;
	return listener;
}

/* Finds or creates an HTTP listener for `sites`. Returns NULL if `listeners` is no list. */
static config_setting_t *site_listener(
	struct config_reader *r, const config_setting_t *sites, const char *name, const char *bind)
{
	config_setting_t *root = config_setting_parent(sites);
	config_setting_t *listener = find_listener(r, root, name);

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

/* A file with only plain sites leaves port 443 alone, and needs no certificate. --print-config turns such a
 * file with `discovery` into an empty `sites` beside the routes of the plain listener. */
static bool needs_https(struct config_reader *r, const config_setting_t *sites)
{
	const config_setting_t *root = config_setting_parent(sites), *site;
	bool has_plain = false;

	for (unsigned i = 0; (site = tree_element(sites, i)) != NULL; i++) {
		if (!config_site_is_plain(site))
			return true;
		has_plain = true;
	}
	if (find_listener(r, root, SITES_LISTENER) || is_entrypoint(root, SITES_LISTENER))
		return true;
	if (!config_member(root, "discovery"))
		return !has_plain;
	has_plain |= config_member(find_listener(r, root, SITES_PLAIN_LISTENER), "routes") != NULL;
	return !has_plain || config_member(root, "acme");
}

static void expand_https(struct config_reader *r, config_setting_t *sites, config_setting_t *https)
{
	config_setting_t *site, *route, *tls;
	bool may_order;

	if (!config_member(https, "routes"))
		config_add(https, "routes", CONFIG_TYPE_LIST);
	tls = config_member(https, "tls") ? config_member(https, "tls")
					  : config_add(https, "tls", CONFIG_TYPE_GROUP);
	may_order = config_setting_is_group(tls) && !config_member(tls, "certificates") &&
		    !config_member(tls, "acme");
	for (unsigned i = 0; (site = tree_element(sites, i)) != NULL; i++) {
		if (!config_setting_is_group(site))
			config_error_found(r, site, "a group");
		else if (!config_site_is_plain(site) &&
			 (route = tree_append(r, https, "routes", site)) != NULL)
			expand_site(r, site, route, tls);
	}
	if (may_order &&
		(!config_member(tls, "certificates") || config_lookup(sites->config, "acme")))
		enable_acme(r, sites, tls);
}

/* `https` is NULL if the file needs no such listener. */
static void expand_http(struct config_reader *r, config_setting_t *sites, config_setting_t *http,
	const config_setting_t *https)
{
	bool has_routes = config_member(http, "routes") != NULL;
	config_setting_t *site, *route;

	if (https && !has_routes && !config_member(http, "servers")) {
		route = tree_append(r, http, "routes", sites);
		tree_set_default(
			r, config_add(route, "redirect", CONFIG_TYPE_GROUP), "scheme", "https");
	}
	for (unsigned i = 0; (site = tree_element(sites, i)) != NULL; i++)
		if (config_site_is_plain(site))
			config_expand_plain_site(r, site, http);
	/* The hosts of containers are not known yet. */
	if (https && has_routes)
		config_add_fallback(r, https, http,
			is_entrypoint(config_setting_parent(sites), SITES_LISTENER));
}

void config_expand_sites(struct config_reader *r, config_setting_t *sites)
{
	config_setting_t *https =
		needs_https(r, sites) ? site_listener(r, sites, SITES_LISTENER, "*:443") : NULL;
	config_setting_t *http = site_listener(r, sites, SITES_PLAIN_LISTENER, "*:80");

	if (!http)
		return;
	if (https)
		expand_https(r, sites, https);
	expand_http(r, sites, http, https);
	config_note(r, sites)->is_dropped = true; /* kept for the key paths in messages */
}

config_setting_t *sites_host_at(const config_setting_t *route, unsigned i)
{
	config_setting_t *hosts = config_member(route, "host");

	return hosts && config_setting_is_scalar(hosts) ? i == 0 ? hosts : NULL
							: tree_element(hosts, i);
}

bool sites_listener_is_plain(struct config_reader *r, const config_setting_t *listener)
{
	return strcasecmp(tree_first(r, config_member(listener, "mode")), "http") == 0 &&
	       !config_member(listener, "tls");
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
