#include "control/routing/discovery/outages.h"

#include "control/routing/discovery/containers_servers.h"

enum { HOSTS_MAX = 64 };

void outages_describe(struct scan *r, struct container *c)
{
	struct traefik_list hosts = {0};

	for (int is_tcp = 0; is_tcp < 2; is_tcp++) {
		const char *prefix = is_tcp ? "tcp.routers" : "http.routers";
		struct traefik_list routers = scan_names(r, c, prefix);
		struct traefik_list services = container_service_names(r, c, is_tcp);

		if (routers.n == 0 && !is_tcp)
			traefik_append(r->arena, &routers, c->normal);
		for (size_t i = 0; i < routers.n && hosts.n < HOSTS_MAX; i++) {
			struct traefik_object o = scan_object(r, c, prefix, routers.items[i]);
			struct traefik_router router;

			traefik_router(&o, scan_default_rule(r, c), &router);
			for (size_t k = 0; k < router.rule.n; k++)
				traefik_append(r->arena, &hosts,
					scan_printable(r, router.rule.places[k].host));
		}
		for (size_t i = 0; i < services.n; i++) {
			const char *name = container_backend_name(r, services.items[i], is_tcp);

			if (config_name(name))
				traefik_append(r->arena, &c->backends, name);
		}
	}
	for (size_t i = 0; i < c->backends.n; i++)
		traefik_append(r->arena, &hosts, c->backends.items[i]);
	c->affects = traefik_join(r->arena, hosts, " ");
}

PROBLEM_KIND(container_down, PROBLEM_WARNING,
	"A discovered container has stopped or is unhealthy. Critical for a service's last "
	"container. For the first 2 minutes of a deploy, it is a notice.",
	"Check its log, and restart or remove it.");

static void report(const struct container *c, const struct containers *known,
	const struct servers *servers, struct mono now, struct problems *list)
{
	const char *why = c->why_not_ready, *advice = "check its log";
	bool is_awaited = c->state == CONTAINER_STARTING, lacks_server = false;
	/* A health check fails while an application shuts down. */
	bool is_stopped = c->state == CONTAINER_STOPPED ||
			  (c->state == CONTAINER_UNHEALTHY && c->exit == CONTAINER_EXIT_ASKED);
	struct problem p = problem_container_down;

	for (size_t i = 0; i < c->backends.n; i++) {
		const struct backend *b =
			servers ? servers_find_backend(servers, c->backends.items[i]) : NULL;

		lacks_server |= !containers_has_server(known, c->backends.items[i]);
		p.no_alert |= c->was_last && b && b->down_since.us != 0; /* backend_down fires */
		is_awaited |= is_stopped && b && b->restart.state == RESTART_WAITING;
	}
	if (is_awaited && !mono_reached(now, c->deploy_end)) {
		p.severity = PROBLEM_NOTICE;
		p.is_cause = lacks_server;
		advice = "that is normal during a deploy";
	} else if (c->state == CONTAINER_ONE_OFF) {
		p.severity = PROBLEM_NOTICE;
		advice = "start the service with \"docker compose up\", or add --service-ports";
	} else if (c->state == CONTAINER_REMOVED) {
		p.severity = PROBLEM_CRITICAL;
		why = "it has crashed and was removed";
		advice = "run it again, or reload to forget it";
	} else if (c->was_last) {
		p.severity = PROBLEM_CRITICAL;
		advice = "check its log, and restart or remove it";
	}
	p.affects = c->affects;
	if (c->state != CONTAINER_ONE_OFF || lacks_server)
		problems_add(list, &p, c->name, "container not served: %s; %s", why, advice);
}

void outages_report(const struct containers *known, const struct servers *servers, struct mono now,
	struct problems *list)
{
	for (const struct container *c = known->all; c < known->all + known->n; c++)
		if (c->was_last || c->state == CONTAINER_ONE_OFF ||
			!(container_is_ready(c) || container_is_idle(c)))
			report(c, known, servers, now, list);
}
