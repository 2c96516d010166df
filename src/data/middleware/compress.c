/* Compresses responses with gzip as they stream, and flushes when the server pauses. A zlib state
 * takes about 270 KiB, so a worker has at most DEFLATERS_MAX. Further responses stay uncompressed. */
#include "base/asan.h"
#include "base/bug.h"
#include "data/http/middleware.h"
#include "data/io/loop.h"
#include "http/bytes.h"
#include "http/coding.h"

#include <stdio.h>
#include <stdlib.h>
#include <zlib.h>

enum {
	DEFLATERS_MAX = 64,
	DEFLATERS_IDLE = 4, /* kept for reuse */
	IN = 8192,	    /* must hold the longest line of a chunked body */
	OUT = 8192,	    /* compressed bytes per call of deflate() */
	CHUNK_HEAD = 6,
	CHUNK_TAIL = 2,
	LAST_CHUNK = 3,
	GZIP_WINDOW = 15 + 16,
	MEMORY_LEVEL = 8,
};

_Static_assert((unsigned)IN >= (unsigned)HTTP_FLOW_ROOM, "a line of a chunked body fits");

struct http_deflater {
	z_stream z;
	int flush;	/* the flush mode for the next deflate() */
	bool has_more;	/* the last deflate() filled its output buffer */
	bool unflushed; /* zlib may still buffer some input */
	uint8_t in[IN];
};

struct deflater_pool {
	struct http_deflater *idle[DEFLATERS_IDLE];
	unsigned n_idle, n_deflaters;
};

struct compression {
	struct http_body_filter filter;
	struct http_exchange *x;
	struct deflater_pool *pool;
	struct http_deflater *deflater; /* NULL: not compressing, or finished */
	uint64_t compressed_in, compressed_out;
	bool accepts_gzip;
};

/* --- the pool of zlib states --- */

static struct http_deflater *deflater_new(struct deflater_pool *pool)
{
	struct http_deflater *d;

	if (pool->n_deflaters == DEFLATERS_MAX)
		return NULL;
	d = calloc(1, sizeof(*d));
	if (!d)
		return NULL;
	if (deflateInit2(&d->z, Z_DEFAULT_COMPRESSION, Z_DEFLATED, GZIP_WINDOW, MEMORY_LEVEL,
		    Z_DEFAULT_STRATEGY) != Z_OK) {
		free(d);
		return NULL;
	}
	pool->n_deflaters++;
	return d;
}

static void deflater_free(struct deflater_pool *pool, struct http_deflater *d)
{
	deflateEnd(&d->z);
	free(d);
	pool->n_deflaters--;
}

/* asan_move() would not work here, because zlib's state points back to `z`. */
static void push_idle(struct deflater_pool *pool, struct http_deflater *d)
{
	pool->idle[pool->n_idle++] = d;
	asan_poison(d, sizeof(*d));
	asan_unpoison(&d->z.state, sizeof(void *)); /* LeakSanitizer must follow this pointer */
}

static struct http_deflater *pop_idle(struct deflater_pool *pool)
{
	struct http_deflater *d = pool->idle[--pool->n_idle];

	asan_unpoison(d, sizeof(*d));
	return d;
}

static struct http_deflater *deflater_take(struct deflater_pool *pool, unsigned level)
{
	struct http_deflater *d;

	if (pool->n_idle > 0) {
		d = pop_idle(pool);
		deflateReset(&d->z);
	} else if (!(d = deflater_new(pool))) {
		return NULL;
	}
	deflateParams(&d->z, (int)level, Z_DEFAULT_STRATEGY);
	d->z.avail_in = 0;
	d->flush = Z_NO_FLUSH;
	d->has_more = d->unflushed = false;
	return d;
}

static void release_deflater(struct compression *c)
{
	struct deflater_pool *pool = c->pool;

	if (!c->deflater)
		return;
	if (pool->n_idle < DEFLATERS_IDLE)
		push_idle(pool, c->deflater);
	else
		deflater_free(pool, c->deflater);
	c->deflater = NULL;
	c->x->body_filter = NULL;
}

static void *worker_new(const struct middleware_deps *deps)
{
	(void)deps;
	return calloc(1, sizeof(struct deflater_pool));
}

static void worker_free(void *shared)
{
	struct deflater_pool *pool = shared;

	while (pool->n_idle > 0)
		deflater_free(pool, pop_idle(pool));
	BUG_ON(pool->n_deflaters != 0);
	free(pool);
}

/* --- deciding whether to compress --- */

static enum middleware_result on_request(const struct middleware_call *call)
{
	struct http_coding coding = http_coding_begin();
	const struct http_head *h = &call->x->head;
	struct compression *c = call->state;

