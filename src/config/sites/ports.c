#include "config/sites/ports.h"

#include "config/config.h"
#include "config/reader/placement.h"
#include "config/sites/sites.h"

#include <string.h>

#define INNER_ADDRESS "\"127.0.0.2:10443\""
#define NAME_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.*"

static void refuse_port(struct config_reader *r, const config_setting_t *s, const char *host,
	const char *port, bool is_plain)
{
	const char *bind = arena_printf(r->scratch, "bind = [\"*:%s\"];", port);
	struct config_placement at = {" on the listener", bind};

	if (config_key_path(s).keys[0] == keydoc_find("sites"))
		at = config_place_on_sites_listener(
			r, s, is_plain ? SITES_PLAIN_LISTENER : SITES_LISTENER, bind);
	config_error_as(r, CONFIG_ERROR, s, at.example,
		"found %s; a host has no port, so write %s here; the port belongs%s",
		config_found(r, s), host, at.where);
}

bool config_refuse_url_as_host(struct config_reader *r, const config_setting_t *s)
{
	const char *text = config_setting_get_string(s), *name, *rest, *host, *port;
	size_t digits;
	bool is_plain;

	if (!text || config_variable_in(r, s))
		return false;
	name = strstr(text, "://") ? strstr(text, "://") + strlen("://") : text;
	rest = name + strspn(name, NAME_BYTES);
	is_plain = strncasecmp(text, "http://", strlen("http://")) == 0;
	host = arena_printf(r->scratch, "host = \"%.*s\";", (int)(rest - name), name);
	digits = *rest == ':' ? strspn(rest + 1, "0123456789") : 0;
	port = arena_printf(r->scratch, "%.*s", (int)digits, rest + (digits > 0));
	if (*rest == ',' || *rest == ' ')
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"found %s; several hosts need a list", config_found(r, s));
	else if (digits > 0 && !text_eq(port, "443") && !text_eq(port, "80"))
		refuse_port(r, s, rest > name ? host : "only the name", port, is_plain);
	else if (rest > name && *rest == '/' && rest[1])
		config_error_as(r, CONFIG_ERROR, s,
			arena_printf(r->scratch, "%s path = \"%.*s\";", host,
				(int)strspn(rest, NAME_BYTES "/"), rest),
			"found %s; the path has its own key", config_found(r, s));
	else if (rest > name && (digits > 0 || *rest == '/' || (!*rest && name > text)))
		config_error_as(r, CONFIG_ERROR, s,
			text_eq(port, "80") && config_key_path(s).keys[0] == keydoc_find("sites")
				? arena_printf(r->scratch, "host = \"http://%.*s\";",
					  (int)(rest - name), name)
				: host,
			"found %s; expected a host name without a scheme or port",
			config_found(r, s));
	else
		return false;
	return true;
}

/* Returns the listener whose `bind` is or contains `s`, or NULL. */
static const struct config_listener *listener_of(struct config_reader *r, const config_setting_t *s)
{
	const config_setting_t *list = config_lookup(s->config, "listeners");

	while (s && config_setting_parent(s) != list)
		s = config_setting_parent(s);
	return s && list ? &r->config->listeners[config_setting_index(s)] : NULL;
}

bool config_refuse_port_of_sites(struct config_reader *r, const config_setting_t *own,
	const config_setting_t *other, unsigned port)
{
	const struct config_listener *l = listener_of(r, own), *of_sites = listener_of(r, other);

	if (!l || !of_sites || !of_sites->name || !config_note(r, other)->origin)
		return false;
	if (l->mode == MODE_PASSTHROUGH && l->n_routes > 0 && text_eq(of_sites->name, SITES_LISTENER))
		config_error_as(r, CONFIG_ERROR, own,
			"{ name = \"" SITES_LISTENER "\"; bind = " INNER_ADDRESS
			"; accept_proxy = [\"127.0.0.0/8\"]; }",
			"\"sites\" already listens on port %u; to put the sites behind this listener, "
			"add the route { servers = [" INNER_ADDRESS "]; proxy_protocol = \"v2\"; } "
			"here, and one more entry to \"listeners\"",
			port);
	else
		config_error_as(r, CONFIG_ERROR, own,
			arena_printf(r->scratch, "name = \"%s\";", of_sites->name),
			"\"sites\" already listens on port %u; to change that listener, give this one "
			"its name",
			port);
	return true;
}
