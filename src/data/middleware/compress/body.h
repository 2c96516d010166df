/* The body filter of `compress`. It sends a remembered copy if the server's bytes are the same, and otherwise
 * compresses them as they stream. doc/internals/compression.md has the rules. Thread: the exchange's worker. */
#ifndef DATA_MIDDLEWARE_COMPRESS_BODY_H
#define DATA_MIDDLEWARE_COMPRESS_BODY_H

#include "data/http/middleware.h"
#include "data/middleware/compress/copies.h"
#include "data/middleware/compress/encoder.h"

enum {
	COMPRESS_PIECE_MAX = 32768,			  /* of input */
	COMPRESS_PIECE_ROOM = COMPRESS_PIECE_MAX * 3 / 2, /* for its output */
};

/* What the responses of a worker share. */
struct compress_worker {
	struct encoder_pool *encoders;
	struct copies *copies; /* NULL: nothing is remembered */
	uint8_t *piece;	       /* scratch space of COMPRESS_PIECE_ROOM bytes */
};

struct compress_choice {
	enum http_encoding encoding;
	bool allows_gzip; /* in place of zstd, if all encoders are in use */
	bool may_remember;
	unsigned level;
	uint64_t url_hash;
};

enum compress_step {
	COMPRESS_IDLE,
	COMPRESS_COMPARING,
	COMPRESS_SENDING_COPY,
	COMPRESS_STREAMING,
	COMPRESS_IN_PIECES, /* each borrows an encoder, and refers to no earlier one */
};

/* Starts zeroed, except for `x` and `worker`. */
struct compress_body {
	struct http_body_filter filter;
	struct http_exchange *x;
	const struct compress_worker *worker;
	uint64_t bytes_in, bytes_out;
	enum http_encoding encoding;

	/* Private */
	enum compress_step step;
	unsigned level;
	struct encoder *encoder;
	enum encoder_mode mode; /* of the last input */
	bool is_encoding;	/* the encoder is not done with that input */
	bool is_overdue;	/* `hold` has expired */
	uint32_t crc;		/* of bytes_in, for the pieces and the store */
	size_t matched;		/* bytes from the server that equal the copy's */
	struct timer hold;
	struct copy_visit visit;
};

/* Becomes the exchange's body filter, and sets b->encoding. Returns false if memory is short. */
bool compress_body_start(
	struct compress_body *b, const struct http_reply *r, const struct compress_choice *choice);

/* Releases the filter at any point, even if it has not started or has finished. */
void compress_body_end(struct compress_body *b);

/* Tests for a header that describes the bytes of the body, which compression would make wrong. */
bool compress_is_digest(struct span name);

#endif
