/* The serving side of a forwarded request (doc/internals/protocol.md#forwarded-requests). A
 * connection from a member speaks HTTP/1.1. Before each request it takes on the listener and the
 * addresses of the real client, so that routes, access rules and logs treat the request as a direct one. */
#ifndef DATA_HTTP_HOP_H
#define DATA_HTTP_HOP_H

#include "data/http/exchange.h"
#include "proxyproto/hop_header.h"

/* The idle timeout is longer than that of the sender's pool, so that the sender closes first. */
enum { HTTP_HOP_IDLE_MS = 60000, HTTP_HOP_HANDSHAKE_MS = 10000 };

struct http_hop {
	struct hop_header header; /* of the current request */
	bool is_foreign;	  /* the request is for another node or listener */
	bool has_asked_body;
};

enum http_hop_result { HTTP_HOP_MORE, HTTP_HOP_SAME_CLIENT, HTTP_HOP_NEW_CLIENT, HTTP_HOP_BAD };

/* Consumes the header that starts c->in, and applies it to the connection. */
enum http_hop_result http_hop_read_header(struct http_conn *c);

/* Tests for a request from another member. A subrequest on its connection does not count. */
static inline bool http_hop_is_forwarded(const struct http_exchange *x)
{
	return x->conn->hop && x->is_request;
}

/* Tests whether the sender can try another node if this one cannot serve the request. */
static inline bool http_hop_may_decline(const struct http_exchange *x)
{
	return http_hop_is_forwarded(x) && !(x->conn->hop->header.flags & HOP_LAST_RESORT);
}

/* Tests whether a forwarded request that has waited here for a restart should go back to its sender,
 * because a member can now serve its route. */
bool http_hop_should_return(const struct http_exchange *x, struct span host, int route);

/* Tests whether a request may go to a further server after `deliveries` servers have got it. The
 * sender's `retries` applies as well as the local one. */
static inline bool http_hop_may_resend(
	const struct http_exchange *x, unsigned deliveries, unsigned retries)
{
	return deliveries <= retries &&
	       (!http_hop_is_forwarded(x) || deliveries <= x->conn->hop->header.terms.retries);
}

/* Identifies the counters of a limit on the request's route. The id is the same on all nodes. */
uint64_t http_hop_limit_id(const struct http_exchange *x, const struct config_request_limit *limit);

/* Lists the shared rate limits of a request that has passed its middleware. */
void http_hop_list_limits(const struct http_exchange *x, struct hop_limits *list);

/* Applies the listener's connection access rules to the real client. Returns false after responding. */
bool http_hop_admit(struct http_exchange *x);

/* Declines a request that this node cannot serve, before any middleware counts it. Returns whether it
 * did. `route` is the result of route_find(). */
bool http_hop_screen(struct http_exchange *x, struct match_input *in, int route);

/* Returns a request that no server has processed to its sender. */
void http_hop_decline(struct http_exchange *x, enum end_reason reason);

/* Asks the sender for the request's body, once. Returns false if out of memory. */
bool http_hop_ask_body(struct http_exchange *x);

/* Tells the sender that an idle connection closes, so that it can resend a request in flight. */
void http_hop_announce_close(struct http_conn *c);

#endif
