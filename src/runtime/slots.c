#include "runtime/slots.h"

#include "base/bug.h"
#include "base/search.h"
#include "base/sparse.h"

#include <stdlib.h>
#include <string.h>

bool slots_init(struct slots *s, uint32_t max)
{
	*s = (struct slots){.all = sparse_new(max + 1, sizeof(*s->all)), .max = max};
	s->by_name = sparse_new(max + 1, sizeof(*s->by_name));
	if (!s->all || !s->by_name)
		slots_release(s);
	return s->all != NULL;
}

void slots_release(struct slots *s)
{
	for (uint32_t i = 0; i < s->n; i++)
		free(s->all[i].name);
	free(s->all);
	free(s->by_name);
	*s = (struct slots){0};
}

/* Returns where a name belongs among the first `n` entries of by_name. */
static size_t position(const struct slots *s, size_t n, const char *name)
{
	return SEARCH_FIRST(i, n, strcmp(s->all[s->by_name[i]].name, name) >= 0);
}

int slots_find(const struct slots *s, const char *name)
{
	size_t at = position(s, s->n, name);

	return at < s->n && strcmp(s->all[s->by_name[at]].name, name) == 0 ? (int)s->by_name[at]
									   : -1;
}

/* Takes ownership of `name`. */
static void set_name(struct slots *s, struct slot *slot, char *name)
{
	size_t at;

	if (slot->name) {
		at = position(s, s->n, slot->name);
		memmove(&s->by_name[at], &s->by_name[at + 1],
			(s->n - 1 - at) * sizeof(*s->by_name));
		free(slot->name);
	} else {
		s->n++;
	}
	slot->name = name;
	at = position(s, s->n - 1, name);
	memmove(&s->by_name[at + 1], &s->by_name[at], (s->n - 1 - at) * sizeof(*s->by_name));
	s->by_name[at] = (uint32_t)(slot - s->all);
}

static struct slot *longest_unused(struct slots *s)
{
	struct slot *best = NULL;

	for (uint32_t i = 0; i < s->n; i++)
		if (s->all[i].users == 0 && (!best || s->all[i].unused_since < best->unused_since))
			best = &s->all[i];
	return best;
}

int slots_take(struct slots *s, const char *name)
{
	int found = slots_find(s, name);
	struct slot *slot = found >= 0 ? &s->all[found] : NULL;
	char *copy;

	if (found < 0) {
		slot = s->n < s->max ? &s->all[s->n] : longest_unused(s);
		if (!slot)
			return SLOTS_FULL;
		copy = strdup(name);
		if (!copy)
			return SLOTS_NO_MEMORY;
		set_name(s, slot, copy);
	}
	slot->users++;
	return (int)(slot - s->all);
}

void slots_drop(struct slots *s, uint32_t number)
{
	struct slot *slot = &s->all[number];

	BUG_ON(slot->users == 0);
	if (--slot->users == 0)
		slot->unused_since = ++s->clock;
}

void slots_swap_names(struct slots *s, uint32_t a, uint32_t b)
{
	char *name = s->all[a].name;
	size_t at_a = position(s, s->n, name), at_b = position(s, s->n, s->all[b].name);

	s->all[a].name = s->all[b].name;
	s->all[b].name = name;
	s->by_name[at_a] = b;
	s->by_name[at_b] = a;
}

const char *slots_name(const struct slots *s, uint32_t number)
{
	return number < s->n ? s->all[number].name : NULL;
}
