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

#endif
