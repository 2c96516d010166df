/* Shows the routing table and the route for one name. */
#include "control/admin/commands/commands.h"

#include "config/middleware/type.h"
#include "control/backends/servers/servers.h"
#include "control/core/process.h"
#include "control/monitoring/member_reports/member_reports.h"
#include "control/monitoring/stats/access_report.h"
#include "control/monitoring/stats/routes.h"
#include "explain/explain.h"
#include "runtime/route.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Ends a line. `route` may be NULL. */
static void write_balance(struct textbuf *out, const struct config_route *route)
{
	for (size_t i = 0; route && i < route->n_alpn; i++)
		textbuf_fmt(out, "%s%s", i == 0 ? " if alpn " : ",", route->alpn[i]);
	if (route && route->balance.is_set)
		textbuf_fmt(out, " balance %s", config_balance_name(route->balance.algo));
	for (size_t i = 0; route && i < route->n_nodes; i++)
		textbuf_fmt(out, "%s%s", i == 0 ? " nodes " : ",", route->nodes[i]);
	if (route && route->spread)
		textbuf_str(out, " spread");
	textbuf_char(out, '\n');
}

static void write_route(struct command *cmd, const struct config_listener *l, const char *pattern,
	int backend, const struct config_route *route)
{
	const struct backend *b =
		backend >= 0 ? servers_backend(cmd->deps->servers, (size_t)backend) : NULL;

	textbuf_fmt(cmd->out, "%s %s -> ", l->name, pattern);
	if (b)
		textbuf_fmt(cmd->out, "%s%s (%zu of %zu servers usable)", b->conf->name,
			b->conf->tls ? " over TLS" : "",
			backend_usable(b, false) + backend_usable(b, true), b->n_servers);
	else
		textbuf_str(cmd->out, "TLS alert unrecognized_name (112)");
	write_balance(cmd->out, route);
}

static void show_stream(struct command *cmd, const struct config_listener *l)
{
	bool any = false;

	for (size_t r = 0; r < l->n_routes; r++) {
		const struct config_route *route = &l->routes[r];

		for (size_t n = 0; n < route->n_names; n++)
			write_route(cmd, l, route->names[n], route->backend, route);
		if (route->n_names == 0) {
			write_route(cmd, l, "(any name)", route->backend, route);
			any |= route->n_alpn == 0;
		}
	}
	if (l->inner)
		write_route(cmd, l, "(local hosts)", l->default_backend, NULL);
	if (!any)
		write_route(cmd, l,
			l->mode == MODE_TCP && l->n_routes == 0 ? "(all connections)"
								: "(other names)",
			l->default_backend, NULL);
	if (l->non_tls_backend >= 0)
		write_route(cmd, l, "(not TLS)", l->non_tls_backend, NULL);
}

static void write_action(struct command *cmd, const struct config_route *r)
{
	const struct config *conf = cmd->deps->process->config;

	switch (r->action) {
	case ACTION_BACKEND:
		for (size_t i = 0; i < config_route_n_backends(r); i++) {
			textbuf_fmt(cmd->out, "%s%s", i ? ", " : "",
				conf->backends[config_route_backend(r, i)].name);
			if (conf->backends[config_route_backend(r, i)].tls)
				textbuf_str(cmd->out, " over TLS");
			if (r->split)
				textbuf_fmt(cmd->out, " weight %u", r->split->shares[i].weight);
		}
		write_balance(cmd->out, r);
		break;
	case ACTION_FILES:
		textbuf_fmt(cmd->out, "files %s%s\n", r->files->root, r->spread ? " spread" : "");
		break;
	case ACTION_REDIRECT:
		textbuf_fmt(cmd->out, "redirect %u %s%s%s%s\n", r->redirect.status,
			r->redirect.scheme ? r->redirect.scheme : "",
			r->redirect.scheme ? "://" : "", r->redirect.host ? r->redirect.host : "",
			r->redirect.path ? r->redirect.path : "");
		break;
	case ACTION_RESPOND:
		if (r->awaited_backend > 0)
			textbuf_fmt(cmd->out, "wait for %s, or ",
				conf->backends[r->awaited_backend - 1].name);
		textbuf_fmt(cmd->out, "respond %u\n", r->respond.status);
		break;
	case ACTION_STATUS:
		textbuf_fmt(cmd->out, "respond %s\n", config_route_action(r)->respond_key);
		break;
	case ACTION_HEALTH:
		textbuf_fmt(cmd->out, "respond %s", config_route_action(r)->respond_key);
		for (size_t i = 0; i < r->respond.n_healthy_if; i++)
			textbuf_fmt(cmd->out, " %s", conf->backends[r->respond.healthy_if[i]].name);
		textbuf_char(cmd->out, '\n');
		break;
	}
}

