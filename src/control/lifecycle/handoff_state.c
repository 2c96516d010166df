#include "config-build.h"

#include "control/lifecycle/handoff_state.h"

#include "control/backends/servers/restart.h"
#include "control/backends/servers/servers.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/stats/history.h"
#include "control/monitoring/stats/sampler.h"

#include <jansson.h>
#include <sodium.h>
#include <stddef.h>
#include <string.h>

/* Counters are sent as arrays in struct order, followed by the `clear counters all` baselines,
 * so /metrics stays monotonic. New counters must be appended to their struct, because versions
 * share the start of each array. */
enum {
	LISTENER_COUNTERS = sizeof(struct counters_listener) / sizeof(counter_t),
	BACKEND_COUNTERS = sizeof(struct counters_backend) / sizeof(counter_t),
	SERVER_COUNTERS = sizeof(struct counters_server) / sizeof(counter_t),
};

/* --- out --- */

typedef uint64_t sum_fn(const struct workers *w, unsigned i, size_t offset);

static uint64_t sum_server(const struct workers *w, unsigned id, size_t offset)
{
	/* a time and no count */
	if (offset == offsetof(struct counters_server, last_session_s))
		return workers_last_session_s(w, id);
	return workers_sum_server(w, id, offset);
}

static void add_all(json_t *to, const void *counters, unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		json_array_append_new(
			to, json_integer((json_int_t)counter_at(counters, i * sizeof(counter_t))));
}

static json_t *counters(
	const struct handoff_deps *deps, sum_fn *sum, unsigned i, const void *cleared, unsigned n)
{
	json_t *a = json_array();

	for (unsigned k = 0; k < n; k++)
		json_array_append_new(
			a, json_integer((json_int_t)sum(deps->workers, i, k * sizeof(counter_t))));
	add_all(a, cleared, n);
	return a;
}

static json_t *counters_left(const struct handoff_deps *deps, unsigned backend)
{
	json_t *a = json_array();

	add_all(a, sampler_deleted(deps->sampler, backend), SERVER_COUNTERS);
	return a;
}

static json_t *server_text(const struct handoff_deps *deps, const struct server *s)
{
	const struct check_result *r = &s->last_check;
	json_t *by_status = json_array();

	for (unsigned i = 0; i < CHECK_STATUSES; i++)
		json_array_append_new(by_status, json_integer((json_int_t)s->checks_by_status[i]));
	return json_pack(
		"{s:s,s:s,s:i,s:i,s:i,s:b,s:b,s:i,s:i,s:I,s:s,s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:I,"
		"s:I,s:I,s:i,s:b,s:b,s:o,s:o}",
		"backend", s->backend->conf->name, "server", s->name, "score", s->health.score,
		"rise", s->health.rise, "fall", s->health.fall, "checked", s->checks_enabled,
		"judged", s->has_result, "status", (int)r->status, "code", r->code, "duration_us",
		(json_int_t)r->duration_us, "detail", r->detail, "check_at",
		(json_int_t)s->last_check_at.us, "check_wall_us", (json_int_t)s->last_check_wall_us,
		"change", (json_int_t)s->last_change.us, "change_wall_us",
		(json_int_t)s->last_change_wall_us, "up_since", (json_int_t)s->up_since.us,
		"down_since", (json_int_t)s->down_since.us, "down_total_us",
		(json_int_t)s->down_total_us, "checks_failed", (json_int_t)s->checks_failed,
		"checks_passed", (json_int_t)s->checks_passed, "times_down",
		(json_int_t)s->times_down, "passed_at", (json_int_t)s->passed_at.us, "hint",
		(int)r->hint, "detail_is_cause", r->detail_is_cause, "unresolved", s->unresolved,
		"by_status", by_status, "counters",
		counters(deps, sum_server, s->id, &sampler_cleared(deps->sampler)->servers[s->id],
			SERVER_COUNTERS));
}

/* Returns NULL without restart_wait. "awaited" maps the servers' names to whether they may be busy. */
static json_t *restart_json(const struct backend *b)
{
	const struct backend_restart *r = &b->restart;
	json_t *awaited;

	if (!backend_has_restart_wait(b))
		return NULL;
	awaited = json_object();
	for (size_t i = 0; i < b->n_servers; i++)
		if (server_is_awaited(b->servers[i]))
			json_object_set_new(awaited, b->servers[i]->name,
				json_boolean(b->servers[i]->presence == PRESENCE_MAY_BE_BUSY));
	return json_pack("{s:b,s:I,s:I,s:I,s:I,s:I,s:o}", "ready", r->state == RESTART_NONE,
		"since", (json_int_t)r->since.us, "ready_since", (json_int_t)r->ready_since.us,
		"unready_since", (json_int_t)r->unready_since.us, "unready_us",
		(json_int_t)r->unready_us, "responses", (json_int_t)r->responses, "awaited",
		awaited);
}

