/* Readings stay absolute and never grow, and a plain path has exactly one. Spellings fit their buffer, and
 * begin with the rule. */
#include "base/bug.h"
#include "http/path.h"
#include "http/paths/readings.h"
#include "http/paths/spellings.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_spellings(struct span path, struct span rule)
{
	struct http_spellings s = {
		.path = path, .rule = rule, .has_scripts = true, .is_pattern = true};
	uint8_t *out = malloc(path.n + rule.n);
	uint8_t of_path[HTTP_SPELLINGS_KEY_MAX], of_rule[HTTP_SPELLINGS_KEY_MAX];
	size_t n_path = http_spellings_key(path, of_path).n,
	       n_rule = http_spellings_key(rule, of_rule).n;
	struct span found;

	while (out && path.p[0] == '/' && http_spellings_next(&s, out, &found)) {
		BUG_ON(span_eq(found, path) || found.n + 1 < rule.n ||
			memcmp(found.p, rule.p, rule.n - 1) != 0);
		BUG_ON(n_rule > n_path || memcmp(of_path, of_rule, n_rule) != 0);
	}
	free(out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct http_readings r;
	struct span path = span_of(data, size);

	if (size == 0 || data[0] != '/' || !http_readings_list(path, &r))
		return 0;
	for (size_t i = 0; i < r.n; i++)
		BUG_ON(r.paths[i].n == 0 || r.paths[i].n > size || r.paths[i].p[0] != '/');
	check_spellings(path, span_str("/a/b/"));
	if (size > 1)
		check_spellings(
			span_of(data + size / 2, size - size / 2), span_of(data, size / 2 + 1));
	if (http_path_is_plain(path))
		BUG_ON(r.n != 1 || r.leaves_root || !span_eq(r.paths[0], path));
	return 0;
}
