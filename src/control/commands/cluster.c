/* `show cluster`, `leave` and `forget`. */
#include "control/commands/commands.h"

#include "control/cluster/cluster.h"
#include "control/core/process.h"
#include "control/state/state.h"
#include "control/stats/status.h"
#include "control/store/store.h"
#include "control/vip/vip.h"

#include <stdlib.h>
#include <string.h>

static const struct cluster_command_deps *deps_of(const struct command *cmd)
{
	return cmd->deps;
}

static void run_show(struct command *cmd)
{
	if (strcmp(cmd->args[cmd->n_args - 1], "json") == 0)
		return command_json(cmd, cluster_json(deps_of(cmd)->cluster_status));
	cluster_text(deps_of(cmd)->cluster_status, cmd->out);
}

static bool refuse_alone(struct command *cmd)
{
	if (cluster_enabled(deps_of(cmd)->cluster))
		return false;
	command_error(cmd, "No cluster is configured: this node is standalone.");
	return true;
}

/* --- leave --- */

/* Outlives the command, so the VIP handover completes if the client disconnects. */
struct leaving {
	struct cluster_command_deps deps;
	struct command *cmd; /* NULL once the client has disconnected */
	struct store_waiter kept;
	bool done, overtaken; /* overtaken: an upgrade cancelled the leave */
};

static void finish_leaving(void *arg)
{
	struct leaving *l = arg;

	l->done = true;
	if (l->cmd)
		command_resume(l->cmd);
	else
		free(l);
}

static void on_handed_over(void *arg)
{
	struct leaving *l = arg;

	if (process_has_successor(l->deps.process)) {
		l->overtaken = true;
		finish_leaving(l);
		return;
	}
	cluster_leave(l->deps.cluster);
	state_save(l->deps.state);
	l->kept = (struct store_waiter){.cb = finish_leaving, .arg = l};
	if (!store_wait(l->deps.store, &l->kept))
		finish_leaving(l);
}

static void forget_client(void *state)
{
	struct leaving *l = state;

	l->cmd = NULL;
	if (l->done)
		free(l);
}

static const char *voter_text(const struct vip *v)
{
	if (!v)
		return "";
	if (!vip_remains_voter(v))
		return ", handed over its VIPs and stopped voting";
	return ", but remains a voter because no other voter confirmed that it stays; nodes that "
	       "left earlier must reach this node or `forget` it before they can hold VIPs again";
}

static bool reply_left(struct command *cmd)
{
	command_reply(cmd, SEVERITY_NOTICE,
		"This node has left the cluster%s. It keeps serving on its own addresses until "
		"stopped. Restart it to rejoin.",
		voter_text(deps_of(cmd)->vip));
	return false;
}

static bool respond_leave(struct command *cmd)
{
	const struct leaving *l = cmd->state;

	if (!l->overtaken)
		return reply_left(cmd);
	command_error(cmd, "An upgrade interrupted the command: run `leave` again.");
	return false;
}

/* Rejects `leave OTHER`, which would otherwise remove the local node by mistake. */
static bool refuse_other(struct command *cmd)
{
	const char *own = deps_of(cmd)->process->config->node, *name = cmd->args[1];

	if (!name[0] || strcmp(name, own) == 0)
		return false;
	command_error(cmd,
		"This node is %s, and `leave` applies only to the local node: run `leave` on "
		"%.64s, or `forget %.64s` if it will not return.",
		own, name, name);
	return true;
}

static void run_leave(struct command *cmd)
{
	struct leaving *l;

	if (refuse_alone(cmd) || refuse_other(cmd))
		return;
	if (cluster_connectivity(deps_of(cmd)->cluster).left)
		return command_error(cmd, "This node has left the cluster already.");
	if (!deps_of(cmd)->vip) {
		cluster_leave(deps_of(cmd)->cluster);
		reply_left(cmd);
		return;
	}
	if (vip_is_leaving(deps_of(cmd)->vip))
		return command_error(cmd, "This node is leaving the cluster already.");
	l = calloc(1, sizeof(*l));
	if (!l)
		return command_error(cmd, "Out of memory.");
	*l = (struct leaving){.deps = *deps_of(cmd), .cmd = cmd};
	cmd->state = l;
	cmd->state_free = forget_client;
	cmd->more = respond_leave;
	cmd->waiting = true;
	vip_stop(deps_of(cmd)->vip, true, on_handed_over, l);
}

/* --- forget --- */

static void refuse_forget(struct command *cmd, const struct cluster_member *m)
{
	if (m->self)
		command_error(cmd, "%s is this node: use `leave` instead.", m->name);
	else
		command_error(cmd, "%s is %s: stop it, or run `leave` on it.", m->name,
			cluster_state_name(m->state));
}

/* Removes the node's vote, if any. Replies with an error and returns false on failure. */
static bool remove_voter(struct command *cmd, const char *name, bool is_member)
{
	enum elect_result result = vip_forget(deps_of(cmd)->vip, name);

	if (result == ELECT_REMOVED || (result == ELECT_NO_NODE && is_member))
		return true;
	if (result == ELECT_NO_NODE)
		command_error(cmd, "No such node.");
	else
		command_error(cmd, "%s: %s.", name, elect_result_string(result));
	return false;
}

static void run_forget(struct command *cmd)
{
	struct cluster *cl = deps_of(cmd)->cluster;
	const char *name = cmd->args[1];
	const struct cluster_member *m;
	uint64_t id;

	if (refuse_alone(cmd))
		return;
	if (!name[0] || cmd->args[2][0])
		return command_error(cmd, "Expects the name of a node.");
	m = cluster_find_name(cl, name);
	if (m && (m->self || m->state == CLUSTER_ALIVE || m->state == CLUSTER_SUSPECT))
		return refuse_forget(cmd, m);
	if (!deps_of(cmd)->vip && (!m || m->balancer))
		return command_error(cmd,
			m ? "%s is a voting balancer: run `forget` on another balancer."
			  : "No such node: %s.",
			name);
	id = m ? m->id : 0;
	if (deps_of(cmd)->vip && !remove_voter(cmd, name, id != 0))
		return;
	if (id)
		cluster_forget(cl, id);
	state_save(deps_of(cmd)->state);
	command_reply(cmd, SEVERITY_NOTICE, "%s is forgotten.", name);
}

static const struct command_def commands[] = {
	{.name = "show cluster",
		.usage = " [json]",
		.run = run_show,
		.help = "show members, VIPs, quorum and warnings"},
	{.name = "leave",
		.usage = "",
		.run = run_leave,
		.help = "hand over this node's VIPs and leave the cluster",
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES},
	{.name = "forget",
		.usage = " <node>",
		.run = run_forget,
		.help = "permanently remove a node that is dead or has left",
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES},
	{0},
};

void commands_add_cluster(struct command_table *table, const struct cluster_command_deps *deps)
{
	command_table_add(table, commands, deps, sizeof(*deps));
}