static json_t *downtime(const struct backend *b)
{
	return json_pack("{s:I,s:I,s:I,s:I,s:o*}", "change", (json_int_t)b->last_change.us,
		"down_since", (json_int_t)b->down_since.us, "down_total_us",
		(json_int_t)b->down_total_us, "times_down", (json_int_t)b->times_down, "restart",
		restart_json(b));
}

/* Process-wide end causes, keyed by name because their order may change. */
static json_t *ended(const struct handoff_deps *deps, size_t offset)
{
	json_t *o = json_object();

	for (unsigned i = 0; i < END_REASONS; i++)
		json_object_set_new(o, end_reasons[i].name,
			json_integer((json_int_t)workers_sum(
				deps->workers, offset + i * sizeof(counter_t))));
	return o;
}

void handoff_save_secret(json_t *state, const char *name, const uint8_t *secret)
{
	char hex[2 * HANDOFF_SECRET_BYTES + 1];

	if (secret)
		json_object_set_new(json_object_get(state, "secrets"), name,
			json_string(
				sodium_bin2hex(hex, sizeof(hex), secret, HANDOFF_SECRET_BYTES)));
	sodium_memzero(hex, sizeof(hex));
}

void handoff_save(const struct handoff_deps *deps, json_t *state)
{
	json_t *servers = json_array(), *backends = json_object(), *left = json_object(),
	       *downtimes = json_object(), *listeners = json_object();
	const struct counters *cleared = sampler_cleared(deps->sampler);

	for (size_t i = 0; i < servers_backends(deps->servers); i++) {
		const struct backend *b = servers_backend(deps->servers, i);

		json_object_set_new(backends, b->conf->name,
			counters(deps, workers_sum_backend, (unsigned)i,
				&cleared->backends[b->slot], BACKEND_COUNTERS));
		json_object_set_new(left, b->conf->name, counters_left(deps, (unsigned)i));
		json_object_set_new(downtimes, b->conf->name, downtime(b));
		for (size_t k = 0; k < b->n_servers; k++)
			json_array_append_new(servers, server_text(deps, b->servers[k]));
	}
	for (unsigned i = 0; i < deps->process->config->n_listeners; i++)
		json_object_set_new(listeners, deps->process->config->listeners[i].name,
			counters(deps, workers_sum_listener, i,
				&cleared->listeners[deps->process->generation->listener_slots[i]],
				LISTENER_COUNTERS));
	json_object_set_new(state, "servers", servers);
	json_object_set_new(state, "backends", backends);
	json_object_set_new(state, "downtimes", downtimes);
	json_object_set_new(state, "left", left);
	json_object_set_new(state, "listeners", listeners);
	json_object_set_new(state, "ended", ended(deps, offsetof(struct counters, ended)));
	json_object_set_new(
		state, "requests_ended", ended(deps, offsetof(struct counters, requests_ended)));
	json_object_set_new(state, "secrets", json_object());
	json_object_set_new(state, "limits", handoff_save_limits(deps));
	json_object_set_new(state, "history", history_json(sampler_history(deps->sampler)));
}

/* --- in --- */

bool handoff_secret(const json_t *saved, const char *name, uint8_t ret[HANDOFF_SECRET_BYTES])
{
	const char *hex =
		json_string_value(json_object_get(json_object_get(saved, "secrets"), name));
	size_t n = 0;

	return hex &&
	       sodium_hex2bin(ret, HANDOFF_SECRET_BYTES, hex, strlen(hex), NULL, &n, NULL) == 0 &&
	       n == HANDOFF_SECRET_BYTES;
}

static void add_from(const json_t *a, unsigned from, counter_t *to, unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		atomic_store_explicit(&to[i],
			(uint64_t)json_integer_value(json_array_get(a, from + i)),
			memory_order_relaxed);
}

