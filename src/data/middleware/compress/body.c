#include "data/middleware/compress/body.h"

#include "data/io/loop.h"
#include "http/bytes.h"

#include <endian.h>
#include <stdio.h>
#include <sys/param.h>
#include <zlib.h>

enum {
	OUT = 16000, /* compressed bytes per call of encoder_run(); fits a TLS record when framed */
	COPY_OUT =
		65000, /* bytes of a copy per send: four TLS records that fit one 64 KiB packet */
	CHUNK_HEAD = 6,
	CHUNK_TAIL = 2,
	LAST_CHUNK = 3,
	GZIP_HEADER = 10,
	GZIP_TRAILER = 8,
	HOLD_MS = 5, /* a timer fires up to 20 ms late */
	/* Copies, and zstd encoders beyond ENCODER_BUSY_MAX, are added only below this share of limits.memory. */
	SPARE_PERCENT = 50,
	ENCODERS_SHARE = 4, /* of limits.memory, beyond which no encoder is added to a full pool */
};

_Static_assert(
	(unsigned)ENCODER_INPUT_MAX >= (unsigned)HTTP_FLOW_ROOM, "a line of a chunked body fits");

static struct loop *loop_of(const struct compress_body *b)
{
	return b->x->conn->loop;
}

static void put_encoder(struct compress_body *b)
{
	if (b->encoder)
		encoder_put(b->worker->encoders, b->encoder);
	b->encoder = NULL;
}

void compress_body_end(struct compress_body *b)
{
	if (b->step == COMPRESS_IDLE)
		return;
	if (b->step == COMPRESS_COMPARING)
		loop_stop_timer(loop_of(b), &b->hold);
	put_encoder(b);
	copies_end(b->worker->copies, &b->visit);
	b->step = COMPRESS_IDLE;
	b->x->body_filter = NULL;
}

/* --- output --- */

static size_t chunk_head(const struct http_exchange *x)
{
	return x->protocol->is_http1 ? CHUNK_HEAD : 0;
}

/* Returns room for n bytes of a chunk and for its framing, or NULL if out of memory. */
static uint8_t *reserve(struct http_exchange *x, size_t n)
{
	size_t after = CHUNK_TAIL;

	if (x->protocol->is_http1)
		after += LAST_CHUNK + http_trailers_text(&x->response_trailers).n + CHUNK_TAIL;
	if (!http_buffer_reserve(&x->conn->loop->buffers, &x->out, chunk_head(x) + n + after))
		return NULL;
	return x->out->bytes + x->out->end + chunk_head(x);
}

/* For HTTP/1.1, wraps n reserved bytes in a chunk, whose header fills the gap left before them. */
static void frame(struct http_exchange *x, size_t n, bool is_last)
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
	if (is_last) {
		http_buffer_put(out, span_of("0\r\n", LAST_CHUNK));
		http_buffer_put(out, http_trailers_text(&x->response_trailers));
		http_buffer_put(out, span_of("\r\n", CHUNK_TAIL));
	}
}

/* Commits n reserved bytes to x->out. */
static enum http_filter_result commit(struct compress_body *b, size_t n, bool is_last)
{
	struct http_exchange *x = b->x;

	b->bytes_out += n;
	x->moved = true; /* even without output: buffered input comes before the next read */
	frame(x, n, is_last);
	if (http_buffer_held(x->out).n == 0)
		http_buffer_drop(&loop_of(b)->buffers, &x->out);
	if (is_last)
		compress_body_end(b);
	if (x->out)
		return HTTP_FILTER_OUT;
	return is_last ? HTTP_FILTER_DONE : HTTP_FILTER_MORE;
}

/* --- input for an encoder --- */

bool compress_is_digest(struct span name)
{
	return http_is(name, "content-range") || http_is(name, "content-md5") ||
	       http_is(name, "digest") || http_is(name, "content-digest") ||
	       http_is(name, "repr-digest");
}

/* Drops digest and ETag trailers. They describe the uncompressed body, and arrive too late to
 * prevent compression. */
static bool keeps_trailer(struct span name)
{
	return !compress_is_digest(name) && !http_is(name, "etag");
}

static bool is_learning(const struct compress_body *b)
{
	return b->visit.task == COPY_CHECKSUM || b->visit.task == COPY_RECORD;
}

