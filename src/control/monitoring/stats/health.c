/* `show health` and `show events` as JSON. */
#include "config-build.h"

#include "control/backends/health/shared_health.h"
#include "control/core/json.h"
#include "control/core/subsystems.h"
#include "control/monitoring/stats/outlier_report.h"
#include "control/monitoring/stats/sampler.h"
#include "control/monitoring/stats/status.h"

#include <string.h>

static const char *const admin_names[] = {
	[SERVER_READY] = "ready", [SERVER_DRAIN] = "drain", [SERVER_MAINT] = "maint"};

static const char *health_name(const struct server *s)
{
	return server_is_up(s) ? "UP" : "DOWN";
}

const char *last_check_text(const struct server *s, char buf[CHECK_CAUSE_MAX])
{
	return s->checks_enabled ? check_cause(&s->last_check, buf) : "not checked";
}

const char *health_state_name(enum health_view state)
{
	static const char *const text[] = {
		[HEALTH_UNKNOWN] = "UNKNOWN", [HEALTH_UP] = "UP", [HEALTH_DOWN] = "DOWN"};

	return text[state];
}

const char *health_observation_text(const struct health_observation *v, char buf[CHECK_CAUSE_MAX])
{
	struct check_result r = {.status = v->status, .code = v->code};

	return check_cause(&r, buf);
}

const char *cluster_health_name(const struct shared_health *h, const struct server *s)
{
	struct health_views v = shared_health_count(h, s);
	enum health_view verdict = health_cluster(&v);

	return verdict == HEALTH_UNKNOWN || shared_health_home(h, s) ? health_name(s)
								     : health_state_name(verdict);
}

/* The local result has more detail than peers get, and has a state before the first check. */
static json_t *observation_json(
	const struct server *s, const struct health_observation *v, bool own)
{
	char text[CHECK_CAUSE_MAX];

	return json_pack("{s:s,s:s,s:o,s:s,s:o}", "node", v->node, "state",
		own ? health_name(s) : health_state_name(v->fresh ? v->state : HEALTH_UNKNOWN),
		"checked", json_time(v->checked_wall_us), "status",
		s->checks_enabled ? check_statuses[v->status].haproxy : "", "last",
		json_escaped(own ? last_check_text(s, text) : health_observation_text(v, text)));
}

static json_t *observations_json(const struct shared_health *h, const struct server *s)
{
	struct health_observation observations[HEALTH_OBSERVATIONS_MAX];
	size_t n = shared_health_observations(h, s, observations);
	json_t *array = json_array();

	for (size_t i = 0; array && i < n; i++)
		if (json_array_append_new(array, observation_json(s, &observations[i], i == 0)) <
			0) {
			json_decref(array);
			array = NULL;
		}
	return array;
}

json_t *server_health_json(const struct subsystems *deps, const struct server *s)
{
	const struct shared_health *h = deps->shared_health;
	uint64_t abandoned = sampler_count_server(
		deps->sampler, s->id, offsetof(struct counters_server, abandoned));
	char addr[ADDR_TEXT_MAX];

	return json_pack("{s:s,s:s,s:s,s:s,s:s,s:s,s:s*,s:o,s:o,s:I}", "backend",
		s->backend->conf->name, "server", s->name, "address", addr_format(&s->addr, addr),
		"state", health_name(s), "admin", admin_names[s->admin], "cluster",
		cluster_health_name(h, s), "local_to", shared_health_home(h, s), "views",
		observations_json(h, s), "outlier", outlier_report_json(s), "abandoned",
		(json_int_t)abandoned);
}

json_t *health_json(const struct subsystems *deps)
{
	json_t *array = json_array();

	for (size_t i = 0; i < servers_backends(deps->servers); i++) {
		const struct backend *b = servers_backend(deps->servers, i);

		for (size_t k = 0; array && k < b->n_servers; k++)
			if (json_array_append_new(array, server_health_json(deps, b->servers[k])) <
				0) {
				json_decref(array);
				array = NULL;
			}
	}
	return array;
}

/* Drops an incomplete UTF-8 sequence from the end of a truncated event. */
static json_t *json_text(const char *text)
{
	size_t n = strlen(text);
	json_t *o = json_stringn(text, n);

	while (!o && n > 0)
		o = json_stringn(text, --n);
	return o;
}

json_t *events_json(const struct event_log *events, size_t max)
{
	size_t n = event_log_count(events), wanted = max && max < n ? max : n;
	json_t *array = json_array();

	for (size_t i = 0; array && i < wanted; i++) {
		const struct event_record *e = event_log_at(events, n - 1 - i);
		json_t *item = json_pack(
			"{s:o,s:o}", "time", json_time(e->wall_us), "text", json_text(e->text));

		if (json_array_append_new(array, item) < 0) {
			json_decref(array);
			array = NULL;
		}
	}
	return array;
}