/* Balances the open and close counters, because this process has no connections yet. */
static void load_counters(counter_t *to, counter_t *cleared, const json_t *a, unsigned n)
{
	unsigned sent = (unsigned)(json_array_size(a) / 2);

	if (sent < n)
		n = sent;
	add_from(a, 0, to, n);
	add_from(a, sent, cleared, n);
}

static void load_left(struct counters_server *to, const json_t *a)
{
	add_from(a, 0, &to->opened, SERVER_COUNTERS);
}

static void even(counter_t *up, const counter_t *down)
{
	atomic_store_explicit(up, counter_get(down), memory_order_relaxed);
}

static uint64_t number(const json_t *o, const char *name)
{
	return (uint64_t)json_integer_value(json_object_get(o, name));
}

static void load_check(struct server *s, const json_t *o)
{
	const char *detail = json_string_value(json_object_get(o, "detail"));
	const json_t *by_status = json_object_get(o, "by_status");
	uint64_t status = number(o, "status");

	if (status >= CHECK_STATUSES)
		return;
	s->last_check = (struct check_result){.status = (enum check_status)status,
		.detail_is_cause = json_is_true(json_object_get(o, "detail_is_cause")),
		.code = (int)number(o, "code"),
		.duration_us = number(o, "duration_us")};
	if (detail)
		snprintf(s->last_check.detail, sizeof(s->last_check.detail), "%s", detail);
	if (number(o, "hint") < CHECK_HINTS)
		s->last_check.hint = (enum check_hint)number(o, "hint");
	s->last_check_at.us = number(o, "check_at");
	s->last_check_wall_us = number(o, "check_wall_us");
	for (unsigned i = 0; i < CHECK_STATUSES; i++)
		s->checks_by_status[i] = (uint64_t)json_integer_value(json_array_get(by_status, i));
}

/* As on reload, a state found with other health settings holds until checks change it. */
static void load_health(struct health *h, const json_t *o)
{
	struct health before = {
		(int)number(o, "score"), (int)number(o, "rise"), (int)number(o, "fall")};

	if (before.rise == h->rise && before.fall == h->fall) {
		if (before.score >= 0 && before.score < h->rise + h->fall)
			h->score = before.score;
	} else {
		health_force(h, health_is_up(&before));
	}
}

static struct server *find_server(const struct handoff_deps *deps, const json_t *o)
{
	const char *backend = json_string_value(json_object_get(o, "backend"));
	const char *name = json_string_value(json_object_get(o, "server"));
	struct backend *b = backend ? servers_find_backend(deps->servers, backend) : NULL;

	return b && name ? servers_find(b, name) : NULL;
}

static void load_server(const struct handoff_deps *deps, const json_t *o)
{
	struct server *s = find_server(deps, o);

	if (!s)
		return;
	s->passed_at.us = number(o, "passed_at");
	if (s->unresolved || json_is_true(json_object_get(o, "unresolved")))
		return;
	s->backend->is_stale = true;
	load_health(&s->health, o);
	s->has_result = json_is_true(json_object_get(o, "judged"));
	load_check(s, o);
	s->runs_since_pass = s->passed_at.us && !check_failed_to_connect(s->last_check.status);
	s->last_change.us = number(o, "change");
	s->last_change_wall_us = number(o, "change_wall_us");
	s->up_since.us = number(o, "up_since");
	s->down_since.us = number(o, "down_since");
	s->down_total_us = number(o, "down_total_us");
	s->checks_failed = number(o, "checks_failed");
	s->checks_passed = number(o, "checks_passed");
	s->times_down = number(o, "times_down");
	if (json_is_true(json_object_get(o, "checked")) && !s->checks_enabled && !server_is_up(s))
		servers_force_health(deps->servers, s, true, "by the configuration file");
}

static void count_server(const struct handoff_deps *deps, const json_t *o)
{
	struct server *s = find_server(deps, o);
	struct counters_server *t;

	if (!s)
		return;
	t = &deps->workers->inherited->servers[s->id];
	load_counters(&t->opened, &sampler_cleared(deps->sampler)->servers[s->id].opened,
		json_object_get(o, "counters"), SERVER_COUNTERS);
	even(&t->closed, &t->opened);
}

