/* The parts of the relay. Each sets x->moved when it makes progress. */
#ifndef DATA_PROXY_RELAY_INTERNAL_H
#define DATA_PROXY_RELAY_INTERNAL_H

#include "data/proxy/context.h"
#include "data/proxy/pool.h"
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

/*
 * On AMD Zen, a long memcpy() is 15 times slower if the target's offset in its page is 1 to 31 bytes
 * above the source's. Adding a chunk's or frame's header between two pooled buffers does just that.
 * A body therefore begins at a lower offset in each buffer that it passes through.
 */
enum http_relay_offset { HTTP_RELAY_INPUT_OFFSET = 512, HTTP_RELAY_OUTPUT_OFFSET = 256 };

/* Like http_buffer_reserve(). A new buffer begins at `offset` if it has that much to spare. */
static inline bool http_relay_reserve(
	struct http_exchange *x, struct http_buffer **b, size_t want, enum http_relay_offset offset)
{
	if (!http_buffer_reserve(http_relay_pool(x), b, want))
		return false;
	if ((*b)->end == 0 && http_buffer_room(*b) >= want + offset)
		(*b)->start = (*b)->end = offset;
	return true;
}

static inline void http_relay_note_progress(struct http_exchange *x)
{
	x->moved = true;
	x->active = loop_now(x->conn->loop);
}

/* Counts chunked or compressed input, which shortens the exchange's turn. */
static inline void http_relay_note_converted(struct http_exchange *x, size_t n)
{
	x->proxy->upstream->proxy->converted += n;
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
