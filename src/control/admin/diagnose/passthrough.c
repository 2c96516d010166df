/* The part of `diagnose` that finds out whether a name is passed through to other machines. The node's
 * own HTTP listeners then need not serve it. */
#include "control/admin/diagnose/internal.h"

#include "config/check.h"
#include "control/backends/servers/servers.h"
#include "runtime/local_hosts.h"

static bool leads_to(const struct config *c, int backend, const struct config_listener *l)
{
	const struct config_backend *b = backend >= 0 ? &c->backends[backend] : NULL;

	for (size_t i = 0; b && i < b->n_servers; i++)
		if (config_listens_at(c, l, &b->servers[i].addr))
			return true;
	return false;
}

static bool leads_to_own_listener(const struct config *c, int backend)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (leads_to(c, backend, &c->listeners[i]))
			return true;
	return false;
}

static bool passes_through(
	struct command *cmd, const struct diagnosis *d, const struct config_listener *l)
{
	const struct config *c = cmd->deps->process->config;
	struct span name = span_str(d->normal);
	int route, backend;

	if (l->mode != MODE_PASSTHROUGH)
		return false;
	for (const struct config_alpn_routes *a = l->by_alpn; a; a = a->next) {
		route = hostmatch_find(a->match, name);
		if (route >= 0 && leads_to_own_listener(c, l->routes[route].backend))
			return false;
	}
	backend = local_hosts_route(
		servers_snapshot(cmd->deps->servers), l, name, span_str(""), &route);
	return backend >= 0 && !leads_to_own_listener(c, backend);
}

bool diagnose_is_passed_through(struct command *cmd, const struct diagnosis *d)
{
	const struct config *c = cmd->deps->process->config;

	for (size_t i = 0; i < c->n_listeners; i++)
		if (passes_through(cmd, d, &c->listeners[i]))
			return true;
	return false;
}

static bool may_lead_to(const struct config *c, const struct config_listener *from,
	const struct config_listener *to)
{
	for (int backend = 0; (size_t)backend < c->n_backends; backend++)
		if (leads_to(c, backend, to) && config_uses_backend(from, backend))
			return true;
	return false;
}

const struct config_listener *diagnose_bypassed_by(
	struct command *cmd, const struct diagnosis *d, const struct config_listener *l)
{
	const struct config *c = cmd->deps->process->config;
	const struct config_listener *found = NULL;

	if (l->mode != MODE_HTTP || !diagnose_is_loopback_only(l))
		return NULL;
	for (size_t i = 0; i < c->n_listeners; i++) {
		if (!may_lead_to(c, &c->listeners[i], l))
			continue;
		found = &c->listeners[i];
		if (!passes_through(cmd, d, found))
			return NULL;
	}
	return found;
}
