/* Explains the configuration keys, from the entries of doc/configuration.md. */
#include "ctl/topics/internal.h"

#include "keydoc/keydoc.h"
#include "keydoc/synonyms.h"
#include "textbuf/textbuf.h"

#include <stdio.h>

enum { WORD_SIZE = 256 };

/* Follows a path from a group, through the keys that each group borrows. Ignores indexes such as [0]. */
static const struct keydoc *follow(const struct keydoc *key, const char *path)
{
	char names[WORD_SIZE], *rest = names, *name;

	snprintf(names, sizeof(names), "%s", path);
	while ((name = strsep(&rest, ".")) != NULL) {
		name[strcspn(name, "[")] = '\0';
		key = keydoc_child(key, name);
		if (!key)
			break;
	}
	return key;
}

static bool has_suffix(const struct keydoc *key, const char *word)
{
	size_t n = strlen(key->path), m = strlen(word);

	return text_ends(key->path, word) && (n == m || key->path[n - m - 1] == '.');
}

static unsigned depth_in_owner(const struct keydoc *key)
{
	unsigned depth = 0;

	for (const struct keydoc *outer = keydoc_outermost(key); key != outer; depth++)
		key = keydoc_parent(key);
	return depth;
}

/* Of several keys with a name, the one at the top level or on a site is the most likely. */
static const struct keydoc *find_key(const char *word)
{
	const struct keydoc *best = follow(NULL, word);

	if (best || (best = follow(keydoc_find("sites"), word)) != NULL)
		return best;
	for (const struct keydoc *key = keydoc_entries; key->path; key++)
		if (has_suffix(key, word) && (!best || depth_in_owner(key) < depth_in_owner(best)))
			best = key;
	return best;
}

static void add_item(struct textbuf *list, const char *item)
{
	if (list->len > 0)
		textbuf_str(list, ", ");
	textbuf_terminated(list, span_str(item));
}

static void print_list(const char *label, struct textbuf *list)
{
	if (list->len > 0 && !list->failed)
		topic_print_row(label, list->buf);
	textbuf_release(list);
}

static const char *owner_words(const struct keydoc *owner, const struct keydoc *key)
{
	bool is_of_backend = text_starts(key->path, "backends.");

	if (text_eq(owner->path, "sites"))
		return "a site";
	if (text_eq(owner->path, "listeners.routes.paths"))
		return is_of_backend ? "an entry of paths with its own servers"
				     : "an entry of paths";
	if (text_eq(owner->path, "listeners.routes") && key->is_for_streams)
		return "a route of a passthrough or TCP listener";
	if (text_eq(owner->path, "listeners.routes"))
		return is_of_backend ? "a listener's route with its own servers"
				     : "a listener's route";
	if (text_eq(owner->path, "listeners"))
		return key->is_for_streams ? "a passthrough or TCP listener" : "a listener";
	return text_eq(owner->path, "backends") ? "a backend" : "a named middleware";
}

/* Lists where the outermost group around the key can stand. */
static void print_places(const struct keydoc *key)
{
	const struct keydoc *outer = keydoc_outermost(key);
	struct textbuf places = {0};

	if (!keydoc_parent(outer))
		add_item(&places, "the top level");
	for (const struct keydoc *group = keydoc_entries; group->path; group++)
		if (keydoc_is_owner(group) && keydoc_is_in(group, outer))
			add_item(&places, owner_words(group, outer));
	print_list("Places:", &places);
	for (const struct keydoc *group = keydoc_entries; key != outer && group->path; group++)
		if (group != keydoc_parent(key) && keydoc_is_in(group, key))
			add_item(&places, group->path);
	print_list("Also in:", &places);
}

static void print_children(const struct keydoc *group, const char *word)
{
	bool has_any = false;

	for (const struct keydoc *key = keydoc_entries; key->path; key++) {
		if (!keydoc_is_in(group, key))
			continue;
		if (!has_any)
			printf("\nIts keys, which `aegisctl help %s.KEY` explains:\n", word);
		has_any = true;
		printf("  %-20s  %s\n", keydoc_name(key), key->example);
	}
}

static void print_namesakes(const struct keydoc *shown, const char *word)
{
	bool has_any = false;

	for (const struct keydoc *key = keydoc_entries; key->path; key++) {
		if (key == shown || !has_suffix(key, word))
			continue;
		printf("%s  %s\n", has_any ? "" : "\nOther keys with this name:\n", key->path);
		has_any = true;
	}
}

/* Someone who asks for "password" is more likely to mean a site's login than redis.password. */
static void print_synonym(const struct keydoc *shown, const char *word)
{
	const struct keydoc *site = keydoc_find("sites");
	const struct keydoc_synonym *row = keydoc_next_synonym(NULL, site, word);

	if (row && row->path && !text_eq(row->path, shown->path) && !follow(site, word) &&
		!follow(NULL, word))
		printf("\nFor a site, see `aegisctl help %s`.\n", row->path);
}

static void print_key(const struct keydoc *key, const char *word)
{
	char example[KEYDOC_EXAMPLE_SIZE];

	printf("%s\n\n", key->path);
	topic_print_text(key->text);
	putchar('\n');
	topic_print_row("Type:", key->type);
	topic_print_row("Default:", key->default_value);
	printf("Example:  %s\n", keydoc_example(key, keydoc_outermost(key), example));
	print_places(key);
	print_children(key, word);
	print_namesakes(key, word);
	print_synonym(key, word);
}

static void list_keys(void)
{
	puts("`aegisctl help KEY` explains one of these keys. Most files need only `sites`, whose\n"
	     "entries take the keys of listeners.routes and of backends: see `aegisctl help "
	     "sites`.\n");
	for (const struct keydoc *key = keydoc_entries; key->path; key++)
		printf("  %s\n", key->path);
}

bool topic_key(const char *word, bool needs_gap)
{
	const struct keydoc *key = find_key(word);

	if (key && needs_gap)
		putchar('\n');
	if (text_eq(word, "keys"))
		list_keys();
	else if (key)
		print_key(key, word);
	return key != NULL;
}

void topic_try_keys(struct nearest *near)
{
	const struct keydoc_synonym *row =
		keydoc_next_synonym(NULL, keydoc_find("sites"), near->word);

	if (!row)
		row = keydoc_next_synonym(NULL, NULL, near->word);
	if (row && row->path) {
		near->best = row->path;
		near->distance = 0;
	}
	for (const struct keydoc *key = keydoc_entries; key->path; key++) {
		nearest_try(near, keydoc_name(key));
		nearest_try(near, key->path);
	}
}
