#include "control/routing/discovery/scan.h"

#include "control/routing/discovery/ports.h"
#include "textbuf/textbuf.h"
#include "traefik/default_rule.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

enum { QUOTED_MAX = 100, ENTRY_OVERHEAD = 320 };

void scan_note(struct scan *r, const struct container *c, const char *fmt, ...)
{
	struct containers *out = r->out;
	char text[1024];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	r->last_note = arena_printf(out->arena, "%s: %s", c->name, text);
	if (c->is_quiet)
		return;
	if (out->notes.n == SCAN_NOTES_MAX) {
		r->n_dropped_notes++;
		return;
	}
	traefik_append(out->arena, &out->noted_containers, c->name);
	traefik_append(out->arena, &out->notes, r->last_note);
}

void scan_mark_limit(struct scan *r, const struct container *c)
{
	if (!r->out->limit && container_is_ready(c))
		r->out->limit = r->last_note;
}

void scan_note_label(struct scan *r, const struct container *c, const char *name, struct span found,
	const char *expected)
{
	struct textbuf quoted = {0};

	textbuf_log_quoted(&quoted, span_of(found.p, found.n < QUOTED_MAX ? found.n : QUOTED_MAX));
	scan_note(r, c, "%s: found %.*s; expected %s", name, (int)quoted.len, quoted.buf, expected);
	textbuf_release(&quoted);
}

/* --- labels --- */

bool scan_is_running(const json_t *json)
{
	return strcmp(json_text_of(json, "State"), "running") == 0;
}

/* A list may have the streak without the limit, which is at least 1. */
bool scan_is_resumed(const json_t *json)
{
	const json_t *health = json_object_get(json, "Health");
	const json_t *streak = json_object_get(health, "FailingStreak");

	return json_object_get(json, SCAN_WAS_PAUSED) && scan_is_running(json) &&
	       text_eq(json_text_of(health, "Status"), "unhealthy") && streak &&
	       json_integer_value(streak) <
		       MAX(json_integer_value(json_object_get(health, "Retries")), 1);
}

/* Like Traefik, waits for Docker's health check. Older lists have its result only in the status. */
enum container_state scan_state(const json_t *json)
{
	static const char *const stopped[] = {
		"exited", "created", "dead", "stopped", "initialized" /* Podman */};
	const char *state = json_text_of(json, "State");
	const char *health = json_text_of(json_object_get(json, "Health"), "Status");

	if (text_eq(state, "removed"))
		return CONTAINER_REMOVED;
	for (size_t i = 0; i < sizeof(stopped) / sizeof(stopped[0]); i++)
		if (text_eq(state, stopped[i]))
			return CONTAINER_STOPPED;
	if (scan_is_true(
		    json_text_of(json_object_get(json, "Labels"), "com.docker.compose.oneoff")) &&
		!ports_find_published(json, 0, &(struct addr){0}))
		return CONTAINER_ONE_OFF;
	if (!scan_is_running(json))
		return text_eq(state, "restarting") ? CONTAINER_RESTARTING : CONTAINER_PAUSED;
	if (scan_is_resumed(json))
		return CONTAINER_SERVING;
	health = health[0] ? health : json_text_of(json, "Status");
	if (strstr(health, "starting"))
		return CONTAINER_STARTING;
	return strstr(health, "unhealthy") ? CONTAINER_UNHEALTHY : CONTAINER_SERVING;
}

json_t *scan_networks(const json_t *json)
{
	return json_object_get(json_object_get(json, "NetworkSettings"), "Networks");
}

const char *scan_label(const struct container *c, const char *name)
{
	for (void *it = json_object_iter(c->labels); it; it = json_object_iter_next(c->labels, it))
		if (strcasecmp(json_object_iter_key(it), name) == 0)
			return json_text_of(c->labels, json_object_iter_key(it));
	return "";
}

bool scan_is_enabled(const struct container *c, const struct config_docker *settings)
{
	const char *enable = scan_label(c, "traefik.enable");

	return enable[0] ? scan_is_true(enable) : settings->exposed_by_default;
}

static const char *label_of(const void *container, const char *key)
{
	return scan_label(container, key);
}

const char *scan_default_rule(struct scan *r, const struct container *c)
{
	const char *rule = traefik_default_rule(r->arena, r->out->settings.default_rule,
		&(struct traefik_container){c->normal, c->name, label_of, c});

	return rule ? rule : "";
}

bool scan_is_rule(const char *label)
{
	const char *name = traefik_below(label, "traefik.http.routers");

	return name && strchr(name, '.') && strcasecmp(strchr(name, '.'), ".rule") == 0;
}

struct traefik_list scan_names(struct scan *r, const struct container *c, const char *prefix)
{
	struct traefik_list names = {0};

	for (size_t i = 0; i < c->n_pairs; i++) {
		const char *rest = traefik_below(c->pairs[i].key, prefix);
		bool is_new = rest && strchr(rest, '.');

		for (size_t k = 0; is_new && k < names.n; k++)
			is_new = !traefik_below(rest, names.items[k]);
		if (is_new)
			traefik_append(r->arena, &names,
				arena_printf(r->arena, "%.*s", (int)strcspn(rest, "."), rest));
	}
	return names;
}

struct traefik_object scan_object(
	struct scan *r, const struct container *c, const char *prefix, const char *name)
{
	return (struct traefik_object){.arena = r->arena,
		.pairs = c->pairs,
		.n = c->n_pairs,
		.prefix = arena_printf(r->arena, "%s.%s", prefix, name)};
}

const char *scan_why(struct scan *r, const struct container *c, const struct traefik_object *o)
{
	if (!o->why)
		return NULL;
	scan_note(r, c, "traefik.%s", o->why);
	return r->last_note;
}

const char *scan_name_in(struct scan *r, const char *reference, const char *provider)
{
	int n = (int)strcspn(reference, "@");

	if (strcmp(reference[n] ? reference + n + 1 : "docker", provider) != 0)
		return NULL;
	return arena_printf(r->arena, "%.*s", n, reference);
}

const char *scan_printable(struct scan *r, const char *text)
{
	const char *quoted = traefik_quote(r->arena, arena_printf(r->arena, "%.200s", text));

	return arena_printf(r->arena, "%.*s", (int)strlen(quoted) - 2, quoted + 1);
}

bool scan_reserve(struct scan *r, size_t size)
{
	size += ENTRY_OVERHEAD;
	if (r->text_size + size > CONFIG_TEXT_MAX - ENTRY_OVERHEAD)
		return false;
	r->text_size += size;
	return true;
}

bool scan_is_true(const char *text)
{
	return strcasecmp(text, "true") == 0 || strcasecmp(text, "t") == 0 ||
	       strcmp(text, "1") == 0;
}
