/* The parts of the audit. */
#ifndef EXPLAIN_ACCESS_INTERNAL_H
#define EXPLAIN_ACCESS_INTERNAL_H

#include "config/access/server_sets.h"
#include "config/middleware/settings.h"
#include "config/reader/index.h"
#include "explain/access/audit.h"
#include "explain/access/sample.h"
#include "runtime/access/added.h"

struct audit {
	struct config *config;
	struct arena *scratch;
	struct config_report *report;
	const struct server_set *servers; /* by backend */
	struct config_index reported, routes, names;
	const struct audit_finding **last;
	size_t n_findings, n_notes, work;
	bool may_refuse;
	struct audit_sample *sample; /* the request being tried */
};

/* A route with its listener. */
struct route_ref {
	const struct config_listener *listener;
	const struct config_route *route;
};

/* --- findings.c --- */

/* Steps through the configured HTTP routes. *w starts zeroed. */
bool audit_next(const struct config *c, struct route_ref *w);

/* The cost of looking at a route, and of trying a request. */
enum { WORK_LOOK = 1, WORK_TRY = 50 };

/* Counts work. Returns false once the search has reached one of its limits. */
bool audit_spend(struct audit *s, size_t work);

/* Lists a finding. If `host` is not NULL, it is that of the example request. */
void audit_add(struct audit *s, enum finding_kind kind, struct config_place at, const char *host,
	const char *text);

/* Lists a finding at `open`, with s->sample as the subject of `predicate`. A file that a release has loaded must
 * keep loading, so a new kind of finding cannot be an error. */
void audit_add_sample(struct audit *s, struct route_ref open, bool is_error, const char *predicate);

/* Notes once that s->sample meets a rule of another route on `open`. */
void audit_add_note(struct audit *s, struct route_ref open, const struct added_rule *kept);

/* A pair of routes is listed only once. */
bool audit_is_reported(const struct audit *s, struct route_ref restricted, struct route_ref open);
void audit_mark_reported(struct audit *s, struct route_ref restricted, struct route_ref open);

/* Returns true once for each pair of routes. */
bool audit_is_first_try(struct audit *s, struct route_ref restricted, struct route_ref open);

/* Tests whether a final star affects the route's path, rules or rewrite. Its findings are then never errors,
 * because a stored revision can have them, and cannot be edited. */
bool audit_depends_on_star(struct route_ref w);

/* Tests whether the route is a site with `paths`, or one of its entries. */
bool audit_has_paths(struct route_ref w);

/* Returns the end of a message, which says how to keep the route open. */
const char *audit_mark_advice(struct route_ref open);

/* Returns "line N" of `r` for a message about `from`, with the file if that differs. */
const char *audit_line(
	struct audit *s, const struct config_route *r, const struct config_route *from);

bool audit_share_servers(
	const struct audit *s, const struct config_route *a, const struct config_route *b);

/* Tests whether a route reveals something without saying that this is intended. */
bool audit_is_candidate(struct route_ref w);

/* Makes s->sample a request from `client` that takes the route. Returns false if none was found. */
bool audit_reach(struct audit *s, struct route_ref w, const struct addr *client);

/* --- clients.c --- */

static inline struct access_set audit_rules(struct route_ref w)
{
	return access_of_request(w.listener, w.route);
}

/* Tests for a login, an allow list or another rule that keeps strangers out. */
static inline bool audit_stops_strangers(struct route_ref w)
{
	return access_restricts(audit_rules(w), ACCESS_ANY_RULE) != ACCESS_NO;
}

bool audit_is_restricted(struct route_ref w);
bool audit_passes(struct access_set rules, const struct addr *client);

static inline bool audit_admits(struct route_ref w, const struct addr *client)
{
	return audit_passes(audit_rules(w), client);
}

/* Tests whether the route has the same login as `rule`, or an equal list. */
enum access_answer audit_includes(struct route_ref w, const struct access_rule *rule);

/* Tests whether a listener keeps strangers from a host, whatever the route. ACCESS_PARTLY admits
 * sample_ipv6_stranger. */
enum access_answer audit_listener_is_closed(const struct config_listener *l, const char *host);

