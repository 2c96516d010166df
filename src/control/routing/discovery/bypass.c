#include "control/routing/discovery/bypass.h"

#include "config/middleware/type.h"
#include "control/routing/discovery/ports.h"

PROBLEM_KIND(container_exposed, PROBLEM_WARNING,
	"A container is behind a login or an address list, but the engine also publishes its port "
	"on "
	"all addresses or on a public one.",
	"Remove the port from `ports`, or [publish it on "
	"loopback](docker.md#published-ports-bypass-access-rules) or on a private address.",
	.no_alert = true);

const char *bypass_describe(
	struct arena *a, const json_t *container, uint16_t port, const char *better)
{
	char text[ADDR_TEXT_MAX];
	struct addr at;

	if (!ports_find_public(container, port, &at))
		return NULL;
	return arena_printf(a,
		"port %u is published on %s, so clients can bypass the login or address list; in "
		"Compose, write ports: [\"%s:%u:%u\"]",
		at.port, addr_is_any(&at) ? "all addresses" : addr_format_ip(&at, text), better,
		at.port, port);
}

/* The labels alone do not tell, because NAME@file may be a login or only set a header. */
static bool has_access_rule(const struct config_listener *l, const struct config_route *route)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];

	for (size_t i = config_middleware_chain(l, route, chain); i-- > 0;)
		if (config_middleware_admission(chain[i]))
			return true;
	return route->n_allow > 0;
}

/* Returns the names of the backends behind an access rule, as the keys of a new object. */
static json_t *protected_backends(const struct config *c)
{
	json_t *names = json_object();

	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners; l++)
		for (const struct config_route *r = l->routes; r < l->routes + l->n_routes; r++)
			for (size_t i = has_access_rule(l, r) ? config_route_n_backends(r) : 0;
				i-- > 0;)
				json_object_set_new(names,
					c->backends[config_route_backend(r, i)].name, json_null());
	return names;
}

void bypass_report(
	const struct containers *known, const struct config *config, struct problems *list)
{
	json_t *backends = NULL, *reported = NULL;

	for (size_t i = 0; !list->for_alerts && i < known->n_servers; i++) {
		const struct containers_server *s = &known->servers[i];

		if (!s->bypass || s->disabled)
			continue;
		if (!backends) {
			backends = protected_backends(config);
			reported = json_object();
		}
		/* Several services can share a port. */
		if (!json_object_get(backends, s->backend->name) ||
			json_object_get(reported, s->bypass))
			continue;
		json_object_set_new(reported, s->bypass, json_null());
		problems_add(list, &problem_container_exposed, s->target->name, "%s", s->bypass);
	}
	json_decref(backends);
	json_decref(reported);
}
