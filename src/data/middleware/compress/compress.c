/* Compresses responses as they stream, and flushes when the server pauses. A response stays
 * uncompressed if the worker has no free encoder. */
#include "data/http/middleware.h"
#include "data/io/loop.h"
#include "data/middleware/compress/encoder.h"
#include "data/middleware/compress/etag.h"
#include "http/bytes.h"
#include "http/coding.h"

#include <stdio.h>

enum {
	OUT = 16000, /* compressed bytes per call of encoder_run(); fits a TLS record when framed */
	CHUNK_HEAD = 6,
	CHUNK_TAIL = 2,
	LAST_CHUNK = 3,
	ETAG_MAX = 1024, /* a longer tag is only made weak */
};

_Static_assert(
	(unsigned)ENCODER_INPUT_MAX >= (unsigned)HTTP_FLOW_ROOM, "a line of a chunked body fits");

struct compression {
	struct http_body_filter filter;
	struct http_exchange *x;
	struct encoder_pool *pool;
	struct encoder *encoder;       /* NULL: not compressing, or finished */
	struct http_buffer *held_tags; /* the client's If-None-Match, if a 304 may need it */
	uint64_t compressed_in, compressed_out;
	enum http_encoding encoding;
	enum encoder_mode mode; /* of the last input */
	bool is_encoding;	/* the encoder is not done with that input */
};

static void release_encoder(struct compression *c)
{
	if (!c->encoder)
		return;
	encoder_put(c->pool, c->encoder);
	c->encoder = NULL;
	c->x->body_filter = NULL;
}

static void *worker_new(const struct middleware_deps *deps)
{
	(void)deps;
	return encoder_pool_new();
}

static void worker_free(void *shared)
{
	encoder_pool_free(shared);
}

/* --- ETags --- */

static void mark_etag(struct http_response *response, const struct http_field *field)
{
	struct span name = http_part(response->head, field->name);
	struct span value = http_part(response->head, field->value);
	uint8_t marked[ETAG_MAX + ETAG_GROWTH];
	size_t n = value.n <= ETAG_MAX ? etag_mark(value, marked) : 0;

	if (n > 0)
		http_edits_replace(&response->edits, field, name, span_of(marked, n));
	else if (value.p[0] == '"')
		http_edits_rewrite(&response->edits, field, name, span_str("W/"));
}

/* A cache finds the response that a 304 confirms by its ETag, so it gets the form that it has sent. */
static void confirm_etag(const struct compression *c, struct http_response *response)
{
	const struct http_head *h = &c->x->head;

	for (const struct http_field *f = h->fields; f < h->fields + h->n_fields; f++) {
		struct span name = http_part(response->head, f->name);
		enum etag_form form;

		if (!http_is(name, "etag"))
			continue;
		form = etag_find(
			http_buffer_held(c->held_tags), http_part(response->head, f->value));
		if (form == ETAG_MARKED)
			mark_etag(response, f);
		else if (
			form ==
			ETAG_WEAKENED) /* the form of a long tag, and of tags that caches still hold */
			http_edits_rewrite(&response->edits, f, name, span_str("W/"));
	}
}

static void hold_tags(struct compression *c, struct span list)
{
	struct http_edits *edits = &c->x->request_edits;

	if (http_buffer_reserve(edits->pool, &c->held_tags, list.n))
		http_buffer_put(c->held_tags, list);
	else
		edits->failed = true;
}

/* Gives the server the tags that it has issued. Returns whether the header had a marked one. */
static bool restore_tags(struct http_edits *edits, const struct http_field *field, struct span head)
{
	struct span value = http_part(head, field->value);
	struct http_buffer *restored = NULL;
	size_t n;

	if (!http_buffer_reserve(edits->pool, &restored, value.n)) {
		edits->failed = true;
		return false;
	}
	n = etag_restore(value, restored->bytes);
	if (n < value.n)
		http_edits_replace(
			edits, field, http_part(head, field->name), span_of(restored->bytes, n));
	http_buffer_drop(edits->pool, &restored);
	return n < value.n;
}

static bool is_condition(struct span name)
{
	return http_is(name, "if-none-match") || http_is(name, "if-match") ||
	       http_is(name, "if-range") || http_is(name, "if");
}

