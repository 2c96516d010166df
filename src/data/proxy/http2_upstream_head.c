#include "data/proxy/http2_upstream_head.h"

#include "http/bytes.h"
#include "http/head.h"
#include "http/status.h"

#include <stdio.h>
#include <stdlib.h>

enum {
	FIELD_OVERHEAD = 32, /* bytes that HTTP/2 adds to each header's size (RFC 9113 6.5.2) */
	PSEUDO_FIELDS = 4,
	STATUS_LINE = 64,
};

/* --- a request --- */

static size_t count_lines(const uint8_t *bytes, size_t n)
{
	size_t lines = 0;

	for (size_t i = 0; i < n; i++)
		lines += bytes[i] == '\n';
	return lines;
}

/* Consumes the next line and returns it without its CRLF. */
static uint8_t *next_line(uint8_t **at, const uint8_t *end, size_t *ret_n)
{
	uint8_t *line = *at, *cr = memchr(line, '\r', (size_t)(end - line));

	*ret_n = (size_t)(cr - line);
	*at = cr + 2;
	return line;
}

static nghttp2_nv field(uint8_t *name, size_t name_len, uint8_t *value, size_t value_len)
{
	return (nghttp2_nv){name, value, name_len, value_len, NGHTTP2_NV_FLAG_NONE};
}

static nghttp2_nv pseudo(const char *name, uint8_t *value, size_t n)
{
	return field((uint8_t *)(uintptr_t)name, strlen(name), value, n);
}

/* Converts "METHOD TARGET HTTP/1.1" to :method and :path. Returns the number of fields written. */
static size_t put_request_line(nghttp2_nv *to, uint8_t *line, size_t n)
{
	uint8_t *target = (uint8_t *)memchr(line, ' ', n) + 1;
	size_t method_len = (size_t)(target - line) - 1;

	to[0] = pseudo(":method", line, method_len);
	to[1] = pseudo(":path", target, n - method_len - 1 - strlen(" HTTP/1.1"));
	return 2;
}

/* Converts one header line, and returns the number of fields written. Host becomes :authority, which is
 * in order because Host is always the first header and pseudo-headers must come first. */
static size_t put_field(nghttp2_nv *to, uint8_t *line, size_t n)
{
	struct span name, value;
	enum http_field_id id;
	uint8_t *value_at;

	http_field_line(span_of(line, n), &name, &value);
	id = http_field_id(name);
	value_at = line + (value.p - line);
	if (id == HTTP_HOST && value.n > 0) {
		*to = pseudo(":authority", value_at, value.n);
		return 1;
	}
	if (id == HTTP_HOST || http_field_is_of_connection(id))
		return 0;
	for (size_t i = 0; i < name.n; i++)
		line[i] = http_lower(line[i]);
	*to = field(line, name.n, value_at, value.n);
	return 1;
}

nghttp2_nv *http2_upstream_request(
	uint8_t *bytes, size_t n, const char *scheme, size_t *ret_len, size_t *ret_fields)
{
	nghttp2_nv *all = calloc(count_lines(bytes, n) + PSEUDO_FIELDS, sizeof(*all));
	uint8_t *at = bytes, *line;
	size_t fields, length;

	if (!all)
		return NULL;
	line = next_line(&at, bytes + n, &length);
	fields = put_request_line(all, line, length);
	all[fields++] = pseudo(":scheme", (uint8_t *)(uintptr_t)scheme, strlen(scheme));
	while ((line = next_line(&at, bytes + n, &length), length > 0))
		fields += put_field(all + fields, line, length);
	*ret_len = (size_t)(at - bytes);
	*ret_fields = fields;
	return all;
}

/* --- a response --- */

static bool take_status(struct http2_upstream_head *h, struct span value)
{
	uint64_t status;

	if (h->status != 0 || value.n != 3 || !http_number(value, &status) || status < 100 ||
		status == 101)
		return false;
	h->status = (uint16_t)status;
	return true;
}

static bool is_valid_name(struct span name)
{
	for (size_t i = 0; i < name.n; i++)
		if (name.p[i] != http_lower(name.p[i]))
			return false;
	return name.n > 0 && http_is_all(name, HTTP_BYTE_TOKEN);
}

/* Records Content-Length. Returns whether to forward the header: not twice, and not with a status that forbids it. */
static bool take_length(struct http2_upstream_head *h, struct span value)
{
	bool repeated = h->has_length;
	uint64_t length = 0;

	if (h->status < 200 || h->status == 204)
		return false;
	h->is_bad = !http_number(http_trim(value), &length) || (repeated && length != h->length);
	h->length = length;
	h->has_length = true;
	return !h->is_bad && !repeated;
}

static void add_header(
	struct buffers *pool, struct http2_upstream_head *h, struct span name, struct span value)
{
	enum http_field_id id;

	h->n_fields++;
	h->is_bad = h->status == 0 || !is_valid_name(name) || !http_is_text(value);
	if (h->is_bad)
		return;
	id = http_field_id(name);
	if (id == HTTP_CONTENT_LENGTH && !take_length(h, value))
		return;
	h->is_bad = http_field_is_of_connection(id) ||
		    !http_buffer_add_line(pool, &h->lines, name, value);
}

void http2_upstream_head_add(
	struct buffers *pool, struct http2_upstream_head *h, struct span name, struct span value)
{
	h->total += (uint32_t)(name.n + value.n + FIELD_OVERHEAD);
	h->is_bad |= h->total > HTTP_HEAD_MAX || h->n_fields == HTTP_FIELDS_MAX;
	if (h->is_bad)
		return;
	if (span_eq(name, span_str(":status")))
		h->is_bad = !take_status(h, value);
	else
		add_header(pool, h, name, value);
}

bool http2_upstream_head_write(
	struct buffers *pool, struct http2_upstream_head *h, struct http_buffer **to)
{
	struct span lines = http_buffer_held(h->lines);
	char start[STATUS_LINE];
	bool ok = !h->is_bad && h->status != 0 &&
		  http_buffer_reserve(pool, to, lines.n + STATUS_LINE + 2);

	if (ok) {
		snprintf(start, sizeof(start), "HTTP/1.1 %u %s\r\n", h->status,
			http_reason(h->status));
		http_buffer_put(*to, span_str(start));
		http_buffer_put(*to, lines);
		http_buffer_put(*to, span_str("\r\n"));
	}
	http2_upstream_head_release(pool, h);
	return ok;
}

void http2_upstream_head_release(struct buffers *pool, struct http2_upstream_head *h)
{
	http_buffer_drop(pool, &h->lines);
	*h = (struct http2_upstream_head){0};
}
