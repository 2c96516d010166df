/* `show cluster`, `leave`, `rejoin` and `forget`. */
#include "control/admin/commands/commands.h"

#include "control/cluster/identity.h"
#include "control/core/process.h"
#include "control/core/store/store.h"
#include "control/failover/vip/vip.h"
#include "control/lifecycle/state/state.h"
#include "control/monitoring/stats/status.h"
#include "control/routing/announcements/announcements.h"
#include "control/routing/member_servers/member_servers.h"

#include <stdlib.h>
#include <string.h>

static void run_show(struct command *cmd)
{
	if (cmd->json)
		return command_json(cmd, cluster_json(cmd->deps));
	cluster_text(cmd->deps, cmd->out);
}

static bool refuse_alone(struct command *cmd)
{
	if (cluster_enabled(cmd->deps->cluster))
		return false;
	command_error(cmd, "No cluster is configured: this node is standalone.");
	return true;
}

/* --- leave --- */

/* Outlives the command, so the VIP handover completes if the client disconnects. */
struct leaving {
	const struct subsystems *deps;
	struct command *cmd; /* NULL once the client has disconnected */
	struct cluster_files_waiter read;
	struct store_waiter kept;
	bool done, overtaken; /* overtaken: an upgrade cancelled the leave */
};

static bool remains_voter(const struct subsystems *deps)
{
	return deps->vip && vip_remains_voter(deps->vip);
}

static void leave(const struct subsystems *deps)
{
	cluster_leave_for_good(deps->cluster);
	if (!remains_voter(deps))
		cluster_remove_self(deps->cluster);
	state_save(deps->state);
}

static void finish_leaving(void *arg)
{
	struct leaving *l = arg;

	l->done = true;
	if (l->cmd)
		command_resume(l->cmd);
	else
		free(l);
}

static void on_files_read(void *arg)
{
	struct leaving *l = arg;

	if (process_has_successor(l->deps->process)) {
		l->overtaken = true;
		finish_leaving(l);
		return;
	}
	leave(l->deps);
	l->kept = (struct store_waiter){.cb = finish_leaving, .arg = l};
	if (!store_wait(l->deps->store, &l->kept))
		finish_leaving(l);
}

/* cluster_remove_self() records the state of two files. */
static void on_handed_over(void *arg)
{
	struct leaving *l = arg;

	l->read = (struct cluster_files_waiter){.cb = on_files_read, .arg = l};
	if (!cluster_read_files(l->deps->cluster, &l->read))
		on_files_read(l);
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
		"stopped. %s",
		voter_text(cmd->deps->vip),
		remains_voter(cmd->deps) ? "Restart it to rejoin."
					 : "To add it again, run `rejoin` and restart it.");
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
	const char *own = cmd->deps->process->config->node, *name = cmd->args[1];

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
	if (cluster_connectivity(cmd->deps->cluster).left)
		return command_error(cmd, "This node has left the cluster already.");
	if (cmd->deps->vip && vip_is_leaving(cmd->deps->vip))
		return command_error(cmd, "This node is leaving the cluster already.");
	l = calloc(1, sizeof(*l));
	if (!l)
		return command_error(cmd, "Out of memory.");
	*l = (struct leaving){.deps = cmd->deps, .cmd = cmd};
	cmd->state = l;
	cmd->state_free = forget_client;
	cmd->more = respond_leave;
	cmd->waiting = true;
	if (cmd->deps->vip)
		vip_stop(cmd->deps->vip, true, on_handed_over, l);
	else
		on_handed_over(l);
}

static void run_rejoin(struct command *cmd)
{
	if (refuse_alone(cmd))
		return;
	command_reply(cmd, SEVERITY_NOTICE, "%s",
		cluster_allow_rejoin(cmd->deps->cluster)
			? "This node rejoins the cluster at its next start: restart aegislb."
			: "This node has not left the cluster.");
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
	enum elect_result result = vip_forget(cmd->deps->vip, name);

	if (result == ELECT_REMOVED || (result == ELECT_NO_NODE && is_member))
		return true;
	if (result == ELECT_NO_NODE)
		command_error(cmd, "No such node.");
	else
		command_error(cmd, "%s: %s.", name, elect_result_string(result));
	return false;
}

static void forget_unheard(const struct subsystems *deps, const char *name)
{
	const struct addr *address = member_servers_find_unheard(deps->member_servers, name);

	if (!address)
		return;
	cluster_forget_unheard(deps->cluster, name, address);
	member_servers_refresh(deps->member_servers);
}

static void run_forget(struct command *cmd)
{
	struct cluster *cl = cmd->deps->cluster;
	const char *name = cmd->args[1];
	const struct cluster_member *m;
	bool is_removed;
	uint64_t id;

	if (refuse_alone(cmd))
		return;
	if (!name[0] || cmd->args[2][0])
		return command_error(cmd, "Expects the name of a node.");
	m = cluster_find_name(cl, name);
	if (m && (m->self || m->state == CLUSTER_ALIVE || m->state == CLUSTER_SUSPECT))
		return refuse_forget(cmd, m);
	forget_unheard(cmd->deps, name);
	is_removed = cluster_is_removed(cl, cluster_node_id(cl, name));
	is_removed |= !m && announcements_forget(cmd->deps->announcements, name);
	if (!cmd->deps->vip && !is_removed && (!m || m->balancer))
		return command_error(cmd,
			m ? "%s is a voting balancer: run `forget` on another balancer."
			  : "No such node: %s.",
			name);
	id = m ? m->id : 0;
	if (cmd->deps->vip && !remove_voter(cmd, name, id != 0 || is_removed))
		return;
	if (id)
		cluster_forget(cl, id);
	state_save(cmd->deps->state);
	command_reply(cmd, SEVERITY_NOTICE, "%s is forgotten.", name);
}

const struct command_def cluster_commands[] = {
	{.name = "show cluster",
		.run = run_show,
		.flags = COMMAND_JSON,
		.help = "show members, VIPs, quorum and warnings"},
	{.name = "leave",
		.run = run_leave,
		.help = "hand over this node's VIPs and leave the cluster",
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES},
	{.name = "rejoin",
		.run = run_rejoin,
		.help = "let a node that has left join again at its next start",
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
