/* The input is a pattern, a replacement and a subject, one on each line. */
#include "base/bug.h"
#include "regex/example.h"
#include "regex/regex.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = strndup(size > 0 ? (const char *)data : "", size), *subject = text;
	const char *pattern = strsep(&subject, "\n"), *replacement = strsep(&subject, "\n");
	struct arena *arena = arena_new();
	char error[REGEX_ERROR_SIZE];
	const struct regex *re = subject ? regex_compile(arena, pattern, 0, error) : NULL;
	uint8_t out[256];
	struct prng prng;
	size_t n;

	prng_init(&prng, size);
	regex_example(pattern, subject ? subject : "", &prng, (char *)out, sizeof(out));
	BUG_ON(!memchr(out, 0, sizeof(out)));
	if (re && regex_check_replacement(re, replacement, error) &&
		regex_replace(re, span_str(subject), replacement, out, sizeof(out), &n) ==
			REGEX_MATCH)
		BUG_ON(n > sizeof(out) || regex_match(re, span_str(subject)) != REGEX_MATCH);
	arena_free(arena);
	free(text);
	return 0;
}
