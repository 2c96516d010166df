/* This node's sorted table of override records. */
#include "control/backends/servers/overrides_internal.h"

#include "base/array.h"
#include "base/search.h"

#include <stdlib.h>
#include <string.h>

static size_t lower_bound(const struct overrides *t, const char *key)
{
	return SEARCH_FIRST(i, t->n, strcmp(t->entries[i].key, key) >= 0);
}

struct override_entry *override_entry_find(const struct overrides *t, const char *key)
{
	size_t at = lower_bound(t, key);

	return at < t->n && strcmp(t->entries[at].key, key) == 0 ? &t->entries[at] : NULL;
}

void override_entry_release(struct override_entry *e)
{
	free(e->key);
	free(e->file);
	free(e->local);
}

void override_entry_remove(struct overrides *t, struct override_entry *e)
{
	size_t at = (size_t)(e - t->entries);

	if (t->observer.gone)
		t->observer.gone(t->observer.arg, e->key);
	override_entry_release(e);
	memmove(e, e + 1, (--t->n - at) * sizeof(*e));
}

struct override_applied override_entry_applied(const struct override_entry *e)
{
	return (struct override_applied){
		e->stamp, e->origin, e->file, e->local, e->overruled, e->kept};
}

void override_entry_changed(const struct overrides *t, const struct override_entry *e)
{
	struct override_record here = {.key = e->key, .here = override_entry_applied(e)};

	if (t->observer.changed)
		t->observer.changed(t->observer.arg, &here);
}

bool override_entry_put(struct overrides *t, const char *key, const struct override_applied *here)
{
	struct override_entry *old = override_entry_find(t, key);
	size_t at = lower_bound(t, key);
	struct override_entry e = {.stamp = here->stamp,
		.origin = here->origin,
		.overruled = here->overruled,
		.kept = here->kept,
		.key = strdup(key),
		.file = strdup(here->file),
		.local = here->local ? strdup(here->local) : NULL};

	if (!e.key || !e.file || (here->local && !e.local) ||
		(!old && !ARRAY_RESERVE(t->entries, t->room, t->n + 1))) {
		override_entry_release(&e);
		return false;
	}
	if (old) {
		override_entry_release(old);
	} else {
		memmove(&t->entries[at + 1], &t->entries[at], (t->n - at) * sizeof(e));
		t->n++;
	}
	t->entries[at] = e;
	override_entry_changed(t, &t->entries[at]);
	return true;
}

void override_entry_overrule(struct overrides *t, struct override_entry *e)
{
	e->overruled = true;
	override_entry_changed(t, e);
}

bool overrides_next_record(const struct overrides *t, size_t *cursor, struct override_record *ret)
{
	const struct override_entry *e;

	if (*cursor >= t->n)
		return false;
	e = &t->entries[(*cursor)++];
	*ret = (struct override_record){.key = e->key, .here = override_entry_applied(e)};
	return true;
}

bool overrides_load_record(struct overrides *t, const struct override_record *here)
{
	return override_entry_put(t, here->key, &here->here);
}

void overrides_remove_record(struct overrides *t, const char *key)
{
	struct override_entry *e = override_entry_find(t, key);

	if (e)
		override_entry_remove(t, e);
}

void overrides_set_observer(struct overrides *t, struct overrides_observer observer)
{
	t->observer = observer;
}
