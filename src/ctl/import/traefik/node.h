/* A YAML or TOML document as a tree. Scalars keep their spelling. Everything lives in an arena. */
#ifndef CTL_IMPORT_TRAEFIK_NODE_H
#define CTL_IMPORT_TRAEFIK_NODE_H

#include "ctl/import/import.h"

enum {
	NODE_DEPTH_MAX = 32,
	NODE_CHILDREN_MAX = 4096,
	NODES_MAX = 100000, /* per file, with aliases expanded */
	NODE_BYTES_MAX = 16 << 20,
};

enum node_type { NODE_MAP, NODE_LIST, NODE_SCALAR, NODE_NULL };

struct node {
	enum node_type type;
	const char *key;  /* NULL in a list */
	const char *text; /* of a scalar */
	struct import_place at;
	struct node *first, *last, *next;
	unsigned n, depth;
	bool is_defined; /* for the parser: the key cannot be set again */
	bool is_inline;	 /* for the parser: nothing can be added */
	bool is_taken;	 /* the importer has dealt with it */
};

/* The state of one parser. */
struct node_source {
	struct arena *arena;
	struct import_place at;
	size_t n_nodes, n_bytes;
	const char *error; /* the first one; `at` then no longer matters */
	struct import_place error_at;
};

/* Records an error at s->at, and returns NULL. */
struct node *node_fail(struct node_source *s, const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));

/* Adds a node at s->at; `parent` may be NULL. Returns NULL, with an error, at a limit. */
struct node *node_add(
	struct node_source *s, struct node *parent, const char *key, enum node_type type);

/* Adds a scalar. `text` is not copied. */
struct node *node_add_scalar(
	struct node_source *s, struct node *parent, const char *key, const char *text);

/* Moves a node, whose former parent is no longer used, to the end of `parent`. */
void node_append(struct node *parent, struct node *child);

/* Returns the child with exactly this key, or NULL. `map` may be NULL. */
struct node *node_child(const struct node *map, const char *key);

/* Returns the descendant at a path such as "http.routers", in any case, or NULL. */
struct node *node_find(const struct node *map, const char *path);

/* Sets the scalar at such a path, and adds the maps above it. An index, as in domains[0], stays part
 * of the key, because labels spell lists that way too. */
void node_set(struct node_source *s, struct node *root, const char *path, const char *text);

/* These return the root map, or NULL with s->error. */
struct node *node_parse_yaml(struct node_source *s, const char *text);
struct node *node_parse_toml(struct node_source *s, const char *text);

#endif
