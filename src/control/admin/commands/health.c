/* `show health`: each node's observation of each server. `show services`: each node's hosts. */
#include "control/admin/commands/commands.h"

#include "control/backends/health/shared_health.h"
#include "control/monitoring/stats/outlier_report.h"
#include "control/monitoring/stats/status.h"
#include "control/routing/announcements/announcements.h"
#include "log/log.h"

#include <stdlib.h>
#include <string.h>

static const char *time_or_never(uint64_t wall_us, char buf[LOG_TIME_MAX])
{
	return wall_us ? log_time(wall_us, buf) : "never";
}

/* Explains a state that does not come from the local check alone. */
static const char *remark(
	const struct shared_health *h, const struct server *s, const struct health_views *v)
{
	if (!s->checks_enabled || s->admin == SERVER_MAINT)
		return "";
	if (!s->has_result)
		return health_adopted(v) == HEALTH_UNKNOWN
			       ? ", not checked here yet"
			       : ", as reported by peers until it is checked here";
	if (shared_health_is_unreachable(h, s))
		return ", unreachable from here only";
	return "";
}

static void write_server(struct command *cmd, const struct server *s)
{
	static const char *const admin_names[] = {
		[SERVER_READY] = "ready", [SERVER_DRAIN] = "drain", [SERVER_MAINT] = "maint"};
	const struct shared_health *h = cmd->deps->shared_health;
	struct health_views v = shared_health_count(h, s);
	const char *home = shared_health_home(h, s);
	char addr[ADDR_TEXT_MAX], status[32], since[LOG_TIME_MAX];

	textbuf_fmt(cmd->out, "%s/%s %s: %s%s%s since %s, admin %s; cluster %s",
		s->backend->conf->name, s->name, addr_format(&s->addr, addr),
		server_status(s, status), home ? ", local to " : remark(h, s, &v), home ? home : "",
		time_or_never(s->last_change_wall_us, since), admin_names[s->admin],
		cluster_health_name(cmd->deps->shared_health, s));
	if (v.others_up + v.others_down > 0 && !home)
		textbuf_fmt(cmd->out, " (%u up, %u down)", v.others_up + (v.own == HEALTH_UP),
			v.others_down + (v.own == HEALTH_DOWN));
	textbuf_str(cmd->out, s->checks_enabled ? "\n" : "; not checked\n");
}

static void write_observation(
	struct command *cmd, const struct server *s, const struct health_observation *v, bool own)
{
	char text[CHECK_CAUSE_MAX], checked[LOG_TIME_MAX];

	textbuf_fmt(cmd->out, "  %s: %s, checked %s: %s %s%s\n", v->node,
		health_state_name(v->state), time_or_never(v->checked_wall_us, checked),
		check_statuses[v->status].haproxy,
		own ? last_check_text(s, text) : health_observation_text(v, text),
		v->fresh ? "" : " (ignored: that node is unreachable)");
}

static void write_health(struct command *cmd, const struct server *s)
{
	struct health_observation observations[HEALTH_OBSERVATIONS_MAX];
	size_t n = shared_health_observations(cmd->deps->shared_health, s, observations);

	write_server(cmd, s);
	for (size_t i = 0; s->checks_enabled && i < n; i++)
		write_observation(cmd, s, &observations[i], i == 0);
	outlier_report_write(s, cmd->out);
}

/* Writes one backend at a time, so that a long list does not block the loop. */
static bool health_more(struct command *cmd)
{
	size_t *next = cmd->state;
	const struct backend *b;

	if (*next >= servers_backends(cmd->deps->servers)) {
		if (cmd->json)
			command_json_end(cmd);
		return false;
	}
	b = servers_backend(cmd->deps->servers, (*next)++);
	for (size_t k = 0; k < b->n_servers; k++)
		if (cmd->json)
			command_json_item(cmd, server_health_json(cmd->deps, b->servers[k]));
		else
			write_health(cmd, b->servers[k]);
	return true;
}

static void run_health(struct command *cmd)
{
	cmd->state = calloc(1, sizeof(size_t));
	if (!cmd->state)
		return command_error(cmd, "Out of memory.");
	cmd->state_free = free;
	cmd->more = health_more;
}

static void run_services(struct command *cmd)
{
	announcements_show(cmd->deps->announcements, cmd->json, cmd->out);
}

const struct command_def health_commands[] = {
	{.name = "show health",
		.run = run_health,
		.flags = COMMAND_JSON,
		.help = "show each server's health as seen by each node"},
	{.name = "show services",
		.run = run_services,
		.flags = COMMAND_JSON,
		.help = "show each host, the nodes that serve it, and why a node does not"},
	{0},
};
