/*
 * The model of access rules.
 *
 * An access rule is an instance of middleware that keeps some requests out, such as a login or an address list.
 * A route that refuses all of its requests and a required client certificate are rules too. Limits are listed
 * with them, because a client also gains by evading those. The type of the middleware says what class it has,
 * whether an instance restricts anything, and whether one instance is as strict as another
 * (config/middleware/type.h). No other code reads its settings to find that out, and tests/layering.sh checks so.
 *
 * The rules of each route and listener are listed once, when the configuration loads (prepare.h). Nodes announce
 * them to each other as a kind and a digest of the settings. A set of rules refers to such lists, and
 * access_keeps() decides for every caller whether one set has a rule of another. Callers that need different
 * answers name a policy. tests/unit/src/config/access/compare_test.c has a table of those differences.
 *
 * A request takes one route, and meets the rules of that route and its listener. It also meets those that the route
 * inherits (inheritance.h), and those of a route to the same servers whose path it spells in another way or is
 * rewritten to (rewrites.h). Such rules are only ever added (runtime/access/added.h). These parts close the other
 * ways around a rule, and runtime/access applies them to requests:
 *
 *   identity.h          a header that a login sets is removed on all other routes to the same servers
 *   protected_routes.h  a container does not get the requests that the file or a member protects
 *   table.h             a request is forwarded only to a member that has its rules
 *
 * What remains is reported: explain/access audits a file when it loads, and removed_rules.h compares two revisions.
 *
 * Everything here is thread-safe.
 */
#ifndef CONFIG_ACCESS_ACCESS_H
#define CONFIG_ACCESS_ACCESS_H

#include "hostmatch/announced_route.h"
#include "net/addr.h"

struct config_listener;
struct config_middleware;
struct config_route;
struct mtls_policy;

/* --- rules --- */

enum access_class {
	ACCESS_LOGIN = 1,
	ACCESS_ADDRESS_LIST = 2,
	ACCESS_OTHER_RULE = 4, /* keeps requests out in any other way */
	ACCESS_LIMIT = 8,      /* slows clients down, or counts them */
};
enum { ACCESS_ANY_RULE = ACCESS_LOGIN | ACCESS_ADDRESS_LIST | ACCESS_OTHER_RULE };

/* A finding that rests on ACCESS_PARTLY never keeps a file from loading. */
enum access_answer { ACCESS_NO, ACCESS_PARTLY, ACCESS_YES };

struct access_rule {
	uint8_t kind;	    /* enum announced_rule */
	uint8_t rule_class; /* enum access_class */
	uint8_t type;	    /* index into config_middleware_types, if there is a group */
	uint64_t digest;    /* of the settings; 0: unknown, and equal to any of its kind */
	/* Has the settings. NULL for an announced rule, a refusal and a client certificate. */
	const struct config_middleware *group;
	/* The route that sets it. For an entry of `paths`, that can be its site or an entry above it. May be NULL. */
	const struct config_route *owner;
};

/* This node's rules, or else announced ones. */
struct access_list {
	size_t n;
	const struct access_rule *rules;
	const uint8_t *announced;
};

/* Finds the current contents of a user file. Without it, or if it returns NULL, the users that were
 * loaded with the configuration count. */
struct access_users {
	const struct users *(*find)(const void *arg, const char *path);
	const void *arg;
};

/* --- sets --- */

/* It borrows its lists. A zeroed set is empty. */
struct access_set {
	uint64_t certificate; /* the digest of the CAs that a client needs; 0: none */
	struct access_list of_listener, of_route;
	struct access_users users;
};

/* Each of these has the rules of the one before. The second adds the listener's middleware. The third adds
 * the listener's address lists for connections, and the host's client certificate `policy`, which may be NULL.
 * `r` may be NULL too. */
struct access_set access_of_route(const struct config_route *r);
struct access_set access_of_request(const struct config_listener *l, const struct config_route *r);
struct access_set access_of_host(const struct config_listener *l, const struct config_route *r,
	const struct mtls_policy *policy);

/* Returns the host's client certificate policy as it was loaded, or NULL. */
const struct mtls_policy *access_client_policy(const struct config_listener *l, struct span host);

