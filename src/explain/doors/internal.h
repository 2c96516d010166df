/* The parts of the search for open doors. */
#ifndef EXPLAIN_DOORS_INTERNAL_H
#define EXPLAIN_DOORS_INTERNAL_H

#include "config/middleware/settings.h"
#include "config/protection/server_sets.h"
#include "config/reader/index.h"
#include "explain/doors/doors.h"
#include "explain/doors/visit.h"

struct search {
	struct config *config;
	struct arena *scratch;
	struct config_report *report;
	const struct server_set *servers; /* by backend */
	struct config_index reported, routes;
	const struct open_door **last;
	size_t n_doors, work;
	bool may_refuse;
	bool is_screening;		   /* it only looks for starred routes to leave out */
	bool has_left_out, skips_rewrites; /* while it screens */
	struct visit *visit;		   /* the request being tried */
};

/* A route with its listener. */
struct way {
	const struct config_listener *listener;
	const struct config_route *route;
};

/* --- search.c --- */

/* Steps through the configured HTTP routes. *w starts zeroed. */
bool doors_next(const struct config *c, struct way *w);

/* The cost of looking at a route, and of trying a request. */
enum { WORK_LOOK = 1, WORK_TRY = 50 };

/* Counts work. Returns false once the search has reached one of its limits. */
bool doors_spend(struct search *s, size_t work);

/* Lists a door. If `host` is not NULL, it is that of the example request. */
void doors_add(struct search *s, enum door_kind kind, struct config_place at, const char *host,
	const char *text);

/* Lists a door at `open`, with s->visit as the subject of `predicate`. A file that a release has loaded must
 * keep loading, so a new kind of door cannot be an error. */
void doors_add_visit(struct search *s, struct way open, bool is_error, const char *predicate);

/* A pair of routes is listed only once. */
bool doors_is_reported(const struct search *s, struct way guard, struct way open);
void doors_mark_reported(struct search *s, struct way guard, struct way open);

/* Tests whether a final star affects the route's path, rules or rewrite. Its doors are then never errors,
 * because a stored revision can have them, and cannot be edited. */
bool doors_depends_on_star(struct way w);

/* Tests whether this pass of the search looks at the doors through a route. */
bool doors_examines(const struct search *s, struct way open);

/* Tests whether the route is a site with `paths`, or one of its entries. */
bool doors_has_paths(struct way w);

/* Returns the end of a message, which says how to keep the route open. */
const char *doors_mark_advice(struct way open);

/* Returns "line N" of `r` for a message about `from`, with the file if that differs. */
const char *doors_line(
	struct search *s, const struct config_route *r, const struct config_route *from);

bool doors_share_servers(
	const struct search *s, const struct config_route *a, const struct config_route *b);

/* Tests whether a route reveals something without saying that this is intended. */
bool doors_is_candidate(struct way w);

/* Tests whether the route serves anything that a guard could protect. */
bool doors_has_content(const struct config_route *r);

/* Tests whether `open` leads to a login service that `guard` asks. */
bool doors_is_login_service(const struct search *s, struct way guard, struct way open);

/* Makes s->visit a request from `client` that takes the route. Returns false if none was found. */
bool doors_reach(struct search *s, struct way w, const struct addr *client);

/* --- admission.c --- */

enum evaded { EVADED_NOTHING, EVADED_BLOCK, EVADED_LOGIN, EVADED_ALLOW, EVADED_DENY };

bool doors_is_guard(struct way w);
bool doors_has_login(struct way w);
bool doors_has_allow_list(struct way w); /* one that keeps strangers out */
bool doors_admits(struct way w, const struct addr *client);

/* Tests whether an allow list leaves out most of the internet. */
bool doors_restricts(const struct addr_set *allow);

/* Tests whether the route has the allow list of `m`. */
bool doors_has_allow(struct way w, const struct config_middleware *m);

/* Tests whether the route's address lists together refuse every client that one list refuses. That list is
 * `allow` or `deny`, and the other is NULL. */
bool doors_is_as_strict(
	struct search *s, struct way w, const struct addr_set *allow, const struct addr_set *deny);

