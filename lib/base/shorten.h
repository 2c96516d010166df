/* Fits a message into a buffer without losing its end, where errors have their advice or link. */
#ifndef BASE_SHORTEN_H
#define BASE_SHORTEN_H

#include "base/span.h"

/* Copies `text` as a string. If it is too long, " ... " replaces a part before its end. `size` is at least 8.
 * The cut may split a UTF-8 character. */
void shorten_copy(char *to, size_t size, struct span text);

#endif
