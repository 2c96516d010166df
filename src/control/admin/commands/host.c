#include "control/admin/commands/commands.h"

#include "base/nearest.h"
#include "control/core/process.h"
#include "control/lifecycle/state/state.h"
#include "control/routing/announcements/announcements.h"
#include "control/routing/maintenance/maintenance.h"
#include "explain/explain.h"
#include "idna/idna.h"
#include "runtime/maintenance.h"

#include <stdio.h>
#include <string.h>

enum { PATTERN_SIZE = HOSTNAME_SIZE + 2 };

/* Reads a name, a wildcard or the URL of a site. Replies with an error on failure. */
static bool read_host(struct command *cmd, char ret[PATTERN_SIZE])
{
	const char *word = explain_name_in(cmd->args[2]), *wrong;
	size_t n = strcspn(word, "/"), skip = strncmp(word, "*.", 2) == 0 ? 2 : 0;
	char ascii[IDNA_SIZE];

	memcpy(ret, "*.", 2);
	if (word[n] && word[n + 1])
		command_error(cmd, "Maintenance applies to a whole host: leave out the path.");
	else if (idna_to_ascii(span_of(word + skip, n - skip), ascii, &wrong) != IDNA_OK ||
		 hostname_normalize(span_str(ascii), ret + skip) < 0)
		command_error(cmd, "'%.64s' is not a host name.", word);
	else
		return true;
	return false;
}

/* Tests whether a wildcard includes another name or wildcard. */
static bool includes(const char *wildcard, const char *name)
{
	size_t n = strlen(wildcard), have = strlen(name);

	return wildcard[0] == '*' && have >= n && strcmp(wildcard + 1, name + have - n + 1) == 0;
}

/* This node's routes for a host. */
struct search {
	const char *host;
	bool is_served, is_passed;
	const char *alias; /* another name of its route that is not in maintenance */
	struct nearest nearest;
};

static void search_route(struct search *s, const struct maintenance *m,
	const struct config_listener *l, const struct config_route *r)
{
	bool matches = r->n_names == 0, is_named = false;

	if (l->mode == MODE_HTTP && !maintenance_replaces(r))
		return;
	for (size_t i = 0; i < r->n_names; i++) {
		is_named |= strcmp(r->names[i], s->host) == 0;
		matches |= is_named || includes(r->names[i], s->host) ||
			   includes(s->host, r->names[i]);
		nearest_try(&s->nearest, r->names[i]);
	}
	s->is_passed |= matches && l->mode != MODE_HTTP;
	if (l->mode != MODE_HTTP)
		return;
	/* Without a dot, the word is more likely a backend than a host of a route for any name. */
	s->is_served |= matches && (r->n_names > 0 || strchr(s->host, '.'));
	for (size_t i = 0; is_named && !s->alias && i < r->n_names; i++)
		if (strcmp(r->names[i], s->host) != 0 && !includes(s->host, r->names[i]) &&
			!maintenance_lists(m, r->names[i]))
			s->alias = r->names[i];
}

static struct search search_routes(const struct subsystems *deps, const char *host)
{
	const struct config *c = deps->process->config;
	struct search s = {.host = host, .nearest = nearest_to(host)};
	struct textbuf unused = {0};
	struct announcements_verdict in_cluster =
		announcements_explain(deps->announcements, host, &unused);

	textbuf_release(&unused);
	s.is_served = in_cluster.serving + in_cluster.failing > 0;
	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners; l++)
		for (size_t i = 0; i < l->n_routes; i++)
			search_route(&s, deps->maintenance, l, &l->routes[i]);
	return s;
}

static void refuse_unknown(struct command *cmd, const struct search *s)
{
	if (s->is_passed)
		command_error(cmd,
			"No HTTP route has the host %s. It is passed through, so no node can show "
			"a "
			"page: use `maint BACKEND/SERVER`.",
			s->host);
	else if (s->nearest.best)
		command_error(cmd, "No HTTP route has the host %s; did you mean \"%s\"?", s->host,
			s->nearest.best);
	else
		command_error(cmd, "No HTTP route has the host %s; see `show routes`.", s->host);
}

/* Finds a wildcard in maintenance that includes the host. */
static bool find_wildcard(const struct maintenance *m, const char *host, char ret[PATTERN_SIZE])
{
	for (const char *dot = strchr(host, '.'); dot; dot = strchr(dot + 1, '.')) {
		snprintf(ret, PATTERN_SIZE, "*%.255s", dot);
		if (strcmp(ret, host) != 0 && maintenance_lists(m, ret))
			return true;
	}
	return false;
}

static void run_set_host(struct command *cmd)
{
	struct maintenance *m = cmd->deps->maintenance;
	char host[PATTERN_SIZE], wildcard[PATTERN_SIZE];
	bool on = strcmp(cmd->args[4], "maint") == 0, is_covered;
	struct search s;
	const char *wrong;

	if (strcmp(cmd->args[5], "local") == 0)
		return command_error(cmd, "The maintenance of a host applies to every node.");
	if (cmd->n_args != 5 || strcmp(cmd->args[3], "state") != 0 ||
		(!on && strcmp(cmd->args[4], "ready") != 0))
		return command_error(cmd, "usage: set host <name> state maint | ready");
	if (!read_host(cmd, host))
		return;
	s = search_routes(cmd->deps, host);
	is_covered = !on && find_wildcard(m, host, wildcard);
	if (is_covered && !maintenance_lists(m, host))
		return command_error(cmd, "%s is in maintenance as part of %s: use `ready '%s'`.",
			host, wildcard, wildcard);
	if (!s.is_served && !maintenance_lists(m, host))
		return refuse_unknown(cmd, &s);
	wrong = maintenance_change(m, host, on);
	if (wrong)
		return command_error(cmd, "%s", wrong);
	state_save(cmd->deps->state);
	if (on && s.alias)
		textbuf_fmt(cmd->out, "%s has the same route and stays in service.\n", s.alias);
	else if (is_covered)
		command_reply(cmd, SEVERITY_WARNING, "%s stays in maintenance as part of %s.", host,
			wildcard);
}

const struct command_def host_commands[] = {
	{.name = "set host",
		.usage = " <name> state maint|ready",
		.run = run_set_host,
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES,
		.help = "show a maintenance page for a host on every node, or end that"},
	{0},
};
