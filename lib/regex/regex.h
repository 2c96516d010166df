/* PCRE2 regular expressions over bytes, with a limit on the work of one search. A compiled
 * expression is immutable and may be used by any thread. */
#ifndef REGEX_REGEX_H
#define REGEX_REGEX_H

#include "base/arena.h"
#include "base/span.h"
#include "base/wire.h"

enum { REGEX_ERROR_SIZE = 160, REGEX_GROUPS_MAX = 31 };
enum { REGEX_CASELESS = 1 };
/* The match limit. A step through the pattern costs 8, and a byte scanned costs 1. */
enum { REGEX_BUDGET = 4000000 };

enum regex_result {
	REGEX_TOO_LONG = -2, /* the result of a replacement does not fit */
	REGEX_LIMIT = -1,    /* the search was abandoned, so the result is unknown */
	REGEX_NO_MATCH,
	REGEX_MATCH,
};

struct regex;

/* Compiles `pattern` into `arena`, which owns the result. Returns NULL and fills `error` if the
 * pattern is invalid. */
const struct regex *regex_compile(
	struct arena *arena, const char *pattern, unsigned flags, char error[REGEX_ERROR_SIZE]);

const char *regex_pattern(const struct regex *re);

/* Returns a string that every matching subject starts with, in lower case for REGEX_CASELESS. It is
 * empty unless the pattern starts with "^" and literal text. */
struct span regex_prefix(const struct regex *re);

/* Searches anywhere in `subject`. "." also matches a line break, and "$" only the very end. */
enum regex_result regex_match(const struct regex *re, struct span subject);

/* Like regex_match(), for searches that share one limit. *spent starts at 0. */
enum regex_result regex_match_shared(const struct regex *re, struct span subject, size_t *spent);

/* Checks that `replacement` uses only $$ and groups of `re`, as $1, ${1}, $name or ${name}. */
bool regex_check_replacement(
	const struct regex *re, const char *replacement, char error[REGEX_ERROR_SIZE]);

/* Writes `subject` to `out` with every match replaced, and no terminator. An empty match directly
 * after another match is skipped. `out` and *ret_len are valid only for REGEX_MATCH. */
enum regex_result regex_replace(const struct regex *re, struct span subject,
	const char *replacement, uint8_t *out, size_t size, size_t *ret_len);

/* Does the same, and replaces *mark, an offset in `subject`, with the offset in the output of the
 * first byte that was copied from there or later. SIZE_MAX means that there is none. */
enum regex_result regex_replace_marked(const struct regex *re, struct span subject,
	const char *replacement, struct wire_writer *w, size_t *mark);

#endif
