#include "data/mux/guard.h"

#include <nghttp2/nghttp2.h>

enum {
	TOKEN_US = 1000000 / MUX_GUARD_RATE,
	/* Frames that may accompany one request: HEADERS, priorities, WINDOW_UPDATE, end of body,
	 * RST_STREAM, PING. */
	REQUEST_TOKENS = 8,
	/* Frames that may follow one DATA frame: two WINDOW_UPDATEs, and gRPC's PING and
	 * SETTINGS. */
	PROGRESS_TOKENS = 4,
	BYTES_PER_TOKEN = 128, /* some clients update their windows after every small read */
	STREAM_ERROR_COST = 4,
	PADDING_MAX = 256,
};

static void add_tokens(int32_t *tokens, uint64_t n, int32_t max)
{
	if (*tokens < max)
		*tokens = n < (uint64_t)(max - *tokens) ? *tokens + (int32_t)n : max;
}

static void refill(struct mux_guard *g, struct mono now)
{
	uint64_t n = mono_diff_us(g->refilled, now) / TOKEN_US;

	g->refilled.us += n * TOKEN_US;
	add_tokens(&g->frames, n, MUX_GUARD_BURST);
	add_tokens(&g->streams, n, MUX_GUARD_BURST);
}

void mux_guard_init(struct mux_guard *g, struct mono now)
{
	*g = (struct mux_guard){
		.refilled = now,
		.frames = MUX_GUARD_BURST,
		.streams = MUX_GUARD_BURST,
		.payload_left = NGHTTP2_CLIENT_MAGIC_LEN,
	};
}

/* Charges one token for a frame. A DATA frame too large to be only padding is free, because a
 * refused upload still has such frames in flight. */
static void begin_frame(struct mux_guard *g)
{
	g->header_len = 0;
	g->payload_left = (uint32_t)(g->header[0] << 16 | g->header[1] << 8 | g->header[2]);
	if (g->header[3] != NGHTTP2_DATA || g->payload_left <= PADDING_MAX)
		g->frames--;
}

void mux_guard_input(struct mux_guard *g, struct span bytes, struct mono now)
{
	size_t at = 0;

	refill(g, now);
	while (bytes.n - at > g->payload_left) {
		at += g->payload_left;
		g->payload_left = 0;
		g->header[g->header_len++] = bytes.p[at++];
		if (g->header_len == HTTP2_FRAME_HEADER)
			begin_frame(g);
	}
	g->payload_left -= (uint32_t)(bytes.n - at);
}

void mux_guard_request(struct mux_guard *g)
{
	add_tokens(&g->frames, REQUEST_TOKENS, MUX_GUARD_SAVED_MAX);
}

void mux_guard_response(struct mux_guard *g)
{
	add_tokens(&g->streams, 1, MUX_GUARD_BURST);
}

void mux_guard_progress(struct mux_guard *g, size_t bytes)
{
	add_tokens(&g->frames, PROGRESS_TOKENS + bytes / BYTES_PER_TOKEN, MUX_GUARD_SAVED_MAX);
}

void mux_guard_cancel(struct mux_guard *g, uint64_t age_us)
{
	if (age_us < MUX_GUARD_EARLY_MS * 1000ull)
		g->streams--;
}

void mux_guard_stream_error(struct mux_guard *g)
{
	g->streams -= STREAM_ERROR_COST;
}

bool mux_guard_tripped(const struct mux_guard *g)
{
	return g->frames < 0 || g->streams < 0;
}
