/* A file's validators, and conditional and range requests (RFC 9110 13 and 14). Pure. */
#ifndef FILES_CONDITIONS_H
#define FILES_CONDITIONS_H

#include "files/request.h"

#include <time.h>

enum { FILES_ETAG_SIZE = 40 };

/* They depend only on what a copy preserves, so that two nodes agree. A string is empty if there is no such validator. */
struct files_validators {
	char etag[FILES_ETAG_SIZE], modified[32];
	time_t seconds;
	uint64_t size;
};

/* `etag` is the tag of the content, or NULL for one from the time and the size. A time counts only if it can tell
 * versions apart. It cannot while the file may still change within the same second, or if a build has set it to a
 * constant, as Nix does. */
struct files_validators files_validators_of(
	time_t seconds, uint64_t size, const char *etag, time_t now);

/* The status is 200, 206, 304, 412 or 416. Only the first two have bytes. */
struct files_selection {
	unsigned status;
	uint64_t first, n;
};

struct files_selection files_select(
	const struct files_request *q, const struct files_validators *v);

#endif
