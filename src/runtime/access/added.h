/* Finds the rules of other routes that a request must pass too: those of a path that it spells in another way, and
 * those of a container's router that its site replaces (config/access/access.h). Thread-safe. */
#ifndef RUNTIME_ACCESS_ADDED_H
#define RUNTIME_ACCESS_ADDED_H

#include "config/config.h"
#include "runtime/match.h"

enum { ADDED_RULES_MAX = 32 };

enum added_reason {
	ADDED_NEVER, /* a rule of the request's own route */
	ADDED_FOR_SPELLING,
	ADDED_FOR_ROUTER,
	ADDED_FOR_REWRITE, /* only limits (rewritten.h) */
};

/* Set `n` and `has_failed` to zero. */
struct added_rules {
	size_t n;
	bool has_failed; /* the request exceeds a limit of the search, and must be refused */
	struct added_rule {
		struct access_rule rule; /* a refusal stands for the response of a block */
		const struct config_route *from;
		enum added_reason reason;
	} all[ADDED_RULES_MAX];
};

/* Lists the rules for a request that route_find() has given to `own`. Only a route with `may_get_rules` has any. */
void added_rules_find(
	struct added_rules *to, const struct config_route *own, const struct match_input *in);

/* Adds the rules of `from` that `own` lacks. For a spelling, these are the access rules with other settings. A
 * router's login or allow list and the limits for a rewrite give way to any of their kind. */
void added_rules_put(struct added_rules *to, const struct config_route *own,
	const struct config_route *from, enum added_reason reason, const struct match_input *in);

bool added_rules_include(const struct added_rules *list, const struct access_rule *rule);
bool added_rules_have(const struct added_rules *list, const struct config_route *from);

/* --- spellings --- */

struct spelling_search {
	struct added_rules *to;
	const struct config_route *own;
	struct match_input *in;
	struct span path; /* normalized */
	void (*visit)(const struct spelling_search *s, struct span spelling);
	const void *arg;
};

/* Calls s->visit with each protected path of the host that s->path may be another spelling of. */
void spellings_search(const struct spelling_search *s);

/* Tests whether the rules of `other`, which gets `spelling`, leave out s->path on purpose. `taker` is the route
 * that gets s->path, or NULL. */
bool spellings_is_exception(const struct spelling_search *s, const struct config_route *taker,
	const struct config_route *other, struct span spelling);

/* Returns a normalized path as the route `r` spells it, in `buf`. It is empty if there is no such spelling. */
struct span spellings_as_protected(const struct config_route *r, struct match_input *in,
	struct span path, uint8_t buf[HTTP_HEAD_MAX]);

/* --- routers and servers --- */

/* Tests whether a site is for all of a router's requests, and not an exception for some. */
bool access_covers_router(const struct config_route *site, const struct config_route *router);

/* Tests whether the file's route `own` keeps the rules of a router from which it takes a request. */
bool access_keeps_router(const struct config_route *own, const struct config_route *router,
	const struct match_input *in);

/* Tests whether two routes of in->listener have a server in common, now or by their configuration. */
bool access_share_servers(
	const struct config_route *a, const struct config_route *b, const struct match_input *in);

#endif
