/* `show usage`: resources in use and their limits. */
#include "control/commands/commands.h"

#include "control/core/process.h"
#include "control/stats/sampler.h"
#include "control/workers/workers.h"

#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <unistd.h>

static const struct usage_command_deps *deps_of(const struct command *cmd)
{
	return cmd->deps;
}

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

static void memory_line(struct command *cmd)
{
	FILE *f = fopen("/proc/self/statm", "re");
	struct sysinfo machine = {0};
	unsigned long long pages;

	if (!f)
		return;
	if (fscanf(f, "%*u %llu", &pages) == 1 && sysinfo(&machine) == 0)
		line(cmd, "memory_kib", pages * (uint64_t)sysconf(_SC_PAGESIZE) / 1024,
			(uint64_t)machine.totalram * machine.mem_unit / 1024);
	fclose(f);
}

static void run_usage(struct command *cmd)
{
	const struct usage_command_deps *deps = deps_of(cmd);
	uint64_t servers = 0;

	for (size_t i = 0; i < servers_backends(deps->servers); i++)
		servers += servers_backend(deps->servers, i)->n_servers;
	if (strcmp(cmd->args[2], "json") != 0)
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

static const struct command_def commands[] = {
	{.name = "show usage",
		.usage = " [json]",
		.run = run_usage,
		.help = "show connection, descriptor, memory and CPU usage against the limits"},
	{0},
};

void commands_add_usage(struct command_table *table, const struct usage_command_deps *deps)
{
	command_table_add(table, commands, deps, sizeof(*deps));
}
