#include "config/forms/short_forms.h"

#include "base/fnv.h"
#include "config/forms/headers.h"
#include "config/forms/redirect.h"
#include "config/reader/tree.h"
#include "config/reader/units.h"
#include "config/schema/backend.h"
#include "config/schema/files.h"
#include "config/sites/paths.h"
#include "config/sites/sites.h"
#include "url/url.h"

#include <ctype.h>
#include <string.h>

/* --- default names --- */

static uint32_t hash_text(const char *text, uint32_t hash)
{
	return fnv32(hash ^ FNV32_START, span_str(text ? text : ""));
}

/* The order of keys and elements does not matter. */
static uint32_t hash_setting(struct config_reader *r, const config_setting_t *s)
{
	uint32_t sum = hash_text(config_scalar_text(r, s), (uint32_t)config_setting_get_bool(s));

	for (int i = 0; i < config_setting_length(s); i++)
		sum += hash_setting(r, config_setting_get_elem(s, (unsigned)i));
	return hash_text(config_setting_name(s), fnv32_byte(sum, 0));
}

/* Makes a valid name of `text`. Appends a hash if `detail` is not 0, or if the text is too long or
 * has bytes that an address or a plain path does not have. */
static const char *make_name(struct config_reader *r, const char *text, uint32_t detail)
{
	char *name = arena_strdup(r->scratch, text), *end = name;
	bool is_exact = detail == 0;

	for (const char *c = text; *c; c++) {
		bool is_valid = isalnum((unsigned char)*c) || strchr("-_.:", *c);

		is_exact &= is_valid || strchr("/*[]", *c);
		if (!strchr("[]", *c))
			*end++ = is_valid ? *c : '_';
	}
	*end = '\0';
	if (is_exact && config_name(name))
		return name;
	return arena_printf(
		r->scratch, "%.*s-%08x", CONFIG_NAME_MAX - 9, name, hash_text(text, detail));
}

static const char *listener_name(struct config_reader *r, const config_setting_t *listener)
{
	const char *bind = tree_first(r, config_member(listener, "bind")),
		   *port = bind + strspn(bind, "*:");

	if (!port[strspn(port, "0123456789-")])
		bind = arena_printf(r->scratch, "port-%s", port);
	return make_name(r, bind, 0);
}

/* `index` only tells apart servers without an address, which are errors. */
static const char *server_name(
	struct config_reader *r, const config_setting_t *server, unsigned index)
{
	const char *address = "";
	struct url_parts u;

	config_setting_lookup_string(server, "address", &address);
	u = url_split(address);
	if (u.is_http || u.is_https || strncasecmp(address, "h2c://", strlen("h2c://")) == 0)
		address = arena_printf(r->scratch, "%.*s", (int)u.authority.n, u.after_scheme);
	return make_name(r, address, address[0] ? 0 : index);
}

static const config_setting_t *hosts_of(const config_setting_t *owner)
{
	return config_member(owner, config_member(owner, "sni") ? "sni" : "host");
}

/* `owner` is a route, or the listener itself. The name comes from the first of `hosts`. */
static const char *backend_name(struct config_reader *r, const config_setting_t *listener,
	const config_setting_t *owner, const config_setting_t *hosts)
{
	static const char *const conditions[] = {
		"exact", "path_prefix", "match", "priority", "alpn", NULL};
	const char *prefix = tree_first(r, config_member(listener, "name"));
	const char *host = tree_first(r, hosts);
	const char *path = tree_first(r, config_member(owner, "path"));
	uint32_t detail = strchr(path, '_') != NULL; /* "/a_b" is not "/a/b" */

	if (path[0] && config_variable_in(r, config_member(owner, "path"))) {
		detail = hash_text(path, 0); /* the path may be a secret */
		path = "";
	}
	/* --print-config adds exact = false, and cannot print the name of a folder's backend. */
	for (const char *const *key = conditions; *key; key++)
		if (config_member(owner, *key) &&
			!(config_member(owner, "files") &&
				config_boolean(config_member(owner, *key)) == 0))
			detail += hash_setting(r, config_member(owner, *key));
	if (host[0] && strcmp(prefix, SITES_LISTENER) == 0)
		prefix = "";
	return make_name(r,
		arena_printf(r->scratch, "%s%s%s%s", prefix, prefix[0] && host[0] ? ":" : "", host,
			strcmp(path, "/") == 0 ? "" : path),
		detail);
}

/* A default cookie name ends in the hash of its backend's name, and so does one that an entry of `paths`
 * inherits. */
static const char *alias_cookie(
	struct config_reader *r, const config_setting_t *backend, const char *alias)
{
	const char *cookie =
		tree_first(r, config_member(config_member(backend, "sticky"), "cookie"));
	const char *name = tree_first(r, config_member(backend, "name"));
	const char *hash = strrchr(cookie, '-');

	if (!hash || !text_eq(hash, arena_printf(r->scratch, "-%08x", hash_text(name, 0))))
		return NULL;
	return arena_printf(
		r->arena, "%.*s-%08x", (int)(hash - cookie), cookie, hash_text(alias, 0));
}

static void note_aliases(struct config_reader *r, const config_setting_t *listener,
	const config_setting_t *owner, const config_setting_t *backend)
{
	struct config_alias *all;
	unsigned n = 0;

	while (n < CONFIG_ALIASES_MAX && tree_element(hosts_of(owner), n + 1))
		n++;
	if (n == 0)
		return;
	all = arena_array(r->arena, n, sizeof(*all));
	for (unsigned i = 0; i < n; i++) {
		all[i].name = arena_strdup(r->arena,
			backend_name(r, listener, owner, tree_element(hosts_of(owner), i + 1)));
		all[i].cookie = alias_cookie(r, backend, all[i].name);
	}
	config_note(r, backend)->aliases = all;
	config_note(r, backend)->n_aliases = n;
}

