/* HTTP/2 for peers, frame by frame. A peer ignores the worker's windows and limits, so it can also
 * violate them. */
#include "base/wire.h"
#include "streams.h"

#include <stdlib.h>
#include <sys/param.h>

enum { FRAME_HEAD = 9, FRAME_MAX = 16384, WIDE = 1 << 20 };

static const struct setting {
	uint16_t id;
	uint32_t value;
} settings[] = {
	{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WIDE},
	{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 0},
	{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 10},
	{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, 1},
	{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, 0},
	{NGHTTP2_SETTINGS_ENABLE_CONNECT_PROTOCOL, 1},
};

struct frame {
	uint8_t type, flags;
	uint32_t id;
	struct span payload;
};

/* --- writing --- */

static void put_frame(struct peer *p, struct frame f)
{
	uint8_t head[FRAME_HEAD];
	struct wire_writer w = wire_write(head, sizeof(head));

	wire_put_u32(&w, (uint32_t)f.payload.n << 8 | f.type);
	wire_put_u8(&w, f.flags);
	wire_put_u32(&w, f.id);
	evbuffer_add(p->out, head, sizeof(head));
	evbuffer_add(p->out, f.payload.p, f.payload.n);
}

/* Sends a frame whose payload is one number of `size` bytes. */
static void put_number(struct peer *p, uint8_t type, uint32_t id, uint64_t value, size_t size)
{
	uint8_t bytes[8];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));

	wire_put_u64(&w, value);
	put_frame(p, (struct frame){type, 0, id, span_of(bytes + sizeof(bytes) - size, size)});
}

static void put_setting(struct peer *p, unsigned choice)
{
	const struct setting *s = &settings[choice % COUNT(settings)];

	put_number(p, NGHTTP2_SETTINGS, 0, (uint64_t)s->id << 32 | s->value, 6);
}

void peer_http2_begin(struct peer *p)
{
	p->protocol = &peer_http2;
	nghttp2_hd_inflate_new(&p->http2.inflater);
	if (p->side == SIDE_CLIENT)
		evbuffer_add(p->out, NGHTTP2_CLIENT_MAGIC, NGHTTP2_CLIENT_MAGIC_LEN);
	put_setting(p, p->http2.settings);
	put_number(p, NGHTTP2_WINDOW_UPDATE, 0, WIDE, 4);
}

/* RFC 7541 5.2 */
static void put_string(struct evbuffer *block, const char *text, size_t n)
{
	evbuffer_add(block, &(uint8_t){(uint8_t)MIN(n, 127)}, 1);
	if (n >= 127) {
		size_t rest = n - 127;

		for (; rest >= 128; rest >>= 7)
			evbuffer_add(block, &(uint8_t){(uint8_t)(rest | 128)}, 1);
		evbuffer_add(block, &(uint8_t){(uint8_t)rest}, 1);
	}
	evbuffer_add(block, text, n);
}

/* Sends the lines as a header block, and frees them. */
static void put_fields(struct stream *s, struct evbuffer *lines, bool ends)
{
	struct frame f = {NGHTTP2_HEADERS, ends ? NGHTTP2_FLAG_END_STREAM : 0, .id = s->id};
	struct evbuffer *block = evbuffer_new();

	for (char *line; (line = evbuffer_readln(lines, NULL, EVBUFFER_EOL_CRLF)); free(line)) {
		const char *colon = strstr(line, ": ");

		evbuffer_add(block, "", 1); /* a literal without indexing */
		put_string(block, line, (size_t)(colon - line));
		put_string(block, colon + 2, strlen(colon + 2));
	}
	for (struct span rest; (rest = peer_bytes(block)).n > 0;) {
		f.payload = span_of(rest.p, MIN(rest.n, FRAME_MAX));
		f.flags |= rest.n <= FRAME_MAX ? NGHTTP2_FLAG_END_HEADERS : 0;
		put_frame(s->peer, f);
		evbuffer_drain(block, f.payload.n);
		f = (struct frame){NGHTTP2_CONTINUATION, .id = s->id};
	}
	evbuffer_free(block);
	evbuffer_free(lines);
}

static void put_head(struct stream *s, const struct head *h)
{
	struct evbuffer *lines = evbuffer_new();

	if (h->status) {
		evbuffer_add_printf(lines, ":status: %u\r\n", h->status == 101 ? 200 : h->status);
	} else {
		s->id = s->peer->http2.last_id = (s->peer->http2.last_id + 1) | 1;
		evbuffer_add_printf(lines,
			":method: %s\r\n:scheme: https\r\n:authority: %s\r\n:path: %s\r\n",
			s->is_upgrade ? "CONNECT\r\n:protocol: websocket" : h->method, h->host,
			h->path);
	}
	evbuffer_add_buffer(lines, h->lines);
	put_fields(s, lines, s->out && s->out->has_ended);
}

