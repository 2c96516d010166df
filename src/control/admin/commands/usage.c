/* `show usage`: resources in use and their limits. */
#include "control/admin/commands/commands.h"

#include "control/core/process.h"
#include "control/core/workers/memory.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/stats/sampler.h"

#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>

/* cmd->state is the JSON object, or NULL for text. */
static void line(struct command *cmd, const char *what, uint64_t used, uint64_t limit)
{
	if (cmd->state) {
		json_object_set_new(cmd->state, what,
			json_pack(
				"{s:I,s:I}", "used", (json_int_t)used, "limit", (json_int_t)limit));
		return;
	}
	textbuf_fmt(cmd->out, "%-13s %12llu %12llu %4llu%%\n", what, (unsigned long long)used,
		(unsigned long long)limit,
		(unsigned long long)(limit > 0 ? 100 * used / limit : 0));
}

/* Linux 6.2 and later report the count as the directory's size; older kernels report 0. */
static void descriptors_line(struct command *cmd)
{
	struct rlimit files = {0};
	struct stat st = {0};

	getrlimit(RLIMIT_NOFILE, &files);
	if (stat("/proc/self/fd", &st) == 0 && st.st_size > 0)
		line(cmd, "descriptors", (uint64_t)st.st_size, files.rlim_cur);
}

/* Without limits.memory, the machine's memory is the limit. */
static void memory_line(struct command *cmd)
{
	const struct memory_limit *memory = &cmd->deps->load->memory;
	uint64_t limit = memory_limit_bytes(memory, cmd->deps->process->config);
	uint64_t used = memory_limit_used(memory);
	struct sysinfo machine = {0};

	if (limit == CONFIG_MEMORY_OFF && sysinfo(&machine) == 0)
		limit = (uint64_t)machine.totalram * machine.mem_unit;
	if (used > 0)
		line(cmd, "memory_kib", used / 1024, limit / 1024);
}

static void run_usage(struct command *cmd)
{
	const struct subsystems *deps = cmd->deps;
	uint64_t servers = 0;

	for (size_t i = 0; i < servers_backends(deps->servers); i++)
		servers += servers_backend(deps->servers, i)->n_servers;
	if (!cmd->json)
		textbuf_fmt(cmd->out, "%-13s %12s %12s %5s\n", "# what", "used", "limit", "share");
	else if (!(cmd->state = json_object()))
		return command_error(cmd, "Out of memory.");
	line(cmd, "connections",
		atomic_load_explicit(&deps->load->connections, memory_order_relaxed),
		deps->process->config->limits.connections);
	descriptors_line(cmd);
	memory_line(cmd);
	line(cmd, "workers_pct",
		deps->workers->count * (100 - sampler_process(deps->sampler)->idle_pct),
		deps->workers->count * 100);
	line(cmd, "servers", servers, deps->load->max_servers);
	if (cmd->state)
		command_json(cmd, cmd->state);
	cmd->state = NULL;
}

const struct command_def usage_commands[] = {
	{.name = "show usage",
		.run = run_usage,
		.flags = COMMAND_JSON,
		.help = "show connection, descriptor, memory and CPU usage against the limits"},
	{0},
};
