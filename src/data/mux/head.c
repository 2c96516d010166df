#include "data/mux/head.h"

#include "http/authority.h"
#include "http/scan.h"

enum {
	FIELD_OVERHEAD = 32, /* added to each header's size (RFC 9113 6.5.2) */
	/* Bytes for the fixed text of the request line and of the Host and Upgrade headers. */
	START_ROOM = 160,
	SWITCHING = 101,
};

static bool append(struct buffers *pool, struct http_buffer **b, struct span text)
{
	if (!http_buffer_reserve(pool, b, text.n))
		return false;
	http_buffer_put(*b, text);
	return true;
}

/* Stores a pseudo-header's value. Marks the request as bad if the value is empty, is a duplicate,
 * or has bytes that could split the HTTP/1 request line. */
static bool keep(struct buffers *pool, struct mux_head *h, struct span value, uint8_t classes,
	struct http_part *ret)
{
	if (value.n == 0 || !http_is_all(value, classes) || ret->n > 0) {
		h->is_bad = true;
		return false;
	}
	ret->at = (uint16_t)http_buffer_held(h->raw).n;
	ret->n = (uint16_t)value.n;
	return append(pool, &h->raw, value);
}

/* Compares a header name case-sensitively, because HTTP/2 and HTTP/3 names are lowercase. */
static inline bool is(struct span name, const char *word)
{
	return span_eq(name, span_str(word));
}

static void add_pseudo(
	struct buffers *pool, struct mux_head *h, struct span name, struct span value)
{
	bool kept = true;

	if (is(name, ":method"))
		kept = keep(pool, h, value, HTTP_BYTE_TOKEN, &h->method);
	else if (is(name, ":path"))
		kept = keep(pool, h, value, HTTP_BYTE_TARGET | HTTP_BYTE_HIGH, &h->path);
	else if (is(name, ":authority"))
		kept = keep(pool, h, value, HTTP_BYTE_TARGET, &h->authority);
	else if (is(name, ":protocol"))
		kept = keep(pool, h, value, HTTP_BYTE_TOKEN, &h->protocol);
	else if (!is(name, ":scheme") || !(http_is(value, "https") || http_is(value, "http")))
		h->is_bad = true;
	h->is_bad |= h->n_fields > 0;
	h->is_too_large |= !kept && !h->is_bad;
	h->lines = (uint32_t)http_buffer_held(h->raw).n;
}

static struct span part(const struct mux_head *h, struct http_part p)
{
	return h->raw ? http_part(http_buffer_held(h->raw), p) : span_of(NULL, 0);
}

/* Skips a Host header that equals :authority (RFC 9113 8.3.1). Any other Host is written as a
 * second Host line, which makes the HTTP/1 parser reject the request. */
static bool add_host(struct buffers *pool, struct mux_head *h, struct span name, struct span value)
{
	if (h->authority.n == 0 || h->has_host ||
		!http_authority_same(value, part(h, h->authority), 443))
		return http_buffer_add_line(pool, &h->raw, name, value);
	h->has_host = true;
	return true;
}

/* Joins split cookie headers into the single header that HTTP/1 needs (RFC 9113 8.2.3). */
static bool add_cookie(struct buffers *pool, struct mux_head *h, struct span value)
{
	if (h->cookie && !append(pool, &h->cookie, span_str("; ")))
		return false;
	return append(pool, &h->cookie, value);
}

/* Adds a header of an extended CONNECT. Content-Length is invalid there. The client's WebSocket key
 * is dropped, because the proxy generates its own (RFC 8441 5). */
static bool add_tunnel_field(
	struct buffers *pool, struct mux_head *h, struct span name, struct span value)
{
	if (http_field_id(name) == HTTP_CONTENT_LENGTH)
		h->is_bad = true;
	else if (!http_is(name, "sec-websocket-key"))
		return http_buffer_add_line(pool, &h->raw, name, value);
	return true;
}

static bool add_field(struct buffers *pool, struct mux_head *h, enum http_field_id id,
	struct span name, struct span value)
{
	if (id == HTTP_COOKIE)
		return add_cookie(pool, h, value);
	if (id == HTTP_HOST)
		return add_host(pool, h, name, value);
	if (http_field_is_of_connection(id)) {
		h->is_bad = true;
		return true;
	}
	return mux_head_asks_tunnel(h) ? add_tunnel_field(pool, h, name, value)
				       : http_buffer_add_line(pool, &h->raw, name, value);
}