/* Returns the kind of a rule that a client would meet on `restricted`, but gets past on `open`, or ACCESS_NOTHING. */
int audit_evaded(struct route_ref restricted, struct route_ref open, const struct addr *client);

/* Tests whether that does not rest on ACCESS_PARTLY, so that it can be an error. */
bool audit_is_certain(
	struct route_ref restricted, struct route_ref open, const struct addr *client);

/* Finds a client for which that is something. */
bool audit_find_evader(struct route_ref restricted, struct route_ref open, struct addr *ret);

/* Returns words such as "allow list". */
const char *audit_rule_name(int kind);

enum { CLIENTS_MAX = 160 };

/* Sample addresses: the first and the last of each network, as far as they fit. */
struct clients {
	struct addr all[CLIENTS_MAX];
	size_t n;
};

void audit_clients_of_networks(struct clients *to, const struct addr_prefix *all, size_t n);

/* Samples the first networks of each list of one kind. */
void audit_clients_of_lists(
	struct clients *to, struct route_ref w, enum announced_rule kind, size_t most);

/* Samples the networks that a condition tests. `c` may be NULL. */
void audit_clients_of_condition(struct clients *to, const struct config_condition *c);

/* --- proxies.c --- */

/* List a route whose allow list, or whose condition on the client, admits a proxy in place of its visitors. */
void audit_check_proxy_lists(struct audit *s, struct route_ref w);
void audit_check_proxy_condition(struct audit *s, struct route_ref w);

/* --- ipv6.c --- */

/* Lists a route that denies all of IPv4, and admits IPv6. */
void audit_check_ipv6(struct audit *s, struct route_ref w);

/* --- bypasses.c --- */

/* In these, a NULL pattern stands for any name. The second skips the hosts that only containers have. */
bool audit_has_host(struct audit *s, const struct config_route *r, const char *pattern);
int audit_first_host(const struct config_listener *l, const char *pattern);

/* Returns NULL unless the route rewrites paths on a listener with rules. */
const struct reach *audit_reach_of(struct route_ref w);

/* Lists `open` once if it takes a request that `restricted` is meant for. Both serve the pattern `host`. */
void audit_try_pair(
	struct audit *s, struct route_ref restricted, struct route_ref open, const char *host);

/* Only notes if `open` rewrites a request to a path of `restricted`. */
void audit_note_rewrite(
	struct audit *s, struct route_ref restricted, struct route_ref open, const char *host);

/* --- pairs.c --- */

/* Notes the rewrites that the search for bypasses skips, such as those to a block and those of public routes. */
void audit_note_rewrites(struct audit *s);

/* Lists the routes that take requests which the rule of another is meant for, or that serve its files. */
void audit_find_bypasses(struct audit *s);

/* --- folders.c --- */

/* Lists the routes with another folder that contains what the rule protects. */
void audit_check_folders(struct audit *s, struct route_ref restricted);

/* --- labels.c --- */

/* Tests whether the route comes from a container's labels. */
bool audit_is_router(struct route_ref w);

const char *audit_container(const struct config_route *router);

/* Tests whether `r` lists the very host pattern of the router. */
bool audit_names_host_of(const struct config_route *r, const struct config_route *router);

/* Tests whether the labels alone would bring s->sample on `l` to the router's servers. */
bool audit_labels_serve(
	const struct audit *s, const struct config_listener *l, const struct config_route *router);

/* Tests whether the labels alone exempt s->sample from the rule, which is on the pattern `host`. One of the
 * two routes is a router. */
bool audit_labels_intend(
	struct audit *s, struct route_ref restricted, struct route_ref open, const char *host);

/* Lists the findings between the file and the routers of an HTTP listener. */
void audit_find_in_labels(struct audit *s, const struct config_listener *l);

/* --- overrides.c --- */

/* Lists a site that replaces the router without the same rules, or that evades its ClientIP() rule. Both
 * serve the pattern `host` on one listener. Returns whether it has listed the site. */
bool audit_check_override(
	struct audit *s, struct route_ref router, struct route_ref site, const char *host);

#endif
