/* The problems of routes with `nodes`. A host has at most one, however many routes it has. */
#include "control/monitoring/problem_sources/sources.h"

#include "config/access/listing.h"
#include "config/access/table.h"
#include "control/backends/servers/servers.h"
#include "control/cluster/cluster.h"
#include "runtime/forwarding/cover.h"
#include "runtime/forwarding/nodes.h"
#include "runtime/route.h"
#include "textbuf/textbuf.h"

#include <jansson.h>

PROBLEM_KIND(nodes_unavailable, PROBLEM_CRITICAL,
	"None of a site's [`nodes`](cluster-routing.md#an-application-on-one-machine) can get its "
	"requests "
	"from this node.",
	"Remove the cause that the text gives for each node, or move the application.");
PROBLEM_KIND(nodes_unknown, PROBLEM_WARNING, "A site's `nodes` has a name that no member has.",
	"Correct the name, or start that node.", .alert_after_s = 120);
PROBLEM_KIND(nodes_differ, PROBLEM_WARNING,
	"A member that is not in a site's `nodes` has its own servers for the site, or a route "
	"ignores the label `aegislb.nodes`.",
	"Give that member or route the same `nodes`.", .alert_after_s = 120);

struct site {
	const struct snapshot *snapshot;
	struct cluster *cluster;
	const struct config_listener *listener;
	const struct config_route *route;
	const char *name, *backend;
};

static void add(
	struct problems *list, struct problem kind, const struct site *s, struct textbuf *text)
{
	kind.affects = s->backend;
	problems_add(list, &kind, s->name, "%.*s", (int)text->len, text->buf ? text->buf : "");
}

/* Each of these writes the text of its problem, or nothing. */

/* Tests whether the file's route takes the requests of a container's, and serves them here. */
static bool is_overridden_here(const struct site *s)
{
	const struct http_request get = {
		.method_text = span_str("GET"), .path = span_str(s->route->path)};
	struct match_input in = {.host = span_str(s->name), .request = &get};
	int found = route_find(s->listener, &in, &(size_t){0});
	const struct config_route *r = found >= 0 ? &s->listener->routes[found] : NULL;

	return r && !route_is_discovered(s->listener, found) && config_route_has_backends(r) &&
	       route_has_exact_host(r, s->name) && text_eq(r->path, s->route->path) &&
	       !config_route_leaves_out(r, s->snapshot->config->node);
}

static void describe_ignored_label(const struct site *s, struct textbuf *out)
{
	const struct config *c = s->snapshot->config;
	const struct config_backend *b = &c->backends[s->route->backend];
	bool is_used = false;

	if (!s->route->container || !config_route_leaves_out(s->route, c->node))
		return;
	for (size_t i = 0; i < b->n_servers; i++)
		is_used |= text_eq(b->servers[i].name, s->route->container);
	if (is_used || is_overridden_here(s))
		textbuf_fmt(out,
			"the label aegislb.nodes of container %s leaves out %s, but another route "
			"%s here: give that route the same nodes",
			s->route->container, c->node,
			is_used ? "uses the container" : "serves its requests");
}

static void describe_unavailable(const struct site *s, struct textbuf *out)
{
	const struct config *c = s->snapshot->config;
	const char *why = config_why_not_forwarded(c, s->listener, s->route);

	if (!config_route_leaves_out(s->route, c->node) ||
		forwarding_count_listed(s->snapshot, s->listener, s->route) > 0)
		return;
	if (why)
		return textbuf_fmt(out,
			"clients get 503: %s is not in its nodes, and cannot forward, because %s",
			c->node, why);
	for (size_t i = 0; i < s->route->n_nodes; i++)
		if (forwarding_why_not_to(s->snapshot, s->listener, s->route, s->route->nodes[i]) ==
			forwarding_restarting)
			return;
	textbuf_str(out, "clients get 503, because none of its nodes is available");
	for (size_t i = 0; i < s->route->n_nodes; i++) {
		const char *node = s->route->nodes[i];

		textbuf_fmt(out, "; %s: %s", node,
			cluster_find_name(s->cluster, node)
				? forwarding_why_not_to(s->snapshot, s->listener, s->route, node)
				: "no member has this name, or it has been down since this node's "
				  "start");
	}
}

static void describe_unknown(const struct site *s, struct textbuf *out)
{
	for (size_t i = 0; i < s->route->n_nodes; i++)
		if (!text_eq(s->route->nodes[i], s->snapshot->config->node) &&
			!cluster_find_name(s->cluster, s->route->nodes[i]))
			return textbuf_fmt(out,
				"no member is named \"%s\": correct nodes, or start that node",
				s->route->nodes[i]);
}

static void describe_difference(const struct site *s, struct textbuf *out)
{
	const struct forwarding *f = forwarding_of(s->snapshot);
	const struct forwarding_listener *own =
		f ? forwarding_own_listener(f, s->listener->name) : NULL;
	struct announced_route entry =
		route_listing_entry(s->listener, (size_t)(s->route - s->listener->routes));

	entry.pattern = s->route->n_names > 0 ? s->route->names[0] : "";
	for (size_t i = 0; own && i < f->n_listeners; i++) {
		const struct forwarding_listener *l = &f->listeners[i];
		const struct announced_route *same = route_table_same(l->routes, &entry);

		if (same && same->flags & ANNOUNCED_BACKEND && l->node->is_live &&
			!l->node->is_self && config_route_leaves_out(s->route, l->node->name) &&
			!forwarding_leaves_out(same, l->node->name) &&
			forwarding_are_siblings(f, own, l))
			return textbuf_fmt(out,
				"%s is not in its nodes, but has its own servers for it, which may "
				"get requests: give that node the same nodes",
				l->node->name);
	}
}

static const struct test {
	const struct problem *kind;
	void (*describe)(const struct site *s, struct textbuf *out);
} tests[] = {
	{&problem_nodes_differ, describe_ignored_label},
	{&problem_nodes_unavailable, describe_unavailable},
	{&problem_nodes_differ, describe_difference},
	{&problem_nodes_unknown, describe_unknown},
};

static void run_test(
	const struct test *test, struct site s, json_t *reported, struct problems *list)
{
	for (size_t i = 0; i < s.listener->n_routes; i++) {
		struct textbuf text = {0};

		s.route = &s.listener->routes[i];
		if (!config_route_has_nodes(s.route) || config_route_lacks_container(s.route))
			continue;
		s.backend = s.snapshot->config->backends[s.route->backend].name;
		s.name = s.route->n_names > 0 ? s.route->names[0] : s.backend;
		if (!json_object_get(reported, s.name))
			test->describe(&s, &text);
		if (text.len > 0) {
			json_object_set_new(reported, s.name, json_true());
			add(list, *test->kind, &s, &text);
		}
		textbuf_release(&text);
	}
}

void problems_of_nodes(const struct subsystems *deps, struct problems *list)
{
	struct site s = {.snapshot = servers_snapshot(deps->servers), .cluster = deps->cluster};
	json_t *reported = json_object();

	for (size_t i = 0; s.snapshot && i < sizeof(tests) / sizeof(tests[0]); i++)
		for (size_t k = 0; k < s.snapshot->config->n_listeners; k++) {
			s.listener = &s.snapshot->config->listeners[k];
			run_test(&tests[i], s, reported, list);
		}
	json_decref(reported);
}
