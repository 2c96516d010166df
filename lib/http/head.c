#include "http/head.h"

#include "http/bytes.h"
#include "http/scan.h"

enum { VERSION_LEN = 8 }; /* "HTTP/1.1" */

void http_head_begin(struct http_head *h, enum http_head_kind kind)
{
	h->kind = kind;
	h->max_len = HTTP_HEAD_MAX;
	h->max_fields = HTTP_FIELDS_MAX;
	h->method = h->target = h->reason = (struct http_part){0};
	h->len = h->_line = h->_scanned = 0;
	h->n_fields = h->status = h->code = h->_dropped = 0;
	h->minor = 0;
	h->error = NULL;
	h->is_irregular = h->_in_fields = h->_skipped = false;
}

const char http_too_many_headers[] = "too many headers";

static enum http_head_status bad(struct http_head *h, uint16_t code, const char *why)
{
	h->code = code;
	h->error = why;
	return HTTP_HEAD_BAD;
}

static struct http_part part_of(struct span bytes, struct span part)
{
	return (struct http_part){(uint16_t)(part.p - bytes.p), (uint16_t)part.n};
}

/* --- start lines --- */

static bool is_version(const uint8_t *p)
{
	return memcmp(p, "HTTP/1.", 7) == 0 && (p[7] == '0' || p[7] == '1');
}

static bool has_version_syntax(struct span s)
{
	return s.n == VERSION_LEN && memcmp(s.p, "HTTP/", 5) == 0 &&
	       http_is_byte(s.p[5], HTTP_BYTE_DIGIT) && s.p[6] == '.' &&
	       http_is_byte(s.p[7], HTTP_BYTE_DIGIT);
}

static enum http_head_status take_version(struct http_head *h, struct span version)
{
	if (version.n != VERSION_LEN || !is_version(version.p))
		return has_version_syntax(version) ? bad(h, 505, "unsupported HTTP version")
						   : bad(h, 400, "not an HTTP/1 request line");
	h->minor = (uint8_t)(version.p[7] - '0');
	h->_in_fields = true;
	return HTTP_HEAD_MORE;
}

/* Clients send unencoded non-ASCII bytes. In the path these must be UTF-8, because some servers
 * drop stray bytes or read overlong sequences as '.' and '/'. */
static bool is_target(struct span target)
{
	const uint8_t *query;

	if (http_is_all(target, HTTP_BYTE_TARGET))
		return target.n > 0;
	query = memchr(target.p, '?', target.n);
	return http_is_all(target, HTTP_BYTE_TARGET | HTTP_BYTE_HIGH) &&
	       http_is_utf8(query ? span_of(target.p, (size_t)(query - target.p)) : target);
}

/* Parses method, target and version, which single spaces separate (RFC 9112 3). */
static enum http_head_status take_request_line(
	struct http_head *h, struct span bytes, struct span line)
{
	const uint8_t *first = memchr(line.p, ' ', line.n), *last;
	struct span method, target;

	if (!first)
		return bad(h, 400, "not an HTTP/1 request line");
	method = span_of(line.p, (size_t)(first - line.p));
	if (method.n == 0 || !http_is_all(method, HTTP_BYTE_TOKEN))
		return bad(h, 400, "the method is not a token");
	if (method.n > HTTP_METHOD_MAX)
		return bad(h, 501, "the method is longer than 32 bytes");
	last = memchr(first + 1, ' ', line.n - method.n - 1);
	if (!last)
		return bad(h, 400, "not an HTTP/1 request line");
	target = span_of(first + 1, (size_t)(last - first - 1));
	if (!is_target(target))
		return bad(h, 400, "invalid byte in the request target");
	h->method = part_of(bytes, method);
	h->target = part_of(bytes, target);
	return take_version(h, span_of(last + 1, (size_t)(span_end(line) - last - 1)));
}

/* Parses a status line (RFC 9112 4). Allows a missing reason phrase and extra whitespace. */
static enum http_head_status take_status_line(
	struct http_head *h, struct span bytes, struct span line)
{
	const uint8_t *p = line.p;
	struct span rest;

