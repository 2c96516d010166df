/* Explains the kinds of problem that `show problems` lists. */
#include "ctl/topics/internal.h"

#include "base/span.h"

#include <stdio.h>

static void list_problems(void)
{
	static const char *const severities[] = {"critical", "warning", "notice"};

	puts("`aegisctl help KIND` explains one of these kinds of problem.");
	for (size_t i = 0; i < sizeof(severities) / sizeof(severities[0]); i++) {
		printf("\n%s:\n", severities[i]);
		for (const struct problem_kind *kind = problem_kinds; kind->name; kind++)
			if (text_eq(kind->severity, severities[i]))
				printf("  %s\n", kind->name);
	}
}

static void print_problem(const struct problem_kind *kind)
{
	printf("%s, a kind of problem\n\n", kind->name);
	topic_print_text(kind->condition);
	if (kind->is_cause)
		topic_print_text("It fails `diagnose --check NAME` for a host that it concerns.");
	putchar('\n');
	topic_print_row("Severity:", kind->severity);
	if (kind->alert)
		topic_print_row("Alert:", kind->alert);
	topic_print_row("Fix:", kind->fix);
}

bool topic_problem(const char *word, bool needs_gap)
{
	const struct problem_kind *kind = problem_kinds;

	if (text_eq(word, "problems")) {
		list_problems();
		return true;
	}
	while (kind->name && !text_eq(kind->name, word))
		kind++;
	if (!kind->name)
		return false;
	if (needs_gap)
		putchar('\n');
	print_problem(kind);
	return true;
}

void topic_try_problems(struct nearest *near)
{
	for (const struct problem_kind *kind = problem_kinds; kind->name; kind++)
		nearest_try(near, kind->name);
}
