/* Leaves out the starred routes that would get past an access rule, and have neither `public` nor a rule of
 * their own (doc/internals/route-selection.md#a-star-in-a-path). */
#include "explain/access/internal.h"

#include "config/access/prepare.h"
#include "config/routing/stars.h"
#include "config/sites/entries.h"
#include "runtime/access/stand_in.h"

enum { SKIPPED_MAX = 32 };

/* The search runs before any other thread sees the configuration. */
static struct config_route *writable(const struct config_route *r)
{
	return (struct config_route *)(uintptr_t)r;
}

/* Returns the route that s->sample takes without the starred ones that may be left out, or NULL. */
static const struct config_route *next_route(const struct audit *s, const struct config_listener *l)
{
	const struct config_route *skipped[SKIPPED_MAX], *next;
	size_t n = 0;

	while ((next = sample_route(s->sample, l, &(struct sample_plan){0})) != NULL &&
		next->star == STAR_APPLIES_IF_SAFE && n < SKIPPED_MAX) {
		writable(next)->star = STAR_LEFT_OUT;
		skipped[n++] = next;
	}
	while (n > 0)
		writable(skipped[--n])->star = STAR_APPLIES_IF_SAFE;
	return next;
}

/* --- whether leaving a route out protects anything --- */

bool audit_inherits_admission(struct route_ref w)
{
	return w.route->nesting > 0 && audit_stops_strangers(w);
}

/* Tests whether `next`, which is the site of `entry` or another of its entries, matches all of its requests. */
static bool encloses(const struct config_route *next, const struct config_route *entry)
{
	const struct config_route *site = config_route_site(entry);

	return config_route_site(next) == site && text_eq(next->match_text, site->match_text) &&
	       site_is_within(entry, next);
}

/* Tests whether the site of an entry gets past the rule anyway, and the entry adds nothing to that. */
static bool site_evades_too(const struct audit *s, struct route_ref restricted,
	struct route_ref open, struct route_ref next)
{
	if (!next.route || !encloses(next.route, open.route) ||
		audit_evaded(restricted, next, &s->sample->client) == ACCESS_NOTHING)
		return false;
	return !audit_share_servers(s, restricted.route, open.route) ||
	       (audit_share_servers(s, next.route, open.route) && !audit_reach_of(open) &&
		       !audit_reach_of(next));
}

bool audit_leaving_out_helps(
	const struct audit *s, struct route_ref restricted, struct route_ref open, int evaded)
{
	struct route_ref next = {open.listener, next_route(s, open.listener)};

	if (evaded == ANNOUNCED_RULE_REFUSAL || audit_inherits_admission(open))
		return next.route == restricted.route;
	return !site_evades_too(s, restricted, open, next);
}

/* --- whether leaving a route out opens anything --- */

/* Tests whether the entry keeps a request from `other`, on one of the hosts of `named`, which is one of the two. */
static bool shields(struct audit *s, struct route_ref entry, const struct config_route *other,
	const struct config_route *named)
{
	for (size_t i = 0; i == 0 || i < named->n_names; i++) {
		struct sample_plan plan = {.host = named->n_names > 0 ? named->names[i] : NULL,
			.client = sample_stranger,
			.routes = {entry.route, other}};

		if (!audit_has_host(s, named == other ? entry.route : other, plan.host))
			continue;
		for (unsigned n = 0; audit_spend(s, WORK_TRY) && sample_make(s->sample, &plan, n);
			n++)
			if (sample_route(s->sample, entry.listener, &plan) == entry.route &&
				next_route(s, entry.listener) == other)
				return true;
	}
	return false;
}

/* Tests whether some requests of an entry would fall to a route that lacks a rule which the entry inherits. */
static bool keeps_up_rule(struct audit *s, struct route_ref entry)
{
	const struct config_listener *l = entry.listener;
	const struct config_route *end = l->routes + l->n_routes - l->n_discovered;

	for (const struct config_route *r = l->routes;
		entry.route->nesting > 0 && r < end && audit_spend(s, WORK_LOOK); r++)
		if (stand_in_is_barred(l, r, entry.route, NULL) &&
			(shields(s, entry, r, entry.route) || shields(s, entry, r, r)))
			return true;
	return false;
}

/* --- the screening --- */

void audit_leave_out(struct audit *s, struct route_ref open, bool is_error, const char *text)
{
	const struct config_route *r = open.route;
	const char *path = r->private_path ? "..." : r->path[0] ? r->path : "/";
	const char *host = arena_strdup(s->scratch, s->sample->host);

	/* A finding that would be an error without the star must not open with it. */
	if (!is_error && keeps_up_rule(s, open))
		return;
	audit_add(s, FINDING_LEFT_OUT,
		(struct config_place){.file = r->file, .line = (unsigned)r->line}, host,
		arena_printf(s->scratch,
			"this route is left out, because it would be unprotected if its /* meant "
			"path = \"%s\": %s",
			path, text));
	config_leave_out(s->config->arena, writable(r));
	s->has_left_out = true;
}

/* Repeats the search, because the requests of a route that is left out can go to another starred one. */
static void screen(struct audit *s)
{
	do {
		s->has_left_out = false;
		audit_find_bypasses(s);
		if (s->has_left_out)
			access_refresh(s->config, s->scratch);
		s->reported = s->routes = (struct config_index){.arena = s->scratch};
		s->work = 0;
	} while (s->has_left_out);
}

void audit_screen_stars(struct audit *s)
{
	bool has_stars = false;

	for (struct route_ref w = {0}; audit_next(s->config, &w);)
		has_stars |= w.route->star == STAR_APPLIES_IF_SAFE;
	/* Many rewrites can use up the limit of the search, so the first screening ignores them. */
	if (has_stars) {
		s->skips_rewrites = true;
		screen(s);
		s->skips_rewrites = false;
		screen(s);
	}
	s->is_screening = false;
}
