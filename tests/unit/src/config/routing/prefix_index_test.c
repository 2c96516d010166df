/* For seeded random routes and requests, the index picks the route that a plain scan picks. */
#include "../case.h"
#include "base/prng.h"
#include "config/routing/prefix_index.h"
#include "explain/sample_request.h"
#include "runtime/route.h"

#include <criterion/criterion.h>
#include <stdio.h>

TestSuite(prefix_index, .init = case_enter, .fini = case_leave);

static struct prng prng;
static const char *capital = "A"; /* entries of `paths` must not differ only in letter case */

#define PICK(...)                                                                                  \
	pick((const char *const[]){__VA_ARGS__},                                                   \
		sizeof((const char *const[]){__VA_ARGS__}) / sizeof(char *))

static const char *pick(const char *const *all, size_t n)
{
	return all[prng_below(&prng, n)];
}

static void print_path(FILE *out)
{
	for (uint64_t n = 1 + prng_below(&prng, 3); n > 0; n--)
		fprintf(out, "/%s", PICK("a", "b", "ab", "a.b", capital, "c"));
}

static const char *regex_end(void)
{
	return PICK("", "$", "?", "*", "+", "{0}", "(a|b)", "|b", "[|(]?|^/c", "\\\\.b", "\\\\w",
		"\\\\E?", "(?#)?", "(?i)|A");
}

static void print_leaf(FILE *out)
{
	const char *header = PICK("X-A", "x-a", "X_A", "B"), *value = PICK("v", "v1", "v12", "w");

	switch (prng_below(&prng, 6)) {
	case 0:
		fprintf(out, "%s = \"", PICK("path", "path_exact", "path_prefix"));
		print_path(out);
		break;
	case 1:
		fprintf(out, "path_regex = \"%s", PICK("^", "^", "^", ""));
		print_path(out);
		fputs(regex_end(), out);
		break;
	case 2:
		fprintf(out, "%s",
			PICK("host = \"a.test", "host = \"b.test", "host = \"*.test",
				"host_regex = \"^A\\\\.T", "method = \"PUT"));
		break;
	case 3:
		fprintf(out, "header = { name = \"%s\"; regex = \"^%s%s\"; };", header, value,
			regex_end());
		return;
	default:
		fprintf(out, "header = { name = \"%s\"; %s = \"%s\"; };", header,
			PICK("value", "prefix"), value);
		return;
	}
	fputs("\";", out);
}

/* An entry of `paths` with an access rule takes its path in any letter case. */
static void print_route(FILE *out, int number, bool is_entry)
{
	fprintf(out, "%s{ backend = \"b\"; priority = %s; %s %s", number > 0 ? "," : "",
		PICK("0", "0", "0", "1", "-1"),
		is_entry ? "" : PICK("", "", "", "host = \"a.test\";"),
		PICK("", "", "", "allow = \"10.0.0.0/8\";"));
	if (prng_below(&prng, 3) > 0) {
		fputs("path = \"", out);
		print_path(out);
		fputs("\";", out);
	}
	/* The query makes each route unique. */
	fprintf(out, "match = { all = ( { not = { query = { name = \"q%d\"; }; }; }, { %s = ( {",
		number, PICK("all", "all", "all", "any", "not"));
	print_leaf(out);
	fputs("}, {", out);
	print_leaf(out);
	fputs("} ); } ); }; }\n", out);
}

static struct config *random_config(bool has_paths)
{
	char *text;
	size_t n;
	FILE *out = open_memstream(&text, &n);
	struct config *config;

	capital = has_paths ? "D" : "A";
	fputs("mode = \"http\"; routes = (", out);
	fputs(has_paths ? "{ backend = \"b\"; paths = (" : "", out);
	for (int i = has_paths; i < 130; i++)
		print_route(out, i - has_paths, has_paths);
	fputs(has_paths ? "); } );" : ");", out);
	fclose(out);
	capital = has_paths ? PICK("A", "d") : "A";
	config = case_listener(text);
	free(text);
	return config;
}

static void random_request(char *text, size_t size)
{
	FILE *out = fmemopen(text, size, "w");

	fputs(PICK("a.test", "b.test", "c.example"), out);
	print_path(out);
	fprintf(out, "%s method=%s", PICK("", "", "", "", "/", "b", ";x/a", "/../a", "//b"),
		PICK("GET", "PUT"));
	for (uint64_t n = prng_below(&prng, 3); n > 0; n--)
		fprintf(out, " header=%s:%s", PICK("X-A", "X_A", "b"),
			PICK("v", "v1", "v123", "w", "b"));
	fclose(out);
}

Test(prefix_index, picks_the_same_route_as_a_scan)
{
	unsigned routed = 0;

	for (uint64_t seed = 1; seed <= 40; seed++) {
		struct config *config;

		prng_init(&prng, seed);
		config = random_config(seed > 30);
		cr_assert(config->listeners[0].hosts[0].index[0] ||
			  config->listeners[0].hosts[1].index[0]);
		for (int i = 0; i < 300; i++) {
			struct sample_request sample;
			struct match_input indexed, scanned;
			bool skipped[130];
			char request[200];
			int route;

			random_request(request, sizeof(request));
			cr_assert_null(sample_request_parse(request, &sample), "%s", request);
			scanned = indexed = sample_request_input(&sample, sample.name);
			scanned.skipped = skipped;
			route = route_find(&config->listeners[0], &scanned, &(size_t){0});
			cr_assert_eq(route_find(&config->listeners[0], &indexed, &(size_t){0}),
				route, "seed %d: %s", (int)seed, request);
			routed += route >= 0;
		}
		config_free(config);
	}
	cr_assert_gt(routed, 3000);
}

Test(prefix_index, finds_the_literal_prefix_of_a_regex)
{
	static const char *const cases[][2] = {{"^/api/v1/(a|b)$", "/api/v1/"},
		{"^/a\\.b\\d", "/a.b"}, {"^/ab?", "/a"}, {"^/ab+", "/ab"}, {"^/ab{0}", "/a"},
		{"^/a|/b", ""}, {"^/a[]|(]|/b", ""}, {"^/a[|]", "/a"}, {"^/a\\Q\\E*", ""},
		{"/a", ""}, {"^", ""}};
	struct arena *arena = arena_new();
	char error[REGEX_ERROR_SIZE];

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		cr_expect(span_eq(regex_prefix(regex_compile(arena, cases[i][0], 0, error)),
				  span_str(cases[i][1])),
			"%s", cases[i][0]);
	arena_free(arena);
}
