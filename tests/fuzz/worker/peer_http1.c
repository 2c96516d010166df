/* HTTP/1 for peers, with the header and the signals of members. It shares no HTTP parser with the
 * worker, and treats anything malformed as the worker's fault. */
#include "config-build.h"

#include "proxyproto/hop_header.h"
#include "streams.h"

#include <stdlib.h>
#include <sys/param.h>

/* --- reading --- */

static char *read_line(struct peer *p)
{
	return evbuffer_readln(p->in, NULL, EVBUFFER_EOL_CRLF_STRICT);
}

/* Returns true once it has read the empty line. */
static bool read_fields(struct peer *p)
{
	for (char *line; (line = read_line(p));) {
		char *colon = strchr(line, ':');

		if (!line[0]) {
			free(line);
			return true;
		}
		if (!colon)
			oracle_fail("malformed header: %.60s", line);
		*colon++ = '\0';
		streams_on_field(p->http1.stream, line, colon + strspn(colon, " "));
		free(line);
	}
	return false;
}

static void read_start_line(struct peer *p)
{
	char *line = read_line(p), *space = strchr(line, ' ');
	const char *version = strstr(line, "HTTP/1.");

	if (!space || !version || (uint8_t)line[0] > 'Z' ||
		(version == line) != (p->side == SIDE_CLIENT))
		oracle_fail("malformed start line: %.60s", line);
	*space = '\0';
	if (p->side == SIDE_SERVER)
		streams_on_field(p->http1.stream, ":method", line);
	streams_on_field(p->http1.stream, p->side == SIDE_SERVER ? ":path" : ":status", space + 1);
	free(line);
}

static bool read_signal(struct peer *p, struct span in)
{
	struct stream *s = streams_find_unfinished(p, 0);
	size_t n = in.p[0] == HOP_COUNTED ? HOP_COUNTED_BYTES : 1;

	oracle_trace("  signal %u", in.p[0]);
	if (s && (in.p[0] == HOP_DECLINED || in.p[0] == HOP_CLOSING))
		s->state = STREAM_DONE;
	return in.n >= n && evbuffer_drain(p->in, n) == 0;
}

static void end_message(struct peer *p)
{
	streams_on_end(p->http1.stream);
	p->http1.state = HTTP1_HEAD;
}

static void read_until_close(struct stream *s)
{
	s->framing = FRAMING_CLOSE;
	s->peer->http1.state = HTTP1_BODY;
	s->peer->http1.left = SIZE_MAX;
}

static void begin_body(struct peer *p, struct stream *s)
{
	bool is_response = p->side == SIDE_CLIENT;

	if (s->status == 101)
		return read_until_close(s);
	if (is_response && s->is_upgrade)
		s->out->has_ended = true;
	if (is_response && (s->is_head || s->status == 204 || s->status == 304))
		return end_message(p);
	if (is_response && s->framing == FRAMING_NONE)
		return read_until_close(s);
	p->http1.left = s->length;
	p->http1.state = s->framing == FRAMING_CHUNKED ? HTTP1_CHUNK_SIZE : HTTP1_BODY;
	if (s->framing != FRAMING_CHUNKED && s->length == 0)
		end_message(p);
}

static bool read_head(struct peer *p)
{
	struct span in = peer_bytes(p->in);
	struct hop_header header;
	struct stream *s;
	int skip = 0;

	if (p->is_member && p->side == SIDE_CLIENT && in.p[0] <= HOP_DELIVERED)
		return read_signal(p, in);
	if (p->is_member && p->side == SIDE_SERVER) {
		skip = hop_header_parse(in, &header);
		if (skip < 0)
			oracle_fail("malformed hop header");
		if (skip == 0)
			return false;
	}
	if (!memmem(in.p + skip, in.n - (size_t)skip, "\r\n\r\n", 4))
		return false;
	evbuffer_drain(p->in, (size_t)skip);
	s = streams_find_unfinished(p, 0);
	p->http1.stream = s = s ? s : streams_add(p);
	read_start_line(p);
	read_fields(p);
	streams_on_head(s);
	if (s->state == STREAM_BODY)
		begin_body(p, s);
	return true;
}

