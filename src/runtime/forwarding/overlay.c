/* Finds the routes and hosts that other nodes add to one of this node's listeners. */
#include "config/access/table.h"
#include "runtime/forwarding/away.h"
#include "runtime/forwarding/internal.h"
#include "runtime/forwarding/nodes.h"
#include "runtime/forwarding/rank.h"
#include "runtime/forwarding/reach.h"
#include "runtime/route.h"

struct comparison {
	struct arena *arena;
	const struct forwarding *table;
	const struct config_listener *conf;
	const struct forwarding_listener *own;
	struct forwarding_overlay result;
	size_t room; /* in result.foreign */
};

/* Tests whether the table has the same route, for at least the same paths. */
static bool has_route(const struct route_table *t, const struct announced_route *r)
{
	const struct announced_route *same = route_table_same(t, r);

	return same && !(r->flags & ~same->flags & ANNOUNCED_ALL_ENDINGS);
}

static void mark_outranked(
	struct comparison *c, const struct forwarding_node *node, const struct announced_route *by)
{
	const struct config_listener *l = c->conf;
	struct span host = span_str(by->pattern + (by->pattern[0] == '*'));

	for (int at = hostmatch_find(l->match, host); at != HOSTMATCH_NONE; at = l->hosts[at].next)
		for (size_t i = 0; i < l->hosts[at].n_routes; i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];

			if (config_route_lacks_container(r) || !forwarding_yields(l, r, host, by))
				continue;
			c->result.has_contested = c->result.is_contested[r - l->routes] = true;
			if (by->flags & ANNOUNCED_NO_FORWARD && config_route_can_be_forwarded(r) &&
				text_eq(forwarding_pattern(r, host), by->pattern) &&
				text_starts(by->path, r->path)) {
				c->result.withheld = by;
				c->result.withheld_by = node;
			}
		}
}

/* Marks the routes for a host that another node's `nodes` takes from this one. */
static void mark_left_out(struct comparison *c, struct span host)
{
	const struct config_listener *l = c->conf;
	int at = hostmatch_find(l->match, host);

	for (size_t i = 0; at != HOSTMATCH_NONE && i < l->hosts[at].n_routes; i++)
		c->result.is_contested[l->hosts[at].routes[i]] = true;
}

static void add_foreign(struct comparison *c, const char *pattern, bool is_down)
{
	struct forwarding_overlay *o = &c->result;
	const char **before = o->foreign;
	int known;

	if (hostmatch_add(o->is_down, span_str(pattern), is_down, &known) != HOSTMATCH_ADDED)
		return;
	if (o->n_foreign == c->room) {
		c->room = 2 * c->room + 16;
		o->foreign = arena_array(c->arena, c->room, sizeof(*o->foreign));
		for (size_t i = 0; i < o->n_foreign; i++)
			o->foreign[i] = before[i];
	}
	o->foreign[o->n_foreign++] = pattern;
}

/* Marks the routes that would skip an access rule of a member's absent containers. */
static void compare_away(struct comparison *c, const struct forwarding_listener *member)
{
	const struct config_listener *l = c->conf;

	for (const struct announced_route *r = NULL; (r = route_table_next(member->away, r));) {
		struct span host = span_str(r->pattern + (r->pattern[0] == '*'));

		for (int at = hostmatch_find(l->match, host); at != HOSTMATCH_NONE;
			at = l->hosts[at].next)
			for (size_t i = 0; i < l->hosts[at].n_routes; i++)
				c->result.is_contested[l->hosts[at].routes[i]] |=
					forwarding_away_bars_own(r, l,
						&l->routes[l->hosts[at].routes[i]], host, NULL);
	}
}

/* Visits either the routes that can be served, or the others. */
static void compare(struct comparison *c, const struct forwarding_listener *l, bool is_down)
{
	const struct announced_route *r = NULL;

	while ((r = route_table_next(l->routes, r)) != NULL) {
		struct span host = span_str(r->pattern + (r->pattern[0] == '*'));

		if (!is_down && forwarding_leaves_out(r, c->own->node->name))
			mark_left_out(c, host);
		if (r->flags & ANNOUNCED_HOST_RULES ||
			is_down == (l->node->is_live &&
					   r->flags & (ANNOUNCED_USABLE | ANNOUNCED_WAITS)) ||
			has_route(c->own->routes, r))
			continue;
		mark_outranked(c, l->node, r);
		if (l->has_tls && host.n > 0 && !(r->flags & ANNOUNCED_NO_FORWARD) &&
			forwarding_may_reach(c->table, c->own, l, host))
			add_foreign(c, r->pattern, is_down && !route_names_host(c->conf, host));
	}
	if (is_down && l->away)
		compare_away(c, l);
}

static void add_named(struct comparison *c, const struct forwarding_listener *l)
{
	const unsigned left_out = ANNOUNCED_HOST_RULES | ANNOUNCED_YIELDS | ANNOUNCED_NO_FORWARD;
	int known;

	for (const struct announced_route *r = NULL; (r = route_table_next(l->routes, r));)
		if (r->pattern[0] && !(r->flags & left_out) &&
			forwarding_may_reach(
				c->table, c->own, l, span_str(r->pattern + (r->pattern[0] == '*'))))
			hostmatch_add(c->result.named, span_str(r->pattern),
				forwarding_host_rank(r->pattern), &known);
}

struct forwarding_overlay forwarding_overlay_new(
	struct arena *a, const struct forwarding *f, const struct config_listener *own)
{
	struct comparison c = {a, f, own, .own = forwarding_own_listener(f, own->name)};
	int known;

	c.result.is_contested = arena_array(a, own->n_routes, sizeof(bool));
	c.result.is_down = hostmatch_new(a);
	for (size_t i = 0; f->has_peers && own->tls && i < own->n_routes; i++)
		for (size_t k = 0; k < own->routes[i].n_names; k++)
			hostmatch_add(
				c.result.is_down, span_str(own->routes[i].names[k]), 0, &known);
	for (int is_down = 0; c.own && is_down <= 1; is_down++)
		for (const struct forwarding_listener *l = f->listeners;
			l < f->listeners + f->n_listeners; l++)
			if (!l->node->is_self && l->routes && l->has_tls == c.own->has_tls &&
				forwarding_are_siblings(f, c.own, l))
				compare(&c, l, is_down);
	c.result.named = c.own && own->outer ? hostmatch_new(a) : NULL;
	for (size_t i = 0; c.result.named && i < f->n_listeners; i++)
		if (!f->listeners[i].node->is_self && f->listeners[i].routes)
			add_named(&c, &f->listeners[i]);
	return c.result;
}
