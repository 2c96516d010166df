/* What the kinds of topic share. */
#ifndef CTL_TOPICS_INTERNAL_H
#define CTL_TOPICS_INTERNAL_H

#include "base/nearest.h"

#include <stdbool.h>

/* A PROBLEM_KIND row of the daemon's source (control/core/problems/problems.h). */
struct problem_kind {
	const char *name, *severity;
	const char *condition, *fix; /* Markdown */
	const char *alert;	     /* NULL: none, or one with the kind's name */
	bool is_cause;
};

/* The build writes this table. Its last row has no name. */
extern const struct problem_kind problem_kinds[];

/* Prints a label and a line of Markdown. A link becomes its text, and is followed by its page. */
void topic_print_row(const char *label, const char *markdown);

/* Prints paragraphs of Markdown in the same way. */
void topic_print_text(const char *markdown);

/* The next three work as topics_print() does. */

/* Takes a key's full path, its path as an error message has it, or the end of a path. "keys" lists all. */
bool topic_key(const char *word, bool needs_gap);

/* Takes a kind of problem. "problems" lists all. */
bool topic_problem(const char *word, bool needs_gap);

/* Takes the name or the two-letter code of a cause. "causes" lists all. */
bool topic_cause(const char *word, bool needs_gap);

/* Offer the names of their topics. */
void topic_try_keys(struct nearest *near);
void topic_try_problems(struct nearest *near);
void topic_try_causes(struct nearest *near);

#endif