/* Gives the store the next n bytes of the body. */
static void learn(struct compress_body *b, size_t n, bool is_last)
{
	struct copy_visit *v = &b->visit;
	uint64_t end = b->bytes_in + n;

	if (v->task == COPY_RECORD && end <= v->length)
		memcpy(v->plain + b->bytes_in, encoder_input(b->encoder), n);
	if (!is_last)
		return;
	v->checksum = b->crc;
	v->outcome = end == v->length ? COPY_WHOLE : COPY_ABORTED;
	copies_end(b->worker->copies, v);
}

static void submit(struct compress_body *b, size_t n, enum encoder_mode mode)
{
	if (b->step == COMPRESS_IN_PIECES || is_learning(b))
		b->crc = (uint32_t)crc32(b->crc, encoder_input(b->encoder), (unsigned)n);
	if (is_learning(b))
		learn(b, n, mode == ENCODER_FINISH);
	encoder_submit(b->encoder, n, mode);
	b->bytes_in += n;
	b->mode = mode;
	b->is_encoding = true;
}

/* After a failed comparison, the start of the body is no longer in the server's buffer, but the copy has it. */
static void replay(struct compress_body *b)
{
	size_t n = MIN(b->matched - (size_t)b->bytes_in, ENCODER_INPUT_MAX);

	memcpy(encoder_input(b->encoder), b->visit.plain + b->bytes_in, n);
	submit(b, n, ENCODER_CONTINUE);
	if (b->bytes_in == b->matched)
		copies_end(b->worker->copies, &b->visit);
}

/* Moves unframed body bytes from *in to the encoder, and saves trailers. Returns false if the body is
 * malformed or the trailers are too large. */
static bool fill(struct compress_body *b, struct http_buffer **in)
{
	struct http_exchange *x = b->x;
	uint8_t *to = encoder_input(b->encoder);
	struct span from = http_buffer_held(*in);
	struct buffers *pool = &loop_of(b)->buffers;
	size_t held = from.n, n;

	if (b->bytes_in < b->matched) {
		replay(b);
		return true;
	}
	n = http_flow_move(&x->response_body, &from, to, ENCODER_INPUT_MAX);
	http_buffer_take(pool, in, held - from.n);
	n -= x->response_body.trailers;
	if (x->response_body.error || !http_trailers_put(pool, &x->response_trailers,
					      span_of(to + n, x->response_body.trailers)))
		return false;
	if (x->response_body.done) {
		http_trailers_keep(pool, &x->response_trailers, keeps_trailer);
		submit(b, n, ENCODER_FINISH);
	} else if (n > 0) {
		submit(b, n, ENCODER_CONTINUE);
	}
	if (held > from.n) {
		x->moved = true;
		x->active = loop_now(loop_of(b));
	}
	return true;
}

/* --- with an encoder of its own --- */

static enum http_filter_result stream(struct compress_body *b, struct http_buffer **in)
{
	enum encoder_result result;
	uint8_t *out;
	size_t n = 0;

	if (!b->is_encoding && !fill(b, in))
		return HTTP_FILTER_BAD;
	if (!b->is_encoding)
		return HTTP_FILTER_MORE;
	out = reserve(b->x, OUT);
	result = out ? encoder_run(b->encoder, out, OUT, &n) : ENCODER_FAILED;
	if (result == ENCODER_FAILED)
		return HTTP_FILTER_NO_MEMORY;
	b->is_encoding = result == ENCODER_AGAIN;
	return commit(b, n, result == ENCODER_DONE && b->mode == ENCODER_FINISH);
}

/* --- in pieces --- */

/* Compresses the input at hand as the start of a new gzip stream, into the worker's scratch buffer. */
static enum http_filter_result encode_piece(
	struct compress_body *b, struct http_buffer **in, size_t *ret_n)
{
	uint64_t first = b->bytes_in;

	b->mode = ENCODER_CONTINUE;
	while (b->mode == ENCODER_CONTINUE) {
		size_t n;

		if (b->bytes_in - first + ENCODER_INPUT_MAX <= COMPRESS_PIECE_MAX && !fill(b, in))
			return HTTP_FILTER_BAD;
		if (!b->is_encoding && b->bytes_in == first)
			return HTTP_FILTER_MORE;
		if (!b->is_encoding)
			submit(b, 0, ENCODER_FLUSH);
		if (encoder_run(b->encoder, b->worker->piece + *ret_n, COMPRESS_PIECE_ROOM - *ret_n,
			    &n) != ENCODER_DONE)
			return HTTP_FILTER_NO_MEMORY;
		*ret_n += n;
		b->is_encoding = false;
	}
	return HTTP_FILTER_OUT;
}

