#include "config-build.h"

#include "control/routing/discovery/containers.h"

#include "control/routing/discovery/chains.h"
#include "control/routing/discovery/containers_servers.h"
#include "control/routing/discovery/hints.h"
#include "control/routing/discovery/native_labels.h"
#include "control/routing/discovery/outages.h"
#include "control/routing/discovery/removed.h"
#include "control/routing/discovery/routers.h"
#include "control/routing/discovery/waits.h"
#include "traefik/default_rule.h"
#include "traefik/spelling.h"

#include <stdlib.h>
#include <string.h>

enum {
	CONTAINERS_MAX = 1024,
	LABELS_MAX = 512, /* per container */
	LABEL_BYTES_MAX = 128 << 10,
};

/* Returns the container's name, or its short ID if the name is not a valid server name. */
static const char *name_of(struct scan *r, const json_t *json)
{
	const char *name = json_string_value(json_array_get(json_object_get(json, "Names"), 0));
	const char *id = json_text_of(json, "Id");

	name = name && name[0] == '/' ? name + 1 : name;
	if (name && config_name(name))
		return arena_strdup(r->out->arena, name);
	id = arena_printf(r->out->arena, "%.*s", SCAN_SHORT_ID, id);
	return config_name(id) ? id : NULL;
}

static const char *why_not_ready(struct scan *r, const struct container *c)
{
	const char *code = strchr(json_text_of(c->json, "Status"), '(');

	if (c->state == CONTAINER_STARTING)
		return "its health check has not passed yet";
	if (c->state == CONTAINER_UNHEALTHY)
		return "its health check is failing";
	if (c->state == CONTAINER_ONE_OFF)
		return "it is a job from \"docker compose run\"";
	if (c->state == CONTAINER_STOPPED && code)
		return arena_printf(
			r->arena, "it exited with status %ld", strtol(code + 1, NULL, 10));
	return arena_printf(r->arena, "it is not running (%s)",
		scan_printable(r, json_text_of(c->json, "State")));
}

/* Names a service that no label names. Compose replicas get the same name. */
static const char *default_service(struct scan *r, const struct container *c)
{
	const char *service = scan_label(c, "com.docker.compose.service");
	const char *project = scan_label(c, "com.docker.compose.project");
	const char *name = service[0] && project[0]
				   ? arena_printf(r->out->arena, "%s-%s", service, project)
				   : c->name;

	if (config_name(name) && strlen(CONFIG_DISCOVERED_PREFIX) + strlen(name) <= CONFIG_NAME_MAX)
		return name;
	return arena_printf(r->out->arena, "%.*s", SCAN_SHORT_ID, c->id);
}

/* Returns whether the key starts like one for routing, but is none. It may be a misspelt restriction. */
static bool is_misspelt(const char *key)
{
	static const char *const kinds[] = {
		"routers", "services", "middlewares", "serverstransports"};
	const char *rest = traefik_below(key, "http");

	rest = rest ? rest : traefik_below(key, "tcp");
	for (size_t i = 0; rest && i < sizeof(kinds) / sizeof(kinds[0]); i++)
		if (traefik_below(rest, kinds[i]))
			return !strchr(traefik_below(rest, kinds[i]), '.');
	return rest != NULL;
}

static size_t size_of(const char *label, const json_t *value)
{
	return strlen(label) + json_string_length(value);
}

static bool is_oversized(const struct container *c)
{
	size_t bytes = 0;
	const char *label;
	json_t *value;

	json_object_foreach(c->labels, label, value)
	{
		bytes += size_of(label, value);
	}
	return json_object_size(c->labels) > LABELS_MAX || bytes > LABEL_BYTES_MAX;
}

static bool selects_requests(const char *key)
{
	const char *last = strrchr(key, '.');

	return last && strcasestr(key, ".routers.") &&
	       (strcasecmp(last, ".rule") == 0 || strcasecmp(last, ".entrypoints") == 0 ||
		       strcasecmp(last, ".priority") == 0 || strcasestr(key, ".tls"));
}

