/* Tables about backends and servers, and the snapshots for debugging. */
#include "control/admin/commands/commands.h"

#include "config-build.h"

#include "base/build.h"
#include "control/core/process.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/stats/sampler.h"
#include "wording/replies.h"

#include <stdlib.h>
#include <string.h>

static void run_version(struct command *cmd)
{
	if (cmd->json)
		return command_json(cmd, json_pack("{s:s}", "version", build_version));
	command_reply(cmd, SEVERITY_INFO, "%s", build_version);
}

static void run_backend(struct command *cmd)
{
	const struct servers *all = cmd->deps->servers;

	textbuf_str(cmd->out, cmd->json ? "" : "# name\n");
	for (size_t i = 0; i < servers_backends(all); i++) {
		const char *name = servers_backend(all, i)->conf->name;

		if (cmd->json)
			command_json_item(cmd, json_pack("{s:s}", "name", name));
		else
			textbuf_fmt(cmd->out, "%s\n", name);
	}
	if (cmd->json)
		command_json_end(cmd);
}

/* --- show servers state: HAProxy's format 1, read by its own reload and by scripts --- */

enum { OP_STOPPED = 0, OP_RUNNING = 2, ADMIN_FORCED_MAINT = 1, ADMIN_FORCED_DRAIN = 8 };
enum { RESULT_UNKNOWN = 0, RESULT_FAILED = 2, RESULT_PASSED = 3 };
enum { CHECK_CONFIGURED = 2, CHECK_ENABLED = 4, CHECK_PAUSED = 8 };

/* The number that HAProxy 2.6 gives to one of its check statuses. */
static unsigned haproxy_check_number(const struct server *s)
{
	static const struct {
		const char *code;
		unsigned number;
	} known[] = {{"SOCKERR", 5}, {"L4OK", 6}, {"L4TOUT", 7}, {"L4CON", 8}, {"L6OK", 9},
		{"L6TOUT", 10}, {"L6RSP", 11}, {"L7TOUT", 12}, {"L7RSP", 13}, {"L7OK", 15},
		{"L7STS", 17}};
	const char *code = check_statuses[s->last_check.status].haproxy;

	for (size_t i = 0; s->checks_enabled && i < sizeof(known) / sizeof(known[0]); i++)
		if (strcmp(code, known[i].code) == 0)
			return known[i].number;
	return 1; /* INI: none done yet */
}

static unsigned check_result(const struct server *s)
{
	if (!s->checks_enabled || s->last_check.status == CHECK_INI)
		return RESULT_UNKNOWN;
	return check_statuses[s->last_check.status].ok ? RESULT_PASSED : RESULT_FAILED;
}

static unsigned check_state(const struct server *s)
{
	if (!s->checks_enabled)
		return 0;
	return CHECK_CONFIGURED | CHECK_ENABLED | (s->admin == SERVER_MAINT ? CHECK_PAUSED : 0);
}

static unsigned op_state(const struct server *s)
{
	return server_is_up(s) && s->admin != SERVER_MAINT ? OP_RUNNING : OP_STOPPED;
}

static unsigned admin_state(const struct server *s)
{
	if (s->admin == SERVER_MAINT)
		return ADMIN_FORCED_MAINT;
	return s->admin == SERVER_DRAIN ? ADMIN_FORCED_DRAIN : 0;
}

static void write_server_state(struct command *cmd, const struct server *s)
{
	unsigned iid = (unsigned)cmd->deps->process->config->n_listeners + s->backend->index + 1;
	unsigned long long since_s =
		(unsigned long long)mono_diff_us(s->last_change, mono_now()) / 1000000;
	char addr[ADDR_TEXT_MAX];

	addr_format_ip(&s->addr, addr);
	if (cmd->json)
		return command_json_item(
			cmd, json_pack("{s:s,s:s,s:s?,s:i,s:i,s:i,s:i,s:I,s:i,s:i}", "backend",
				     s->backend->conf->name, "server", s->name, "address",
				     strcmp(addr, "-") != 0 ? addr : NULL, "op_state",
				     (int)op_state(s), "admin_state", (int)admin_state(s), "weight",
				     (int)s->weight, "initial_weight", (int)s->initial.weight,
				     "since_s", (json_int_t)since_s, "port", (int)s->addr.port,
				     "check_port", (int)s->health_port));
	textbuf_fmt(cmd->out,
		"%u %s %u %s %s %u %u %u %u %llu %u %u %d %u 0 0 0 - %u - 0 %u - - 0\n", iid,
		s->backend->conf->name, s->number, s->name, addr, op_state(s), admin_state(s),
		s->weight, s->initial.weight, since_s, haproxy_check_number(s), check_result(s),
		s->checks_enabled ? s->health.score : 0, check_state(s), s->addr.port,
		s->health_port);
}