/* Lists named middleware, and the kinds that change the target or source of a response. */
static void write_middleware(
	struct textbuf *out, const struct config_listener *l, const struct config_route *route)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(l, route, groups), written = 0;

	for (size_t i = 0; i < n; i++) {
		const struct config_middleware *m = groups[i];

		if (m->name)
			textbuf_fmt(out, "%s%s", written++ ? ", " : " via ", m->name);
		for (size_t k = 0; !m->name && k < config_n_types; k++)
			if (config_middleware_types[k]->reroutes && config_middleware_has(m, k))
				textbuf_fmt(out, "%s%s", written++ ? ", " : " via ",
					config_middleware_types[k]->key.name);
	}
}

static void show_http(struct command *cmd, const struct config_listener *l)
{
	for (size_t r = 0; r < l->n_routes; r++) {
		const struct config_route *route = &l->routes[r];
		size_t n = 0;

		do {
			textbuf_fmt(cmd->out, "%s %s%s%s", l->name,
				route->n_names > 0 ? route->names[n] : "(any name)", route->path,
				route_ending(route));
			if (route->priority != 0)
				textbuf_fmt(cmd->out, " priority %d", route->priority);
			if (route->match)
				textbuf_fmt(cmd->out, " if %s", route->match_text);
			write_middleware(cmd->out, l, route);
			textbuf_str(cmd->out, " -> ");
			write_action(cmd, route);
		} while (++n < route->n_names);
	}
}

static bool more_json(struct command *cmd)
{
	if (routes_next(cmd->deps->process->config, cmd->state, cmd->out))
		return true;
	textbuf_char(cmd->out, '\n');
	return false;
}

static void show_json(struct command *cmd)
{
	cmd->state = calloc(1, sizeof(struct routes_cursor));
	if (!cmd->state)
		return command_error(cmd, "Out of memory.");
	cmd->state_free = free;
	cmd->more = more_json;
}

static bool more_access(struct command *cmd)
{
	return access_report_next(cmd->state, cmd->out);
}

static void run_show(struct command *cmd)
{
	const struct config *conf = cmd->deps->process->config;

	if (cmd->json)
		return show_json(cmd);
	cmd->state = access_report_new(
		cmd->deps->process, cmd->deps->servers, cmd->deps->member_reports, false);
	if (!cmd->state)
		return command_error(cmd, "Out of memory.");
	cmd->state_free = free;
	cmd->more = more_access;
	textbuf_str(cmd->out, "# listener name -> backend\n");
	for (size_t i = 0; i < conf->n_listeners; i++) {
		const struct config_listener *l = &conf->listeners[i];

		if (l->mode == MODE_HTTP)
			show_http(cmd, l);
		else
			show_stream(cmd, l);
	}
	textbuf_str(cmd->out, "#\n# Who may enter, by this node's routes");
	if (member_reports_behind(cmd->deps->member_reports).n > 0)
		textbuf_str(cmd->out, " and those of the nodes behind it");
	textbuf_char(cmd->out, '\n');
}

static void write_report(struct command *cmd, struct span text)
{
	textbuf_span(cmd->out, text);
	if (cmd->json)
		command_json(cmd, command_take_report(cmd));
}

static void write_explanation(struct command *cmd, const char *request)
{
	const char *error;
	char *text = NULL;
	size_t n = 0;
	FILE *out = open_memstream(&text, &n);

	if (!out)
		return command_error(cmd, "Out of memory.");
	error = explain_name_in_cluster(
		cmd->deps->process->config, servers_snapshot(cmd->deps->servers), request, out);
	if (fclose(out) != 0)
		command_error(cmd, "Out of memory.");
	else if (error)
		command_error(cmd, "Invalid request: %s.", error);
	else
		write_report(cmd, span_of(text, n));
	free(text);
}

static void run_explain(struct command *cmd)
{
	struct textbuf request = {0};

	for (unsigned i = 1; i < cmd->n_args; i++)
		textbuf_fmt(&request, "%s%s", i > 1 ? " " : "", cmd->args[i]);
	textbuf_char(&request, '\0');
	if (request.failed)
		command_error(cmd, "Out of memory.");
	else
		write_explanation(cmd, request.buf);
	textbuf_release(&request);
}

const struct command_def routes_commands[] = {
	{.name = "show routes",
		.run = run_show,
		.flags = COMMAND_JSON,
		.help = "list each listener's routes, and who may enter each host"},
	{.name = "explain",
		.usage = " <name>[/<path>] [opts]",
		.run = run_explain,
		.flags = COMMAND_JSON,
		.help = "show how each listener routes a request; opts: method=M client=IP "
			"header=NAME:VALUE"},
	{0},
};