/* A flush ends the deflate blocks at a byte boundary, so the pieces form one stream once each but the first has
 * lost its header, and the trailer of the last covers them all. */
static enum http_filter_result send_piece(struct compress_body *b, struct http_buffer **in)
{
	size_t n = 0, skipped = b->bytes_out > 0 ? GZIP_HEADER : 0;
	enum http_filter_result result;
	uint8_t *out;

	if (!*in && b->bytes_in >= b->matched && !b->x->response_body.done)
		return HTTP_FILTER_MORE;
	b->encoder = encoder_take(b->worker->encoders, b->encoding, b->level, ENCODER_UNKNOWN_SIZE);
	result = b->encoder ? encode_piece(b, in, &n) : HTTP_FILTER_NO_MEMORY;
	put_encoder(b);
	if (result != HTTP_FILTER_OUT)
		return result;
	if (b->mode == ENCODER_FINISH) {
		const uint32_t trailer[] = {htole32(b->crc), htole32((uint32_t)b->bytes_in)};

		memcpy(b->worker->piece + n - GZIP_TRAILER, trailer, GZIP_TRAILER);
	}
	out = reserve(b->x, n - skipped);
	if (!out)
		return HTTP_FILTER_NO_MEMORY;
	memcpy(out, b->worker->piece + skipped, n - skipped);
	return commit(b, n - skipped, b->mode == ENCODER_FINISH);
}

static bool take_encoder(struct compress_body *b)
{
	const struct http_flow *body = &b->x->response_body;

	if (!b->encoder)
		b->encoder = encoder_take(b->worker->encoders, b->encoding, b->level,
			body->kind == HTTP_BODY_LENGTH ? b->matched + body->left
						       : ENCODER_UNKNOWN_SIZE);
	return b->encoder != NULL;
}

/* Chooses between an encoder of its own and pieces. Returns false if out of memory. */
static bool start_encoding(struct compress_body *b)
{
	b->mode = ENCODER_FLUSH; /* there is nothing to flush yet */
	b->step = b->encoding == HTTP_ENCODING_GZIP && encoder_pool_is_full(b->worker->encoders)
			  ? COMPRESS_IN_PIECES
			  : COMPRESS_STREAMING;
	return b->step == COMPRESS_IN_PIECES || take_encoder(b);
}

/* --- with a remembered copy --- */

static enum http_filter_result send_copy(struct compress_body *b)
{
	struct span packed = b->visit.packed;
	size_t n = MIN(packed.n - (size_t)b->bytes_out, COPY_OUT);
	uint8_t *out = reserve(b->x, n);

	if (!out)
		return HTTP_FILTER_NO_MEMORY;
	memcpy(out, packed.p + b->bytes_out, n);
	return commit(b, n, b->bytes_out + n == packed.n);
}

static void end_comparison(struct compress_body *b, enum copy_outcome outcome)
{
	loop_stop_timer(loop_of(b), &b->hold);
	b->visit.outcome = outcome;
	b->x->moved = true;
}

static enum http_filter_result give_up_copy(struct compress_body *b, enum copy_outcome outcome)
{
	end_comparison(b, outcome);
	if (b->matched == 0)
		copies_end(b->worker->copies, &b->visit);
	return start_encoding(b) ? HTTP_FILTER_MORE : HTTP_FILTER_NO_MEMORY;
}

static enum http_filter_result compare(struct compress_body *b, struct http_buffer **in)
{
	struct http_exchange *x = b->x;
	struct span from = http_buffer_held(*in);
	size_t n = (size_t)MIN(http_flow_direct(&x->response_body, UINT32_MAX), from.n);

	if (b->visit.outcome == COPY_LATE)
		return give_up_copy(b, COPY_LATE);
	if (n > 0) {
		if (n > b->visit.length - b->matched ||
			memcmp(from.p, b->visit.plain + b->matched, n) != 0)
			return give_up_copy(b, COPY_DIFFERS);
		http_buffer_take(&loop_of(b)->buffers, in, n);
		http_flow_passed(&x->response_body, n);
		b->matched += n;
		x->active = loop_now(loop_of(b));
	}
	if (!x->response_body.done)
		return HTTP_FILTER_MORE;
	if (b->matched < b->visit.length)
		return give_up_copy(b, COPY_DIFFERS);
	end_comparison(b, COPY_WHOLE);
	put_encoder(b);
	http_trailers_keep(&loop_of(b)->buffers, &x->response_trailers, keeps_trailer);
	b->bytes_in = b->matched;
	b->step = COMPRESS_SENDING_COPY;
	return send_copy(b);
}

