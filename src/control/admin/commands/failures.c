/* `show failures [HOST] [json]`. */
#include "control/admin/commands/commands.h"

#include "control/core/workers/query.h"
#include "control/monitoring/failures/failures.h"
#include "explain/explain.h"

#include <stdlib.h>

struct listing {
	struct worker_query *worker_query;
	struct failures_waiter waiter;
	char host[HOSTNAME_SIZE]; /* "": all */
};

static void listing_free(void *state)
{
	struct listing *l = state;

	worker_query_free(l->worker_query);
	list_del(&l->waiter.link);
	free(l);
}

static bool write_listing(struct command *cmd)
{
	const struct listing *l = cmd->state;
	const char *host = l->host[0] ? l->host : NULL;

	if (cmd->json)
		command_json(cmd, failures_json(cmd->deps->failures, host));
	else
		failures_text(cmd->deps->failures, host, cmd->out);
	return false;
}

static void on_collected(void *arg)
{
	command_resume(arg);
}

static void on_flushed(void *arg)
{
	struct command *cmd = arg;
	struct listing *l = cmd->state;

	failures_collect(cmd->deps->failures, &l->waiter);
}

static void run_show(struct command *cmd)
{
	struct listing *l;

	l = calloc(1, sizeof(*l));
	if (!l)
		return command_error(cmd, "Out of memory.");
	*l = (struct listing){.waiter = {.done = on_collected, .arg = cmd}};
	list_init(&l->waiter.link);
	cmd->state = l;
	cmd->state_free = listing_free;
	if (cmd->n_args > 2 && !explain_host_in(cmd->args[2], l->host))
		return command_error(cmd, "'%.64s' is not a host name.", cmd->args[2]);
	/* A worker sends its pending failures before it replies. */
	l->worker_query = worker_query_start(cmd->deps->worker_queries,
		(struct worker_command){.kind = WORKER_LIST_ERRORS, .max = 1}, on_flushed, cmd);
	if (!l->worker_query)
		on_flushed(cmd);
	cmd->more = write_listing;
	cmd->waiting = true;
}

const struct command_def failures_commands[] = {
	{.name = "show failures",
		.usage = " [<host>]",
		.run = run_show,
		.flags = COMMAND_JSON,
		.level = LEVEL_OPERATOR,
		.help = "list the cluster's recent failed requests by host and cause",
		.max_args = 1,
		.expects = "Expects 'show failures [HOST] [json]'."},
	{0},
};
