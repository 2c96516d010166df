/*
 * Parses the start line and headers of an HTTP/1 request or response (RFC 9112 2 to 5). request.h
 * and reply.h validate their meaning.
 *
 * Requests are parsed strictly, because parsers that disagree allow request smuggling: lines end
 * with CRLF, and folding, a space before the colon and control bytes are errors. Responses may
 * deviate in these ways, because their heads are rewritten before a client reads them. One empty
 * line before a message is skipped. Pure, no allocation; any thread.
 *
 *         http_head_begin(&h, HTTP_REQUEST);
 *         switch (http_head_parse(&h, bytes)) {   // pass all bytes so far, each time
 *         case HTTP_HEAD_DONE:    validate it; the body starts at h.len; break;
 *         case HTTP_HEAD_MORE:    read more, call again with the same h; break;
 *         case HTTP_HEAD_BAD:     respond with h.code; h.error has the reason; break;
 *         }
 */
#ifndef HTTP_HEAD_H
#define HTTP_HEAD_H

#include "base/span.h"
#include "http/field.h"

enum {
	HTTP_HEAD_MAX = 65536, /* bytes; offsets into a head have 16 bits */
	HTTP_METHOD_MAX = 32,
	HTTP_FIELDS_MAX = 1024,
	HTTP_CONNECTION_OPTIONS_MAX = 16,
};

enum http_head_kind { HTTP_REQUEST, HTTP_RESPONSE };
enum http_head_status { HTTP_HEAD_DONE, HTTP_HEAD_MORE, HTTP_HEAD_BAD };

/* A part of the head: offset from its first byte, and length. */
struct http_part {
	uint16_t at, n;
};

struct http_field {
	struct http_part name;
	struct http_part value; /* without surrounding whitespace */
	uint8_t id;		/* enum http_field_id */
};

struct http_head {
	enum http_head_kind kind;
	/* Limits. The caller may lower them after http_head_begin(). */
	uint32_t max_len;
	uint16_t max_fields;
	/* Set on HTTP_HEAD_DONE. */
	size_t len;		 /* length of the head, which is the body's offset */
	struct http_part method; /* requests only */
	struct http_part target; /* requests only */
	struct http_part reason; /* responses only; may be empty */
	uint16_t status;	 /* responses only: 100 to 999 */
	uint16_t n_fields;
	uint8_t minor; /* the x of HTTP/1.x: 0 or 1 */
	/* The response violates the grammar. Its values may contain folds and control bytes. */
	bool is_irregular;
	/* Set on HTTP_HEAD_BAD: the status to respond with, and the reason as a static string. */
	uint16_t code;
	const char *error;

	size_t _line;	   /* offset of the first unparsed line */
	size_t _scanned;   /* there is no LF between _line and this offset */
	uint16_t _dropped; /* offset of the last header that was dropped */
	bool _in_fields;   /* the start line was read */
	bool _skipped;	   /* a leading empty line was skipped */
	struct http_field fields[HTTP_FIELDS_MAX];
};

void http_head_begin(struct http_head *h, enum http_head_kind kind);
enum http_head_status http_head_parse(struct http_head *h, struct span bytes);

/* Tests for a header that has no id, in any letter case. */
bool http_head_has_named(const struct http_head *h, struct span bytes, const char *name);

static inline struct span http_part(struct span bytes, struct http_part part)
{
	return span_of(bytes.p + part.at, part.n);
}

/* Splits a header line without its CRLF. Returns NULL, or the error as a static string. */
const char *http_field_line(struct span line, struct span *ret_name, struct span *ret_value);

/* The `error` of a head with too many headers. Compare the pointer, not the text. */
extern const char http_too_many_headers[];

#endif
