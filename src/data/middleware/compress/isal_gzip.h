/* A streaming gzip encoder on Intel's ISA-L, for encoder.c. Thread: one at a time for each encoder. */
#ifndef DATA_MIDDLEWARE_COMPRESS_ISAL_GZIP_H
#define DATA_MIDDLEWARE_COMPRESS_ISAL_GZIP_H

#include "data/middleware/compress/encoder.h"

struct isal_gzip;

bool isal_gzip_is_built_in(void);

/* Returns NULL if out of memory, or in a build without ISA-L. */
struct isal_gzip *isal_gzip_new(void);

/* Accepts NULL. */
void isal_gzip_free(struct isal_gzip *g);

/* Starts a stream, and discards any earlier one. */
void isal_gzip_start(struct isal_gzip *g);

/* Works like encoder_run(), and advances *in past the input that it has consumed. The caller may then
 * overwrite that input. */
enum encoder_result isal_gzip_run(struct isal_gzip *g, struct span *in, enum encoder_mode mode,
	uint8_t *out, size_t room, size_t *ret_n);

#endif
