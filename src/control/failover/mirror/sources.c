/* Selects the servers that mirrored connections reach from a VIP, and has them checked from it. */
#include "control/failover/mirror/internal.h"

#include "runtime/mirror/source.h"

#include <stdlib.h>

void mirror_flag_backends(const struct config_listener *l, bool *flags)
{
	if (l->default_backend >= 0)
		flags[l->default_backend] = true;
	if (l->non_tls_backend >= 0)
		flags[l->non_tls_backend] = true;
	for (const struct config_route *r = l->routes; r < l->routes + l->n_routes; r++)
		for (size_t i = 0; i < config_route_n_backends(r); i++)
			flags[config_route_backend(r, i)] = true;
}

/* Returns a flag for each backend of the configuration, or NULL if out of memory. */
static bool *find_mirrored_backends(const struct config *c)
{
	bool *flags = calloc(c->n_backends + 1, sizeof(*flags));

	for (size_t i = 0; flags && i < c->n_listeners; i++)
		if (c->listeners[i].mirror)
			mirror_flag_backends(&c->listeners[i], flags);
	return flags;
}

static bool permits(const struct source_list *list, const struct addr *vip)
{
	return addr_ip_among(vip, list->all, list->n) || !source_has_family(list, vip->family);
}

/* Checks from the first held VIP that connections to the server use as their source. */
static void check(struct mirror *m, struct server *s, enum vip_check_cause cause)
{
	const struct config *c = m->deps.process->config;
	const struct config_backend *b = s->backend->conf;

	for (size_t i = 0; i < m->n_held && !b->tls && !addr_is_loopback(&s->addr); i++) {
		const struct config_vip *front = mirror_find_vip(c, &m->held[i]);
		const struct config_vip *source =
			front ? mirror_source_vip(c, front, &s->addr) : NULL;

		if (source && permits(&b->source, &source->addr))
			return vip_checks_run(m->vip_checks, s, &source->addr, cause);
	}
}

void mirror_check_servers(struct mirror *m, enum vip_check_cause cause)
{
	bool *is_mirrored = m->n_held ? find_mirrored_backends(m->deps.process->config) : NULL;

	for (size_t i = 0; is_mirrored && i < servers_backends(m->deps.servers); i++) {
		const struct backend *b = servers_backend(m->deps.servers, i);

		for (size_t k = 0; k < b->n_servers; k++) {
			if (is_mirrored[b->index])
				check(m, b->servers[k], cause);
			else
				servers_set_refuses_vip(m->deps.servers, b->servers[k], false);
		}
	}
	free(is_mirrored);
}

void mirror_on_connect_failed(struct mirror *m, uint32_t server)
{
	struct server *s = m->n_held ? servers_by_id(m->deps.servers, server) : NULL;
	bool *is_mirrored = s ? find_mirrored_backends(m->deps.process->config) : NULL;

	if (is_mirrored && is_mirrored[s->backend->index] && m->phase != MIRROR_PASSIVE)
		check(m, s, VIP_CHECK_CONNECT_FAILED);
	free(is_mirrored);
}
