#include "config/sites/ports.h"

#include "config/config.h"
#include "config/reader/placement.h"
#include "config/sites/sites.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define INNER_ADDRESS "\"127.0.0.2:10443\""
#define NAME_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.*"

/* The parts of a URL that was given as a host. */
struct url {
	struct span name;
	unsigned long port; /* 0: none */
	const char *path;   /* "": none */
	bool has_scheme, is_plain, is_tcp;
};

static bool parse_url(const char *text, struct url *ret)
{
	const char *scheme_end = strstr(text, "://");
	const char *name = scheme_end ? scheme_end + strlen("://") : text;
	const char *rest = name + strspn(name, NAME_BYTES);
	size_t digits = *rest == ':' ? strspn(rest + 1, "0123456789") : 0;

	*ret = (struct url){.name = span_of(name, (size_t)(rest - name)),
		.port = digits > 0 ? strtoul(rest + 1, NULL, 10) : 0,
		.path = digits > 0 ? rest + 1 + digits : rest,
		.has_scheme = scheme_end != NULL,
		.is_tcp = scheme_end && strncasecmp(text, "http", strlen("http")) != 0};
	ret->is_plain =
		scheme_end ? strncasecmp(text, "http://", strlen("http://")) == 0 : ret->port == 80;
	return ret->port <= UINT16_MAX && strchr("/", ret->path[0]);
}

static void refuse_port(
	struct config_reader *r, const config_setting_t *s, const char *host, const struct url *url)
{
	const char *bind = arena_printf(r->scratch, "bind = [\"*:%lu\"];", url->port);
	struct config_placement at = {" on the listener", bind};

	if (config_key_path(s).keys[0] == keydoc_find("sites"))
		at = config_place_on_sites_listener(
			r, s, url->is_plain ? SITES_PLAIN_LISTENER : SITES_LISTENER, bind);
	config_error_as(r, CONFIG_ERROR, s, at.example,
		"found %s; a host has no port, so write %s here; the port belongs%s; to keep the "
		"usual port, list both",
		config_found(r, s), url->name.n > 0 ? host : "only the name", at.where);
}

bool config_refuse_url_as_host(struct config_reader *r, const config_setting_t *s)
{
	const char *text = config_setting_get_string(s), *host;
	bool is_site = config_key_path(s).keys[0] == keydoc_find("sites");
	struct url url;

	if (!text || config_variable_in(r, s))
		return false;
	if (strpbrk(text, ", ")) {
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"found %s; several hosts need a list", config_found(r, s));
		return true;
	}
	if (text_eq(text, "*")) {
		config_error(r, s, "found \"*\"; to match any host, remove this key");
		return true;
	}
	if (!parse_url(text, &url))
		return false;
	host = arena_printf(r->scratch, "host = \"%s%.*s\";",
		url.is_plain && is_site ? "http://" : "", (int)url.name.n,
		(const char *)url.name.p);
	if (url.is_tcp)
		config_error_needs(r, CONFIG_ERROR, s, "listeners",
			"is for HTTP and HTTPS; another protocol needs a listener with mode = "
			"\"tcp\"");
	else if (url.port > 0 && url.port != (url.is_plain ? 80 : 443))
		refuse_port(r, s, host, &url);
	else if (url.name.n == 0 || !(url.has_scheme || url.port > 0 || url.path[0]))
		return false;
	else if (url.path[0] && url.path[1])
		config_error_as(r, CONFIG_ERROR, s,
			arena_printf(r->scratch, "%s path = \"%.*s\";", host,
				(int)strspn(url.path, NAME_BYTES "/"), url.path),
			"found %s; the path has its own key", config_found(r, s));
	else
		config_error_as(r, CONFIG_ERROR, s, host,
			"found %s; expected a host name, not a URL", config_found(r, s));
	return true;
}

/* Returns the listener that contains `s`, or NULL. */
static const config_setting_t *listener_of(const config_setting_t *s)
{
	const config_setting_t *list = config_lookup(s->config, "listeners");

	while (s && config_setting_parent(s) != list)
		s = config_setting_parent(s);
	return list ? s : NULL;
}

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
