/* Hides credentials in text that is about to be logged or shown. Pure; any thread. */
#ifndef BASE_REDACT_H
#define BASE_REDACT_H

#include "base/span.h"

#define REDACTED "***"

/* Returns whether a header, cookie or parameter of this name usually holds a credential. */
bool redact_is_secret_name(struct span name);

/* Copies one value, such as a URL, and returns `out`. It replaces a URL's user and password, long
 * tokens in its path, query values, and whatever follows a password hash's user, "Bearer" or a secret
 * name. The copy is truncated to `size`, so pass the whole value. */
const char *redact(const char *text, char *out, size_t size);

/* Known secrets, kept as their overlapping pieces of 8 bytes. A secret is therefore also found in a
 * text that has truncated or partly escaped it. Starts zeroed. */
struct redact_secrets {
	uint64_t *pieces;
	size_t n, room;
};

/* Adds a secret, unless it is shorter than 4 bytes. Sort the set before its use. */
struct arena;
void redact_secrets_add(struct redact_secrets *s, struct arena *a, struct span secret);
void redact_secrets_sort(struct redact_secrets *s);

/* Replaces the known secrets in place, in any letter case and also if percent-encoded. */
void redact_known(const struct redact_secrets *s, char *text);

/* Copies a part of a server's response, and returns `out`. It replaces the known secrets, the credentials,
 * queries and fragments of URLs, long tokens, and whatever follows "Bearer" or a secret name. The copy is
 * truncated to `size`, so pass the whole text, of which REDACT_QUOTE_MAX bytes are read. `out` may be the text. */
enum { REDACT_QUOTE_MAX = 4096 };
const char *redact_quote(const struct redact_secrets *s, struct span text, char *out, size_t size);

#endif