	for (unsigned i = 0; i < h->n_fields; i++)
		if (h->fields[i].id == HTTP_ACCEPT_ENCODING)
			http_coding_read(&coding, http_part(call->head, h->fields[i].value));
	c->accepts_gzip = call->x->request.minor == 1 && http_coding_wants_gzip(&coding);
	c->x = call->x;
	c->pool = call->shared;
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

/* Moves unframed body bytes from *in to zlib's input, and saves trailers. Returns false if the
 * trailers are too large. */
static bool fill(struct compression *c, struct http_buffer **in)
{
	struct http_exchange *x = c->x;
	struct http_deflater *d = c->deflater;
	struct span from = http_buffer_held(*in);
	struct buffers *pool = &x->conn->loop->buffers;
	size_t held = from.n, n;

	n = http_flow_move(&x->response_body, &from, d->in, sizeof(d->in));
	http_buffer_take(pool, in, held - from.n);
	n -= x->response_body.trailers;
	if (!http_trailers_put(
		    pool, &x->response_trailers, span_of(d->in + n, x->response_body.trailers)))
		return false;
	d->z.next_in = d->in;
	d->z.avail_in = (unsigned)n;
	d->unflushed |= n > 0;
	c->compressed_in += n;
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

/* Calls deflate() once and frames its output. Returns false if out of memory. */
static bool deflate_some(struct compression *c)
{
	struct http_exchange *x = c->x;
	struct buffers *pool = &x->conn->loop->buffers;
	struct http_deflater *d = c->deflater;
	size_t head = x->protocol->is_http1 ? CHUNK_HEAD : 0, n;
	int result;

	if (!reserve(x, head))
		return false;
	d->z.next_out = x->out->bytes + x->out->end + head;
	d->z.avail_out = OUT;
	result = deflate(&d->z, d->flush);
	n = OUT - d->z.avail_out;
	c->compressed_out += n;
	d->has_more = d->z.avail_out == 0;
	if (d->flush == Z_SYNC_FLUSH && !d->has_more) {
		d->flush = Z_NO_FLUSH;
		d->unflushed = false;
	}
	frame(x, n, result == Z_STREAM_END);
	if (http_buffer_held(x->out).n == 0)
		http_buffer_drop(pool, &x->out);
	if (result == Z_STREAM_END)
		release_deflater(c);
	return true;
}

/* Tells zlib to finish, once the whole body and its trailers have been read. */
static void finish(struct compression *c)
{
	struct http_exchange *x = c->x;

	c->deflater->flush = Z_FINISH;
	http_trailers_keep(&x->conn->loop->buffers, &x->response_trailers, keeps_trailer);
}

static enum http_filter_result filter_run(struct http_body_filter *f, struct http_buffer **in)
{
	struct compression *c = container_of(f, struct compression, filter);
	struct http_exchange *x = c->x;
	struct http_deflater *d = c->deflater;

	if (!d)
		return HTTP_FILTER_DONE;
	if (!d->has_more && d->z.avail_in == 0 && d->flush == Z_NO_FLUSH) {
		if (!fill(c, in) || x->response_body.error)
			return HTTP_FILTER_BAD;
		if (x->response_body.done)
			finish(c);
		else if (d->z.avail_in == 0)
			return HTTP_FILTER_MORE;
	}
	if (!deflate_some(c))
		return HTTP_FILTER_NO_MEMORY;
	if (x->out)
		return HTTP_FILTER_OUT;
	return c->deflater ? HTTP_FILTER_MORE : HTTP_FILTER_DONE;
}

static bool filter_flush(struct http_body_filter *f)
{
	struct compression *c = container_of(f, struct compression, filter);

	if (!c->deflater || !c->deflater->unflushed)
		return false;
	c->deflater->flush = Z_SYNC_FLUSH;
	return true;
}

/* --- the response head --- */

/* A strong ETag identifies exact bytes, so compression weakens it (RFC 9110 8.8.1). */
static void edit_headers(const struct http_head *h, struct http_response *response)
{
	for (unsigned i = 0; i < h->n_fields; i++) {
		struct span name = http_part(response->head, h->fields[i].name);
		struct span value = http_part(response->head, h->fields[i].value);

		if (http_is(name, "etag") && value.n > 0 && value.p[0] == '"')
			http_edits_rewrite(&response->edits, &h->fields[i], name, span_str("W/"));
	}
	http_edits_drop_received(&response->edits, span_str("Accept-Ranges"));
	http_edits_drop_received(&response->edits, span_str("Content-Encoding"));
	http_edits_require(&response->edits, span_str("Content-Encoding"), span_str("gzip"));
}

static void start(struct compression *c, unsigned level, struct http_response *response)
{
	c->deflater = deflater_take(c->pool, level);
	if (!c->deflater)
		return;
	c->filter = (struct http_body_filter){.run = filter_run, .flush = filter_flush};
	c->x->body_filter = &c->filter;
	c->x->response_body.chunks = false;
	c->x->response_body.apart = true;
	edit_headers(&c->x->head, response);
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
	f = properties_of(conf, c->x, response->head);
	if (c->accepts_gzip && f.has_wanted_type && !f.must_not_change &&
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

	release_deflater(c);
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
