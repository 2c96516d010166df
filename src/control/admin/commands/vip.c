/* Planned moves of virtual addresses. */
#include "control/admin/commands/commands.h"

#include "control/failover/vip/vip.h"
#include "control/lifecycle/shared_config/shared_config.h"

#include <stdlib.h>
#include <string.h>

/* A command that waits for the handover. */
struct move {
	struct command *cmd;
	struct vip *vip;
	bool started, ended, ok;
	char address[64], node[256];
	const char *text;
};

static void on_moved(void *arg, bool ok, const char *text)
{
	struct move *m = arg;

	m->ended = true;
	m->ok = ok;
	m->text = text;
	if (m->started)
		command_resume(m->cmd);
}

static bool respond(struct command *cmd)
{
	const struct move *m = cmd->state;

	if (!m->ended)
		return true;
	if (m->ok)
		command_reply(cmd, SEVERITY_INFO, "%s is on %s.", m->address, m->node);
	else
		command_error(cmd, "%s was not moved to %s: %s.", m->address, m->node, m->text);
	return false;
}

static void free_move(void *state)
{
	struct move *m = state;

	vip_move_cancel(m->vip, m);
	free(m);
}

static void refuse(struct command *cmd, enum elect_result result)
{
	const char *address = cmd->args[2], *node = cmd->args[4];

	if (result == ELECT_ALREADY_OWNER)
		return command_reply(cmd, SEVERITY_INFO, "%s is on %s already.", address, node);
	if (result == ELECT_NO_NODE)
		return command_error(cmd, "No such balancer, or it is not alive: %s.", node);
	command_error(
		cmd, "%s cannot be moved to %s: %s.", address, node, elect_result_string(result));
}

static void start_move(struct command *cmd, size_t slot)
{
	const char *unreachable = vip_unreachable_reason(cmd->deps->vip, slot, cmd->args[4]);
	enum elect_result result;
	struct move *m;

	if (shared_config_is_behind(cmd->deps->shared_config, cmd->args[4]))
		return command_error(cmd,
			"%s cannot be moved to %s: it is behind with its shared configuration; see "
			"\"show shared\".",
			cmd->args[2], cmd->args[4]);
	if (unreachable)
		return command_error(cmd, "%s cannot be moved to %s: %s %s; see \"show problems\".",
			cmd->args[2], cmd->args[4], cmd->args[4], unreachable);
	m = calloc(1, sizeof(*m));
	if (!m)
		return command_error(cmd, "Out of memory.");
	m->cmd = cmd;
	m->vip = cmd->deps->vip;
	strncpy(m->address, cmd->args[2], sizeof(m->address) - 1);
	strncpy(m->node, cmd->args[4], sizeof(m->node) - 1);
	cmd->state = m;
	cmd->state_free = free_move;
	cmd->more = respond;
	result = vip_move(m->vip, slot, m->node, (struct vip_wait){on_moved, m});
	if (result != ELECT_STARTED) {
		command_end(cmd);
		return refuse(cmd, result);
	}
	m->started = true;
	cmd->waiting = !m->ended;
}

static void run_move(struct command *cmd)
{
	size_t slot;

	if (cmd->n_args != 5 || strcmp(cmd->args[3], "to") != 0)
		return command_error(
			cmd, "Expects an address and a node: move vip <addr> to <node>.");
	if (!cmd->deps->vip)
		return command_error(cmd, "This node has no VIPs: run the command on a balancer.");
	if (!vip_find(cmd->deps->vip, cmd->args[2], &slot))
		return command_error(cmd, "No such VIP: %s.", cmd->args[2]);
	start_move(cmd, slot);
}

const struct command_def vip_commands[] = {
	{.name = "move vip",
		.usage = " <addr> to <node>",
		.run = run_move,
		.help = "move a VIP to another node",
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES},
	{0},
};