/* Finds an address that the route admits, if possible visit_stranger. */
bool doors_find_client(struct way w, struct addr *ret);

/* Tests whether a listener keeps strangers from a host, whatever the route. */
bool doors_listener_is_closed(const struct config_listener *l, const char *host);

/* Returns what a client would meet on `guard`, but gets past on `open`. */
enum evaded doors_evaded(struct way guard, struct way open, const struct addr *client);

/* Finds a client for which that is something. */
bool doors_find_evader(struct way guard, struct way open, struct addr *ret);

enum { CLIENTS_MAX = 64 };

/* Sample addresses: the first and the last of each network, as far as they fit. */
struct clients {
	struct addr all[CLIENTS_MAX];
	size_t n;
};

void doors_sample_networks(struct clients *to, const struct addr_prefix *all, size_t n);

/* Samples the networks that a condition tests. `c` may be NULL. */
void doors_sample_condition(struct clients *to, const struct config_condition *c);

/* --- gaps.c --- */

/* Lists a guard on "/admin/" if "/admin" reaches the same servers without it. */
void doors_check_slash(struct search *s, struct way guard);

/* Lists a route that denies all of IPv4, and admits IPv6. */
void doors_check_ipv6(struct search *s, struct way w);

/* --- bypasses.c --- */

/* In these, a NULL pattern stands for any name. The second skips the hosts that only containers have. */
bool doors_has_host(const struct config_route *r, const char *pattern);
int doors_first_host(const struct config_listener *l, const char *pattern);

/* Returns NULL unless the route rewrites paths on a listener with guards. */
const struct reach *doors_reach_of(struct way w);

/* Lists `open` once if it takes a request that `guard` is meant for. Both serve the pattern `host`. */
void doors_try_pair(struct search *s, struct way guard, struct way open, const char *host);

/* --- pairs.c --- */

/* Lists the routes that take requests which the guard of another is meant for, or that serve its files. */
void doors_find_ways_around(struct search *s);

/* --- stars.c --- */

/* Leaves out the starred routes that must not apply, and then clears s->is_screening. */
void doors_screen_stars(struct search *s);

/* The screening calls this in place of listing a door, which `text` describes. */
void doors_leave_out(struct search *s, struct way open, bool is_error, const char *text);

/* Tests for an entry of `paths` with a login or an allow list. It is left out only if it takes requests away
 * from the route with the other rule. */
bool doors_inherits_admission(struct way w);

/* Tests whether leaving out `open` protects anything, now that s->visit gets past the guard through it. */
bool doors_leaving_out_helps(
	const struct search *s, struct way guard, struct way open, enum evaded evaded);

/* --- folders.c --- */

/* Lists the routes with another folder that contains what the guard protects. */
void doors_check_folders(struct search *s, struct way guard);

/* --- labels.c --- */

/* Tests whether the route comes from a container's labels. */
bool doors_is_router(struct way w);

const char *doors_container(const struct config_route *router);

/* Tests whether `r` lists the very host pattern of the router. */
bool doors_names_host_of(const struct config_route *r, const struct config_route *router);

/* Tests whether the labels alone would bring s->visit on `l` to the router's servers. */
bool doors_labels_serve(
	const struct search *s, const struct config_listener *l, const struct config_route *router);

/* Tests whether the labels alone exempt s->visit from the guard, which is on the pattern `host`. One of the
 * two routes is a router. */
bool doors_labels_intend(struct search *s, struct way guard, struct way open, const char *host);

/* Lists the doors between the file and the routers of an HTTP listener. */
void doors_find_in_labels(struct search *s, const struct config_listener *l);

/* --- overrides.c --- */

/* Lists a site that replaces the router without the same guards, or that evades its ClientIP() rule. Both
 * serve the pattern `host` on one listener. Returns whether it has listed the site. */
bool doors_check_override(struct search *s, struct way router, struct way site, const char *host);

/* --- identity.c --- */

/* Lists the routes that pass a visitor's own identity header to servers that trust it. */
void doors_find_forgeries(struct search *s);

#endif
