/* The input format: one step per line, as in "request 0310". See ../README. */
#ifndef FUZZ_WORKER_SCRIPT_H
#define FUZZ_WORKER_SCRIPT_H

#include "base/span.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

enum { SCRIPT_STEPS_MAX = 64, SCRIPT_ARGS_MAX = 12, SCRIPT_ARG_VALUES = 36 };

struct args {
	uint8_t values[SCRIPT_ARGS_MAX];
	unsigned n_taken;
};

struct step_kind {
	const char *name;
	void (*run)(struct args *a);
	unsigned n_args;
	unsigned weight; /* how often the mutator inserts it */
};

/* Defined by the target. The last entry has no name. */
extern const struct step_kind step_kinds[];

struct step {
	const struct step_kind *kind;
	struct args args;
	bool holds_worker; /* "&": the worker sees this step together with the next */
};

struct script {
	struct step steps[SCRIPT_STEPS_MAX];
	size_t n;
};

/* Skips lines that name no step. A missing argument is 0. */
void script_parse(struct script *s, struct span text);

/* Writes as many steps as fit, and returns their length. */
size_t script_format(const struct script *s, uint8_t *out, size_t size);

/* Takes the next argument, as a number below `n`. */
unsigned args_take(struct args *a, size_t n);
#define ARGS_PICK(a, table) ((table)[args_take(a, COUNT(table))])

#endif