void mux_head_add(struct buffers *pool, struct mux_head *h, struct span name, struct span value)
{
	enum http_field_id id = http_field_id(name);
	bool is_more_cookie = h->cookie && id == HTTP_COOKIE;

	h->total += (uint32_t)(name.n + value.n + FIELD_OVERHEAD);
	if (h->total > HTTP_HEAD_MAX || (h->n_fields >= HTTP_FIELDS_MAX && !is_more_cookie))
		h->is_too_large = true;
	if (h->is_bad || h->is_too_large)
		return;
	if (name.n > 0 && name.p[0] == ':') {
		add_pseudo(pool, h, name, value);
		return;
	}
	h->n_fields += !is_more_cookie;
	if (name.n == 0 || http_scan(name, HTTP_BYTE_TOKEN) < name.n ||
		http_scan(value, HTTP_BYTE_TEXT) < value.n) {
		h->is_bad = true;
		return;
	}
	if (!add_field(pool, h, id, name, value))
		h->is_too_large = true;
}

/* Adds the headers that request a WebSocket upgrade from an HTTP/1.1 server. */
static bool add_upgrade(
	struct buffers *pool, struct http_buffer **b, struct span protocol, const char *key)
{
	return http_buffer_add_line(pool, b, span_str("connection"), span_str("upgrade")) &&
	       http_buffer_add_line(pool, b, span_str("upgrade"), protocol) &&
	       http_buffer_add_line(pool, b, span_str("sec-websocket-key"), span_str(key));
}

bool mux_head_write(
	struct buffers *pool, struct mux_head *h, const char *key, struct http_buffer **ret)
{
	bool tunnel = mux_head_asks_tunnel(h);
	struct span raw = http_buffer_held(h->raw);
	struct span lines = raw.p ? span_of(raw.p + h->lines, raw.n - h->lines) : raw;
	struct span target =
		part(h, h->path.n > 0 ? h->path : h->authority); /* CONNECT has no path */
	struct http_buffer *b = NULL;
	bool ok;

	if (!http_buffer_reserve(pool, &b, raw.n + http_buffer_held(h->cookie).n + START_ROOM))
		return false;
	ok = append(pool, &b, tunnel ? span_str("GET") : part(h, h->method)) &&
	     append(pool, &b, span_str(" ")) && append(pool, &b, target) &&
	     append(pool, &b, span_str(" HTTP/1.1\r\n"));
	if (h->authority.n > 0)
		ok = ok && http_buffer_add_line(pool, &b, span_str("host"), part(h, h->authority));
	ok = ok && append(pool, &b, lines);
	if (h->cookie)
		ok = ok && http_buffer_add_line(
				   pool, &b, span_str("cookie"), http_buffer_held(h->cookie));
	if (tunnel)
		ok = ok && add_upgrade(pool, &b, part(h, h->protocol), key);
	ok = ok && append(pool, &b, span_str("\r\n"));
	if (!ok)
		http_buffer_drop(pool, &b);
	*ret = b;
	return ok;
}

void mux_head_release(struct buffers *pool, struct mux_head *h)
{
	http_buffer_drop(pool, &h->raw);
	http_buffer_drop(pool, &h->cookie);
}

static nghttp2_nv pair(uint8_t *name, size_t name_len, uint8_t *value, size_t value_len)
{
	return (nghttp2_nv){name, value, name_len, value_len, NGHTTP2_NV_FLAG_NONE};
}

size_t mux_head_fields(
	const struct http_head *h, uint8_t *bytes, char status[3], nghttp2_nv ret[MUX_FIELDS_MAX])
{
	static uint8_t status_name[] = ":status";
	unsigned code = h->status == SWITCHING ? 200 : h->status;
	size_t n = 0;

	status[0] = (char)('0' + code / 100);
	status[1] = (char)('0' + code / 10 % 10);
	status[2] = (char)('0' + code % 10);
	ret[n++] = pair(status_name, sizeof(status_name) - 1, (uint8_t *)status, 3);
	for (unsigned i = 0; i < h->n_fields; i++) {
		const struct http_field *f = &h->fields[i];

		if (http_field_is_of_connection((enum http_field_id)f->id))
			continue;
		ret[n++] = pair(bytes + f->name.at, f->name.n, bytes + f->value.at, f->value.n);
	}
	return n;
}
