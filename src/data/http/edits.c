#include "data/http/edits.h"

#include <stdalign.h>

struct record {
	const struct http_field *field; /* the received header, to rewrite or replace */
	uint32_t name_len, value_len;
	enum http_edit_kind kind;
	uint8_t text[]; /* the name, then the value */
};

static size_t aligned(size_t n)
{
	return (n + alignof(struct record) - 1) & ~(alignof(struct record) - 1);
}

static size_t record_size(size_t text_len)
{
	return aligned(sizeof(struct record) + text_len);
}

/* The bytes of a buffer are not aligned, so padding precedes the first record. */
static size_t first_offset(void)
{
	return aligned(offsetof(struct http_buffer, bytes)) - offsetof(struct http_buffer, bytes);
}

static struct record *record_at(const struct http_edits *e, size_t at)
{
	return e->records && at < e->records->end ? (void *)(e->records->bytes + at) : NULL;
}

static struct record *first(const struct http_edits *e)
{
	return record_at(e, first_offset());
}

static struct record *next(const struct http_edits *e, const struct record *r)
{
	size_t at = (size_t)((const uint8_t *)r - e->records->bytes);

	return record_at(e, at + record_size((size_t)r->name_len + r->value_len));
}

static struct span name_of(const struct record *r)
{
	return span_of(r->text, r->name_len);
}

static struct span value_of(const struct record *r)
{
	return span_of(r->text + r->name_len, r->value_len);
}

static bool is_named(const struct record *r, struct span name)
{
	return r->name_len == name.n && http_field_same(name_of(r), name);
}

static void append(struct http_edits *e, enum http_edit_kind kind, const struct http_field *field,
	struct span name, struct span value)
{
	size_t padding = e->records ? 0 : first_offset();
	size_t size = padding + record_size(name.n + value.n);
	struct record *r;

	if (!http_buffer_reserve(e->pool, &e->records, size)) {
		e->failed = true;
		e->is_too_large |= sizeof(*e->records) + http_buffer_held(e->records).n + size >
				   BUFFERS_LARGEST;
		return;
	}
	r = (void *)(e->records->bytes + e->records->end + padding);
	e->records->end += (uint32_t)size;
	*r = (struct record){field, (uint32_t)name.n, (uint32_t)value.n, kind};
	memcpy(r->text, name.p, name.n);
	if (value.n > 0)
		memcpy(r->text + name.n, value.p, value.n);
	e->added_bytes += (uint32_t)value.n;
	if (kind & (HTTP_EDIT_ADD | HTTP_EDIT_REQUIRE)) {
		e->added_headers++;
		e->added_bytes += (uint32_t)(name.n + strlen(": \r\n"));
	} else {
		e->name_lengths |= 1u << (field ? field->name.n : name.n) % 32;
	}
}

void http_edits_release(struct http_edits *e)
{
	if (e->records)
		http_buffer_drop(e->pool, &e->records);
}

void http_edits_remove(struct http_edits *e, struct span name)
{
	for (struct record *r = first(e); r; r = next(e, r))
		if (r->kind == HTTP_EDIT_ADD && is_named(r, name))
			r->kind = HTTP_EDIT_CANCELLED;
	e->removes_forwarding |= http_field_is_forwarding(name);
	append(e, HTTP_EDIT_REMOVE, NULL, name, span_of(NULL, 0));
}

void http_edits_add(struct http_edits *e, struct span name, struct span value)
{
	append(e, HTTP_EDIT_ADD, NULL, name, value);
}

void http_edits_require(struct http_edits *e, struct span name, struct span value)
{
	append(e, HTTP_EDIT_REQUIRE, NULL, name, value);
}

void http_edits_drop_received(struct http_edits *e, struct span name)
{
	append(e, HTTP_EDIT_DROP, NULL, name, span_of(NULL, 0));
}

void http_edits_rewrite(
	struct http_edits *e, const struct http_field *field, struct span name, struct span prefix)
{
	append(e, HTTP_EDIT_REWRITE, field, name, prefix);
}

void http_edits_replace(
	struct http_edits *e, const struct http_field *field, struct span name, struct span value)
{
	append(e, HTTP_EDIT_REPLACE, field, name, value);
}

void http_edits_set(struct http_edits *e, struct span name, struct span value)
{
	http_edits_remove(e, name);
	http_edits_add(e, name, value);
}

void http_edits_merge(struct http_edits *e, const struct http_edits *from)
{
	e->failed |= from->failed;
	for (const struct record *r = first(from); r; r = next(from, r)) {
		if (r->kind == HTTP_EDIT_REMOVE)
			http_edits_remove(e, name_of(r));
		else
			append(e, r->kind, r->field, name_of(r), value_of(r));
	}
}

void http_edits_rebase(
	struct http_edits *e, const struct http_head *from, const struct http_head *to)
{
	for (struct record *r = first(e); r; r = next(e, r))
		if (r->field)
			r->field = &to->fields[r->field - from->fields];
}

bool http_edits_next_added(
	const struct http_edits *e, size_t *at, struct span *ret_name, struct span *ret_value)
{
	const struct record *r;

	do {
		r = record_at(e, first_offset() + *at);
		if (!r)
			return false;
		*at += record_size((size_t)r->name_len + r->value_len);
	} while (r->kind != HTTP_EDIT_ADD);
	*ret_name = name_of(r);
	*ret_value = value_of(r);
	return true;
}

struct span http_edits_added(const struct http_edits *e, struct span name)
{
	for (const struct record *r = first(e); r; r = next(e, r))
		if (r->kind == HTTP_EDIT_ADD && is_named(r, name))
			return value_of(r);
	return span_of(NULL, 0);
}

bool http_edits_apply(
	const struct http_edits *e, const struct http_field *field, struct http_edited_line *line)
{
	unsigned kinds = 0;

	for (const struct record *r = first(e); r; r = next(e, r)) {
		if (r->kind == HTTP_EDIT_REWRITE && r->field == field)
			*line = (struct http_edited_line){name_of(r), value_of(r), true, false};
		else if (r->kind == HTTP_EDIT_REPLACE && r->field == field)
			*line = (struct http_edited_line){
				name_of(r), value_of(r), line->rewritten, true};
		else if (is_named(r, line->name))
			kinds |= r->kind;
	}
	return !(kinds & HTTP_EDIT_REMOVE) && (line->rewritten || !(kinds & HTTP_EDIT_DROP));
}

bool http_edits_has(const struct http_edits *e, unsigned kinds, struct span name)
{
	for (const struct record *r = first(e); r; r = next(e, r))
		if ((r->kind & kinds) && is_named(r, name))
			return true;
	return false;
}

void http_edits_write(const struct http_edits *e, unsigned kinds, struct wire_writer *w)
{
	http_edits_write_if(e, kinds, NULL, w);
}

void http_edits_write_if(const struct http_edits *e, unsigned kinds,
	bool (*keeps)(struct span name), struct wire_writer *w)
{
	for (const struct record *r = first(e); r; r = next(e, r)) {
		if (!(r->kind & kinds) || (keeps && !keeps(name_of(r))))
			continue;
		wire_put_bytes(w, name_of(r));
		wire_put_bytes(w, span_str(": "));
		wire_put_bytes(w, value_of(r));
		wire_put_bytes(w, span_str("\r\n"));
	}
}
