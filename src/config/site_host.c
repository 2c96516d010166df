#include "config/site_host.h"

#include "config/middleware/type.h"
#include "tls/client.h"

#include <string.h>

/* Stands for several hosts. The failure of one of them must not take the servers from the others. */
static const char several[] = "*";

static const char *without_www(const char *host)
{
	return strncmp(host, "www.", 4) == 0 ? host + 4 : host;
}

/* Combines `host` with the result so far, which is NULL at first. */
static const char *combine(const char *known, const char *host)
{
	if (host[0] == '*' || (known && !text_eq(without_www(known), without_www(host))))
		return several;
	return known ? known : host;
}

static const char *host_of_route(const struct config_listener *l, const struct config_route *route)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	const char *host = NULL, *rewritten = NULL;

	if (l->mode != MODE_HTTP)
		return several;
	for (size_t i = config_middleware_chain(l, route, groups); i > 0 && !rewritten; i--)
		rewritten = groups[i - 1]->rewrite.host;
	if (rewritten && !text_eq(rewritten, "{hostname}"))
		return rewritten;
	for (size_t i = 0; i < route->n_names; i++)
		host = combine(host, route->names[i]);
	return host ? host : several;
}

static void add_listener(const char **hosts, const struct config_listener *l)
{
	if (l->default_backend != CONFIG_NO_BACKEND)
		hosts[l->default_backend] = several;
	if (l->non_tls_backend != CONFIG_NO_BACKEND)
		hosts[l->non_tls_backend] = several;
	for (size_t i = 0; i < l->n_routes; i++)
		for (size_t k = 0; k < config_route_n_backends(&l->routes[i]); k++) {
			int b = config_route_backend(&l->routes[i], k);

			hosts[b] = combine(hosts[b], host_of_route(l, &l->routes[i]));
		}
}

static bool sets_host(const struct config_health *h)
{
	return h->host || h->host_rule != HEALTH_HOST_DEFAULT;
}

static bool lacks_name(const struct config_backend *b)
{
	const struct config_health *h = &b->health;

	return b->tls && b->tls->follows_host && !sets_host(h) && !h->site_host && !h->port &&
	       (h->steps & (HEALTH_STEP_TLS | HEALTH_STEP_HTTP));
}

void config_find_site_hosts(struct config_reader *r, const config_setting_t *root)
{
	const config_setting_t *list = config_member(root, "backends");
	struct config *c = r->config;
	const char **hosts = arena_array(r->scratch, c->n_backends, sizeof(*hosts));
	struct config_backend *all = arena_array(c->arena, c->n_backends, sizeof(*all));

	for (size_t i = 0; i < c->n_listeners; i++)
		add_listener(hosts, &c->listeners[i]);
	for (size_t i = 0; i < c->n_backends; i++) {
		all[i] = c->backends[i];
		if (hosts[i] != several && !sets_host(&all[i].health))
			all[i].health.site_host = hosts[i];
		if (lacks_name(&all[i]))
			config_warning(r, config_member(config_element(list, i), "health"),
				"the check has no host for tls.server_name = \"{hostname}\", so "
				"the server may refuse it; set health.host");
	}
	c->backends = all;
}
