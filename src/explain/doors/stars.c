/* Leaves out the starred routes that would get past an access rule, and have neither `public` nor a rule of
 * their own (doc/internals/route-selection.md#a-star-in-a-path). */
#include "explain/doors/internal.h"

#include "config/protection/prepare.h"
#include "config/routing/stars.h"
#include "config/sites/entries.h"

/* The search runs before any other thread sees the configuration. */
static struct config_route *writable(const struct config_route *r)
{
	return (struct config_route *)(uintptr_t)r;
}

/* Returns the route that s->visit takes if `open` is left out, or NULL. */
static const struct config_route *next_route(const struct search *s, struct way open)
{
	const struct config_route *next;

	writable(open.route)->star = STAR_LEFT_OUT;
	next = visit_route(s->visit, open.listener, &(struct visit_plan){0});
	writable(open.route)->star = STAR_APPLIES_IF_SAFE;
	return next;
}

/* Tests whether `next`, which is the site of `entry` or another of its entries, matches all of its requests. */
static bool encloses(const struct config_route *next, const struct config_route *entry)
{
	const struct config_route *site = config_route_site(entry);

	return config_route_site(next) == site && text_eq(next->match_text, site->match_text) &&
	       site_is_within(entry, next);
}

bool doors_site_evades_too(const struct search *s, struct way guard, struct way open)
{
	struct way next = {open.listener, next_route(s, open)};

	if (!next.route || next.route->star == STAR_APPLIES_IF_SAFE ||
		!encloses(next.route, open.route) || doors_reach_of(open) || doors_reach_of(next))
		return false;
	return doors_share_servers(s, next.route, open.route) &&
	       doors_evaded(guard, next, &s->visit->client) != EVADED_NOTHING;
}

void doors_leave_out(struct search *s, struct way open, const char *text)
{
	const struct config_route *r = open.route;
	const char *path = r->private_path ? "..." : r->path[0] ? r->path : "/";

	doors_add(s, DOOR_LEFT_OUT,
		(struct config_place){.file = r->file, .line = (unsigned)r->line}, s->visit->host,
		arena_printf(s->scratch,
			"this route is left out, because it would be unprotected if its /* meant "
			"path = \"%s\": %s",
			path, text));
	config_leave_out(s->config->arena, writable(r));
	s->has_left_out = true;
}

void doors_screen_stars(struct search *s)
{
	bool has_stars = false;

	for (struct way w = {0}; doors_next(s->config, &w);)
		has_stars |= w.route->star == STAR_APPLIES_IF_SAFE;
	/* The requests of a route that is left out can go to another starred one. */
	for (bool repeats = has_stars; repeats; repeats = s->has_left_out) {
		s->has_left_out = false;
		doors_find_ways_around(s);
		if (s->has_left_out)
			config_refresh_protection(s->config, s->scratch);
		s->reported = s->routes = (struct config_index){.arena = s->scratch};
		s->work = 0;
	}
	s->is_screening = false;
}
