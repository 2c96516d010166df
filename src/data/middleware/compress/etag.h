/*
 * Marks the ETag of a compressed response, and restores it in conditional requests. Pure; any thread.
 *
 * A strong tag identifies exact bytes (RFC 9110 8.8.1), so "x" becomes W/"x-aegislb". The suffix tells
 * it from a weak tag of the server, which must come back unchanged. Apache's and Caddy's suffix, -gzip,
 * would not do, because they may be that server.
 */
#ifndef DATA_MIDDLEWARE_COMPRESS_ETAG_H
#define DATA_MIDDLEWARE_COMPRESS_ETAG_H

#include "base/span.h"

#define ETAG_SUFFIX "-aegislb"

enum { ETAG_GROWTH = sizeof("W/" ETAG_SUFFIX) - 1 };

/* Writes the marked form of a tag, at most tag.n + ETAG_GROWTH bytes, and returns its length.
 * Returns 0 unless `tag` is one quoted tag, weak or strong. */
size_t etag_mark(struct span tag, uint8_t *out);

/* Copies the value of If-Match, If-None-Match, If-Range or WebDAV's If, with each marked tag restored.
 * Returns the new length, which is less than value.n if there was such a tag. */
size_t etag_restore(struct span value, uint8_t *out);

/* Tests whether such a value has a weak or a marked tag. Others need no attention. */
bool etag_may_be_changed(struct span value);

enum etag_form { ETAG_AS_ISSUED, ETAG_WEAKENED, ETAG_MARKED };

/* Finds the form in which an If-None-Match list has the server's `tag`. Returns ETAG_AS_ISSUED
 * if it has that form among others, or none. */
enum etag_form etag_find(struct span list, struct span tag);

#endif
