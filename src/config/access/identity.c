#include "config/access/identity.h"

#include "config/access/prepare.h"
#include "config/access/server_sets.h"
#include "config/middleware/settings.h"
#include "config/routing/nodes.h"
#include "http/field.h"

struct search {
	const struct config *config;
	struct config_index trusted; /* an application -> struct identity_header ** */
	const struct config_listener *listener;
	const struct config_route *route;
};

static void add_name(struct arena *arena, const struct identity_header **list, const char *name)
{
	struct identity_header *h;

	for (const struct identity_header *other = *list; other; other = other->next)
		if (http_field_same(span_str(other->name), span_str(name)))
			return;
	h = arena_alloc(arena, sizeof(*h));
	*h = (struct identity_header){*list, name};
	*list = h;
}

static void note_trusted(struct search *s, size_t scope, struct span key)
{
	struct access_set rules = access_of_request(s->listener, s->route);
	struct arena *scratch = s->trusted.arena;
	struct access_rule rule;
	const char *name;

	for (size_t at = 0; access_next(&rules, &at, &rule);)
		for (size_t i = 0;
			rule.group && (name = config_next_identity_header(rule.group, &i));)
			add_name(scratch,
				(const struct identity_header **)config_index_add(&s->trusted,
					scope, key,
					(uintptr_t)arena_alloc(
						scratch, sizeof(struct identity_header *))),
				name);
}

static bool verifies(const struct search *s, const char *name)
{
	struct access_set rules = access_of_request(s->listener, s->route);
	struct access_rule rule;

	for (size_t at = 0; access_next(&rules, &at, &rule);)
		if (rule.group && config_is_identity_header(rule.group, name))
			return true;
	return false;
}

static void note_unverified(struct search *s, size_t scope, struct span key)
{
	struct config_route *r = (struct config_route *)(uintptr_t)s->route;
	size_t found = config_index_find(&s->trusted, scope, key);

	if (found == CONFIG_INDEX_NONE || (!config_route_has_application(r) && !r->awaited_backend))
		return;
	for (const struct identity_header *h = *(const struct identity_header **)found; h;
		h = h->next)
		if (!verifies(s, h->name))
			add_name(s->config->arena, &r->unverified, h->name);
}

/* Calls `visit` for each name of the route's application. On a node that `nodes` leaves out, a local address is
 * another application's. */
static void visit_route(struct search *s, void (*visit)(struct search *, size_t, struct span))
{
	const struct server_set *sets = s->listener->access->servers;
	const struct config_route *r = s->route;

	visit(s, (uintptr_t)config_route_site(r), span_str(""));
	if (r->container)
		visit(s, 0, span_str(r->container));
	for (size_t i = 0; server_sets_backend(r, i) != CONFIG_NO_BACKEND; i++) {
		const struct server_set *set = &sets[server_sets_backend(r, i)];

		if (!set->is_local || !config_route_leaves_out(r, s->config->node))
			visit(s, (uintptr_t)&sets[set->group], span_str(""));
	}
}

void identity_find_unverified(const struct config *c, struct arena *scratch)
{
	struct search s = {.config = c, .trusted.arena = scratch};

	for (int pass = 0; pass < 2; pass++)
		for (s.listener = c->listeners; s.listener < c->listeners + c->n_listeners;
			s.listener++)
			for (size_t i = 0;
				s.listener->mode == MODE_HTTP && i < s.listener->n_routes; i++) {
				s.route = &s.listener->routes[i];
				visit_route(&s, pass == 0 ? note_trusted : note_unverified);
			}
}
