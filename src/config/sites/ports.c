#include "config/sites/ports.h"

#include "config/config.h"
#include "config/reader/tree.h"
#include "config/sites/sites.h"
#include "url/url.h"

#include <string.h>

#define INNER_ADDRESS "\"127.0.0.2:10443\""
#define KEEP_443 "; port 80 redirects to port 443, so keep that unless a router forwards it"
#define NAME_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.*"

static bool is_host_url(const struct url_parts *url)
{
	return url->host.p == url->authority.p &&
	       strspn(url->after_scheme, NAME_BYTES) == url->host.n && url->port <= UINT16_MAX &&
	       strchr("/", url->rest[0]);
}

static bool is_plain(const struct url_parts *url)
{
	return url->scheme.n > 0 ? url->is_http : url->port == 80;
}

static bool is_any_host(const struct url_parts *url)
{
	return url->host.n == 0 || span_eq(url->host, span_str("*"));
}

/* Returns the listener that contains `s`, or NULL. */
static const config_setting_t *listener_of(const config_setting_t *s)
{
	const config_setting_t *list = config_lookup(s->config, "listeners");

	while (s && config_setting_parent(s) != list)
		s = config_setting_parent(s);
	return list ? s : NULL;
}

/* --- bind --- */

/* Adds an address to the text of a list, unless it is there. */
static void add_bind(struct config_reader *r, const char **list, const char *ip, unsigned port)
{
	const char *item = arena_printf(r->scratch, "\"%s:%u\"", ip, port);

	if (!strstr(*list, item))
		*list = arena_printf(r->scratch, "%s%s%s", *list, **list ? ", " : "", item);
}

/* Reads IP, IP:PORT or PORT. Returns the IP as `bind` has it, and leaves `*port` alone if there is none. */
static const char *read_bind(struct config_reader *r, const config_setting_t *s, unsigned *port)
{
	const char *text = config_variable_in(r, s) ? NULL : config_scalar_text(r, s);
	struct addr a;

	if (text && addr_parse_ip(text, &a))
		return arena_printf(r->scratch, strchr(text, ':') ? "[%s]" : "%s", text);
	if (text && text[0] && !text[strspn(text, ":0123456789")])
		text = arena_printf(r->scratch, "*:%s", text + (text[0] == ':'));
	if (!text || !addr_parse(text, true, &a))
		return "192.0.2.10";
	*port = a.port;
	return arena_printf(r->scratch, "%.*s", (int)(strrchr(text, ':') - text), text);
}

static bool has_own_listeners(struct config_reader *r, const config_setting_t *any)
{
	const config_setting_t *first = tree_element(config_lookup(any->config, "listeners"), 0);

	return first && !config_note(r, first)->origin; /* `sites` appends its listeners */
}

/* An address is meant for both listeners, or port 80 would stay open on all the others. */
struct config_placement config_place_bind(
	struct config_reader *r, const config_setting_t *s, const char *name)
{
	enum { SHOWN_MAX = 8 };
	bool has_https = text_eq(name, SITES_LISTENER), has_other_port = false;
	const char *https = "", *http = "", *entries;
	int n = config_setting_is_list(s) ? config_setting_length(s) : 0;

	for (int i = 0; i == 0 || (i < n && i < SHOWN_MAX); i++) {
		unsigned port = 80;
		const char *ip = read_bind(r, n > 0 ? tree_element(s, (unsigned)i) : s, &port);

		add_bind(r, &http, ip, has_https ? 80 : port);
		add_bind(r, &https, ip, 443);
		add_bind(r, &https, ip, port == 80 ? 443 : port);
		has_other_port |= port != 80 && port != 443;
	}
	if (!has_https)
		return config_place_on_sites_listener(
			r, s, name, arena_printf(r->scratch, "bind = [%s];", http));
	entries = arena_printf(r->scratch,
		"{ name = \"" SITES_LISTENER "\"; bind = [%s]; }, { name = \"" SITES_PLAIN_LISTENER
		"\"; bind = [%s]; }",
		https, http);
	return (struct config_placement){
		arena_printf(r->scratch, " on the two listeners of the sites, so %s%s",
			has_own_listeners(r, s) ? "merge these entries into \"listeners\""
						: "write this at the top level",
			has_other_port ? KEEP_443 : ""),
		has_own_listeners(r, s) ? entries
					: arena_printf(r->scratch, "listeners = ( %s );", entries)};
}

