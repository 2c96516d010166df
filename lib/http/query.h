/* Parses a query string as an HTML form (application/x-www-form-urlencoded). */
#ifndef HTTP_QUERY_H
#define HTTP_QUERY_H

#include "base/span.h"

/* Takes the next parameter, still encoded, off a query without its '?'. Returns false at the end.
 * A parameter without '=' has an empty value. */
bool http_next_parameter(struct span *query, struct span *ret_name, struct span *ret_value);

/* Decodes '+' and %XX into at most text.n bytes at `out`. An invalid escape is copied. */
struct span http_query_decode(struct span text, uint8_t *out);

/* Copies a request target with "***" for the values that usually are credentials: any value of a name such as
 * access_token, and a long one whose name ends in a word such as key. If the target has `cut_at` bytes, its last value
 * may be truncated, and counts as long. `out` needs room for HTTP_MASKED_SIZE(target.n) bytes. Returns the target
 * itself if it has no such value. */
#define HTTP_MASKED_SIZE(n) ((n) + (n) / 3)
struct span http_query_mask(struct span target, size_t cut_at, uint8_t *out);

#endif
