/* Proposes a string that a regular expression matches. It follows the common syntax, and ignores
 * assertions and back references, so the caller must test the result. Pure; any thread. */
#ifndef REGEX_EXAMPLE_H
#define REGEX_EXAMPLE_H

#include "base/prng.h"

#include <stddef.h>

/* Writes a terminated string of less than `size` bytes. It repeats `start` for as long as the pattern
 * allows. `prng` chooses among alternatives. */
void regex_example(
	const char *pattern, const char *start, struct prng *prng, char *out, size_t size);

#endif
