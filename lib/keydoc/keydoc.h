/* The configuration reference as data, for error messages and `aegisctl help`. The build makes the table
 * from doc/configuration.md, which is therefore the only source of the keys' examples.
 *
 * A key has one entry, under its full path, but may stand in several groups: a site takes the keys of
 * listeners.routes and of backends. Wherever a function takes a group, NULL is the top level. */
#ifndef KEYDOC_KEYDOC_H
#define KEYDOC_KEYDOC_H

#include <stdbool.h>
#include <stddef.h>

struct keydoc {
	const char *path;		  /* "backends.health.interval" */
	const char *type, *default_value; /* Markdown */
	const char *example; /* one or more settings, as they are written in the key's group */
	const char *also_in; /* paths of further groups that take the key, each between spaces */
	const char *text;    /* Markdown */
	bool is_list, is_required;
	bool is_for_streams; /* it is described for passthrough and TCP listeners */
};

/* In the order of the reference. The last row has no path. */
extern const struct keydoc keydoc_entries[];

/* Returns the last part of the path. */
const char *keydoc_name(const struct keydoc *key);

/* Returns the entry with exactly this path, or NULL. */
const struct keydoc *keydoc_find(const char *path);

/* Returns the group under which the reference describes the key. */
const struct keydoc *keydoc_parent(const struct keydoc *key);

/* Returns the key that `name` means in a group, or NULL. */
const struct keydoc *keydoc_child(const struct keydoc *group, const char *name);

/* Tests whether the key can stand in the group. */
bool keydoc_is_in(const struct keydoc *group, const struct keydoc *key);

/* Tests whether a group's entries are things of their own, which an example must not make up: sites,
 * paths, listeners, routes, backends and named middleware. */
bool keydoc_is_owner(const struct keydoc *group);

/* Returns the outermost key around `key` that lies within its owner or at the top level, or `key`
 * itself. For backends.health.interval, that is backends.health. */
const struct keydoc *keydoc_outermost(const struct keydoc *key);

/* Writes the example of `key` inside its groups, up to and including `outer`, with the keys that these
 * require. `outer` is `key` or one of its parents. Returns buf. */
enum { KEYDOC_EXAMPLE_SIZE = 512 };
const char *keydoc_example(
	const struct keydoc *key, const struct keydoc *outer, char buf[KEYDOC_EXAMPLE_SIZE]);

#endif
