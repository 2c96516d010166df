/* Reports the state of discovery to commands and to the list of problems. */
#include "control/routing/discovery/internal.h"

#include "config/access/table.h"
#include "config/discovered/discovery.h"
#include "control/backends/servers/outage_events.h"
#include "control/routing/discovery/bypass.h"
#include "control/routing/discovery/hints.h"
#include "control/routing/discovery/outages.h"
#include "control/routing/discovery/show.h"
#include "runtime/forwarding/table.h"

#include <errno.h>

bool discovery_is_down(const struct discovery *d, const char *container)
{
	const struct containers *known = d ? d->table.known : NULL;

	for (size_t i = 0; known && i < known->n_servers; i++)
		if (known->servers[i].disabled &&
			text_eq(known->servers[i].container->name, container))
			return true;
	for (size_t i = 0; known && i < known->n; i++)
		if (container_is_ready(&known->all[i]) && text_eq(known->all[i].name, container))
			return false;
	return known != NULL;
}

struct failure_clue discovery_port_clue(
	const struct discovery *d, const char *backend, const char *server)
{
	for (size_t i = 0; d && d->table.known && i < d->table.known->n_servers; i++) {
		const struct containers_server *s = &d->table.known->servers[i];

		if (text_eq(s->container->name, server) && text_eq(s->backend->name, backend))
			return s->clue;
	}
	return (struct failure_clue){0};
}

/* --- status output --- */

#define UNCONFIRMED "the containers' clients get 503 until it confirms their addresses"

void discovery_each_note(const struct discovery *d,
	void (*visit)(void *arg, const char *affects, const char *note), void *arg)
{
	const struct containers *known = d ? d->table.known : NULL;

	for (size_t k = 0; known && k < known->n; k++)
		for (size_t i = 0;
			known->all[k].state != CONTAINER_REMOVED && i < known->noted_containers.n;
			i++)
			if (text_eq(known->noted_containers.items[i], known->all[k].name))
				visit(arg, known->all[k].affects, known->notes.items[i]);
}

void discovery_show(const struct discovery *d, struct textbuf *out)
{
	const struct config *c = d->config;

	if (!c->discovery.socket) {
		textbuf_str(out, "Discovery is not configured.\n");
		return;
	}
	textbuf_fmt(out, "# Docker at %s: ", c->discovery.socket);
	if (c->discovery.is_unconfirmed)
		textbuf_fmt(out, "%s; " UNCONFIRMED "\n",
			d->why[0] ? d->why : "waiting for the first response");
	else if (d->why[0] && d->table.has_disabled)
		textbuf_fmt(out, "%s; containers that may have stopped are disabled\n", d->why);
	else if (d->why[0])
		textbuf_fmt(out, "%s; serving the last known containers\n", d->why);
	else
		textbuf_fmt(out, "%s\n",
			d->table.known ? "connected, watching for changes"
				       : "waiting for the first response");
	show_served(out, c);
	textbuf_str(out, "# skipped\n");
	if (d->table.known)
		show_skipped(out, d->table.known, c, discovery_needs_reload(d));
}

json_t *discovery_json(const struct discovery *d)
{
	const char *state = d->why[0] ? "failed" : d->table.known ? "connected" : "waiting";
	json_t *routes = json_array(), *skipped = json_array();

	show_json(d->table.known, d->config, routes, skipped);
	return json_pack("{s:s?,s:s,s:s?,s:b,s:o,s:o}", "socket", d->socket, "state",
		d->socket ? state : "off", "error", d->why[0] ? d->why : NULL, "pending",
		d->table.known && discovery_needs_reload(d), "routes", routes, "skipped", skipped);
}

PROBLEM_KIND(discovery_failed, PROBLEM_WARNING,
	"The container engine is unreachable or refuses a request, or the reload for its changes "
	"was refused. Critical before the first container list, unless other nodes serve the "
	"visitors. A notice on a member of a cluster that has no engine at all.",
	"Check the engine, access to its socket, and the log.");

bool discovery_is_awaited_by(const struct discovery *d, const struct backend *b)
{
	return d && d->socket && (!d->table.known || d->config->discovery.is_unconfirmed) &&
	       text_starts(b->conf->name, CONFIG_DISCOVERED_PREFIX) && b->n_servers == 0 &&
	       !b->conf->elsewhere;
}

static bool has_stranded_clients(const struct discovery *d, const struct servers *servers)
{
	for (size_t i = 0; i < servers_backends(servers); i++) {
		const struct backend *b = servers_backend(servers, i);

		if (discovery_is_awaited_by(d, b) && !backend_forwarded_to(servers, b))
			return true;
	}
	return false;
}

