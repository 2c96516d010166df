#include "regex/example.h"
#include "regex/regex.h"

#include <criterion/criterion.h>

Test(regex_example, usual_patterns_match_their_examples)
{
	static const char *const patterns[] = {"/\\.(git|env)", "^/api/v[0-9]+(/|$)",
		"(?i)\\.(?:php\\d?|aspx?)$", "^/(?<id>[a-f0-9]{8})-\\w{2,}/[^/x]+?$",
		"(^|/)\\.(?!well-known)", "^Bearer\\s\\S+", "a|b|", "\\bbot\\b",
		"^[]a][\\d-]\\(.*\\)\\z", "^(ab){3}c*$"};
	struct arena *arena = arena_new();
	char error[REGEX_ERROR_SIZE], out[64];
	struct prng prng;

	prng_init(&prng, 1);
	for (size_t i = 0; i < 20 * sizeof(patterns) / sizeof(patterns[0]); i++) {
		const char *pattern = patterns[i / 20];

		regex_example(pattern, "", &prng, out, sizeof(out));
		cr_assert_eq(regex_match(regex_compile(arena, pattern, 0, error), span_str(out)),
			REGEX_MATCH, "%s: %s", pattern, out);
	}
	arena_free(arena);
}

Test(regex_example, start_is_repeated_where_it_fits)
{
	struct prng prng;
	char out[32];

	prng_init(&prng, 1);
	regex_example("^/api/.*\\.json$", "/api/admin/x", &prng, out, sizeof(out));
	cr_assert_str_eq(out, "/api/admin/x.json");
	regex_example("^/[^/]+/logs", "/admin/x", &prng, out, sizeof(out));
	cr_assert_str_eq(out, "/admin/logs");
	regex_example("((a{9999}){9999}){9999}", "", &prng, out, sizeof(out));
	cr_assert_str_eq(out, "");
}
