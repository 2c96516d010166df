/* The parts of the relay. Each sets x->moved when it makes progress. */
#ifndef DATA_PROXY_RELAY_INTERNAL_H
#define DATA_PROXY_RELAY_INTERNAL_H

#include "data/proxy/context.h"
#include "data/proxy/relay.h"

enum {
	HTTP_RELAY_CHUNK = 16384, /* bytes per body read */
	HTTP_RELAY_BULK =
		65280, /* for a fast transfer: four TLS records that fit one 64 KiB packet */
};

static inline struct buffers *http_relay_pool(struct http_exchange *x)
{
	return &x->conn->loop->buffers;
}

static inline void http_relay_note_progress(struct http_exchange *x)
{
	x->moved = true;
	x->active = loop_now(x->conn->loop);
}

static inline enum http_relay_state http_relay_failed(
	struct http_exchange *x, int error, enum http_relay_state how)
{
	x->proxy->error = error;
	return how;
}

/* Reads the request body and sends it. */
enum http_relay_state http_relay_send_request(struct http_exchange *x);

/* Sends the rest of x->proxy->to_server. */
enum http_relay_state http_relay_send_unsent(struct http_exchange *x);

/* Relays the response. Returns HTTP_RELAY_DONE once it is delivered. */
enum http_relay_state http_relay_response(struct http_exchange *x);

/* Sends x->out. Returns HTTP_RELAY_DONE once it is empty. */
enum http_relay_state http_relay_send_response(struct http_exchange *x);

/* Relays a tunnel. Returns HTTP_RELAY_DONE once both sides have closed. */
enum http_relay_state http_relay_tunnel(struct http_exchange *x);

#endif
