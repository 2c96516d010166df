#include "control/backends/servers/outage_events.h"

#include "config/discovered/discovery.h"
#include "control/backends/servers/skipping.h"
#include "control/backends/servers/table_internal.h"
#include "explain/forwarding.h"
#include "runtime/forwarding/table.h"
#include "runtime/route.h"

/* Returns false if another route takes this one's requests. */
static bool try_route(const struct snapshot *v, const struct config_listener *l, size_t index,
	const char **ret_node)
{
	const struct config_route *r = &l->routes[index];
	const char *host = r->n_names > 0 ? r->names[0] : "";
	const struct http_request get = {
		.method_text = span_str("GET"), .path = span_str(r->path[0] ? r->path : "/")};
	struct match_input in = {.host = span_str(host + (host[0] == '*')),
		.request = &get,
		.snapshot = v,
		.generation = v->generation};

	if (route_find(l, &in, &(size_t){0}) != (int)index)
		return false;
	*ret_node = explain_forwarding(v, l, (int)index, &in, NULL).node;
	return true;
}

const char *backend_forwarded_to(const struct servers *s, const struct backend *b)
{
	const struct snapshot *v = servers_snapshot(s);
	const struct forwarding *f = v ? forwarding_of(v) : NULL;
	const char *node = NULL;

	if (!f || !f->has_peers || v->generation != s->generation)
		return NULL;
	for (const struct backend_route *at = b->http_routes; at; at = at->next) {
		const struct config_route *r = &at->listener->routes[at->index];

		if (config_route_has_backends(r) && !r->closed && r->backend == (int)b->index &&
			try_route(v, at->listener, at->index, &node))
			return node;
	}
	if (!text_starts(b->conf->name, CONFIG_DISCOVERED_PREFIX))
		return NULL;
	/* The routes of an absent container are not in http_routes. */
	for (size_t i = 0; i < v->config->n_listeners; i++) {
		const struct config_listener *l = &v->config->listeners[i];

		for (size_t k = l->n_routes - l->n_discovered; k < l->n_routes; k++)
			if (l->routes[k].awaited_backend == b->index + 1 &&
				try_route(v, l, k, &node))
				return node;
	}
	return NULL;
}

static bool has_unresolved(const struct backend *b)
{
	for (size_t i = 0; i < b->n_servers; i++)
		if (b->servers[i]->unresolved && !b->servers[i]->member)
			return true;
	return false;
}

static void report_restart(
	struct servers *s, const struct backend *b, const char *node, struct mono now)
{
	const char *name = b->conf->name;

	if (b->restart.state == RESTART_WAITING && node)
		servers_announce(s, LOG_LEVEL_NOTICE,
			"%s has no ready server: HTTP requests go to %s", name, node);
	else if (b->restart.state == RESTART_WAITING)
		servers_announce(s, LOG_LEVEL_NOTICE,
			"%s has no ready server: HTTP requests wait for up to %.1f s", name,
			(double)mono_diff_us(
				now, mono_add_ms(b->restart.since, b->conf->restart_wait_ms)) /
				1e6);
	else if (node)
		servers_announce(s, LOG_LEVEL_WARNING,
			"%s has no ready server after restart_wait: HTTP requests go to %s; check "
			"the application's log on this node",
			name, node);
	else
		servers_announce(s, LOG_LEVEL_WARNING,
			"%s has not recovered within restart_wait: requests no longer wait; check "
			"the application's log",
			name);
}

static void report_down(struct servers *s, const struct backend *b, const char *node)
{
	if (node)
		servers_announce(s, LOG_LEVEL_WARNING,
			"%s has no server left: HTTP requests go to %s; \"show health\" shows why "
			"each is down",
			b->conf->name, node);
	else if (b->restart.state == RESTART_WAITING)
		servers_announce(s, LOG_LEVEL_WARNING,
			"%s has no server left: HTTP requests wait for one; \"show health\" shows "
			"why each is down",
			b->conf->name);
	else if (b->failing_open)
		servers_announce(s, LOG_LEVEL_WARNING,
			"%s has no server left: trying %s; \"show health\" shows why each is down",
			b->conf->name,
			backend_skips_servers(b)
				? "only the servers that passed their check last"
				: "all servers not in maintenance or drain anyway");
	else if (b->conf->on_all_down == ALL_DOWN_REFUSE)
		servers_announce(s, LOG_LEVEL_WARNING,
			"%s has no server left: its clients are refused; \"show health\" shows why "
			"each is down",
			b->conf->name);
	else if (backend_skips_servers(b))
		servers_announce(s, LOG_LEVEL_WARNING,
			"%s has no server left: its clients are refused; the ready servers failed "
			"their check while another passed, so they may be replicas",
			b->conf->name);
	else if (b->n_servers == 0)
		servers_announce(s, LOG_LEVEL_WARNING,
			"%s has no server left: its clients are refused; it has no servers at "
			"present",
			b->conf->name);
	else if (has_unresolved(b))
		servers_announce(s, LOG_LEVEL_WARNING,
			"%s has no server left: its clients are refused; \"show dns\" lists the "
			"names that do not resolve",
			b->conf->name);
	else
		servers_announce(s, LOG_LEVEL_WARNING,
			"%s has no server left: its clients are refused; make one ready: "
			"\"set server %s/NAME state ready\", or give it a weight",
			b->conf->name, b->conf->name);
}

void servers_report_outages(struct servers *s, bool recheck, struct mono now)
{
	for (size_t i = 0; i < s->n_backends; i++) {
		struct backend *b = s->backends[i];
		struct backend_news *news = &b->news;
		const char *node;

		if (!news->is_restart_due && !news->is_down_due &&
			!(recheck && (news->has_told_restart || news->has_told_down)))
			continue;
		node = backend_forwarded_to(s, b);
		if (news->is_forwarded != (node != NULL) && !news->is_restart_due &&
			!news->is_down_due)
			*(news->has_told_restart ? &news->is_restart_due : &news->is_down_due) =
				true;
		if (news->is_restart_due)
			report_restart(s, b, node, now);
		if (news->is_down_due)
			report_down(s, b, node);
		*news = (struct backend_news){.is_forwarded = node != NULL,
			.has_told_restart = news->has_told_restart || news->is_restart_due,
			.has_told_down = news->has_told_down || news->is_down_due};
	}
}
