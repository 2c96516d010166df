/* State shared by one worker's HTTP connections. The layers above are reached only through the
 * callback and opaque pointers in it. */
#ifndef DATA_HTTP_CONTEXT_H
#define DATA_HTTP_CONTEXT_H

#include "data/io/loop.h"

struct config_template;
struct http_exchange;
struct http_proxy;
struct match_input;

enum http_diversion {
	HTTP_LOCAL,
	HTTP_DIVERTED,	  /* the request goes to another member */
	HTTP_UNAVAILABLE, /* its route is on members that cannot serve it */
	/* Access rules or `forward` rule those members out. The local middleware runs before the 503. */
	HTTP_FORBIDDEN,
};

enum { HTTP_DATE_MAX = 32 };

struct http {
	struct loop *loop;
	/* Starts the handler of a route to a backend or the status page: see proxy/proxy.h. */
	bool (*start_proxy)(
		struct http_exchange *x, const struct config_route *route, struct span head);
	/* Decides whether a request with this route goes to another member: see proxy/members/hop.h. */
	enum http_diversion (*divert)(struct http_exchange *x, struct match_input *in, int route);
	/* Sends a request to x->spread.to, once it has passed the middleware. */
	void (*spread)(struct http_exchange *x);
	/* Hashes a request's hash_key: see middleware/variables.h. */
	uint64_t (*hash_key)(
		struct http_exchange *x, struct span head, const struct config_template *key);
	/* Find and end requests that their clients have stalled: see proxy/proxy.h. */
	bool (*awaits_client)(const struct http_exchange *x);
	bool (*evict)(struct http_exchange *x);
	struct http_proxy *proxy;
	void *const *middleware_shared; /* per-worker state, by http_chain_step.shared_index */
	struct list conns;		/* open connections */
	struct list run_queue;		/* connections that yielded */
	struct list mark;		/* ends the batch that is running */
	struct list free;		/* unused connection structs */
	uint32_t open;
	uint32_t renew_left; /* connections not yet visited since a reload */
	bool wants_renewal;  /* see http_reload_note_response() */
	bool idle_may_stay;  /* while draining, idle clients may send one more request */
	struct mono next_outsider_report; /* see access/outsider.h */
	uint64_t date_second;
	char date[HTTP_DATE_MAX];
};

/* Returns the value for a Date header, accurate to one second. */
const char *http_date(struct http *h);

#endif
