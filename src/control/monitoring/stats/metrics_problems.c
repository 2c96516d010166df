/* The list of problems as metrics. */
#include "control/monitoring/stats/metrics.h"

#include "control/core/problems/output.h"

static const char *const keys[] = {"severity", "kind", "subject"};
enum { KEYS = sizeof(keys) / sizeof(keys[0]) };

static bool has_same_labels(const json_t *a, const json_t *b)
{
	for (size_t k = 0; k < KEYS; k++)
		if (!json_equal(json_object_get(a, keys[k]), json_object_get(b, keys[k])))
			return false;
	return true;
}

static void write_problem(
	struct metrics_writer *w, const struct textbuf_family *f, const json_t *list, size_t i)
{
	const json_t *p = json_array_get(list, i);
	struct textbuf_label labels[KEYS];

	for (size_t k = 0; k < i; k++)
		if (has_same_labels(json_array_get(list, k), p))
			return;
	for (size_t k = 0; k < KEYS; k++)
		labels[k] = label(keys[k], json_string_value(json_object_get(p, keys[k])));
	textbuf_sample_u64(w->out, f, labels, KEYS, 1);
}

void metrics_write_problems(struct metrics_writer *w)
{
	static const struct textbuf_family counts = GAUGE(
						   "problems", "Current problems by severity."),
					   each = GAUGE("problem",
						   "1 for each problem in `show problems`.");
	json_t *all = problems_json(&w->deps->problems);
	const json_t *list = json_object_get(all, "problems");

	if (!all)
		return;
	family(w, &counts);
	for (enum problem_severity s = 0; s < PROBLEM_SEVERITIES; s++)
		sample(w, &counts, "severity", problem_severity_name(s),
			(uint64_t)json_integer_value(
				json_object_get(all, problem_severity_name(s))));
	family(w, &each);
	for (size_t i = 0; i < json_array_size(list); i++)
		write_problem(w, &each, list, i);
	json_decref(all);
}
