#include "http/reply.h"

#include "http/bytes.h"

enum { SWITCHING = 101, NO_CONTENT = 204, NOT_MODIFIED = 304 };

struct validation {
	const struct http_head *head;
	struct span bytes;
	struct http_reply *r;
	const char *error;
	unsigned n_options;
	bool has_coding, has_close, has_keep_alive, is_irregular;
	bool has_bad_length; /* not a number, or several that differ */
};

static bool refuse(struct validation *v, const char *why)
{
	v->error = why;
	return false;
}

/* Records a Content-Length. Some servers repeat the same value, which is accepted. */
static void add_length(struct validation *v, struct span value)
{
	uint64_t length = 0;

	while (value.n > 1 && value.p[0] == '0')
		value = span_of(value.p + 1, value.n - 1);
	if (!http_number(value, &length) || (v->r->has_length && v->r->length != length))
		v->has_bad_length = true;
	v->is_irregular |= v->r->has_length;
	v->r->has_length = true;
	v->r->length = length;
}

static void add_lengths(struct validation *v, struct span list)
{
	struct span word;

	if (list.n > 0 && http_is_all(list, HTTP_BYTE_DIGIT)) {
		add_length(v, list);
		return;
	}
	v->is_irregular = true;
	while (http_next_word(&list, &word))
		add_length(v, word);
}

/* Gateways that copy headers repeat "chunked" without applying it twice. */
static bool check_coding(struct validation *v, struct span list)
{
	struct span word;

	v->is_irregular |= list.n == 0 || v->head->minor == 0;
	while (http_next_word(&list, &word)) {
		bool is_chunked = http_is(word, "chunked");

		if (!is_chunked && !http_is(word, "identity"))
			return refuse(v, "a Transfer-Encoding other than \"chunked\"");
		v->is_irregular |= v->has_coding || !is_chunked;
		v->has_coding |= is_chunked;
	}
	return true;
}

static bool check_connection(struct validation *v, struct span list)
{
	struct span word;

	while (http_next_word(&list, &word)) {
		if (++v->n_options > HTTP_CONNECTION_OPTIONS_MAX)
			return refuse(v, "more than 16 Connection options");
		v->has_close |= http_is(word, "close");
		v->has_keep_alive |= http_is(word, "keep-alive");
	}
	return true;
}

static bool check_field(struct validation *v, const struct http_field *f)
{
	struct span value = http_part(v->bytes, f->value);

	switch (f->id) {
	case HTTP_CONTENT_LENGTH:
		add_lengths(v, value);
		return true;
	case HTTP_TRANSFER_ENCODING:
		return check_coding(v, value);
	case HTTP_CONNECTION:
		return check_connection(v, value);
	case HTTP_UPGRADE:
		v->r->upgrade = value;
		return true;
	case HTTP_DATE:
		v->r->has_date = true;
		return true;
	default:
		return true;
	}
}

static bool has_no_body(const struct http_reply *r, struct http_asked asked)
{
	return asked.head || r->status < 200 || r->status == NO_CONTENT ||
	       r->status == NOT_MODIFIED;
}

/* Drops a Content-Length that is overridden by chunking (RFC 9112 6.3), or is bad but not needed. */
static bool settle_length(struct validation *v, struct http_asked asked)
{
	if (!v->r->has_length || !(v->has_coding || v->has_bad_length))
		return true;
	v->r->has_length = false;
	v->is_irregular = true;
	return v->has_coding || has_no_body(v->r, asked) ||
	       refuse(v, "invalid or conflicting Content-Length");
}

static void find_body(struct validation *v, struct http_asked asked)
{
	struct http_reply *r = v->r;

	if (has_no_body(r, asked))
		return;
	if (v->has_coding) {
		r->body.kind = HTTP_BODY_CHUNKED;
	} else if (!r->has_length) {
		r->body.kind = HTTP_BODY_CLOSE;
	} else if (r->length > 0) {
		r->body.kind = HTTP_BODY_LENGTH;
		r->body.length = r->length;
	}
}

bool http_reply_validate(const struct http_head *h, struct span bytes, struct http_asked asked,
	struct http_reply *ret, const char **ret_error)
{
	struct validation v = {
		.head = h, .bytes = bytes, .r = ret, .is_irregular = h->is_irregular};
	bool ok = true;

	*ret = (struct http_reply){.status = h->status};
	for (unsigned i = 0; ok && i < h->n_fields; i++)
		ok = check_field(&v, &h->fields[i]);
	ok = ok && settle_length(&v, asked);
	if (ok && h->status == SWITCHING && (!asked.upgrade || ret->upgrade.n == 0))
		ok = refuse(&v, "101 response without an Upgrade request");
	if (ok)
		find_body(&v, asked);
	ret->keeps_alive = (h->minor == 1 ? !v.has_close : v.has_keep_alive && !v.has_close) &&
			   ret->body.kind != HTTP_BODY_CLOSE && h->status != SWITCHING &&
			   !v.is_irregular;
	*ret_error = v.error;
	return ok;
}

static bool is_cache_control(struct span name)
{
	const struct span end = span_str("cache-control"); /* or CDN-Cache-Control (RFC 9213) */

	return (name.n >= end.n && http_same(span_of(span_end(name) - end.n, end.n), end)) ||
	       http_is(name, "surrogate-control");
}

static bool is_expires(struct span name)
{
	return http_is(name, "expires") || http_is(name, "x-accel-expires");
}

bool http_is_caching_header(struct span name)
{
	return is_cache_control(name) || is_expires(name);
}

const char *http_uncached_value(struct span name, struct span value)
{
	bool has_lifetime = false, is_stale = false, is_public = false;
	struct span argument;

	if (is_expires(name))
		return http_is(value, "0") || http_is(value, "-1") ? NULL : "0";
	if (!is_cache_control(name))
		return NULL;
	while (http_next_word(&value, &argument)) {
		struct span directive = http_take_until(&argument, '=');

		if (http_is(directive, "no-store") ||
			(http_is(directive, "no-cache") && argument.n == 0))
			return NULL;
		if (http_is(argument, "0"))
			is_stale = true;
		else if (!http_is(directive, "no-cache") && !http_is(directive, "private"))
			has_lifetime |= argument.n > 0;
		is_public |= http_is(directive, "public");
	}
	return has_lifetime || (is_public && !is_stale) ? "no-store" : NULL;
}
