#include "config/sites/plain.h"

#include "config/reader/tree.h"
#include "config/sites/sites.h"
#include "url/url.h"

#include <string.h>

bool config_site_is_plain(const config_setting_t *site)
{
	const config_setting_t *host;

	for (unsigned i = 0; (host = sites_host_at(site, i)) != NULL; i++)
		if (url_split(config_setting_get_string(host)).is_http)
			return true;
	return false;
}

/* The two kinds would need two routes, with their own counters, backends and sticky cookies. */
static void check_mixture(struct config_reader *r, const config_setting_t *site)
{
	const char *plain = NULL, *secure = NULL;
	char quoted[2][CONFIG_QUOTED_MAX];
	const config_setting_t *host;

	for (unsigned i = 0; (host = sites_host_at(site, i)) != NULL; i++) {
		const char *text = config_setting_get_string(host);

		if (url_split(text).is_http)
			plain = plain ? plain : text;
		else if (!secure)
			secure = url_split(text).is_https ? url_split(text).after_scheme : text;
	}
	if (secure)
		config_error(r, config_member(site, "host"),
			"mixes plain HTTP and HTTPS hosts; write two sites, one with host = %s and "
			"one with host = %s",
			config_quoted(plain, quoted[0]), config_quoted(secure, quoted[1]));
}

static void remove_schemes(struct config_reader *r, const config_setting_t *site)
{
	config_setting_t *host;

	for (unsigned i = 0; (host = sites_host_at(site, i)) != NULL; i++) {
		struct url_parts u = url_split(config_setting_get_string(host));
		const char *name = u.after_scheme;

		/* With a port or a path, the error should quote what the file has. https:// has been reported. */
		if ((u.is_http || u.is_https) && (name[0] == '[' || !strpbrk(name, ":/")))
			config_setting_set_string(host, arena_strdup(r->scratch, name));
	}
}

void config_expand_plain_site(
	struct config_reader *r, config_setting_t *site, config_setting_t *listener)
{
	const config_setting_t *certificates = config_member(site, "certificates");
	config_setting_t *route, *s;

	check_mixture(r, site);
	if (certificates)
		config_error(r, certificates,
			"a site with http:// has no certificate; remove this key, or remove "
			"http:// from the host");
	if (!sites_listener_is_plain(r, listener))
		return config_error(r, config_member(site, "host"),
			"http:// needs the listener \"" SITES_PLAIN_LISTENER
			"\" to have mode = \"http\" and no tls; give your own listener another "
			"name");
	remove_schemes(r, site);
	route = tree_append(r, listener, "routes", site);
	for (unsigned i = 0; route && (s = config_setting_get_elem(site, i)) != NULL;) {
		if (s == certificates)
			i++;
		else
			tree_move(r, s, route);
	}
}
