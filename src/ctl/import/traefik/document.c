#include "ctl/import/traefik/document.h"

#include "ctl/import/traefik/static_source.h"
#include "traefik/pairs.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { TAB_WIDTH_MAX = 8 };

/* --- text --- */

/* Parses {{ env "NAME" }}. Returns its length, or 0. */
static int match_env(const char *text, char name[128])
{
	char piece[300];
	int n = 0;

	if (strncmp(text, "{{", 2) != 0)
		return 0;
	snprintf(piece, sizeof(piece), "%.299s", text);
	if (sscanf(piece, "{{ env %*[\"`]%127[A-Za-z0-9_]%*[\"`] }}%n", name, &n) != 1)
		return 0;
	return memchr(text, '\n', (size_t)n) ? 0 : n;
}

static const char *variable(struct import *im, struct import_place at, const char *name)
{
	const char *value = getenv(name);

	if (value && strlen(value) <= 4096 && !strpbrk(value, "\r\n")) {
		import_report(
			im, IMPORT_NOTE, at, "env \"%s\": the current value is inserted", name);
		return value;
	}
	import_report(im, IMPORT_ERROR, at,
		"env \"%s\": set this variable, to one line, for the import", name);
	return "";
}

/* Expands the one kind of Go template that needs no interpreter, except in comment lines. */
static const char *expand_env(struct import *im, const struct import_file *f)
{
	struct import_place at = {f->name, 1};
	struct traefik_list parts = {0};
	const char *done = f->text;
	char first = '\0', name[128];

	for (const char *p = f->text; *p && parts.n < 2 * NODE_CHILDREN_MAX; p++) {
		int n = first == '#' ? 0 : match_env(p, name);

		at.line += *p == '\n';
		if (*p == '\n')
			first = '\0';
		else if (!first && !isblank((unsigned char)*p))
			first = *p;
		if (n == 0)
			continue;
		traefik_append(
			im->arena, &parts, arena_printf(im->arena, "%.*s", (int)(p - done), done));
		traefik_append(im->arena, &parts, variable(im, at, name));
		done = p + n;
		p = done - 1;
	}
	traefik_append(im->arena, &parts, done);
	return traefik_join(im->arena, parts, "");
}

/* A tab is wider than any indentation that consists of spaces alone. */
static size_t tab_width(const char *text)
{
	size_t width = 2;

	for (; (text = strchr(text, '\n')); text++) {
		size_t n = strspn(text + 1, " ");

		while (width <= n && width < TAB_WIDTH_MAX && !strchr("#\n", text[n + 1]))
			width *= 2;
	}
	return width;
}

/* YAML forbids tabs in indentation. Returns the text with spaces in their place. */
static const char *without_tabs(struct arena *a, const char *text)
{
	size_t width = tab_width(text);
	char *copy = arena_alloc(a, width * strlen(text) + 1), *at = copy;

	for (bool is_indentation = true; *text; text++) {
		is_indentation = *text == '\n' || (is_indentation && isblank((unsigned char)*text));
		if (is_indentation && *text == '\t')
			at = (char *)memset(at, ' ', width) + width;
		else
			*at++ = *text;
	}
	return copy;
}

/* Names what may have caused a syntax error. */
static const char *hint_for(const char *text, bool is_yaml)
{
	if (is_yaml && strstr(text, "\n\t"))
		return " (indent YAML with spaces, not tabs)";
	if (strstr(text, "\xc2\xa0"))
		return " (the file contains no-break spaces)";
	return strstr(text, "{{") ? " (of Go templates, only {{ env \"NAME\" }} is supported)" : "";
}

static bool is_toml(const struct import_file *f)
{
	const char *dot = strrchr(f->name, '.'), *p = f->text;

	if (dot && (strcasecmp(dot, ".yml") == 0 || strcasecmp(dot, ".yaml") == 0))
		return false;
	if (dot && strcasecmp(dot, ".toml") == 0)
		return true;
	for (p += strspn(p, " \t\n"); *p == '#'; p += strspn(p, " \t\n"))
		p += strcspn(p, "\n");
	return *p == '[' || p[strcspn(p, "=:\n")] == '=';
}

/* YAML takes a no-break space for part of a word, which hides a key or changes the nesting. Returns
 * the first line that has one in place of indentation or after a key, or 0. */
