/* Adds discovered backends, and lets the configuration file refer to them. */
#include "config/check.h"
#include "config/discovered/internal.h"
#include "config/schema/backend.h"
#include "config/schema/listener.h"

#include <string.h>

/* --- references from the file ---
 * A placeholder passes the file's checks, and gives every node the same digest. Its server is
 * removed before the configuration is used. */

#define PLACEHOLDER CONFIG_DISCOVERED_PREFIX "placeholder"

static bool add_string(config_setting_t *group, const char *key, const char *value)
{
	config_setting_t *s = config_setting_add(group, key, CONFIG_TYPE_STRING);

	return s && config_setting_set_string(s, value);
}

static bool declare(config_setting_t *root, const char *name)
{
	config_setting_t *list = config_setting_get_member(root, "backends"), *backend, *server;

	if (!list)
		list = config_setting_add(root, "backends", CONFIG_TYPE_LIST);
	if (list && !config_setting_is_list(list))
		return true; /* the schema reports this */
	for (unsigned i = 0; i < length_of(list); i++)
		if (strcmp(string_of(config_member(config_setting_get_elem(list, i), "name")),
			    name) == 0)
			return true;
	backend = config_setting_add(list, NULL, CONFIG_TYPE_GROUP);
	server = config_setting_add(
		config_setting_add(backend, "servers", CONFIG_TYPE_LIST), NULL, CONFIG_TYPE_GROUP);
	return add_string(backend, "name", name) && add_string(server, "name", PLACEHOLDER) &&
	       add_string(server, "address", "127.0.0.1:1");
}

static bool declare_all(config_setting_t *root, const config_setting_t *s, const char *key)
{
	const char *value = string_of(s);

	if (s && config_setting_name(s))
		key = config_setting_name(s);
	if (strncmp(value, CONFIG_DISCOVERED_PREFIX, strlen(CONFIG_DISCOVERED_PREFIX)) == 0 &&
		(strstr(key, "backend") || strcmp(key, "healthy_if") == 0) && config_name(value))
		return declare(root, value);
	for (unsigned i = 0; i < length_of(s); i++)
		if (!declare_all(root, config_setting_get_elem(s, i), key))
			return false;
	return true;
}

void config_declare_discovered(struct config_reader *r, config_setting_t *root)
{
	if (config_member(root, "discovery") &&
		!(declare_all(root, config_member(root, "listeners"), "") &&
			declare_all(root, config_member(root, "middleware"), "")))
		config_errors_out_of_memory(r->errors);
}

static struct config_backend *copy_backends(struct config *c, size_t more)
{
	struct config_backend *all = arena_array(c->arena, c->n_backends + more, sizeof(*all));

	for (size_t i = 0; i < c->n_backends; i++)
		all[i] = c->backends[i];
	c->backends = all;
	return all;
}

void discovered_clear_placeholders(struct config *c)
{
	struct config_backend *all = copy_backends(c, 0);

	for (size_t i = 0; i < c->n_backends; i++)
		if (all[i].n_servers == 1 && strcmp(all[i].servers[0].name, PLACEHOLDER) == 0)
			all[i].n_servers = 0;
}

/* --- discovered backends --- */

static bool has_duplicate_servers(struct adding *a, const struct config_backend *b)
{
	struct config_index names = {.arena = a->own.scratch};

	for (size_t i = 0; i < b->n_servers; i++)
		if (config_index_add(&names, 0, span_str(b->servers[i].name), i) != i)
			return true;
	return false;
}

/* A listener that forwards to itself would use up all connections. */
static void check_loop(struct adding *a, const config_setting_t *s, const struct config_backend *b)
{
	const struct config *c = a->own.config;

	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners; l++)
		for (size_t i = 0; i < b->n_servers; i++)
			if (config_listens_at(c, l, &b->servers[i].addr) &&
				config_is_entrypoint(c, l->name))
				config_error(&a->own, s,
					"skipped: a server of \"%s\" is listener \"%s\" itself",
					b->name, l->name);
}

