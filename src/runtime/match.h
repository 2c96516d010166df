/* Evaluates a route's `match` condition for a request. Thread-safe. */
#ifndef RUNTIME_MATCH_H
#define RUNTIME_MATCH_H

#include "http/request.h"
#include "net/addr.h"

struct config_condition;
struct config_listener;
struct config_route;
struct generation;
struct snapshot;

struct match_input {
	struct span host; /* normalised; empty if missing or invalid */
	const struct http_request *request;
	const struct http_head *head; /* NULL: no headers */
	struct span bytes;	      /* the request head that `head` indexes */
	const struct addr *client;    /* NULL: unknown, and in no network */
	size_t regex_spent;	      /* all searches for one request share one match limit */
	bool *skipped;		 /* optional, by route: set if only the route's condition failed */
	const struct addr *peer; /* the connection's source address; NULL: unknown */
	const struct config_listener *listener; /* set by route_find() */
	const struct snapshot *snapshot;	/* NULL: servers count as up */
	const struct generation *generation;	/* the listener's generation */
	/* Set by a test whose result depends on which occurrence or spelling a server reads. */
	bool is_ambiguous;
	/* The route chosen for an ambiguous request. While it is set, ambiguous tests return
	 * MATCH_MAYBE. */
	const struct config_route *chosen;
	bool skips_away; /* route as if absent containers had no routes */
	/* If set, only the blocks and the routes to this one's servers count, and with `skips_blocks` only the latter. */
	const struct config_route *only_servers_of;
	bool skips_blocks;
	bool is_other_name; /* `host` stands in for the request's, and its blocks do not count */
	/* For reports, which have no real request: a route with this `match_text` meets its condition. */
	const char *assumed_match;
	/* Set by route_find() to a container's route whose access rule the resulting route would skip. The request
	 * then gets 503, unless it is forwarded. */
	const struct config_route *closed_by;
	/* For runtime/unlisted_proxy.h. */
	bool is_in_network;	 /* set by a `client` test that matches */
	bool is_outsider;	 /* such a test matches only if it is for all addresses */
	bool has_lost_exemption; /* the client's address would have lifted a login */
};

enum match_result { MATCH_NO, MATCH_YES, MATCH_LIMIT, MATCH_MAYBE };

/* Evaluates a condition for one interpretation of the request's path. Negation does not change
 * MATCH_LIMIT. */
enum match_result match_condition(
	const struct config_condition *c, struct match_input *in, struct span path);

#endif
