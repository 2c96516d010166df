#include "ctl/import/traefik/node.h"

#include <stdarg.h>
#include <string.h>
#include <strings.h>

struct node *node_fail(struct node_source *s, const char *fmt, ...)
{
	char message[400];
	va_list ap;

	if (s->error)
		return NULL;
	va_start(ap, fmt);
	vsnprintf(message, sizeof(message), fmt, ap);
	va_end(ap);
	s->error = arena_strdup(s->arena, message);
	s->error_at = s->at;
	return NULL;
}

void node_append(struct node *parent, struct node *child)
{
	*(parent->last ? &parent->last->next : &parent->first) = child;
	parent->last = child;
	parent->n++;
	child->next = NULL;
}

struct node *node_add(
	struct node_source *s, struct node *parent, const char *key, enum node_type type)
{
	struct node *n;

	s->n_bytes += key ? strlen(key) : 0;
	if (++s->n_nodes > NODES_MAX || s->n_bytes > NODE_BYTES_MAX)
		return node_fail(
			s, "the file has more than %d values or 16 MiB of text", NODES_MAX);
	if (key && strlen(key) > 1024)
		return node_fail(s, "a key is longer than 1024 bytes");
	if (parent && parent->depth == NODE_DEPTH_MAX)
		return node_fail(s, "more than %d levels of nesting", NODE_DEPTH_MAX);
	if (parent && parent->n >= NODE_CHILDREN_MAX)
		return node_fail(s, "more than %d entries in one section", NODE_CHILDREN_MAX);
	n = arena_alloc(s->arena, sizeof(*n));
	*n = (struct node){.type = type, .key = key, .text = "", .at = s->at};
	if (parent) {
		n->depth = parent->depth + 1;
		node_append(parent, n);
	}
	return n;
}

struct node *node_add_scalar(
	struct node_source *s, struct node *parent, const char *key, const char *text)
{
	struct node *n;

	s->n_bytes += strlen(text);
	n = node_add(s, parent, key, NODE_SCALAR);
	if (n)
		n->text = text;
	return n;
}

struct node *node_child(const struct node *map, const char *key)
{
	for (struct node *n = map ? map->first : NULL; n; n = n->next)
		if (n->key && strcmp(n->key, key) == 0)
			return n;
	return NULL;
}

struct node *node_find(const struct node *map, const char *path)
{
	size_t length = strcspn(path, ".");

	for (struct node *n = map ? map->first : NULL; n; n = n->next)
		if (n->key && strncasecmp(n->key, path, length) == 0 && !n->key[length])
			return path[length] ? node_find(n, path + length + 1) : n;
	return NULL;
}

void node_set(struct node_source *s, struct node *root, const char *path, const char *text)
{
	struct node *n = root;

	for (; n && *path; path += *path == '.') {
		int length = (int)strcspn(path, ".");
		const char *key = arena_printf(s->arena, "%.*s", length, path);
		struct node *child = node_find(n, key);

		if (n->type == NODE_LIST && n->first) {
			node_fail(s, "%.100s: expected a section, but %s:%u makes it a list",
				n->key, n->at.file, n->at.line);
			return;
		}
		n->type = NODE_MAP; /* --api=true, then --api.insecure */
		n = child ? child : node_add(s, n, key, NODE_SCALAR);
		path += length;
	}
	if (n && n->type == NODE_SCALAR)
		n->text = text;
}