/* Convert from and to the form in announced_route.rules. Nodes of different releases compare these bytes. */
enum { ACCESS_ENCODED_MAX = 800 * ANNOUNCED_RULE_BYTES };
struct access_set access_decode(struct span of_listener, struct span of_route);
struct span access_encode(struct access_set s, uint8_t buf[ACCESS_ENCODED_MAX]);

static inline struct access_set access_of_entry(const struct announced_route *entry)
{
	return access_decode(span_of(NULL, 0), entry->rules);
}

/* Steps through a set. *at starts as 0. */
bool access_next(const struct access_set *s, size_t *at, struct access_rule *ret);

/* --- whom rules admit --- */

bool access_has(struct access_set s, enum announced_rule kind);

/* Tests whether a rule, or the best one of these classes, keeps out most of the internet. */
enum access_answer access_rule_restricts(const struct access_rule *rule);
enum access_answer access_restricts(struct access_set s, unsigned classes);

/* Tests whether an address list, or all of those in a set, let the clients of a network pass. */
enum access_answer access_rule_admits(const struct access_rule *rule, const struct addr_prefix *p);
enum access_answer access_admits(struct access_set s, const struct addr_prefix *p);

/* Returns the networks of an address list, and sets *ret_n. Other rules have none. */
const struct addr_prefix *access_rule_networks(const struct access_rule *rule, size_t *ret_n);

/* Tests for a rule that ACCESS_SAME_ADMISSION covers, whatever its settings. */
bool access_admits_few(struct access_set s);

/* Tests for a login or an address list. */
bool access_has_rule(struct access_list list);

/* Tests whether the route itself has a rule other than a limit. */
bool access_is_restricted(const struct config_route *r);

/* Tests whether a rule of the route is a login or an address list that it has not inherited, or whether any is. */
bool access_is_own_rule(const struct config_route *r, const struct access_rule *rule);
bool access_has_own_rule(const struct config_route *r);

/* Tests for a router that tests the client's address, or is closed without its access rules. */
bool access_may_be_restricted(const struct config_route *r);

/* Tests whether the route serves anything that a rule could protect. */
bool access_has_content(const struct config_route *r);

/* Tests for a 4xx response to some of a host's requests, or for a router that is closed without its
 * access rules. A refusal for a whole host is a default response, and a 5xx is a maintenance page. */
bool access_is_block(const struct config_route *r);

/* Returns words such as "an allow list". */
const char *access_rule_name(int kind);

/* --- comparing sets --- */

/* What it takes to keep a rule. */
enum access_policy {
	/* These also work with the rules of other nodes. A route that refuses everything keeps all rules. */
	ACCESS_SAME_ADMISSION,	 /* equal settings; limits and deny lists are ignored */
	ACCESS_SAME_RULES,	 /* equal settings; limits are ignored */
	ACCESS_SAME_LIMIT_KINDS, /* equal settings, but a limit needs only one of its kind */
	ACCESS_SAME_KINDS,	 /* any rule of the same kind */
	ACCESS_SAME_SETTINGS,	 /* equal settings, also of limits */
	ACCESS_SAME_NUMBER,	 /* equal settings, or else no fewer rules with that name */
	/* These need this node's rules. */
	ACCESS_SAME_INSTANCES, /* the very same middleware, with which a limit shares its counters */
	ACCESS_SAME_LISTS,     /* ACCESS_AS_STRICT, but an address list needs equal settings */
	ACCESS_AS_STRICT,      /* no client passes whom the rule would stop */
};

struct access_comparison {
	struct access_set have, want; /* only ACCESS_SAME_NUMBER needs `want` */
	enum access_policy policy;
	size_t steps; /* grows with the work of comparing address lists, which is bounded */
};

/* Tests whether c->have keeps one rule of c->want. */
enum access_answer access_keeps(struct access_comparison *c, const struct access_rule *rule);

/* Returns the lowest kind of the rules that `have` does not keep, or ACCESS_NOTHING. */
enum { ACCESS_NOTHING = -1 };
int access_first_lacking(struct access_set have, struct access_set want, enum access_policy policy);

static inline bool access_lacks(
	struct access_set have, struct access_set want, enum access_policy policy)
{
	return access_first_lacking(have, want, policy) != ACCESS_NOTHING;
}

#endif