	if (line.n <= VERSION_LEN || !http_is_blank(p[VERSION_LEN]) ||
		!has_version_syntax(span_of(p, VERSION_LEN)))
		return bad(h, 502, "not an HTTP/1 status line");
	rest = http_trim(span_of(p + VERSION_LEN + 1, line.n - VERSION_LEN - 1));
	if (rest.n < 3 || !http_is_all(span_of(rest.p, 3), HTTP_BYTE_DIGIT) || rest.p[0] == '0' ||
		(rest.n > 3 && !http_is_blank(rest.p[3])))
		return bad(h, 502, "status code is not 100 to 999");
	if (!http_is_text(line))
		return bad(h, 502, "control byte in the status line");
	h->is_irregular = h->_skipped || !is_version(p) || p[VERSION_LEN] != ' ' ||
			  rest.p != p + VERSION_LEN + 1;
	h->minor = p[7] != '0';
	h->status =
		(uint16_t)((rest.p[0] - '0') * 100 + (rest.p[1] - '0') * 10 + (rest.p[2] - '0'));
	if (rest.n > 4)
		h->reason = part_of(bytes, span_of(rest.p + 4, rest.n - 4));
	h->_in_fields = true;
	return HTTP_HEAD_MORE;
}

/* --- headers --- */

const char *http_field_line(struct span line, struct span *ret_name, struct span *ret_value)
{
	size_t name = 0;
	struct span value;

	if (line.n > 0 && (line.p[0] == ' ' || line.p[0] == '\t'))
		return "folded header field";
	while (name < line.n && http_is_byte(line.p[name], HTTP_BYTE_TOKEN))
		name++;
	if (name == 0 || name == line.n || line.p[name] != ':')
		return "invalid header name";
	value = span_of(line.p + name + 1, line.n - name - 1);
	if (!http_is_text(value))
		return "control byte in a header field";
	*ret_name = span_of(line.p, name);
	*ret_value = http_trim(value);
	return NULL;
}

static uint16_t code_of(const struct http_head *h, uint16_t of_request)
{
	return h->kind == HTTP_REQUEST ? of_request : 502;
}

static inline enum http_head_status add_field(
	struct http_head *h, struct span bytes, struct span name, struct span value)
{
	struct http_field *f = &h->fields[h->n_fields];

	if (h->n_fields == h->max_fields)
		return bad(h, code_of(h, 431), http_too_many_headers);
	f->name = part_of(bytes, name);
	f->value = part_of(bytes, value);
	f->id = (uint8_t)http_field_id(name);
	h->n_fields++;
	return HTTP_HEAD_MORE;
}

/* Extends the previous value over a continuation line (RFC 9112 5.2). The line is dropped if it
 * follows the status line or a dropped header. */
static void take_continuation(struct http_head *h, struct span bytes, struct span line)
{
	struct http_part more = part_of(bytes, http_trim(line)), *value;

	if (h->n_fields == 0 || more.n == 0)
		return;
	value = &h->fields[h->n_fields - 1].value;
	if (h->_dropped > value->at)
		return;
	if (value->n == 0)
		value->at = more.at;
	value->n = (uint16_t)(more.at + more.n - value->at);
}

/* Accepts a response header that is folded, has blanks before its colon or has control bytes in its
 * value. Drops a header whose name is not a token. */
static enum http_head_status take_irregular_field(
	struct http_head *h, struct span bytes, struct span line, const char *error)
{
	const uint8_t *colon = memchr(line.p, ':', line.n);
	struct span name, value;

	h->is_irregular = true;
	if (memchr(line.p, '\0', line.n) || memchr(line.p, '\r', line.n))
		return bad(h, 502, error);
	if (http_is_blank(line.p[0])) {
		take_continuation(h, bytes, line);
		return HTTP_HEAD_MORE;
	}
	if (!colon)
		return bad(h, 502, error);
	name = http_trim(span_of(line.p, (size_t)(colon - line.p)));
	value = http_trim(span_of(colon + 1, (size_t)(span_end(line) - colon - 1)));
	if (name.n > 0 && http_is_all(name, HTTP_BYTE_TOKEN))
		return add_field(h, bytes, name, value);
	h->_dropped = part_of(bytes, line).at;
	return HTTP_HEAD_MORE;
}

static enum http_head_status take_field(struct http_head *h, struct span bytes, struct span line)
{
	struct span name, value;
	const char *error = http_field_line(line, &name, &value);

	if (!error)
		return add_field(h, bytes, name, value);
	return h->kind == HTTP_REQUEST ? bad(h, 400, error)
				       : take_irregular_field(h, bytes, line, error);
}

/*
 * Splits the well-formed header line that starts `rest` in one pass, and returns its length with
 * CRLF. Returns 0 for anything else, which is left to take_line().
 */