static void read_labels(struct scan *r, struct container *c)
{
	bool has_stream = false, oversized = is_oversized(c);
	size_t bytes = 0;
	const char *label;
	json_t *value;

	c->pairs = arena_array(
		r->arena, oversized ? LABELS_MAX : json_object_size(c->labels), sizeof(*c->pairs));
	json_object_foreach(c->labels, label, value)
	{
		const char *key = traefik_below(label, "traefik");

		if (!key || !json_is_string(value) || strcasecmp(key, "enable") == 0 ||
			strcasecmp(key, "docker.network") == 0)
			continue;
		/* If a container has too many labels, read only those that select the routes to close. */
		if (oversized && (!selects_requests(key) || c->n_pairs == LABELS_MAX ||
					 bytes + size_of(label, value) > LABEL_BYTES_MAX))
			continue;
		bytes += size_of(label, value);
		c->pairs[c->n_pairs++] =
			(struct traefik_pair){.key = key, .value = json_string_value(value)};
		c->has_http |= traefik_below(key, "http") != NULL;
		has_stream |= traefik_below(key, "tcp") || traefik_below(key, "udp");
		if (is_misspelt(key)) {
			scan_note_label(r, c, "labels", span_str(label),
				"a supported label (check the spelling)");
			c->why = r->last_note;
		}
	}
	c->has_http |= !has_stream;
	c->service = default_service(r, c);
	c->normal = traefik_normalize(r->arena, c->service);
	if (oversized ||
		container_service_names(r, c, false).n + container_service_names(r, c, true).n >
			CONTAINER_SERVERS_MAX / SCAN_SHARE) {
		scan_note(r, c, "more than %d labels, %d KiB of labels or %d services", LABELS_MAX,
			LABEL_BYTES_MAX >> 10, CONTAINER_SERVERS_MAX / SCAN_SHARE);
		c->why = r->last_note;
	}
}

static void note_unapplied(struct scan *r, const struct container *c)
{
	for (const struct traefik_pair *p = c->pairs; p < c->pairs + c->n_pairs; p++) {
		const char *why = p->note;

		/* An unread label below http or tcp belongs to something with an error of its own. */
		if (!p->used && !traefik_below(p->key, "http") && !traefik_below(p->key, "tcp"))
			why = traefik_why_unread(p->key);
		if (!p->used || why)
			scan_note(r, c, "traefik.%s: not applied%s%s", scan_printable(r, p->key),
				why ? ": " : "", why ? why : "");
	}
}

static void add_if_enabled(struct scan *r, struct container c)
{
	const json_t *signal = json_object_get(c.json, "StopSignal");

	if (!scan_is_enabled(&c, &r->out->settings)) {
		hints_note_not_enabled(r, &c);
		return;
	}
	c.is_quiet = container_is_idle(&c);
	r->out->n_active += !c.is_quiet;
	read_labels(r, &c);
	native_labels_read(r, &c);
	if (c.restart_wait_ms > 0 && !c.why)
		c.awaited = container_service_names(r, &c, false);
	outages_describe(r, &c);
	if (json_is_string(signal))
		c.stop_signal = arena_strdup(r->arena, json_string_value(signal));
	c.lacks_auto_remove =
		json_is_false(json_object_get(json_object_get(c.json, "HostConfig"), "AutoRemove"));
	if (!container_is_ready(&c)) {
		c.why_not_ready = why_not_ready(r, &c);
		scan_note(r, &c, "not served yet: %s", c.why_not_ready);
		c.is_quiet = true;
	}
	r->n += container_is_ready(&c);
	r->all[r->out->n++] = c;
}

static void add_listed(struct scan *r)
{
	const struct container *first = NULL;
	size_t n_skipped = 0;

	for (const struct container *c = r->listed; c < r->listed + r->n_listed; c++) {
		if (r->n < CONTAINERS_MAX || !container_is_ready(c) ||
			!scan_is_enabled(c, &r->out->settings))
			add_if_enabled(r, *c);
		else if (n_skipped++ == 0)
			first = c;
	}
	if (!first)
		return;
	scan_note(r, first,
		"%zu running containers are enabled, but the limit is %d; this one and those after "
		"it in the alphabet are not served",
		CONTAINERS_MAX + n_skipped, CONTAINERS_MAX);
	scan_mark_limit(r, first);
}

/* Identifies a Compose service, or else the container. An image that Compose has built passes the first two
 * labels on to unrelated containers. */
static struct span lineage_of(struct scan *r, const struct container *c)
{
	if (!scan_label(c, "com.docker.compose.container-number")[0])
		return span_str(c->name);
	return span_str(arena_printf(r->arena, "%s/%s", scan_label(c, "com.docker.compose.project"),
		scan_label(c, "com.docker.compose.service")));
}

/* A ready container has the current labels of its service, so those of its predecessors no longer count. */
static void mark_outdated(struct scan *r)
{
	struct config_index ready = {.arena = r->arena};

	for (const struct container *c = r->all; c < r->all + r->out->n; c++)
		if (container_is_ready(c)) {
			config_index_add(&ready, 0, span_str(c->name), 0);
			config_index_add(&ready, 0, lineage_of(r, c), 0);
		}
	for (struct container *c = r->all; c < r->all + r->out->n; c++) {
		c->is_outdated |=
			!container_is_ready(c) &&
			config_index_find(&ready, 0, lineage_of(r, c)) != CONFIG_INDEX_NONE;
		if (c->is_outdated)
			c->until = r->now;
		removed_remember(r->out->saved, c);
		r->n_routed += !c->is_outdated;
	}
}