static void on_hold_over(struct timer *t)
{
	struct compress_body *b = container_of(t, struct compress_body, hold);

	b->is_overdue = true;
	b->x->protocol->wake(b->x);
}

/* zstd cannot fall back on pieces, so it reserves an encoder before the head promises that encoding. */
static bool start_comparing(struct compress_body *b)
{
	timer_init(&b->hold, on_hold_over);
	b->step = COMPRESS_COMPARING;
	return b->encoding != HTTP_ENCODING_ZSTD || take_encoder(b);
}

/* Returns true if the comparison must end. Only a pause of the server ends it, because a busy worker would only
 * get busier by compressing. */
static bool note_pause(struct compress_body *b)
{
	struct loop *loop = loop_of(b);

	if (b->is_overdue)
		b->visit.outcome = COPY_LATE;
	else if (b->matched > 0 && !timer_is_set(&b->hold))
		loop_set_timer(loop, &b->hold, mono_add_ms(loop_now(loop), HOLD_MS));
	return b->is_overdue;
}

/* --- the filter --- */

static enum http_filter_result filter_run(struct http_body_filter *f, struct http_buffer **in)
{
	struct compress_body *b = container_of(f, struct compress_body, filter);

	if (b->step == COMPRESS_STREAMING)
		return stream(b, in);
	if (http_buffer_held(b->x->out).n > OUT) /* a very large head leaves too little room */
		return HTTP_FILTER_OUT;
	if (b->step == COMPRESS_COMPARING)
		return compare(b, in);
	return b->step == COMPRESS_SENDING_COPY ? send_copy(b) : send_piece(b, in);
}

static bool filter_flush(struct http_body_filter *f)
{
	struct compress_body *b = container_of(f, struct compress_body, filter);

	if (b->step == COMPRESS_COMPARING)
		return note_pause(b);
	if (b->step != COMPRESS_STREAMING || b->mode != ENCODER_CONTINUE)
		return false;
	submit(b, 0, ENCODER_FLUSH);
	return true;
}

static bool has_spare_memory(const struct compress_body *b)
{
	const struct memory_watch *m = &loop_of(b)->memory;

	return m->used < memory_limit_percent(m->limit, SPARE_PERCENT);
}

/* An encoder allocates on its first input, so a burst is not yet in the measured memory. */
static bool can_afford_encoder(const struct compress_body *b)
{
	const struct loop *loop = loop_of(b);

	return has_spare_memory(b) &&
	       (uint64_t)encoder_pool_busy(b->worker->encoders) * ENCODER_BYTES_MAX <
		       loop->memory.limit / ENCODERS_SHARE / loop->config->workers;
}

static void visit_store(struct compress_body *b, size_t length, uint64_t url_hash)
{
	const uint64_t golden = 0x9e3779b97f4a7c15; /* spreads the low bits over the high ones */
	uint64_t kind = (uint64_t)b->x->assigned.backend << 32 | length << 2 | b->encoding;

	b->visit.key = (url_hash ^ kind) * golden;
	b->visit.length = length;
	b->visit.encoding = b->encoding;
	copies_begin(
		b->worker->copies, &b->visit, has_spare_memory(b) ? loop_of(b)->memory.limit : 0);
}

bool compress_body_start(
	struct compress_body *b, const struct http_reply *r, const struct compress_choice *choice)
{
	b->encoding = choice->encoding;
	b->level = choice->level;
	if (b->encoding == HTTP_ENCODING_ZSTD && encoder_pool_is_full(b->worker->encoders)) {
		if (choice->allows_gzip)
			b->encoding = HTTP_ENCODING_GZIP;
		else if (!can_afford_encoder(b))
			return false;
	}
	if (choice->may_remember && b->worker->copies && r->has_length && r->length > 0 &&
		r->length <= COPIES_BODY_MAX)
		visit_store(b, (size_t)r->length, choice->url_hash);
	if (!(b->visit.task == COPY_COMPARE ? start_comparing(b) : start_encoding(b))) {
		compress_body_end(b);
		return false;
	}
	b->filter = (struct http_body_filter){.run = filter_run, .flush = filter_flush};
	b->x->body_filter = &b->filter;
	b->x->response_body.chunks = false;
	b->x->response_body.apart = true;
	return true;
}
