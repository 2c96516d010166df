/* Connects the status socket, and the commands that belong to no other subsystem. */
#include "control/admin/admin.h"
#include "control/admin/commands/commands.h"
#include "control/core/workers/memory.h"
#include "control/monitoring/stats/metrics.h"
#include "daemon/wiring/subsystem.h"
#include "runtime/load_counters.h"

static bool open_admin(struct subsystems *s)
{
	s->admin = admin_new(s, s->why, sizeof(s->why));
	return s->admin != NULL;
}

static int each_socket(const struct subsystems *s, sockets_give *give, void *arg)
{
	return admin_each_socket(s->admin, give, arg);
}

static void hand_over(struct subsystems *s, sockets_is_taken *is_taken, const void *taken)
{
	admin_hand_over(s->admin, is_taken, taken);
}

/* A waiting command may refer to any subsystem. */
static void close_socket(struct subsystems *s)
{
	admin_free(s->admin);
	s->admin = NULL;
}

const struct subsystem admin_subsystem = {.open = open_admin,
	.commands = cli_commands,
	.each_socket = each_socket,
	.hand_over = hand_over,
	.stop = close_socket,
	.free = close_socket};

static void report_memory(const struct subsystems *s, struct problems *list)
{
	workers_report_memory(s->workers, &s->load->memory, list);
}

const struct subsystem routes_subsystem = {.commands = routes_commands};
const struct subsystem diagnose_subsystem = {.commands = diagnose_commands};
const struct subsystem monitoring_subsystem = {
	.commands = monitoring_commands, .metrics = metrics_write_problems};
const struct subsystem usage_subsystem = {.commands = usage_commands, .problems = report_memory};