static void add_backend(struct adding *a, const config_setting_t *s)
{
	struct config_backend b;
	int at;

	config_read_backend(&a->own, s, &b);
	if (a->trial.n_errors > 0)
		return;
	b.is_discovered = true;
	at = config_find_backend(&a->own, b.name);
	if ((at != CONFIG_NO_BACKEND && a->backends[at].n_servers > 0) ||
		has_duplicate_servers(a, &b))
		config_error(&a->own, s, "skipped: \"%s\" or one of its servers is listed twice",
			b.name);
	check_loop(a, s, &b);
	if (a->trial.n_errors == 0)
		a->backends[at != CONFIG_NO_BACKEND ? (size_t)at : a->own.config->n_backends++] = b;
}

/* Adds a backend without servers. a->backends must have room for it. */
static void add_empty(struct adding *a, const char *name)
{
	struct config *c = a->own.config;

	if (config_find_backend(&a->own, name) == CONFIG_NO_BACKEND &&
		c->n_backends < CONFIG_BACKENDS_MAX)
		a->backends[c->n_backends++] =
			(struct config_backend){.name = arena_strdup(c->arena, name),
				.health = {.type = "none", .path = "/"}};
}

static void add_restart_wait(struct adding *a, const config_setting_t *s)
{
	const char *name = string_of(config_member(s, "backend"));
	size_t before = a->own.config->n_backends;
	int ms, at;

	if (!config_name(name) || !text_starts(name, CONFIG_DISCOVERED_PREFIX) ||
		!config_setting_lookup_int(s, "ms", &ms) || ms <= 0 || ms > CONFIG_DAY_MS)
		return;
	add_empty(a, name);
	at = config_find_backend(&a->own, name);
	/* The file may have a backend of that name, which labels must not change. */
	if (at == CONFIG_NO_BACKEND ||
		(!a->backends[at].is_discovered &&
			(a->backends[at].n_servers > 0 || a->backends[at].members)))
		return;
	a->backends[at].restart_wait_ms = (uint64_t)ms;
	a->backends[at].queue = config_backend_defaults.queue;
	a->backends[at].is_discovered |= (size_t)at == before;
}

/* The backends of `empty_backends`, and the file's placeholders, do not have is_discovered. */
bool config_backend_is_only_awaited(const struct config_backend *b)
{
	return b->is_discovered && b->restart_wait_ms > 0 && b->n_servers == 0 &&
	       !b->is_unconfirmed;
}

bool discovered_has_room(struct adding *a, size_t n_backends)
{
	struct config *c = a->own.config;

	if (n_backends < CONFIG_BACKENDS_MAX)
		return true;
	c->discovery.limit = arena_printf(c->arena,
		"the file's sites and backends and the containers' services together reach the "
		"limit "
		"of %d backends, so further containers are not served",
		CONFIG_BACKENDS_MAX);
	return false;
}

void discovered_add_backends(struct adding *a)
{
	const config_setting_t *list = config_member(a->known, "backends");
	const config_setting_t *empty = config_member(a->known, "empty_backends");
	const config_setting_t *waits = config_member(a->known, "restart_waits");
	struct config *c = a->own.config;

	a->backends = copy_backends(c, length_of(list) + length_of(empty) + length_of(waits));
	for (unsigned i = 0; i < length_of(list) && discovered_has_room(a, c->n_backends + 1);
		i++) {
		const config_setting_t *s = config_setting_get_elem(list, i);

		if (discovered_begin(a, s))
			add_backend(a, s);
		discovered_end(a, s);
	}
	for (unsigned i = 0; i < length_of(empty); i++) {
		const char *name = string_of(config_setting_get_elem(empty, i));

		if (config_name(name) && strstr(name, CONFIG_DISCOVERED_PREFIX) == name)
			add_empty(a, name);
	}
	for (unsigned i = 0; i < length_of(waits); i++)
		add_restart_wait(a, config_setting_get_elem(waits, i));
}

int discovered_empty_backend(struct adding *a)
{
	static const char name[] = CONFIG_DISCOVERED_PREFIX ".closed";

	if (config_find_backend(&a->own, name) == CONFIG_NO_BACKEND) {
		a->backends = copy_backends(a->own.config, 1);
		add_empty(a, name);
	}
	return config_find_backend(&a->own, name);
}

void config_withhold_discovered(struct config *c)
{
	struct config_backend *all = (struct config_backend *)(uintptr_t)c->backends;

	for (size_t i = 0; i < c->n_backends; i++)
		if (all[i].is_discovered && !config_backend_is_only_awaited(&all[i])) {
			all[i].n_servers = 0;
			all[i].is_unconfirmed = c->discovery.is_unconfirmed = true;
		}
}
