#include "config/middleware/group.h"

#include "base/bug.h"
#include "base/nearest.h"
#include "config/middleware/internal.h"
#include "config/reader/placement.h"
#include "config/reader/tree.h"
#include "config/users.h"
#include "keydoc/keydoc.h"

enum { NAMED_MAX = 1024 };

struct named {
	const char *name;
	const struct config_middleware *middleware;
};

/* --- chains --- */

static size_t add_once(
	const struct config_middleware **list, size_t n, const struct config_middleware *m)
{
	for (size_t i = 0; i < n; i++)
		if (list[i] == m)
			return n;
	list[n] = m;
	return n + 1;
}

static size_t add_with_uses(
	const struct config_middleware **list, size_t n, const struct config_middleware *m)
{
	if (!m)
		return n;
	for (size_t i = 0; i < m->n_uses; i++)
		n = add_once(list, n, m->uses[i]);
	return add_once(list, n, m);
}

size_t config_middleware_chain(const struct config_listener *l, const struct config_route *route,
	const struct config_middleware *ret[CONFIG_CHAIN_MAX])
{
	return add_with_uses(
		ret, add_with_uses(ret, 0, l->middleware), route ? route->middleware : NULL);
}

bool config_middleware_redirects(const struct config_middleware *m, bool has_tls)
{
	static const char any_origin[] =
		"^https?://([^/]*?)(:[0-9]+)?/"; /* traefik_redirect_scheme() */
	const struct config_substitution *to = &m->redirect.substitution;

	return to->pattern &&
	       !(text_eq(regex_pattern(to->pattern), any_origin) &&
		       text_eq(to->replacement, has_tls ? "https://$1/" : "http://$1/"));
}

static bool has_redirect_regex(const struct config_route *route)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];

	for (size_t i = add_with_uses(chain, 0, route->middleware); i-- > 0;)
		if (config_middleware_redirects(chain[i], route->has_tls))
			return true;
	return false;
}

bool config_route_redirects_by_regex(const struct config_route *route)
{
	/* A path that only inherits its site's redirect is meant to block. */
	return config_route_is_fixed(route) &&
	       (route->respond.status == 404 || route->respond.status == 418) &&
	       has_redirect_regex(route) &&
	       !(route->nesting > 0 && has_redirect_regex(config_route_site(route)));
}

/* --- references --- */

/* Finds a named group. Named groups are at the front of the list. */
static const struct config_middleware *find_named(const struct config *c, const char *name)
{
	for (const struct config_middleware *m = c->middleware; m && m->name; m = m->next)
		if (strcmp(m->name, name) == 0)
			return m;
	return NULL;
}

static void read_reference(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *expected =
		"a name from the top-level middleware list (within that list, an earlier one)";
	const char *name = config_read_text(r, s, MIDDLEWARE_TEXT_MAX, expected);
	const struct config_middleware **ret = to;
	struct nearest near = nearest_to(name ? name : "");

	if (!name)
		return;
	*ret = find_named(r->config, name);
	if (*ret)
		return;
	for (const struct config_middleware *m = r->config->middleware; m && m->name; m = m->next)
		nearest_try(&near, m->name);
	if (near.best)
		expected = arena_printf(
			r->scratch, "the name of a middleware; did you mean \"%s\"?", near.best);
	config_error_as(r, CONFIG_UNDEFINED, s,
		near.best ? NULL : keydoc_find("middleware")->example, "found %s; expected %s",
		config_found(r, s), expected);
}

static void read_uses(
	struct config_reader *r, const config_setting_t *s, struct config_middleware *m)
{
	static const struct config_key key = {.name = "middleware",
		.type = CONFIG_LIST,
		.read = read_reference,
		.max = CONFIG_USES_MAX,
		.expected = "a list of middleware names",
		.offset = offsetof(struct config_middleware, uses),
		.count_offset = offsetof(struct config_middleware, n_uses),
		.size = sizeof(struct config_middleware *)};
	const struct config_middleware *all[CONFIG_CHAIN_MAX] = {0};
	size_t n = 0;

	config_read_key(r, s, &key, m);
	for (size_t i = 0; i < m->n_uses && n <= CONFIG_USES_MAX; i++)
		n = add_with_uses(all, n, m->uses[i]);
	if (n > CONFIG_USES_MAX) {
		config_error(r, s, "expands to more than %d middleware", CONFIG_USES_MAX);
		n = 0;
	}
	m->uses = arena_array(r->arena, n, key.size);
	m->n_uses = n;
	for (size_t i = 0; i < n; i++)
		m->uses[i] = all[i];
}

/* --- groups --- */

struct config_middleware *config_middleware_new(struct config_reader *r)
{
	struct config_middleware *m = arena_alloc(r->arena, sizeof(*m));
	struct config_middleware **at = &r->config->middleware;

	while (*at && (*at)->name)
		at = &(*at)->next;
	m->next = *at;
	*at = m;
	return m;
}

void *config_middleware_add_settings(
	struct arena *arena, struct config_middleware *m, const struct config_middleware_type *t)
{
	struct config_own_settings *own;

	if (!t->settings_size)
		return m;
	own = arena_alloc(arena, sizeof(*own) + t->settings_size);
	own->next = m->own;
	own->type = t;
	m->own = own;
	return own->bytes;
}