static bool announces_container(const struct forwarding_listener *l)
{
	for (const struct announced_route *r = NULL; (r = route_table_next(l->routes, r));)
		if (r->flags & ANNOUNCED_DISCOVERED && r->flags & ANNOUNCED_USABLE)
			return true;
	return false;
}

/* Without this evidence, the engine may be unreachable on all nodes. */
static bool has_containers_elsewhere(const struct discovery *d, const struct servers *servers)
{
	const struct snapshot *v = servers_snapshot(servers);
	const struct forwarding *f = v ? forwarding_of(v) : NULL;

	for (size_t i = 0; f && i < f->n_listeners; i++) {
		const struct forwarding_node *n = f->listeners[i].node;

		if (!n->is_self && n->is_live && n->forwards &&
			announces_container(&f->listeners[i]))
			return true;
	}
	for (size_t i = 0; i < servers_backends(servers); i++) {
		const struct backend *b = servers_backend(servers, i);

		if (discovery_is_awaited_by(d, b) && backend_forwarded_to(servers, b))
			return true;
	}
	return false;
}

/* The nodes of a cluster share their settings, whether or not each of them runs containers. */
static bool runs_no_engine(const struct discovery *d)
{
	return d->connect_error == ENOENT && !d->table.known &&
	       !d->config->discovery.is_unconfirmed;
}

PROBLEM_KIND(discovery_limit, PROBLEM_WARNING,
	"Some containers are not served, because together they exceed a "
	"[limit](limits.md#docker-discovery).",
	"Remove unused containers, or move some to another node.", .affects_containers = true);

static void report_limit(const struct discovery *d, struct problems *list)
{
	const char *limit = d->config->discovery.limit;

	if (d->table.known && d->table.known->limit)
		limit = d->table.known->limit;
	if (limit)
		problems_add(list, &problem_discovery_limit, NULL,
			"%s; remove unused containers, or move some to another node", limit);
}

void discovery_report_problems(
	const struct discovery *d, const struct servers *servers, struct problems *list)
{
	struct problem p = problem_discovery_failed;
	const char *effect = "container changes are not applied";

	if (!d || !d->socket)
		return;
	p.affects_containers = true;
	if (has_stranded_clients(d, servers)) {
		p.severity = PROBLEM_CRITICAL;
		effect = UNCONFIRMED;
	} else if (!d->table.known && !has_containers_elsewhere(d, servers)) {
		p.severity = PROBLEM_CRITICAL;
	} else if (runs_no_engine(d)) {
		p.severity = PROBLEM_NOTICE;
	} else if (d->config->discovery.is_unconfirmed) {
		effect = "other nodes serve the containers' clients";
	}
	if (d->why[0] && p.severity == PROBLEM_NOTICE)
		problems_add(list, &p, NULL,
			"Docker at %s: %s; if this node should run containers, start the engine, "
			"or correct discovery.docker.socket",
			d->socket, d->why);
	else if (d->why[0])
		problems_add(list, &p, NULL, "Docker at %s: %s; %s; %s", d->socket, d->why, effect,
			d->connect_error == EACCES
				? "use a filtering socket proxy, or add the daemon's user to the "
				  "socket's group and restart, which gives that user root access "
				  "unless the engine is rootless"
				: "check the engine, any socket proxy, and "
				  "discovery.docker.socket");
	else if (!d->table.known && d->config->discovery.is_unconfirmed)
		problems_add(list, &p, NULL, "Docker at %s has not responded yet; %s", d->socket,
			effect);
	else if (d->table.known && d->refusal != REFUSAL_NONE && discovery_needs_reload(d))
		problems_add(list, &p, NULL,
			"container changes are not applied, because their reload was refused; "
			"\"aegisctl show events\" has the cause");
	else if (d->table.known && d->table.known->is_uninspected)
		problems_add(list, &problem_discovery_failed, NULL,
			"the health and network mode of Podman's containers are unknown; allow GET "
			"/containers/ID/json in the socket proxy, which shows the containers' "
			"environment to all clients of that proxy");
	report_limit(d, list);
	if (d->table.known) {
		outages_report(d->table.known, servers, mono_now(), list);
		hints_report(d->table.known, d->config, servers, list);
		bypass_report(d->table.known, d->config, list);
		if (!discovery_needs_reload(d) && !d->config->discovery.limit)
			hints_report_refused(d->table.known, d->config, list);
	}
	show_closed(d->config, list);
}