struct state_dump {
	size_t backend, server;
	bool one; /* list only the first backend */
};

static bool state_more(struct command *cmd)
{
	const struct servers *all = cmd->deps->servers;
	struct state_dump *d = cmd->state;

	while (d->backend < servers_backends(all)) {
		const struct backend *b = servers_backend(all, d->backend);

		if (d->server < b->n_servers) {
			write_server_state(cmd, b->servers[d->server++]);
			return true;
		}
		if (d->one)
			break;
		d->backend++;
		d->server = 0;
	}
	if (cmd->json)
		command_json_end(cmd);
	return false;
}

static bool is_backend(const struct command *cmd, const char *name)
{
	return servers_find_backend(cmd->deps->servers, name) != NULL;
}

static void run_servers_state(struct command *cmd)
{
	const struct backend *b = servers_find_backend(cmd->deps->servers, cmd->args[3]);
	struct state_dump *d;

	if (cmd->args[3][0] && !b)
		return command_error(cmd, REPLY_CANNOT_FIND_BACKEND);
	d = calloc(1, sizeof(*d));
	if (!d)
		return command_error(cmd, "Out of memory.");
	d->backend = b ? b->index : 0;
	d->one = b != NULL;
	if (!cmd->json)
		textbuf_str(cmd->out,
			"1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state "
			"srv_uweight srv_iweight srv_time_since_last_change srv_check_status "
			"srv_check_result srv_check_health srv_check_state srv_agent_state "
			"bk_f_forced_id srv_f_forced_id srv_fqdn srv_port srvrecord srv_use_ssl "
			"srv_check_port srv_check_addr srv_agent_addr srv_agent_port\n");
	cmd->state = d;
	cmd->state_free = free;
	cmd->more = state_more;
}

/* --- show activity --- */

static void activity_total(struct command *cmd, const char *name, uint64_t value, const char *end)
{
	if (cmd->json)
		return command_json_item(
			cmd, json_pack("{s:s,s:I}", "name", name, "value", (json_int_t)value));
	textbuf_fmt(cmd->out, "%s: %llu%s", name, (unsigned long long)value, end);
}

static void activity_line(struct command *cmd, const char *name, size_t offset)
{
	const struct subsystems *deps = cmd->deps;

	activity_total(cmd, name, workers_sum(deps->workers, offset), " [");
	if (cmd->json)
		return;
	for (size_t i = 0; i < deps->workers->count; i++) {
		const void *at = (const char *)deps->workers->handles[i].counters + offset;

		textbuf_fmt(cmd->out, " %llu", (unsigned long long)counter_get(at));
	}
	textbuf_str(cmd->out, " ]\n");
}

static void run_activity(struct command *cmd)
{
	static const struct {
		const char *name;
		size_t offset;
	} lines[] = {
		{"loops", offsetof(struct counters, loops)},
		{"busy_us", offsetof(struct counters, busy_us)},
		{"accept_pauses", offsetof(struct counters, accept_pauses)},
		{"pipes_free", offsetof(struct counters, pipes_free)},
		{"spliced_bytes", offsetof(struct counters, spliced_bytes)},
		{"access_dropped", offsetof(struct counters, access_dropped)},
	};
	const struct sampler_process *p = sampler_process(cmd->deps->sampler);

	activity_total(cmd, "workers", cmd->deps->workers->count, "\n");
	activity_total(
		cmd, "configurations", generations_in_use(cmd->deps->process->generations), "\n");
	activity_total(cmd, "idle_pct", p->idle_pct, "\n");
	activity_total(cmd, "longest_loop_us", p->loop_delay_max_us, "\n");
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
		activity_line(cmd, lines[i].name, lines[i].offset);
	for (unsigned i = 0; i < END_REASONS; i++) {
		char name[64] = "ended_";

		strncat(name, end_reasons[i].name, sizeof(name) - sizeof("ended_"));
		activity_line(cmd, name, offsetof(struct counters, ended) + i * sizeof(counter_t));
	}
	if (cmd->json)
		command_json_end(cmd);
}

const struct command_def show_commands[] = {
	{.name = "show activity",
		.run = run_activity,
		.flags = COMMAND_JSON,
		.level = LEVEL_OPERATOR,
		.help = "show event loop activity per worker and connection end causes"},
	{.name = "show backend",
		.run = run_backend,
		.flags = COMMAND_JSON,
		.help = "list backends in the current running config"},
	{.name = "show servers state",
		.usage = " [<backend>]",
		.run = run_servers_state,
		.flags = COMMAND_JSON,
		.help = "dump volatile server information (all or for a single backend)",
		.is_name = is_backend},
	{.name = "show version",
		.run = run_version,
		.flags = COMMAND_JSON,
		.help = "show version of the current process"},
	{0},
};