static void restore_conditions(struct compression *c, struct span head)
{
	struct http_exchange *x = c->x;

	for (const struct http_field *f = x->head.fields; f < x->head.fields + x->head.n_fields;
		f++) {
		struct span name = http_part(head, f->name), value = http_part(head, f->value);
		bool is_revalidation = http_is(name, "if-none-match");

		if (!is_condition(name) || !etag_may_be_changed(value))
			continue;
		if (is_revalidation)
			hold_tags(c, value);
		/* The client has a part of the compressed body, which no range of the server continues. */
		if (restore_tags(&x->request_edits, f, head) && !is_revalidation &&
			x->request.method == HTTP_GET)
			http_edits_drop_received(&x->request_edits, span_str("Range"));
	}
}

/* --- deciding whether to compress --- */

static enum middleware_result on_request(const struct middleware_call *call)
{
	const struct config_compress *conf = &call->group->compress;
	struct http_coding coding = http_coding_begin();
	const struct http_head *h = &call->x->head;
	struct compression *c = call->state;
	bool may_have_conditions = false;

	for (const struct http_field *f = h->fields; f < h->fields + h->n_fields; f++)
		if (f->id == HTTP_ACCEPT_ENCODING)
			http_coding_read(&coding, http_part(call->head, f->value));
		else if ((call->head.p[f->name.at] | 0x20) == 'i')
			may_have_conditions = true;
	c->encoding = call->x->request.minor == 1
			      ? http_coding_choose(&coding, conf->encodings, conf->n_encodings)
			      : HTTP_ENCODING_IDENTITY;
	c->x = call->x;
	c->pool = call->shared;
	if (may_have_conditions)
		restore_conditions(c, call->head);
	return MIDDLEWARE_CONTINUE;
}

/* Matches a media type against a pattern with at most one wildcard. */
static bool is_type(struct span type, const char *pattern)
{
	const char *star = strchr(pattern, '*');
	size_t before = star ? (size_t)(star - pattern) : strlen(pattern);
	size_t after = star ? strlen(star + 1) : 0;

	if (star ? type.n < before + after : type.n != before)
		return false;
	return http_same(span_of(type.p, before), span_of(pattern, before)) &&
	       (after == 0 || http_same(span_of(type.p + type.n - after, after),
				      span_of(star + 1, after)));
}

/* Tests whether a Content-Type, ignoring its parameters, is one of the types to compress. */
static bool is_wanted_type(const struct config_compress *conf, struct span value)
{
	const uint8_t *semicolon = value.n > 0 ? memchr(value.p, ';', value.n) : NULL;
	struct span type =
		http_trim(semicolon ? span_of(value.p, (size_t)(semicolon - value.p)) : value);

	for (size_t i = 0; i < conf->n_types; i++)
		if (is_type(type, conf->types[i]))
			return true;
	return false;
}

static bool has_word(struct span list, const char *word)
{
	struct span w;

	while (http_next_word(&list, &w))
		if (http_is(w, word))
			return true;
	return false;
}

/* The properties of a response that decide whether it is compressed. */
struct properties {
	bool has_wanted_type; /* the Content-Type is one to compress */
	bool must_not_change; /* already encoded, partial, or must not be transformed */
	bool varies;	      /* Vary already covers Accept-Encoding */
};

/* Tests for a header that forbids compression. A digest, for example, would no longer match the
 * body. */
static bool forbids_compression(struct span name, struct span value)
{
	if (http_is(name, "cache-control"))
		return has_word(value, "no-transform");
	return http_is(name, "content-range") || http_is(name, "content-md5") ||
	       http_is(name, "digest") || http_is(name, "content-digest") ||
	       http_is(name, "repr-digest");
}

/* Drops digest and ETag trailers. They describe the uncompressed body, and arrive too late to
 * prevent compression. */
static bool keeps_trailer(struct span name)
{
	return !forbids_compression(name, span_of(NULL, 0)) && !http_is(name, "etag");
}

