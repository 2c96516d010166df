/* Forwards a request that this node cannot serve to another member. The member gets the request as
 * the client sent it, and applies its own middleware. The proxy's relay and pool carry the hop. */
#ifndef DATA_PROXY_MEMBERS_HOP_H
#define DATA_PROXY_MEMBERS_HOP_H

#include "data/proxy/proxy.h"

struct match_input;

/* Implements http->divert. If the request stays here, keeps its head for hop_take_over(). */
enum http_diversion hop_divert(struct http_exchange *x, struct match_input *in, int route);

/* Forwards a request to x->spread.to. Returns false if that member may no longer get it. */
bool hop_start_spread(struct http_exchange *x);

/* Forwards a request after this node's servers have failed it, and returns whether it did. If no
 * member serves it, the client gets `status`, or with 0 the local retries continue. */
bool hop_take_over(struct http_exchange *x, unsigned status, enum end_reason reason);

/* Tests whether a member has a usable server for a request that hop_take_over() could forward, or
 * for a forwarded one that may return to its sender after waiting for a restart. */
bool hop_has_usable_member(struct http_exchange *x);

/* Tests whether a forwarded request probably waits for a restart on its member. */
bool hop_is_waiting(const struct http_exchange *x);

/* Takes a pooled connection to the chosen member, or opens one. */
enum http_proxy_state hop_connect(struct http_exchange *x);

/* Handles a member that declined the request, or failed with an errno before its response. */
enum http_proxy_state hop_failed(struct http_exchange *x, int error);

/* Tests whether a node has counted the request against this shared rate limit, before its connect
 * failed. */
bool hop_is_counted(const struct http_exchange *x, const struct config_request_limit *limit);

/* Remembers a shared rate limit against which the member has counted the request. */
void hop_note_counted(struct http_exchange *x, struct span id);

/* Counts the final response of a request with x->hop, and calls hop_release(). */
void hop_note_response(struct http_exchange *x);

/* Frees what a forwarded request keeps for another attempt. */
void hop_release(struct http_exchange *x);

#endif