static void put_body(struct stream *s, struct span bytes)
{
	put_frame(s->peer, (struct frame){NGHTTP2_DATA, 0, s->id, bytes});
}

static void put_end(struct stream *s, const char *trailer)
{
	struct evbuffer *lines;

	if (!trailer[0])
		return put_frame(s->peer,
			(struct frame){NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, s->id, span_str("")});
	lines = evbuffer_new();
	evbuffer_add(lines, trailer, strlen(trailer));
	put_fields(s, lines, true);
}

static void cancel(struct stream *s, unsigned code)
{
	put_number(s->peer, NGHTTP2_RST_STREAM, s->id, code, 4);
}

static void put_control(struct peer *p, struct stream *s, struct args *a)
{
	enum { SETTING, WINDOW, GOAWAY, GOAWAY_REFUSING, PINGS, MALFORMED, KINDS };
	unsigned kind = args_take(a, KINDS), value = args_take(a, SCRIPT_ARG_VALUES);
	uint64_t last = kind == GOAWAY && p->side == SIDE_SERVER ? p->http2.last_id : 0;

	if (kind == SETTING)
		put_setting(p, value);
	if (kind == WINDOW)
		put_number(p, NGHTTP2_WINDOW_UPDATE, s ? s->id : 0, WIDE >> value % 22, 4);
	if (kind == GOAWAY || kind == GOAWAY_REFUSING)
		put_number(p, NGHTTP2_GOAWAY, 0, last << 32 | value % 2, 8);
	for (unsigned i = 0; kind == PINGS && i <= value * value; i++)
		put_number(p, NGHTTP2_PING, 0, i, 8);
	if (kind == MALFORMED)
		put_number(p, (uint8_t)(value % 10), 0, 0, 3);
}

/* --- reading --- */

/* Decodes the fields of a finished stream too, because they change the table. */
static void read_fields(struct peer *p, struct stream *s, const struct frame *f)
{
	struct span rest = f->payload;
	int flags;

	do {
		nghttp2_nv field;
		ssize_t n = nghttp2_hd_inflate_hd2(p->http2.inflater, &field, &flags, rest.p,
			rest.n, f->flags & NGHTTP2_FLAG_END_HEADERS);

		if (n < 0)
			oracle_fail("malformed header block");
		rest = span_of(rest.p + n, rest.n - (size_t)n);
		if (s && flags & NGHTTP2_HD_INFLATE_EMIT)
			streams_on_field(s, (const char *)field.name, (const char *)field.value);
	} while (flags & NGHTTP2_HD_INFLATE_EMIT);
	if (!(flags & NGHTTP2_HD_INFLATE_FINAL))
		return;
	nghttp2_hd_inflate_end_headers(p->http2.inflater);
	if (s && s->state == STREAM_HEAD)
		streams_on_head(s);
	if (s && p->http2.ends_stream)
		streams_on_end(s);
}

static void on_frame(struct peer *p, const struct frame *f)
{
	struct stream *s = streams_find_unfinished(p, f->id);

	oracle_trace("  peer %u: frame type %u, id %u", p->tcp->remote.port, f->type, f->id);
	switch (f->type) {
	case NGHTTP2_HEADERS:
		if (f->id > p->http2.last_id) {
			s = streams_add(p);
			s->id = p->http2.last_id = f->id;
		}
		p->http2.ends_stream = f->flags & NGHTTP2_FLAG_END_STREAM;
		return read_fields(p, s, f);
	case NGHTTP2_CONTINUATION:
		return read_fields(p, s, f);
	case NGHTTP2_DATA:
		if (!s || s->state != STREAM_BODY)
			oracle_fail("DATA outside of a message");
		streams_on_body(s, f->payload);
		if (f->flags & NGHTTP2_FLAG_END_STREAM)
			streams_on_end(s);
		return;
	case NGHTTP2_SETTINGS:
	case NGHTTP2_PING:
		if (!(f->flags & NGHTTP2_FLAG_ACK))
			put_frame(p, (struct frame){f->type, NGHTTP2_FLAG_ACK, 0,
					     f->type == NGHTTP2_PING ? f->payload : span_str("")});
		return;
	default:
		return;
	}
}

static bool read_frame(struct peer *p)
{
	struct wire_reader r = wire_read(peer_bytes(p->in));
	uint32_t length_and_type = wire_u32(&r);
	struct frame f = {.type = (uint8_t)length_and_type};

	f.flags = wire_u8(&r);
	f.id = wire_u32(&r);
	f.payload = wire_bytes(&r, length_and_type >> 8);
	if (r.failed)
		return false;
	on_frame(p, &f);
	evbuffer_drain(p->in, FRAME_HEAD + f.payload.n);
	return true;
}

const struct protocol peer_http2 = {read_frame, put_head, put_body, put_end, cancel, put_control};
