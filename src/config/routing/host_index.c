#include "config/routing/host_index.h"

#include "config/reader/index.h"

#include <stdlib.h>
#include <string.h>

/* A key is a pattern without its star. It leads to the routes that have this pattern, or a narrower one. */
enum scope { SCOPE_SAME, SCOPE_NARROWER };

struct link {
	size_t route;
	struct link *next;
};

struct result {
	size_t *all, n;
};

struct host_index {
	struct config_index lists;	/* of struct link */
	bool *is_found;			/* by route; all false between searches */
	size_t *covering, *overlapping; /* room for the results */
};

static const char *key_of(const char *pattern)
{
	return pattern + (pattern[0] == '*');
}

static const char *key_at(const struct config_route *r, size_t i)
{
	return r->n_names > 0 ? key_of(r->names[i]) : "";
}

/* Returns the key of the next wider pattern, or NULL after "". */
static const char *wider(const char *key)
{
	const char *dot = key[0] ? strchr(key + 1, '.') : NULL;

	return dot || !key[0] ? dot : "";
}

static void add(struct host_index *index, enum scope scope, const char *key, size_t route)
{
	struct link *link = arena_alloc(index->lists.arena, sizeof(*link));
	struct link *first = (struct link *)config_index_add(
		&index->lists, scope, span_str(key), (uintptr_t)link);

	link->route = route;
	if (first != link) {
		link->next = first->next;
		first->next = link;
	}
}

struct host_index *host_index_new(struct arena *a, const struct config_route *routes, size_t n)
{
	struct host_index *index = arena_alloc(a, sizeof(*index));

	index->lists.arena = a;
	index->is_found = arena_array(a, n, sizeof(bool));
	index->covering = arena_array(a, n, sizeof(size_t));
	index->overlapping = arena_array(a, n, sizeof(size_t));
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k == 0 || k < routes[i].n_names; k++) {
			const char *key = key_at(&routes[i], k);

			add(index, SCOPE_SAME, key, i);
			while ((key = wider(key)) != NULL)
				add(index, SCOPE_NARROWER, key, i);
		}
	return index;
}

static void collect(struct host_index *index, enum scope scope, const char *key, struct result *to)
{
	size_t first = config_index_find(&index->lists, scope, span_str(key));

	if (first == CONFIG_INDEX_NONE)
		return;
	for (const struct link *link = (const struct link *)first; link; link = link->next) {
		if (!index->is_found[link->route])
			to->all[to->n++] = link->route;
		index->is_found[link->route] = true;
	}
}

static void collect_covering(struct host_index *index, const char *key, struct result *to)
{
	for (; key; key = wider(key))
		collect(index, SCOPE_SAME, key, to);
}

static int compare(const void *a, const void *b)
{
	size_t x = *(const size_t *)a, y = *(const size_t *)b;

	return (x > y) - (x < y);
}

static struct host_index_hits finish(struct host_index *index, struct result found)
{
	for (size_t i = 0; i < found.n; i++)
		index->is_found[found.all[i]] = false;
	if (found.n > 1)
		qsort(found.all, found.n, sizeof(*found.all), compare);
	return (struct host_index_hits){found.all, found.n};
}

struct host_index_hits host_index_covering(struct host_index *index, const char *pattern)
{
	struct result found = {index->covering, 0};

	collect_covering(index, key_of(pattern), &found);
	return finish(index, found);
}

struct host_index_hits host_index_overlapping(
	struct host_index *index, const struct config_route *route)
{
	struct result found = {index->overlapping, 0};

	for (size_t i = 0; i == 0 || i < route->n_names; i++) {
		collect_covering(index, key_at(route, i), &found);
		collect(index, SCOPE_NARROWER, key_at(route, i), &found);
	}
	return finish(index, found);
}