/* --- host --- */

static void refuse_port(struct config_reader *r, const config_setting_t *s, const char *host,
	const struct url_parts *url)
{
	const char *bind = arena_printf(r->scratch, "bind = [\"*:%u\"];", url->port);
	const char *usual = "; to keep the usual port, list both";
	struct config_placement at = {" on the listener", bind};

	if (config_key_path(s).keys[0] == keydoc_find("sites")) {
		if (!is_plain(url)) {
			bind = arena_printf(r->scratch, "bind = [\"*:443\", \"*:%u\"];", url->port);
			usual = KEEP_443;
		}
		at = config_place_on_sites_listener(
			r, s, is_plain(url) ? SITES_PLAIN_LISTENER : SITES_LISTENER, bind);
	}
	config_error_as(r, CONFIG_ERROR, s, at.example,
		"found %s; a host has no port, so %s; the port belongs%s%s", config_found(r, s),
		is_any_host(url) ? "remove this key"
				 : arena_printf(r->scratch, "write %s here", host),
		at.where, usual);
}

/* A route for any host would also get the requests that port 80 redirects to the HTTPS sites. Returns the route
 * that keeps their redirect, or "". `s` is the invalid host. */
static const char *redirect_of_sites(struct config_reader *r, const config_setting_t *s)
{
	enum { SHOWN_MAX = 8 };
	const config_setting_t *listeners = config_lookup(s->config, "listeners");
	const config_setting_t *listener, *routes = NULL, *route, *host;
	const char *list = "";
	unsigned n = 0;

	for (unsigned i = 0; (listener = tree_element(listeners, i)) != NULL; i++)
		if (text_eq(tree_first(r, config_member(listener, "name")), SITES_LISTENER))
			routes = config_member(listener, "routes");
	for (unsigned i = 0; (route = tree_element(routes, i)) != NULL; i++)
		for (unsigned k = 0; n <= SHOWN_MAX && (host = sites_host_at(route, k)) != NULL;
			k++) {
			const char *item = config_found(r, host);

			if (item[0] != '"')
				item = "\"NAME\"";
			if (host != s && !strstr(list, item))
				list = arena_printf(r->scratch, "%s%s%s", list, *list ? ", " : "",
					n++ < SHOWN_MAX ? item : "...");
		}
	return n == 0 ? ""
		      : arena_printf(r->scratch,
				", { host = [%s]; redirect = { scheme = \"https\"; }; }", list);
}

/* Tests whether the file itself sets a key of the listener that contains `s`. */
static bool listener_sets(struct config_reader *r, const config_setting_t *s, const char *key)
{
	const config_setting_t *member = config_member(listener_of(s), key);

	return member && !config_note(r, member)->origin;
}

/* Without `host`, the site would have HTTPS, so it must become a route. An empty `sites` would open port 443. */
static void refuse_any_plain_host(
	struct config_reader *r, const config_setting_t *s, const struct url_parts *url)
{
	bool is_alone = config_setting_length(config_lookup(s->config, "sites")) == 1 &&
			!config_lookup(s->config, "discovery");
	const char *binds = "", *mode = "", *bind = "";
	int server_port = url->port == 8080 ? 3000 : 8080; /* not the listener itself */
	struct config_placement at;

	if (!is_alone)
		add_bind(r, &binds, "*", 80);
	add_bind(r, &binds, "*", url->port ? url->port : 80);
	if (!listener_sets(r, s, "mode"))
		mode = "mode = \"http\"; ";
	if (!listener_sets(r, s, "bind"))
		bind = arena_printf(r->scratch, "bind = [%s]; ", binds);
	at = config_place_on_sites_listener(r, s, SITES_PLAIN_LISTENER,
		arena_printf(r->scratch, "%s%sroutes = ( { servers = [\"127.0.0.1:%d\"]; }%s );",
			mode, bind, server_port, redirect_of_sites(r, s)));
	config_error_as(r, CONFIG_ERROR, s, at.example,
		"a site for any host always has HTTPS; for plain HTTP, remove %s, and give its "
		"other keys to a route%s",
		is_alone ? "\"sites\"" : "this site", at.where);
}

