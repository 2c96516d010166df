/*
 * Maps host names to values. An exact name wins, then the longest wildcard, then the catch-all.
 * "*.example.com" matches a.example.com and a.b.example.com, but not example.com. Build the table
 * on one thread; any thread may then search it.
 *
 * A search costs one pass over the name and one probe per label. The hash is unkeyed, because only
 * the operator chooses the names in the table.
 */
#ifndef HOSTMATCH_HOSTMATCH_H
#define HOSTMATCH_HOSTMATCH_H

#include "base/arena.h"
#include "base/hostname.h"
#include "base/span.h"

enum { HOSTMATCH_NONE = -1 };

enum hostmatch_status {
	HOSTMATCH_ADDED = 0,
	HOSTMATCH_DUPLICATE = -1,
	HOSTMATCH_EMPTY = -2,
	HOSTMATCH_TOO_LONG = -3,
	HOSTMATCH_BAD_LABEL = -4,
	HOSTMATCH_BAD_BYTE = -5,
	/* A "*" that is not the whole first label of a longer name. */
	HOSTMATCH_BAD_WILDCARD = -6,
};

struct hostmatch;

/* Creates an empty table. The arena owns it and its contents. */
struct hostmatch *hostmatch_new(struct arena *a);

/* Adds a pattern (ASCII; case and a trailing dot do not count; no port) with a value of 0 or more.
 * On HOSTMATCH_DUPLICATE nothing changes and *ret_value is the value already there. */
enum hostmatch_status hostmatch_add(
	struct hostmatch *m, struct span pattern, int value, int *ret_value);
enum hostmatch_status hostmatch_add_any(struct hostmatch *m, int value, int *ret_value);

/* Returns the reason for a refused pattern, as the last part of an error message. */
const char *hostmatch_strerror(enum hostmatch_status status);

/* Returns the value for a normalized name, or HOSTMATCH_NONE. "" matches only the catch-all. */
int hostmatch_find(const struct hostmatch *m, struct span name);

#endif
