#include "config/middleware/group.h"

#include "config/middleware/auth.h"
#include "config/middleware/compress.h"
#include "config/middleware/internal.h"
#include "config/middleware/rate_limit.h"
#include "config/reader/nearest.h"
#include "config/schema/address.h"
#include "config/users.h"
#include "http/field.h"

enum { NAMED_MAX = 1024, ERROR_PAGES_MAX = 32 };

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

/* --- identity headers --- */

bool config_is_credential_header(const char *name)
{
	enum http_field_id id = http_field_id(span_str(name));

	return id == HTTP_AUTHORIZATION || id == HTTP_COOKIE;
}

bool config_is_identity_header(const struct config_middleware *m, const char *name)
{
	const struct config_strings *copied = &m->forward_auth.copy_headers;
	bool found = m->auth.user_header &&
		     http_field_same(span_str(m->auth.user_header), span_str(name));

	for (size_t i = 0; i < copied->n; i++)
		found |= http_field_same(span_str(copied->items[i]), span_str(name));
	return found && !config_is_credential_header(name);
}

size_t config_limit_waits_for(const struct config_request_limit *limit,
	const struct config_middleware *const *chain, size_t at, size_t n)
{
	while (at < n && !(limit->header && config_is_identity_header(chain[at], limit->header)))
		at++;
	return at;
}

/* --- references --- */

/* Named groups are at the front of the list. */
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
	config_error_found(r, s, expected);
}

static void read_uses(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct config_key key = {.name = "middleware",
		.type = CONFIG_LIST,
		.read = read_reference,
		.max = CONFIG_USES_MAX,
		.expected = "a list of middleware names such as [\"sso\"]",
		.offset = offsetof(struct config_middleware, uses),
		.count_offset = offsetof(struct config_middleware, n_uses),
		.size = sizeof(struct config_middleware *)};
	const struct config_middleware *all[CONFIG_CHAIN_MAX] = {0};
	struct config_middleware *m = to;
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
	for (size_t i = 0; i < n; i++) {
		m->uses[i] = all[i];
		m->protects |= all[i]->protects;
	}
}

/* --- groups --- */

static void read_access(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct config_key allow =
		CONFIG_KEY_NETWORKS("allow", config_access, allow, "100.64.0.0/10", .min = 1);
	static const struct config_key deny =
		CONFIG_KEY_NETWORKS("deny", config_access, deny, "192.0.2.0/24");

	config_read_key(r, s, strcmp(config_setting_name(s), "allow") == 0 ? &allow : &deny, to);
}

static const struct config_key group_keys[] = {
	CONFIG_KEY_OWN("allow", config_middleware, access, read_access),
	CONFIG_KEY_OWN("deny", config_middleware, access, read_access),
	CONFIG_KEY_OWN("rate_limit", config_middleware, limit, config_read_request_limit),
	CONFIG_KEY_OWN("in_flight", config_middleware, in_flight, config_read_in_flight),
	CONFIG_KEY_OWN("auto_ban", config_middleware, auto_ban, config_read_auto_ban),
	CONFIG_KEY_OWN("challenge", config_middleware, challenge, config_read_challenge),
	CONFIG_KEY_OWN("headers", config_middleware, headers, config_read_headers),
	CONFIG_KEY_OWN("auth", config_middleware, auth, config_read_auth),
	CONFIG_KEY_OWN("compress", config_middleware, compress, config_read_compress),
	CONFIG_KEY_SIZE("max_body", config_middleware, max_body, 1, INT64_MAX),
	CONFIG_KEY_OWN("rewrite", config_middleware, rewrite, config_read_rewrite),
	CONFIG_KEY_OWN("redirect_regex", config_middleware, redirect, config_read_redirect_regex),
	CONFIG_KEY_OWN("cors", config_middleware, cors, config_read_cors),
	CONFIG_KEY_OWN("forward_auth", config_middleware, forward_auth, config_read_forward_auth),
	{.name = "error_pages",
		.type = CONFIG_LIST,
		.read = config_read_error_page,
		.max = ERROR_PAGES_MAX,
		.expected = "a list of pages such as ( { statuses = [\"5xx\"]; file = "
			    "\"error.html\"; } )",
		CONFIG_ELEMENTS(config_middleware, error_pages, n_error_pages)},
	{.name = "middleware", .type = CONFIG_OWN, .read = read_uses},
	{0},
};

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

void config_read_middleware_key(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_middleware *m;

	memcpy(&m, to, sizeof(struct config_middleware *));
	if (!m)
		m = config_middleware_new(r);
	*(const struct config_middleware **)to = m;
	for (const struct config_key *k = group_keys; k->name; k++)
		if (strcmp(k->name, config_setting_name(s)) == 0)
			config_read_key(r, s, k, m);
	m->protects |=
		m->auth.realm || m->forward_auth.url || m->access.n_allow + m->access.n_deny > 0;
}

/* --- named groups --- */

struct named {
	const char *name;
	const struct config_middleware *middleware;
};

struct named_list {
	struct named *items;
	size_t n;
};

static const struct config_key named_keys[] = {
	CONFIG_KEY("name", CONFIG_NAME, named, name, .required = true,
		.expected = "a name such as \"sso\""),
	CONFIG_MIDDLEWARE_ADMISSION_KEYS(named),
	CONFIG_MIDDLEWARE_KEYS(named),
	{0},
};

/* A group gets its name last, so it cannot refer to itself. */
static void read_named(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_middleware *m = config_middleware_new(r);
	struct named *named = to;

	named->middleware = m;
	config_read_group(r, s, named_keys, named);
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
		.expected = "a list such as ( { name = \"gzip\"; compress = true; } )",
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