static int by_name(const void *a, const void *b)
{
	const struct container *x = a, *y = b;
	int order = strcmp(x->name, y->name);

	return order ? order : strcmp(x->id, y->id);
}

static int by_use(const void *a, const void *b)
{
	const struct container *x = a, *y = b;
	int order = x->is_outdated - container_is_ready(x) - y->is_outdated + container_is_ready(y);

	return order ? order : by_name(a, b);
}

/* Sorts by name, so that the result does not depend on Docker's order. */
static void collect(struct scan *r, const json_t *list)
{
	struct containers *out = r->out;

	r->listed = arena_array(r->arena, json_array_size(list), sizeof(*r->listed));
	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *json = json_array_get(list, i);
		struct container c = {.state = scan_state(json),
			.until = {(uint64_t)json_integer_value(json_object_get(json, "until_us"))},
			.id = arena_strdup(r->arena, json_text_of(json, "Id")),
			.name = name_of(r, json),
			.is_resumed = scan_is_resumed(json),
			.json = json,
			.labels = json_object_get(json, "Labels")};

		c.is_outdated = c.state == CONTAINER_REMOVED && mono_reached(r->now, c.until);
		if (c.name && strcmp(json_text_of(json, "State"), "removing") != 0)
			r->listed[r->n_listed++] = c;
	}
	qsort(r->listed, r->n_listed, sizeof(*r->listed), by_name);
	r->all = out->all = arena_array(r->arena, r->n_listed, sizeof(*r->all));
	add_listed(r);
	mark_outdated(r);
	qsort(out->all, out->n, sizeof(*out->all), by_use);
	for (size_t i = 0; i < out->n; i++)
		config_index_add(&out->by_id, 0, span_str(out->all[i].id), i);
}

static int by_backend(const void *a, const void *b)
{
	const struct containers_server *x = a, *y = b;
	int order = strcmp(x->backend->name, y->backend->name);

	return order ? order : strcmp(x->container->name, y->container->name);
}

static void scan_all(void *arg)
{
	struct scan *r = arg;
	struct containers *out = r->out;
	struct arena *a = out->arena;

	r->arena = out->by_id.arena = a;
	out->servers = arena_array(a, CONTAINER_SERVERS_MAX, sizeof(*out->servers));
	collect(r, r->list);
	container_servers_read(r);
	waits_read(r);
	chains_read(r);
	routers_read(r);
	for (size_t i = 0; i < r->n; i++)
		if (!is_oversized(&r->all[i]))
			note_unapplied(r, &r->all[i]);
	if (r->n_dropped_notes > 0)
		traefik_append(a, &out->notes,
			arena_printf(a, "%u more are not shown", r->n_dropped_notes));
	qsort(out->servers, out->n_servers, sizeof(*out->servers), by_backend);
}

struct containers *containers_read(
	const json_t *list, const struct config_docker *settings, const char *host, struct mono now)
{
	struct containers *out = json_is_array(list) ? calloc(1, sizeof(*out)) : NULL;
	struct scan r = {.out = out, .list = list, .now = now, .host = host};

	if (!out)
		return NULL;
	out->settings = *settings;
	out->saved = json_object();
	out->empty_backends = json_object();
	out->arena = arena_try_new();
	if (out->saved && out->empty_backends && out->arena &&
		arena_try(out->arena, scan_all, &r) && containers_write(out))
		return out;
	containers_free(out);
	return NULL;
}

struct container *containers_find(const struct containers *c, const char *id)
{
	size_t at = c ? config_index_find(&c->by_id, 0, span_str(id)) : CONFIG_INDEX_NONE;

	return at == CONFIG_INDEX_NONE ? NULL : &c->all[at];
}

struct containers_wait *containers_find_wait(const struct containers *c, const char *backend)
{
	for (size_t i = 0; c && i < c->n_waits; i++)
		if (text_eq(c->waits[i].backend, backend))
			return &c->waits[i];
	return NULL;
}

bool containers_list_has(struct traefik_list list, const char *text)
{
	for (size_t i = 0; i < list.n; i++)
		if (text_eq(list.items[i], text))
			return true;
	return false;
}

bool containers_has_server(const struct containers *c, const char *backend)
{
	for (size_t i = 0; i < c->n_servers; i++)
		if (!c->servers[i].disabled && text_eq(c->servers[i].backend->name, backend))
			return true;
	return false;
}

void containers_free(struct containers *c)
{
	if (!c)
		return;
	free(c->text);
	json_decref(c->saved);
	json_decref(c->empty_backends);
	arena_free(c->arena);
	free(c);
}