static struct properties properties_of(
	const struct config_compress *conf, const struct http_exchange *x, struct span bytes)
{
	const struct http_head *h = &x->head;
	struct properties f = {0};

	for (unsigned i = 0; i < h->n_fields; i++) {
		struct span name = http_part(bytes, h->fields[i].name);
		struct span value = http_part(bytes, h->fields[i].value);

		if (h->fields[i].id == HTTP_CONTENT_TYPE)
			f.has_wanted_type = is_wanted_type(conf, value);
		else if (h->fields[i].id == HTTP_CONTENT_ENCODING)
			f.must_not_change |= !http_is(value, "identity");
		else if (http_is(name, "vary"))
			f.varies |= has_word(value, "accept-encoding") || has_word(value, "*");
		else
			f.must_not_change |= forbids_compression(name, value);
	}
	return f;
}

/* --- the body --- */

static void submit(struct compression *c, size_t n, enum encoder_mode mode)
{
	encoder_submit(c->encoder, n, mode);
	c->compressed_in += n;
	c->mode = mode;
	c->is_encoding = true;
}

/* Moves unframed body bytes from *in to the encoder, and saves trailers. Returns false if the body is
 * malformed or the trailers are too large. */
static bool fill(struct compression *c, struct http_buffer **in)
{
	struct http_exchange *x = c->x;
	uint8_t *to = encoder_input(c->encoder);
	struct span from = http_buffer_held(*in);
	struct buffers *pool = &x->conn->loop->buffers;
	size_t held = from.n, n;

	n = http_flow_move(&x->response_body, &from, to, ENCODER_INPUT_MAX);
	http_buffer_take(pool, in, held - from.n);
	n -= x->response_body.trailers;
	if (x->response_body.error || !http_trailers_put(pool, &x->response_trailers,
					      span_of(to + n, x->response_body.trailers)))
		return false;
	if (x->response_body.done) {
		http_trailers_keep(pool, &x->response_trailers, keeps_trailer);
		submit(c, n, ENCODER_FINISH);
	} else if (n > 0) {
		submit(c, n, ENCODER_CONTINUE);
	}
	if (held > from.n) {
		x->moved = true;
		x->active = loop_now(x->conn->loop);
	}
	return true;
}

/* Commits n compressed bytes to x->out. For HTTP/1.1, wraps them in a chunk, whose header fills the
 * gap left before them. */
static void frame(struct http_exchange *x, size_t n, bool last)
{
	struct http_buffer *out = x->out;
	char head[CHUNK_HEAD + 1];

	if (!x->protocol->is_http1) {
		out->end += (uint32_t)n;
		return;
	}
	if (n > 0) {
		snprintf(head, sizeof(head), "%04zx\r\n", n & 0xffff);
		memcpy(out->bytes + out->end, head, CHUNK_HEAD);
		out->end += (uint32_t)(CHUNK_HEAD + n);
		http_buffer_put(out, span_of("\r\n", CHUNK_TAIL));
	}
	if (last) {
		http_buffer_put(out, span_of("0\r\n", LAST_CHUNK));
		http_buffer_put(out, http_trailers_text(&x->response_trailers));
		http_buffer_put(out, span_of("\r\n", CHUNK_TAIL));
	}
}

/* Reserves output space, including the framing that frame() appends. */
static bool reserve(struct http_exchange *x, size_t head)
{
	size_t after = CHUNK_TAIL;

	if (x->protocol->is_http1)
		after += LAST_CHUNK + http_trailers_text(&x->response_trailers).n + CHUNK_TAIL;
	return http_buffer_reserve(&x->conn->loop->buffers, &x->out, head + OUT + after);
}

/* Runs the encoder once and frames its output. Returns false if out of memory. */
static bool encode_some(struct compression *c)
{
	struct http_exchange *x = c->x;
	size_t head = x->protocol->is_http1 ? CHUNK_HEAD : 0, n = 0;
	enum encoder_result result;
	bool is_last;

	if (!reserve(x, head))
		return false;
	result = encoder_run(c->encoder, x->out->bytes + x->out->end + head, OUT, &n);
	is_last = result == ENCODER_DONE && c->mode == ENCODER_FINISH;
	c->is_encoding = result == ENCODER_AGAIN;
	c->compressed_out += n;
	x->moved = true; /* even without output: buffered input comes before the next read */
	frame(x, n, is_last);
	if (http_buffer_held(x->out).n == 0)
		http_buffer_drop(&x->conn->loop->buffers, &x->out);
	if (is_last)
		release_encoder(c);
	return result != ENCODER_FAILED;
}