/* config_expand_plain_site() may have removed the http:// of a host. */
static bool is_of_plain_site(struct config_reader *r, const config_setting_t *s)
{
	return text_eq(tree_first(r, config_member(listener_of(s), "name")), SITES_PLAIN_LISTENER);
}

bool config_refuse_url_as_host(struct config_reader *r, const config_setting_t *s)
{
	const char *text = config_setting_get_string(s), *host;
	bool is_site = config_key_path(s).keys[0] == keydoc_find("sites");
	struct url_parts url = url_split(text);

	if (!text || config_variable_in(r, s))
		return false;
	if (strpbrk(text, ", ")) {
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"found %s; several hosts need a list", config_found(r, s));
		return true;
	}
	if (!is_host_url(&url))
		return false;
	host = arena_printf(r->scratch, "host = \"%s%.*s\";",
		is_plain(&url) && is_site ? "http://" : "", (int)url.host.n,
		(const char *)url.host.p);
	if (url.scheme.n > 0 && !url.is_http && !url.is_https)
		config_error_needs(r, CONFIG_ERROR, s, "listeners",
			"is for HTTP and HTTPS; another protocol needs a listener with mode = "
			"\"tcp\"");
	else if (is_site && is_any_host(&url) && (is_plain(&url) || is_of_plain_site(r, s)))
		refuse_any_plain_host(r, s, &url);
	else if (url.port > 0 && url.port != (is_plain(&url) ? 80 : 443))
		refuse_port(r, s, host, &url);
	else if (span_eq(url.host, span_str("*")))
		config_error(
			r, s, "found %s; to match any host, remove this key", config_found(r, s));
	else if (url.host.n == 0 || !(url.scheme.n > 0 || url.port > 0 || url.rest[0]))
		return false;
	else if (url.rest[0] && url.rest[1])
		config_error_as(r, CONFIG_ERROR, s,
			arena_printf(r->scratch, "%s path = \"%.*s\";", host,
				(int)strspn(url.rest, NAME_BYTES "/"), url.rest),
			"found %s; the path has its own key", config_found(r, s));
	else
		config_error_as(r, CONFIG_ERROR, s, host,
			"found %s; expected a host name, not a URL", config_found(r, s));
	return true;
}

/* --- another listener on a port of the sites --- */

/* A listener that says nothing about its traffic is probably meant to change that of the sites. */
static bool could_serve_sites(const config_setting_t *s, const struct config_listener *l)
{
	return l->mode == MODE_HTTP ||
	       (!config_member(s, "mode") && !config_member(s, "default_backend") &&
		       l->n_routes == 0);
}

bool config_refuse_port_of_sites(struct config_reader *r, const config_setting_t *own,
	const config_setting_t *other, unsigned port)
{
	const config_setting_t *own_group = listener_of(own), *other_group = listener_of(other);
	const struct config_listener *l, *of_sites;

	/* Only `sites` adds a listener. One that the file names has its settings already. */
	if (!own_group || !other_group || !config_note(r, other_group)->origin)
		return false;
	l = &r->config->listeners[config_setting_index(own_group)];
	of_sites = &r->config->listeners[config_setting_index(other_group)];
	if (l->mode == MODE_PASSTHROUGH && l->n_routes > 0 &&
		text_eq(of_sites->name, SITES_LISTENER))
		config_error_as(r, CONFIG_ERROR, own,
			"{ name = \"" SITES_LISTENER "\"; bind = " INNER_ADDRESS
			"; accept_proxy = [\"127.0.0.0/8\"]; }",
			"\"sites\" already listens on port %u; to put the sites behind this "
			"listener, "
			"add the route { servers = [" INNER_ADDRESS "]; proxy_protocol = \"v2\"; } "
			"here, and one more entry to \"listeners\"",
			port);
	else if (could_serve_sites(own_group, l))
		config_error_as(r, CONFIG_ERROR, own,
			arena_printf(r->scratch, "name = \"%s\";", of_sites->name),
			"\"sites\" already listens on port %u; use another port, or give this "
			"listener "
			"the name of that one to change it",
			port);
	else
		config_error_as(r, CONFIG_ERROR, own, config_example(r, own, NULL),
			"\"sites\" already listens on port %u; use another port", port);
	return true;
}
