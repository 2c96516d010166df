/* Assigns small, stable numbers to names. An unused number is reassigned as late as possible, so
 * a name that is removed and added again keeps its counters. Not thread-safe. */
#ifndef RUNTIME_SLOTS_H
#define RUNTIME_SLOTS_H

#include <stdbool.h>
#include <stdint.h>

struct slot {
	char *name;
	uint32_t users;
	uint64_t unused_since; /* slots.clock when the last reference was dropped */
};

struct slots {
	struct slot *all;
	uint32_t *by_name; /* their numbers, sorted by name */
	uint32_t n, max;   /* slots 0 to n - 1 have names */
	uint64_t clock;
};

enum { SLOTS_FULL = -1, SLOTS_NO_MEMORY = -2 };

/* Returns false if out of memory. */
bool slots_init(struct slots *s, uint32_t max);
void slots_release(struct slots *s);

/* Adds a reference to a name. Returns its number, SLOTS_FULL or SLOTS_NO_MEMORY. */
int slots_take(struct slots *s, const char *name);
void slots_drop(struct slots *s, uint32_t number);

/* Exchanges the names of two numbers. The references stay with the numbers. */
void slots_swap_names(struct slots *s, uint32_t a, uint32_t b);

/* Returns the number that a name has or last had, or -1. */
int slots_find(const struct slots *s, const char *name);

/* Returns NULL if the number was never assigned. */
const char *slots_name(const struct slots *s, uint32_t number);

#endif