static enum http_filter_result filter_run(struct http_body_filter *f, struct http_buffer **in)
{
	struct compression *c = container_of(f, struct compression, filter);

	if (!c->encoder)
		return HTTP_FILTER_DONE;
	if (!c->is_encoding && !fill(c, in))
		return HTTP_FILTER_BAD;
	if (!c->is_encoding)
		return HTTP_FILTER_MORE;
	if (!encode_some(c))
		return HTTP_FILTER_NO_MEMORY;
	if (c->x->out)
		return HTTP_FILTER_OUT;
	return c->encoder ? HTTP_FILTER_MORE : HTTP_FILTER_DONE;
}

static bool filter_flush(struct http_body_filter *f)
{
	struct compression *c = container_of(f, struct compression, filter);

	if (!c->encoder || c->mode != ENCODER_CONTINUE)
		return false;
	submit(c, 0, ENCODER_FLUSH);
	return true;
}

/* --- the response head --- */

static void edit_headers(
	const struct http_head *h, const char *encoding, struct http_response *response)
{
	for (unsigned i = 0; i < h->n_fields; i++) {
		struct span name = http_part(response->head, h->fields[i].name);
		struct span value = http_part(response->head, h->fields[i].value);

		if (http_is(name, "etag") && value.n > 0 && value.p[0] == '"')
			mark_etag(response, &h->fields[i]);
	}
	http_edits_drop_received(&response->edits, span_str("Accept-Ranges"));
	http_edits_drop_received(&response->edits, span_str("Content-Encoding"));
	http_edits_require(&response->edits, span_str("Content-Encoding"), span_str(encoding));
}

static void start(struct compression *c, unsigned level, struct http_response *response)
{
	const struct http_reply *r = response->upstream;

	c->encoder = encoder_take(c->pool, c->encoding, level,
		r->body.kind == HTTP_BODY_LENGTH ? r->length : ENCODER_UNKNOWN_SIZE);
	if (!c->encoder)
		return;
	c->mode = ENCODER_FLUSH; /* there is nothing to flush yet */
	c->filter = (struct http_body_filter){.run = filter_run, .flush = filter_flush};
	c->x->body_filter = &c->filter;
	c->x->response_body.chunks = false;
	c->x->response_body.apart = true;
	edit_headers(&c->x->head, http_coding_name(c->encoding), response);
}

/* Responses to HEAD and 304s get the Vary of the full response, because caches merge them. */
static enum middleware_result on_response(
	const struct middleware_call *call, struct http_response *response)
{
	const struct config_compress *conf = &call->group->compress;
	const struct http_reply *r = response->upstream;
	struct compression *c = call->state;
	struct properties f;

	if (!r || r->status < 200 || r->status == 206 || c->x->assigned.backend == UINT16_MAX ||
		c->x->body_filter)
		return MIDDLEWARE_CONTINUE;
	if (c->held_tags && r->status == 304)
		confirm_etag(c, response);
	f = properties_of(conf, c->x, response->head);
	if (c->encoding != HTTP_ENCODING_IDENTITY && f.has_wanted_type && !f.must_not_change &&
		r->body.kind != HTTP_BODY_NONE && (!r->has_length || r->length >= conf->min_length))
		start(c, conf->level, response);
	if (!f.varies && !f.must_not_change && (f.has_wanted_type || r->status == 304))
		http_edits_require(&response->edits, span_str("Vary"), span_str("Accept-Encoding"));
	return MIDDLEWARE_CONTINUE;
}

static void on_end(const struct middleware_call *call)
{
	struct compression *c = call->state;
	struct counters_backend *b;

	release_encoder(c);
	if (c->held_tags)
		http_buffer_drop(&c->x->conn->loop->buffers, &c->held_tags);
	if (c->compressed_out == 0)
		return;
	b = &c->x->conn->loop->counters->backends[c->x->assigned.backend];
	counter_add(&b->compressed, 1);
	counter_add(&b->compressed_in, c->compressed_in);
	counter_add(&b->compressed_out, c->compressed_out);
}

const struct middleware_hooks compress_hooks = {
	.state_size = sizeof(struct compression),
	.on_request = on_request,
	.on_response = on_response,
	.on_end = on_end,
	.worker_new = worker_new,
	.worker_free = worker_free,
};
