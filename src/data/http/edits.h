/* Header edits that middleware records for one message. The received head is never modified: the
 * edits are applied, in order, when the message is written.
 *
 * Names and values are copied and must already be valid header text. Names match as in
 * http_field_same(). Framing and hop-by-hop headers must not be edited. If memory runs out,
 * `failed` is set and the message is not sent. */
#ifndef DATA_HTTP_EDITS_H
#define DATA_HTTP_EDITS_H

#include "base/wire.h"
#include "data/http/wire/buffer.h"
#include "http/head.h"

/* The edits of one message. Starts zeroed, except for `pool`. */
struct http_edits {
	struct buffers *pool;
	struct http_buffer *records;	     /* NULL: no edits */
	uint32_t added_headers, added_bytes; /* upper bounds on the head's growth */
	/* Bit n % 32 is set if an edit may apply to a received header whose name has n bytes. */
	uint32_t name_lengths;
	bool removes_forwarding; /* Forwarded, X-Forwarded-* or X-Real-IP may be affected */
	bool failed;
	bool is_too_large; /* the failure is due to the message, and not to a lack of memory */
};

void http_edits_release(struct http_edits *e);

/* --- for middleware --- */

/* Removes a header: received lines, lines added so far, and the proxy's own forwarding headers. */
void http_edits_remove(struct http_edits *e, struct span name);

/* Adds a line. To replace a header, remove it first. In a response the line takes the place of a
 * default such as Date. Interim responses get no added lines. */
void http_edits_add(struct http_edits *e, struct span name, struct span value);

/* Removes a header and adds this line. */
void http_edits_set(struct http_edits *e, struct span name, struct span value);

/* Repeats all edits of `from` on `e`. */
void http_edits_merge(struct http_edits *e, const struct http_edits *from);

/* Makes edits of the head `from` apply to its copy `to`. */
void http_edits_rebase(
	struct http_edits *e, const struct http_head *from, const struct http_head *to);

/* Iterates over the added lines. *at starts as 0. */
bool http_edits_next_added(
	const struct http_edits *e, size_t *at, struct span *ret_name, struct span *ret_value);

/* Returns the first added value of a header, or a NULL span. */
struct span http_edits_added(const struct http_edits *e, struct span name);

/* Adds a line that later edits cannot remove, because the message would be wrong without it. */
void http_edits_require(struct http_edits *e, struct span name, struct span value);

/* Drops the received lines of a header, except those that http_edits_rewrite() names. */
void http_edits_drop_received(struct http_edits *e, struct span name);

/* Forwards a received line with this spelling of its name and with a prefix before its value. */
void http_edits_rewrite(
	struct http_edits *e, const struct http_field *field, struct span name, struct span prefix);

/* Gives a received line another value. It can still be removed or dropped, before or afterwards. */
void http_edits_replace(
	struct http_edits *e, const struct http_field *field, struct span name, struct span value);

/* --- for the code that writes messages --- */

enum http_edit_kind {
	HTTP_EDIT_CANCELLED = 0,
	HTTP_EDIT_REMOVE = 1,
	HTTP_EDIT_ADD = 2,
	HTTP_EDIT_REQUIRE = 4,
	HTTP_EDIT_DROP = 8,
	HTTP_EDIT_REWRITE = 16,
	HTTP_EDIT_REPLACE = 32,
};

/* A received header as it will be written. */
struct http_edited_line {
	struct span name, prefix;
	bool rewritten;
	bool replaced; /* `prefix` is the whole value */
};

/* Tests whether a received header needs http_edits_apply(). Most do not. */
static inline bool http_edits_may_apply(const struct http_edits *e, struct span name)
{
	return e->name_lengths >> name.n % 32 & 1;
}

/* Applies the edits to a received header named line->name. Returns false if it is left out. */
bool http_edits_apply(
	const struct http_edits *e, const struct http_field *field, struct http_edited_line *line);

/* Tests whether the header has an edit of one of these kinds, given as a bit mask. */
bool http_edits_has(const struct http_edits *e, unsigned kinds, struct span name);

/* Writes the added or required lines. */
void http_edits_write(const struct http_edits *e, unsigned kinds, struct wire_writer *w);

/* Writes only those whose name `keeps` accepts, or all if it is NULL. */
void http_edits_write_if(const struct http_edits *e, unsigned kinds,
	bool (*keeps)(struct span name), struct wire_writer *w);

#endif