/* --- expanding the short forms --- */

static void expand_servers(struct config_reader *r, config_setting_t *servers)
{
	config_setting_t *server;

	tree_wrap(r, servers, NULL);
	for (unsigned i = 0; (server = tree_element(servers, i)) != NULL; i++) {
		tree_wrap(r, server, "address");
		if (config_setting_is_group(server))
			tree_set_default(r, server, "name", server_name(r, server, i));
	}
}

/* The name depends on the backend, because two backends of one host would overwrite each other's cookie. */
static void expand_sticky(struct config_reader *r, const config_setting_t *backend)
{
	config_setting_t *sticky = config_member(backend, "sticky");
	const char *name = tree_first(r, config_member(backend, "name"));

	if (!sticky || config_boolean(sticky) <= 0)
		return;
	tree_make_group(sticky);
	tree_set_default(
		r, sticky, "cookie", arena_printf(r->scratch, "aegislb-%08x", hash_text(name, 0)));
}

/* A route has its own `balance` and `hash_key`, and its backend's name is generated. */
static void move_backend_keys(
	struct config_reader *r, config_setting_t *route, config_setting_t *backend)
{
	for (unsigned i = 0; i < (unsigned)config_setting_length(route);) {
		config_setting_t *s = config_setting_get_elem(route, i);
		const char *key = config_setting_name(s);

		if (config_is_backend_key(key) && strcmp(key, "balance") != 0 &&
			strcmp(key, "hash_key") != 0 && strcmp(key, "name") != 0)
			tree_move(r, s, backend);
		else
			i++;
	}
}

/* Moves the `servers` of `owner` into a new backend, and names that in `key`. The other keys of a
 * backend move only from a route, because on a listener they concern its clients. */
static void expand_backend(struct config_reader *r, const config_setting_t *listener,
	config_setting_t *owner, const char *key)
{
	config_setting_t *servers = config_member(owner, "servers"), *backend;

	if (!servers || config_member(owner, key))
		return;
	backend = tree_append(r, config_root_setting(owner->config), "backends", owner);
	if (!backend)
		return;
	tree_set_default(r, backend, "name", backend_name(r, listener, owner, hosts_of(owner)));
	tree_set_default(r, owner, key, tree_first(r, config_member(backend, "name")));
	tree_move(r, servers, backend);
	if (owner != listener)
		move_backend_keys(r, owner, backend);
	expand_sticky(r, backend);
	note_aliases(r, listener, owner, backend);
}

/* With a second action, the route has an error, and its backend has the name already. */
static bool has_own_files(struct config_reader *r, const config_setting_t *route)
{
	const config_setting_t *files = config_member(route, "files");

	return files && !config_note(r, files)->is_dropped && !config_member(route, "backend");
}

static void expand_listener(struct config_reader *r, config_setting_t *listener)
{
	config_setting_t *servers = config_member(listener, "servers"), *route;
	bool is_http = strcasecmp(tree_first(r, config_member(listener, "mode")), "http") == 0;

	if (!config_setting_is_group(listener))
		return;
	tree_set_default(r, listener, "name", listener_name(r, listener));
	if (!is_http)
		expand_backend(r, listener, listener, "default_backend");
	else if (servers && (route = tree_append(r, listener, "routes", listener)) != NULL)
		tree_move(r, servers, route);
	if (is_http)
		config_expand_paths(r, config_member(listener, "routes"));
	for (unsigned i = 0; (route = tree_element(config_member(listener, "routes"), i)) != NULL;
		i++) {
		if (config_site_of(route))
			config_paths_complete_action(r, route,
				hash_text(backend_name(r, listener, route, hosts_of(route)), 0));
		expand_backend(r, listener, route, "backend");
		if (is_http && has_own_files(r, route))
			config_expand_files(
				r, route, backend_name(r, listener, route, hosts_of(route)));
	}
	/* These come last, because a setting loses its notes when it is copied or moved. */
	config_expand_headers(r, listener);
	for (unsigned i = 0; (route = tree_element(config_member(listener, "routes"), i)) != NULL;
		i++) {
		config_expand_redirect(r, config_member(route, "redirect"));
		config_expand_headers(r, route);
	}
}

void config_expand_short_forms(struct config_reader *r, config_setting_t *root)
{
	config_setting_t *s = config_member(root, "sites");

	if (s && config_setting_is_list(s))
		config_expand_sites(r, s);
	for (unsigned i = 0; (s = tree_element(config_member(root, "listeners"), i)) != NULL; i++)
		expand_listener(r, s);
	for (unsigned i = 0; (s = tree_element(config_member(root, "backends"), i)) != NULL; i++) {
		expand_servers(r, config_member(s, "servers"));
		expand_sticky(r, s);
	}
	for (unsigned i = 0; (s = tree_element(config_member(root, "middleware"), i)) != NULL; i++)
		config_expand_headers(r, s);
}

void config_refuse_short_form(struct config_reader *r, const config_setting_t *s, void *to)
{
	(void)to;
	if (!config_setting_is_root(config_setting_parent(s)))
		config_error(
			r, s, "cannot be combined with the name of a backend; keep one of them");
	else if (!config_setting_is_list(s))
		config_error_found(r, s, "a list of groups");
}