static void load_restart(struct backend *b, const json_t *o)
{
	if (!o || !backend_has_restart_wait(b))
		return;
	b->is_stale = true;
	b->restart = (struct backend_restart){
		.state = json_is_true(json_object_get(o, "ready")) ? RESTART_NONE : RESTART_WAITING,
		.since = {number(o, "since")},
		.ready_since = {number(o, "ready_since")},
		.unready_since = {number(o, "unready_since")},
		.unready_us = number(o, "unready_us"),
		.responses = number(o, "responses"),
	};
	for (size_t i = 0; i < b->n_servers; i++) {
		struct server *s = b->servers[i];
		const json_t *awaited = json_object_get(json_object_get(o, "awaited"), s->name);

		if (!awaited)
			s->presence = PRESENCE_HERE;
		else
			s->presence = json_is_true(awaited) ? PRESENCE_MAY_BE_BUSY : PRESENCE_GONE;
	}
}

/* `o` is NULL for a backend that the old process did not have. */
static void load_downtime(struct backend *b, const json_t *o)
{
	if (!o)
		return;
	b->last_change.us = number(o, "change");
	b->down_since.us = number(o, "down_since");
	b->down_total_us = number(o, "down_total_us");
	b->times_down = number(o, "times_down");
	load_restart(b, json_object_get(o, "restart"));
}

static void count_backend(
	const struct handoff_deps *deps, const struct backend *b, const json_t *all)
{
	struct counters_backend *t = &deps->workers->inherited->backends[b->slot];
	const char *name = b->conf->name;

	load_counters(&t->opened, &sampler_cleared(deps->sampler)->backends[b->slot].opened,
		json_object_get(json_object_get(all, "backends"), name), BACKEND_COUNTERS);
	even(&t->closed, &t->opened);
	even(&t->queued_now_down, &t->queued_now_up);
	load_left(sampler_deleted(deps->sampler, b->index),
		json_object_get(json_object_get(all, "left"), name));
}

static void load_ended(counter_t *to, const json_t *o)
{
	for (unsigned i = 0; i < END_REASONS; i++)
		atomic_store_explicit(&to[i], number(o, end_reasons[i].name), memory_order_relaxed);
}

static void count_listener(const struct handoff_deps *deps, unsigned i, const json_t *listeners)
{
	uint32_t slot = deps->process->generation->listener_slots[i];
	struct counters_listener *t = &deps->workers->inherited->listeners[slot];

	load_counters(&t->accepted, &sampler_cleared(deps->sampler)->listeners[slot].accepted,
		json_object_get(listeners, deps->process->config->listeners[i].name),
		LISTENER_COUNTERS);
	even(&t->closed, &t->opened);
}

static void count_all(const struct handoff_deps *deps, const json_t *all)
{
	const json_t *servers = json_object_get(all, "servers");
	const struct counters *shape = deps->workers->handles[0].counters;

	if (!deps->workers->inherited)
		deps->workers->inherited =
			counters_new(shape->n_listeners, shape->n_backends, shape->max_servers);
	if (!deps->workers->inherited)
		return;
	for (size_t i = 0; i < json_array_size(servers); i++)
		count_server(deps, json_array_get(servers, i));
	for (size_t i = 0; i < servers_backends(deps->servers); i++)
		count_backend(deps, servers_backend(deps->servers, i), all);
	for (unsigned i = 0; i < deps->process->config->n_listeners; i++)
		count_listener(deps, i, json_object_get(all, "listeners"));
	load_ended(deps->workers->inherited->ended, json_object_get(all, "ended"));
	load_ended(
		deps->workers->inherited->requests_ended, json_object_get(all, "requests_ended"));
	sampler_rebase(deps->sampler);
}

void handoff_restore(const struct handoff_deps *deps)
{
	const json_t *all = deps->saved, *listed = json_object_get(all, "servers"),
		     *downtimes = json_object_get(all, "downtimes");

	servers_begin_batch(deps->servers);
	for (size_t i = 0; i < json_array_size(listed); i++)
		load_server(deps, json_array_get(listed, i));
	for (size_t i = 0; i < servers_backends(deps->servers); i++) {
		struct backend *b = servers_backend(deps->servers, i);

		load_downtime(b, json_object_get(downtimes, b->conf->name));
	}
	servers_end_batch(deps->servers);
	history_restore(sampler_history(deps->sampler), json_object_get(all, "history"));
	count_all(deps, all);
	handoff_restore_hash_key(deps->load, json_object_get(all, "limits"));
	handoff_restore_limits(deps, json_object_get(all, "limits"));
}

void handoff_update_counters(const struct handoff_deps *deps)
{
	if (deps->saved)
		count_all(deps, deps->saved);
	handoff_restore_limits(deps, json_object_get(deps->saved, "limits"));
}