/* Tests for nginx's `deny all` on a route that has no `allow`, which would make it unnecessary. */
static bool denies_everyone(struct config_reader *r, const config_setting_t *s)
{
	return text_eq(config_setting_name(s), "deny") &&
	       !config_member(config_setting_parent(s), "allow") &&
	       (config_boolean(s) > 0 || text_eq(tree_first(r, s), "all"));
}

/* Reads one key into the group that *to points to, and creates the group if necessary. */
static void read_key(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_middleware *m;

	memcpy(&m, to, sizeof(struct config_middleware *));
	if (!m)
		m = config_middleware_new(r);
	*(const struct config_middleware **)to = m;
	if (denies_everyone(r, s))
		return config_error_needs(r, CONFIG_ERROR, s, "listeners.routes.respond.status",
			"takes networks; to refuse everyone, replace it and any servers with a "
			"fixed response");
	if (strcmp(config_setting_name(s), "middleware") == 0)
		read_uses(r, s, m);
	for (size_t i = 0; i < config_n_types; i++) {
		const struct config_middleware_type *t = config_middleware_types[i];

		if (!text_eq(t->key.name, config_setting_name(s)))
			continue;
		config_read_key(r, s, &t->key, config_middleware_add_settings(r->arena, m, t));
		m->has_key[i] = !t->key.can_be_off || config_boolean(s) != 0;
	}
}

static void add_key(struct config_key *keys, const char *name, enum config_owner owner)
{
	static const size_t offsets[OWNER_STREAM + 1] = {
		[OWNER_ROUTE] = offsetof(struct config_route, middleware),
		[OWNER_LISTENER] = offsetof(struct config_listener, middleware),
		[OWNER_NAMED] = offsetof(struct named, middleware),
	};

	for (; keys->name; keys++)
		if (strcmp(keys->name, name) == 0)
			return;
	keys[0] = (struct config_key){.name = name,
		.type = owner == OWNER_STREAM ? CONFIG_HTTP : CONFIG_OWN,
		.read = read_key,
		.offset = offsets[owner]};
	keys[1] = (struct config_key){0};
}

const struct config_key *config_with_middleware_keys(const struct config_key *own,
	enum config_owner owner, struct config_key buf[CONFIG_OWNER_KEYS_MAX])
{
	for (size_t i = 0; (buf[i] = own[i]).name; i++)
		BUG_ON(i + config_n_types + 2 >= CONFIG_OWNER_KEYS_MAX);
	for (size_t i = 0; i < config_n_types; i++) {
		const struct config_middleware_type *t = config_middleware_types[i];

		if (t->key.name)
			add_key(buf, t->key.name, owner);
	}
	add_key(buf, "middleware", owner);
	return buf;
}

/* --- named groups --- */

struct named_list {
	struct named *items;
	size_t n;
};

static const struct config_key named_keys[] = {
	CONFIG_KEY("name", CONFIG_NAME, named, name, .required = true, .expected = "a name"),
	{0},
};

/* Reads a named group. Its name is set last, so it cannot refer to itself. */
static void read_named(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_middleware *m = config_middleware_new(r);
	struct config_key keys[CONFIG_OWNER_KEYS_MAX];
	struct named *named = to;

	named->middleware = m;
	if (!r->is_discovery)
		m->place = config_place_of(r, s);
	config_read_group(r, s, config_with_middleware_keys(named_keys, OWNER_NAMED, keys), named);
	if (named->name && find_named(r->config, named->name))
		config_error_why(r, config_setting_get_member(s, "name"),
			"another middleware has this name", "a unique name");
	else
		m->name = m->limit.name = named->name;
}

void config_read_named_middleware(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct config_key key = {.name = "middleware",
		.type = CONFIG_LIST,
		.needs_brackets = true,
		.read = read_named,
		.max = NAMED_MAX,
		.expected = "a list of groups",
		CONFIG_ELEMENTS(named_list, items, n)};
	struct named_list list;

	(void)to;
	config_read_key(r, s, &key, &list);
}

void config_add_named_middleware(struct config_reader *r, const config_setting_t *s)
{
	struct config_middleware **at = &r->config->middleware;
	uint32_t limits = r->config->n_request_limits;
	size_t errors = r->errors->n_errors;
	struct named named = {0};

	read_named(r, s, &named);
	if (r->errors->n_errors == errors)
		return;
	while (*at != named.middleware)
		at = &(*at)->next;
	users_drop((*at)->auth.users);
	*at = (*at)->next;
	r->config->n_request_limits = limits;
}

void config_middleware_mark_backends(const struct config *c, bool *used)
{
	for (const struct config_middleware *m = c->middleware; m; m = m->next) {
		if (m->forward_auth.url && !m->forward_auth.implied)
			used[m->forward_auth.backend] = true;
		for (size_t i = 0; i < m->n_error_pages; i++)
			if (m->error_pages[i].path)
				used[m->error_pages[i].backend] = true;
	}
}

void config_middleware_release(struct config *c)
{
	for (struct config_middleware *m = c->middleware; m; m = m->next)
		users_drop(m->auth.users);
}