static size_t scan_field(struct span rest, struct span *ret_name, struct span *ret_value)
{
	size_t colon = http_scan(rest, HTTP_BYTE_TOKEN), start = colon + 1, end;

	if (colon == 0 || colon == rest.n || rest.p[colon] != ':')
		return 0;
	end = start + http_scan(span_of(rest.p + start, rest.n - start), HTTP_BYTE_TEXT);
	if (rest.n - end < 2 || rest.p[end] != '\r' || rest.p[end + 1] != '\n')
		return 0;
	*ret_name = span_of(rest.p, colon);
	*ret_value = http_trim(span_of(rest.p + start, end - start));
	return end + 2;
}

/* Consumes a run of well-formed header lines. Returns false if there are too many. */
static bool take_regular_fields(struct http_head *h, struct span bytes)
{
	struct span name, value;
	size_t n;

	while ((n = scan_field(span_of(bytes.p + h->_line, bytes.n - h->_line), &name, &value))) {
		h->_scanned = h->_line += n;
		if (add_field(h, bytes, name, value) == HTTP_HEAD_BAD)
			return false;
	}
	return true;
}

/* --- lines --- */

static enum http_head_status take_start(struct http_head *h, struct span bytes, struct span line)
{
	if (line.n > 0)
		return h->kind == HTTP_REQUEST ? take_request_line(h, bytes, line)
					       : take_status_line(h, bytes, line);
	if (h->_skipped)
		return bad(h, code_of(h, 400), "more than one empty line before the message");
	h->_skipped = true;
	return HTTP_HEAD_MORE;
}

static enum http_head_status take_line(struct http_head *h, struct span bytes, struct span line)
{
	if (!h->_in_fields)
		return take_start(h, bytes, line);
	if (line.n > 0)
		return take_field(h, bytes, line);
	h->len = h->_line;
	return HTTP_HEAD_DONE;
}

/* Handles an incomplete head. At the size limit, it is 414 in the request line and 431 after it. */
static enum http_head_status unfinished(struct http_head *h, size_t n)
{
	if (n < h->max_len)
		return HTTP_HEAD_MORE;
	if (h->kind == HTTP_REQUEST && !h->_in_fields)
		return bad(h, 414, "the request target is too long");
	return bad(h, code_of(h, 431), "headers too large");
}

/* Tests whether an incomplete request line is already invalid and can be refused early. */
static bool is_invalid_start(const struct http_head *h, struct span rest)
{
	return !h->_in_fields && h->kind == HTTP_REQUEST && rest.n > 0 && rest.p[0] != '\r' &&
	       !http_is_byte(rest.p[0], HTTP_BYTE_TOKEN);
}

/* Strips the CR. A response may use a bare LF (RFC 9112 2.2), because its head is rewritten. */
static bool take_cr(const struct http_head *h, struct span *line)
{
	if (line->n == 0 || line->p[line->n - 1] != '\r')
		return h->kind == HTTP_RESPONSE;
	line->n--;
	return true;
}

enum http_head_status http_head_parse(struct http_head *h, struct span bytes)
{
	size_t n = bytes.n < h->max_len ? bytes.n : h->max_len;
	enum http_head_status status;

	while (h->_scanned < n) {
		const uint8_t *lf = memchr(bytes.p + h->_scanned, '\n', n - h->_scanned);
		struct span line;

		if (!lf) {
			h->_scanned = n;
			break;
		}
		line = span_of(bytes.p + h->_line, (size_t)(lf - bytes.p) - h->_line);
		if (!take_cr(h, &line))
			return bad(h, 400, "line that does not end with CRLF");
		h->_line = h->_scanned = (size_t)(lf - bytes.p) + 1;
		status = take_line(h, bytes, line);
		if (status != HTTP_HEAD_MORE)
			return status;
		if (h->_in_fields && !take_regular_fields(h, span_of(bytes.p, n)))
			return HTTP_HEAD_BAD;
	}
	if (is_invalid_start(h, span_of(bytes.p + h->_line, n - h->_line)))
		return bad(h, 400, "not an HTTP/1 request line");
	return unfinished(h, n);
}

bool http_head_has_named(const struct http_head *h, struct span bytes, const char *name)
{
	for (unsigned i = 0; i < h->n_fields; i++)
		if (http_is(http_part(bytes, h->fields[i].name), name))
			return true;
	return false;
}
