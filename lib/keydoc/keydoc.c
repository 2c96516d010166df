#include "keydoc/keydoc.h"

#include "base/span.h"

#include <stdio.h>
#include <string.h>

#define ROUTES "listeners.routes"

/* Groups that take the keys of another group, unless they have their own key of that name. */
static const struct borrowing {
	const char *group, *from;
	const char *except; /* names, each between spaces */
} borrowings[] = {
	{"sites", ROUTES, " sni alpn "},
	{"sites", "backends", " name "},
	{ROUTES ".paths", ROUTES, " sni alpn host paths "},
	{ROUTES ".paths", "backends", " name "},
	{ROUTES, "backends", " name "},
	{ROUTES ".servers", "backends.servers", ""},
	{"listeners.servers", "backends.servers", ""},
	{ROUTES ".match.all", ROUTES ".match", ""},
	{ROUTES ".match.any", ROUTES ".match", ""},
	{ROUTES ".match.not", ROUTES ".match", ""},
	{ROUTES ".match.cookie", ROUTES ".match.header", ""},
	{ROUTES ".match.query", ROUTES ".match.header", ""},
	{ROUTES ".forward_auth.tls", "backends.tls", ""},
	{"redis.tls", "backends.tls", ""},
	{0},
};

static bool has_word(const char *list, const char *word)
{
	size_t n = strlen(word);

	for (const char *p = list; n > 0 && (p = strstr(p, word)) != NULL; p++)
		if (p > list && p[-1] == ' ' && p[n] == ' ')
			return true;
	return false;
}

const char *keydoc_name(const struct keydoc *key)
{
	const char *dot = strrchr(key->path, '.');

	return dot ? dot + 1 : key->path;
}

static const struct keydoc *find_span(const char *path, size_t n)
{
	for (const struct keydoc *key = keydoc_entries; key->path; key++)
		if (strncmp(key->path, path, n) == 0 && key->path[n] == '\0')
			return key;
	return NULL;
}

const struct keydoc *keydoc_find(const char *path)
{
	return find_span(path, strlen(path));
}

const struct keydoc *keydoc_parent(const struct keydoc *key)
{
	const char *dot = strrchr(key->path, '.');

	return dot ? find_span(key->path, (size_t)(dot - key->path)) : NULL;
}

static const struct keydoc *own_child(const char *group, const char *name)
{
	size_t n = strlen(group);

	for (const struct keydoc *key = keydoc_entries; key->path; key++)
		if (strncmp(key->path, group, n) == 0 && key->path[n] == '.' &&
			strcmp(key->path + n + 1, name) == 0)
			return key;
	return NULL;
}

const struct keydoc *keydoc_child(const struct keydoc *group, const char *name)
{
	const struct keydoc *key;

	if (strchr(name, '.'))
		return NULL;
	if (!group)
		return keydoc_find(name);
	key = own_child(group->path, name);
	for (const struct borrowing *b = borrowings; !key && b->group; b++)
		if (text_eq(b->group, group->path) && !has_word(b->except, name))
			key = own_child(b->from, name);
	for (const struct keydoc *other = keydoc_entries; !key && other->path; other++)
		if (has_word(other->also_in, group->path) && text_eq(keydoc_name(other), name))
			key = other;
	return key;
}

bool keydoc_is_in(const struct keydoc *group, const struct keydoc *key)
{
	return keydoc_child(group, keydoc_name(key)) == key;
}

bool keydoc_is_owner(const struct keydoc *group)
{
	return group &&
	       has_word(" sites listeners " ROUTES " " ROUTES ".paths backends middleware ",
		       group->path);
}

const struct keydoc *keydoc_outermost(const struct keydoc *key)
{
	const struct keydoc *parent;

	while ((parent = keydoc_parent(key)) != NULL && !keydoc_is_owner(parent))
		key = parent;
	return key;
}

/* Tests whether an example has `name = ` outside its strings and braces. */
static bool sets(const char *example, const char *name)
{
	bool is_quoted = false;
	int depth = 0;

	for (const char *p = example; *p; p++) {
		bool starts_word = p == example || p[-1] == ' ';

		if (!is_quoted && depth == 0 && starts_word && text_starts(p, name) &&
			text_starts(p + strlen(name), " = "))
			return true;
		if (*p == '\\' && p[1])
			p++;
		else if (*p == '"')
			is_quoted = !is_quoted;
		else if (!is_quoted)
			depth += (*p == '{') - (*p == '}');
	}
	return false;
}

static void append(char buf[KEYDOC_EXAMPLE_SIZE], const char *text)
{
	size_t n = strlen(buf), more = strnlen(text, KEYDOC_EXAMPLE_SIZE - 1 - n);

	memcpy(buf + n, text, more);
	buf[n + more] = '\0';
}

static void enclose(const struct keydoc *group, char buf[KEYDOC_EXAMPLE_SIZE])
{
	char whole[KEYDOC_EXAMPLE_SIZE] = "";

	append(whole, keydoc_name(group));
	append(whole, group->is_list ? " = ( { " : " = { ");
	for (const struct keydoc *key = keydoc_entries; key->path; key++) {
		if (!key->is_required || keydoc_parent(key) != group || sets(buf, keydoc_name(key)))
			continue;
		append(whole, key->example);
		append(whole, " ");
	}
	append(whole, buf);
	append(whole, group->is_list ? " } );" : " };");
	memcpy(buf, whole, sizeof(whole));
}

const char *keydoc_example(
	const struct keydoc *key, const struct keydoc *outer, char buf[KEYDOC_EXAMPLE_SIZE])
{
	snprintf(buf, KEYDOC_EXAMPLE_SIZE, "%s", key->example);
	while (key != outer && (key = keydoc_parent(key)) != NULL)
		enclose(key, buf);
	return buf;
}
