/* The part of `diagnose` that decides which TCP listeners concern the name. */
#include "control/admin/diagnose/internal.h"

#include "control/core/process.h"
#include "control/security/certs/certificates.h"
#include "tls/certs.h"

#include <strings.h>

bool diagnose_is_plain_tcp(const struct config_listener *l)
{
	return l->mode == MODE_TCP && !l->tls;
}

bool diagnose_has_only_plain_tcp(const struct config *c)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (!diagnose_is_plain_tcp(&c->listeners[i]))
			return false;
	return c->n_listeners > 0;
}

const struct config_listener *diagnose_named_tcp_listener(
	const struct diagnosis *d, const struct config *c)
{
	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners; l++)
		if (diagnose_is_plain_tcp(l) && strcasecmp(l->name, d->sent) == 0)
			return l;
	return NULL;
}

/* Tests whether a route of the file or of a container has the host or a wildcard for it. */
static bool has_route(const struct config_listener *l, struct span host)
{
	int at = l->match ? hostmatch_find(l->match, host) : HOSTMATCH_NONE;

	if (at == HOSTMATCH_NONE || (l->mode == MODE_HTTP && l->hosts[at].n_routes == 0))
		return false;
	return l->routes[l->mode == MODE_HTTP ? l->hosts[at].routes[0] : at].n_names > 0;
}

/* A TCP listener with TLS takes any name for its default_backend. But a site for which it has neither a
 * route nor a certificate is not meant for it. */
static bool is_for_other_names(struct command *cmd, const struct diagnosis *d, size_t index)
{
	const struct config *c = cmd->deps->process->config;
	const struct certs *certs = certificates_of(cmd->deps->certificates, index);
	struct span host = span_str(d->normal);

	if (has_route(&c->listeners[index], host) || c->listeners[index].by_alpn || !certs ||
		certs_cover(certs, host))
		return false;
	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].mode == MODE_HTTP && has_route(&c->listeners[i], host))
			return true;
	return false;
}

bool diagnose_shows_listener(struct command *cmd, const struct diagnosis *d, size_t index)
{
	const struct config *c = cmd->deps->process->config;
	const struct config_listener *l = &c->listeners[index];
	const struct config_listener *named = diagnose_named_tcp_listener(d, c);

	if (named)
		return l == named;
	if (diagnose_is_plain_tcp(l))
		return diagnose_has_only_plain_tcp(c);
	return l->mode != MODE_TCP || !is_for_other_names(cmd, d, index);
}
