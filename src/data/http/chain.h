/* A middleware chain: the ordered (type, group) instances of one route. A chain is immutable once
 * built, and all workers share it. A request on a route without middleware has x->chain == NULL. */
#ifndef DATA_HTTP_CHAIN_H
#define DATA_HTTP_CHAIN_H

#include "data/http/middleware.h"

struct http_chain_step {
	const struct middleware_hooks *hooks;
	const struct config_middleware *group;
	const void *settings;  /* config_middleware_settings() */
	uint32_t shared_index; /* into http.middleware_shared */
	uint32_t state_offset; /* set by http_chain_append() */
};

/* A zeroed struct is an empty chain. */
struct http_chain {
	const struct http_chain_step *steps;
	size_t n_steps, state_size;
	size_t n_to_login; /* the number of steps up to the last authentication */
	bool asks_service; /* one of the steps does */
};

/* Appends an instance. A type may occur more than once. */
void http_chain_append(struct arena *arena, struct http_chain *chain, struct http_chain_step step);

/* Tests whether an authentication step that the request has passed sets `header`, which may be NULL.
 * Limits keep such a value apart from the same text that a client sends on another route. */
bool http_chain_has_verified(const struct http_exchange *x, const char *header);

/* Returns a route's chain. Route -1 selects the chain for requests that match no route. */
static inline const struct http_chain *http_chain_of(
	const struct generation *g, uint16_t listener, int route)
{
	return &g->chains[listener][route];
}

/* Runs the request hooks of a chain and of the `added` rules, which may be NULL. `head` starts with the request head. */
enum middleware_result http_chain_start(struct http_exchange *x, const struct http_chain *chain,
	const struct added_rules *added, struct span head);

/* The remaining functions require x->chain. */

/* Continues with the suspended middleware. *ret_head is the saved request head, which is valid
 * until http_chain_drop_head(). */
enum middleware_result http_chain_resume(struct http_exchange *x, struct span *ret_head);
void http_chain_drop_head(struct http_exchange *x);

/* Returns the middleware that suspended the request. */
const struct middleware_hooks *http_chain_suspended_by(const struct http_exchange *x);

/* Tests whether the request has passed a step, its own or a borrowed one, that is an access rule of one of these
 * classes and keeps out most clients. */
bool http_chain_has_passed_rule(const struct http_exchange *x, unsigned classes);

/* Tests whether it has passed this very rule. */
bool http_chain_has_passed(const struct http_exchange *x, const struct access_rule *rule);

/* Calls on_cancel if the request is suspended. */
void http_chain_cancel(struct http_exchange *x);

/* Asks each middleware whether n more bytes of request body are acceptable. */
bool http_chain_accepts_body(struct http_exchange *x, size_t n);

/* Tests whether another request needs a slot that this one holds in a middleware. */
bool http_chain_is_contended(struct http_exchange *x);

/* Runs the response hooks. Returns false if one of them replaced the response. */
bool http_chain_filter_response(struct http_exchange *x, struct http_response *response);

/* Drops all references to the configuration, once the response hooks have run. The middleware keeps its
 * state. Returns false, and changes nothing, if memory is short. */
bool http_chain_detach(struct http_exchange *x);

/* Cancels the request if it is suspended, and releases all middleware state. */
void http_chain_end(struct http_exchange *x);

/* While x->added_for is set, these return the route that has the rule, or NULL after a reload, and the client's path.
 * A very long path is empty. */
const struct config_route *http_chain_lender(const struct http_exchange *x);
struct span http_chain_spelling(const struct http_exchange *x);

/* Gets the path as the client sent it, even after the request head is gone. A very long one is empty. Returns
 * false if no middleware has changed the path. */
bool http_chain_client_path(const struct http_exchange *x, struct span *ret);

#endif