static bool read_body(struct peer *p)
{
	struct span in = peer_bytes(p->in);
	size_t n = MIN(in.n, p->http1.left);

	streams_on_body(p->http1.stream, span_of(in.p, n));
	evbuffer_drain(p->in, n);
	p->http1.left -= n;
	if (p->http1.left == 0 && p->http1.stream->framing == FRAMING_CHUNKED)
		p->http1.state = HTTP1_CHUNK_SIZE;
	else if (p->http1.left == 0)
		end_message(p);
	return true;
}

/* Also skips the line break after a chunk. */
static bool read_chunk_size(struct peer *p)
{
	char *line = read_line(p), *end;

	if (!line)
		return false;
	p->http1.left = strtoul(line, &end, 16);
	if (*end)
		oracle_fail("malformed chunk size: %.60s", line);
	if (line[0])
		p->http1.state = p->http1.left > 0 ? HTTP1_BODY : HTTP1_TRAILERS;
	free(line);
	return true;
}

static bool read_some(struct peer *p)
{
	switch (p->http1.state) {
	case HTTP1_HEAD:
		return read_head(p);
	case HTTP1_BODY:
		return read_body(p);
	case HTTP1_CHUNK_SIZE:
		return read_chunk_size(p);
	case HTTP1_TRAILERS:
		break;
	}
	if (!read_fields(p))
		return false;
	end_message(p);
	return true;
}

/* --- writing --- */

static void put_head(struct stream *s, const struct head *h)
{
	enum framing framing = s->out ? s->out->framing : FRAMING_NONE;
	struct evbuffer *out = s->peer->out;

	if (h->status)
		evbuffer_add_printf(out, "HTTP/1.%d %u Status\r\n", !h->is_http10, h->status);
	else
		evbuffer_add_printf(out, "%s %s HTTP/1.%d\r\nhost: %s\r\n", h->method, h->path,
			!h->is_http10, h->host);
	evbuffer_add_buffer(out, h->lines);
	if (framing == FRAMING_CHUNKED)
		evbuffer_add_printf(out, "transfer-encoding: chunked\r\n");
	if (framing == FRAMING_TUNNEL)
		evbuffer_add_printf(out, "connection: upgrade\r\nupgrade: websocket\r\n");
	if (framing == FRAMING_TUNNEL && h->status) {
		evbuffer_add_printf(out, "sec-websocket-accept: %s\r\n", s->websocket_accept);
		read_until_close(s);
	} else if (framing == FRAMING_TUNNEL) {
		evbuffer_add_printf(out, "sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n");
	}
	evbuffer_add_printf(out, "\r\n");
}

static void put_body(struct stream *s, struct span bytes)
{
	if (s->out->framing == FRAMING_CHUNKED)
		evbuffer_add_printf(s->peer->out, "%zx\r\n", bytes.n);
	evbuffer_add(s->peer->out, bytes.p, bytes.n);
	if (s->out->framing == FRAMING_CHUNKED)
		evbuffer_add_printf(s->peer->out, "\r\n");
}

static void put_end(struct stream *s, const char *trailer)
{
	if (s->out->framing == FRAMING_CHUNKED)
		evbuffer_add_printf(s->peer->out, "0\r\n%s\r\n", trailer);
	s->peer->is_ending |= s->out->framing >= FRAMING_CLOSE;
}

static void cancel(struct stream *s, unsigned code)
{
	if (code == NGHTTP2_CANCEL)
		tcp_reset(s->peer->tcp);
	s->peer->is_ending = true;
}

static void put_junk(struct peer *p, struct stream *s, struct args *a)
{
	static const char *const junk[] = {"junk\r\n\r\n", "\r\n", "GET /", "HTTP/1.1 2",
		"fffffffffffffffff\r\n", "0\r\nbad trailer\r\n\r\n", "\x16\3\1", "\3",
		NGHTTP2_CLIENT_MAGIC};

	if (p->is_mute)
		return;
	evbuffer_add_printf(p->out, "%s", ARGS_PICK(a, junk));
	p->is_mute = true;
	if (s && s->out && !s->out->has_ended)
		s->out->is_damaged = true;
}

const struct protocol peer_http1 = {read_some, put_head, put_body, put_end, cancel, put_junk};