static unsigned no_break_line(const char *text)
{
	for (unsigned line = 1; *text; line++, text += strcspn(text, "\n"), text += *text == '\n') {
		const char *word = text + strspn(text, " -"),
			   *end = word + strcspn(word, ": #\"'\n");

		if (strncmp(word, "\xc2\xa0", 2) == 0 || strncmp(end, ":\xc2\xa0", 3) == 0)
			return line;
	}
	return 0;
}

static struct node *parse(
	struct import *im, const struct import_file *f, const struct node **ret_service)
{
	struct node_source s = {.arena = im->arena, .at = {f->name, 1}}, retry = s;
	const char *text = expand_env(im, f);
	struct node *root = is_toml(f) ? node_parse_toml(&s, text) : node_parse_yaml(&s, text);

	if (!is_toml(f) && no_break_line(text) > 0) {
		import_report(im, IMPORT_ERROR, (struct import_place){f->name, no_break_line(text)},
			"found a no-break space (U+00A0); replace the no-break spaces with "
			"ordinary ones");
		return NULL;
	}
	if (!root && !is_toml(f) && strchr(text, '\t'))
		root = node_parse_yaml(&retry, without_tabs(im->arena, text));
	if (node_child(root, "services")) {
		s.error = NULL;
		root = document_from_compose(im, &s, node_child(root, "services"), ret_service);
	}
	if (!root)
		import_report(
			im, IMPORT_ERROR, s.error_at, "%s%s", s.error, hint_for(text, !is_toml(f)));
	return root;
}

/* --- trees --- */

/* A key without a value is absent for Traefik. */
static void drop_nulls(struct node *parent)
{
	struct node *n = parent->first, *next;

	parent->first = parent->last = NULL;
	for (parent->n = 0; n; n = next) {
		next = n->next;
		drop_nulls(n);
		if (n->type != NODE_NULL)
			node_append(parent, n);
	}
}

static bool is_same(const struct node *a, const struct node *b)
{
	if (a->type != b->type || a->n != b->n || !text_eq(a->key, b->key) ||
		!text_eq(a->text, b->text))
		return false;
	for (a = a->first, b = b->first; a && b; a = a->next, b = b->next)
		if (!is_same(a, b))
			return false;
	return true;
}

/* Merges the first two levels, such as http.routers. Of two definitions, the first wins. */
static void merge(struct import *im, struct node *into, const struct node *from, int depth)
{
	for (struct node *n = from->first, *next; n; n = next) {
		struct node *old = n->key ? node_child(into, n->key) : NULL;

		next = n->next;
		if (!old && n->key && depth < 2 && !strchr(n->key, '.'))
			old = node_find(into, n->key);
		if (!old && into->n == NODE_CHILDREN_MAX)
			import_report(im, IMPORT_ERROR, n->at,
				"more than %d entries in one section", NODE_CHILDREN_MAX);
		else if (!old)
			node_append(into, n);
		else if (depth < 2 && n->type == old->type && n->type != NODE_SCALAR)
			merge(im, old, n, depth + 1);
		else
			import_report(im, is_same(n, old) ? IMPORT_UNNECESSARY : IMPORT_DIFFERS,
				n->at, "%s: ignored, because %s:%u defines it first", n->key,
				old->at.file, old->at.line);
	}
}

struct document document_parse(struct import *im, const struct import_file *file)
{
	struct document d = {.file = *file};

	d.root = parse(im, file, &d.service);
	if (!d.root)
		d.root = arena_alloc(im->arena, sizeof(*d.root));
	drop_nulls(d.root);
	return d;
}

struct node *document_read(struct import *im, const struct import_file *files, size_t n)
{
	struct document *documents = arena_array(im->arena, n + 1, sizeof(*documents));
	struct node_source s = {.arena = im->arena, .at = {files[0].name, 0}};
	struct node *all = node_add(&s, NULL, NULL, NODE_MAP);

	for (size_t i = 0; i < n; i++)
		documents[i] = document_parse(im, &files[i]);
	if (im->counts[IMPORT_ERROR])
		return NULL;
	if (!static_source_choose(im, documents, &n))
		node_add(&s, all, DOCUMENT_UNCERTAIN, NODE_SCALAR)->is_taken = true;
	for (size_t i = 0; i < n; i++)
		merge(im, all, documents[i].root, 0);
	return im->counts[IMPORT_ERROR] ? NULL : all;
}
