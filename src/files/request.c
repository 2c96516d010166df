#include "files/request.h"

#include "files/protocol.h"
#include "http/bytes.h"
#include "http/request.h"

#include <stddef.h>

#define HEADER(name, member)                                                                       \
	{                                                                                          \
		{(const uint8_t *)(name), sizeof(name) - 1},                                       \
			offsetof(struct files_request, member)                                     \
	}

struct header {
	struct span name;
	size_t offset;
};

static const struct header of_route[] = {
	HEADER(FILES_HEADER_REDIRECT, redirect),
	HEADER(FILES_HEADER_FALLBACK, fallback),
	HEADER(FILES_HEADER_LISTING, listing),
	HEADER(FILES_HEADER_PROTECTED_INDEX, protected_index),
	HEADER(FILES_HEADER_EXACT, exact),
	{{0}, 0},
};

static const struct header of_client[] = {
	HEADER("Accept", accept),
	HEADER("Range", range),
	HEADER("If-Range", if_range),
	HEADER("If-Match", if_match),
	HEADER("If-None-Match", if_none_match),
	HEADER("If-Modified-Since", if_modified_since),
	HEADER("If-Unmodified-Since", if_unmodified_since),
	{{0}, 0},
};

/* Returns NULL for an unknown header. */
static struct span *member_for(
	struct files_request *q, const struct header *known, struct span name)
{
	for (; known->name.n > 0; known++)
		if (http_same(name, known->name))
			return (struct span *)(void *)((char *)q + known->offset);
	return NULL;
}

/* Joins the values of all lines from `first` on that have its name (RFC 9110 5.3). */
static struct span join(const struct http_field *first, const struct http_field *end,
	struct span bytes, struct wire_writer *w)
{
	struct span value = http_part(bytes, first->value);
	const uint8_t *start = w->p;

	for (const struct http_field *f = first + 1; f < end; f++) {
		if (!http_same(http_part(bytes, f->name), http_part(bytes, first->name)))
			continue;
		if (w->p == start)
			wire_put_bytes(w, value);
		wire_put_text(w, ",");
		wire_put_bytes(w, http_part(bytes, f->value));
	}
	return w->p == start ? value : span_of(start, (size_t)(w->p - start));
}

static void read_headers(struct files_request *q, const struct http_head *h, struct span bytes,
	struct wire_writer *w)
{
	const struct http_field *f = h->fields + 1, *end = h->fields + h->n_fields;
	struct span *to;

	for (; f < end && f->id != HTTP_HOST; f++)
		if (http_is(http_part(bytes, f->name), FILES_HEADER_MAY))
			http_number(http_part(bytes, f->value), &q->may);
		else if ((to = member_for(q, of_route, http_part(bytes, f->name))) != NULL)
			*to = http_part(bytes, f->value);
	for (; f < end; f++)
		if ((to = member_for(q, of_client, http_part(bytes, f->name))) != NULL && !to->p)
			*to = join(f, end, bytes, w);
}

enum http_head_status files_request_parse(
	struct span bytes, uint8_t joined[HTTP_HEAD_MAX], struct files_request *ret)
{
	struct wire_writer w = wire_write(joined, HTTP_HEAD_MAX);
	enum http_head_status status;
	struct http_request request;
	struct http_head head;
	const char *why;

	http_head_begin(&head, HTTP_REQUEST);
	status = http_head_parse(&head, bytes);
	if (status != HTTP_HEAD_DONE)
		return status;
	if (http_request_validate(&head, bytes, &request, &why) != 0 || head.n_fields == 0 ||
		(request.method != HTTP_GET && request.method != HTTP_HEAD))
		return HTTP_HEAD_BAD;
	*ret = (struct files_request){.is_head = request.method == HTTP_HEAD,
		.is_last = request.body.kind != HTTP_BODY_NONE || bytes.n > head.len,
		.path = request.path};
	if (!http_is(http_part(bytes, head.fields[0].name), FILES_HEADER_MAX_AGE) ||
		!http_number(http_part(bytes, head.fields[0].value), &ret->max_age_s))
		return HTTP_HEAD_BAD;
	read_headers(ret, &head, bytes, &w);
	return HTTP_HEAD_DONE;
}
