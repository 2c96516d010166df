#include "control/core/problems/output.h"

#include <stdio.h>

struct listing {
	json_t *listed[PROBLEM_SEVERITIES];
	json_int_t count[PROBLEM_SEVERITIES];
	bool failed;
};

/* Replaces the non-ASCII bytes of text that is not UTF-8, such as a file name. */
static json_t *string_of(const char *text)
{
	json_t *string = json_string(text);
	char copy[PROBLEM_TEXT_SIZE];

	if (string)
		return string;
	snprintf(copy, sizeof(copy), "%s", text);
	for (char *p = copy; *p; p++)
		if ((unsigned char)*p > '~')
			*p = '?';
	return json_string(copy);
}

static void on_problem(void *arg, const struct problem *p, const char *text)
{
	struct listing *l = arg;

	if (l->count[p->severity]++ >= PROBLEMS_LISTED)
		return;
	l->failed |= json_array_append_new(l->listed[p->severity],
			     json_pack("{s:s,s:s,s:o,s:o,s:o*}", "severity",
				     problem_severity_name(p->severity), "kind", p->kind, "subject",
				     string_of(p->subject), "text", string_of(text), "hosts",
				     p->hosts ? json_string(p->hosts) : NULL)) < 0;
}

json_t *problems_json(const struct problem_source *source)
{
	struct listing l = {.listed = {json_array(), json_array(), json_array()}};
	json_t *all = json_array();
	const char *state = "ok";

	problems_each(source, &(struct problems){.visit = on_problem, .arg = &l});
	for (unsigned i = 0; i < PROBLEM_SEVERITIES; i++) {
		l.failed |= json_array_extend(all, l.listed[i]) < 0;
		json_decref(l.listed[i]);
	}
	if (l.failed) {
		json_decref(all);
		return NULL;
	}
	if (l.count[PROBLEM_CRITICAL] + l.count[PROBLEM_WARNING] > 0)
		state = l.count[PROBLEM_CRITICAL] > 0 ? "critical" : "warning";
	return json_pack("{s:s,s:I,s:I,s:I,s:o}", "state", state, "critical",
		l.count[PROBLEM_CRITICAL], "warning", l.count[PROBLEM_WARNING], "notice",
		l.count[PROBLEM_NOTICE], "problems", all);
}

static const char *text_of(const json_t *o, const char *key)
{
	const char *text = json_string_value(json_object_get(o, key));

	return text ? text : "";
}

long problems_text(const struct problem_source *source, struct textbuf *out)
{
	json_t *all = problems_json(source), *item;
	long faults, unlisted;
	size_t i;

	if (!all)
		return -1;
	faults = (long)(json_integer_value(json_object_get(all, "critical")) +
			json_integer_value(json_object_get(all, "warning")));
	unlisted = faults + (long)json_integer_value(json_object_get(all, "notice"));
	if (unlisted == 0)
		textbuf_str(out, "no problems\n");
	json_array_foreach(json_object_get(all, "problems"), i, item)
	{
		textbuf_fmt(out, "%-8s %s: %s\n", text_of(item, "severity"),
			text_of(item, "subject"), text_of(item, "text"));
		unlisted--;
	}
	if (unlisted > 0)
		textbuf_fmt(out, "and %ld more\n", unlisted);
	json_decref(all);
	return faults;
}
