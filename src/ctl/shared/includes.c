/* Expands @include in a draft by the rules of config/reader/text.h. */
#include "config-build.h"

#include "base/textfile.h"
#include "ctl/shared/collection.h"
#include "ctl/shared/joined.h"
#include "ctl/shared/written.h"

#include <errno.h>
#include <fnmatch.h>
#include <glob.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#define BLANKS " \t\r"

enum { INCLUDES_DEPTH_MAX = 10 };

static bool is_being_read(const struct collection *c, const struct text *t, const char *path)
{
	struct stat file, other;
	bool exists = stat(collection_full_path(c, path), &file) == 0;

	for (; t; t = t->includer)
		if (text_eq(t->path, path) ||
			(exists && stat(collection_full_path(c, t->path), &other) == 0 &&
				file.st_dev == other.st_dev && file.st_ino == other.st_ino))
			return true;
	return false;
}

/* Recognizes the file that `cluster init` and `join` write. It differs between the nodes, and each node
 * loads its own. */
static bool is_cluster_conf(const struct collection *c, const char *path)
{
	const char *slash = strrchr(path, '/');
	struct conf_tokens tokens = {0};
	bool has_cluster = false;
	struct conf_token t;

	if (!text_eq(slash ? slash + 1 : path, "cluster.conf") ||
		(c->from->base && written_find(c->from->base, path)))
		return false;
	if (collection_read(c->arena, collection_full_path(c, path), 0, &tokens.rest) != 0)
		return true;
	while (conf_next_token(&tokens, &t)) {
		if (t.kind != CONF_KEY || tokens.depth > 0)
			continue;
		if (!conf_is_one_of(t.key, " cluster node user group state_dir workers shared "))
			return false;
		has_cluster |= conf_is_one_of(t.key, " cluster ");
	}
	return has_cluster;
}

static bool include_file(struct collection *c, const struct text *from, const char *path)
{
	struct text t = {.includer = from, .depth = from->depth + 1, .path = path};
	const char *why = NULL;
	int error;

	if (is_cluster_conf(c, path))
		return true;
	if (strchr(path, '\n'))
		why = "its name has a line break";
	else if (t.depth > INCLUDES_DEPTH_MAX)
		why = "includes are nested more than 10 deep";
	else if (is_being_read(c, from, path))
		why = "it includes itself";
	else if (c->joined.len > REVISION_CONTENT_MAX)
		why = "the files together are larger than the limit of 4 MiB";
	else if ((error = collection_load(c, path, &t.data)))
		why = textfile_error(error, TOO_LARGE);
	if (why)
		return collection_refuse(from, "@include: cannot read \"%s\": %s",
			collection_full_path(c, path), why);
	if (c->from->filter && c->tokens.depth == 0)
		t.data = c->from->filter(c->from->arg, t.data);
	joined_mark(&c->joined, path, 1);
	return collection_add(c, from,
		       (struct revision_file){
			       arena_printf(c->arena, REVISION_WRITTEN_PREFIX "%s", path),
			       t.data}) &&
	       collection_read_text(c, &t);
}

/* Escapes the first `literal` bytes of a pattern. */
static const char *quoted_pattern(struct arena *a, const char *name, size_t literal)
{
	char *pattern = arena_alloc(a, strlen(name) + literal + 1), *out = pattern;

	for (size_t i = 0; name[i]; i++) {
		if (i < literal && strchr("*?[\\", name[i]))
			*out++ = '\\';
		*out++ = name[i];
	}
	return pattern;
}

void collection_note_source(
	struct collection *c, enum sources_line_kind kind, const char *name, size_t literal)
{
	const char *path = collection_full_path(c, name);
	char cwd[PATH_MAX];

	if (path[0] != '/' && !getcwd(cwd, sizeof(cwd)))
		return;
	if (path[0] != '/')
		path = arena_printf(c->arena, "%s/%s", cwd[1] ? cwd : "", path);
	if (kind == SOURCES_PATTERN)
		path = quoted_pattern(c->arena, path, strlen(path) - strlen(name) + literal);
	if (!strchr(path, '\n'))
		c->sources = arena_printf(c->arena, "%s%c %s\n", c->sources, kind, path);
}

struct matches {
	const char *paths[REVISION_FILES_MAX];
	size_t n;
};

/* A pattern skips directories, editor backups and the files that include it. */
static void add_match(
	const struct collection *c, const struct text *t, const char *path, struct matches *m)
{
	if (m->n < REVISION_FILES_MAX && !strchr("~/", path[strlen(path) - 1]) &&
		!is_being_read(c, t, path))
		m->paths[m->n++] = arena_strdup(c->arena, path);
}

static int compare_paths(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void match_in_base(
	const struct collection *c, const struct text *t, const char *pattern, struct matches *m)
{
	const struct revision_content *base = c->from->base;

	for (size_t i = 1; base && i < base->n_files; i++)
		if (written_is_text(&base->files[i]) && written_path(base, i) &&
			fnmatch(pattern, written_path(base, i), FNM_PATHNAME | FNM_PERIOD) == 0)
			add_match(c, t, written_path(base, i), m);
}

static bool is_new_file(const struct collection *c, const char *path)
{
	return !written_find(c->from->base, path) &&
	       draft_is_newer(collection_full_path(c, path), c->from->since_ms);
}

static bool base_has_pattern(const struct revision_content *base, const char *pattern)
{
	for (const struct revision_file *f = base->files; f < base->files + base->n_files; f++)
		if (written_is_text(f) && memmem(f->data.p, f->data.n, pattern, strlen(pattern)))
			return true;
	return false;
}

/* Includes the matches on this machine. If there are none, the files are lost or on another machine, and
 * those of the base stay. Otherwise an apply of an exported file would remove their sites. */
static bool include_pattern(
	struct collection *c, const struct text *t, const char *name, size_t literal)
{
	const char *full = collection_full_path(c, name),
		   *pattern = quoted_pattern(c->arena, name, literal);
	struct matches *m = arena_alloc(c->arena, sizeof(*m));
	size_t skipped = strlen(full) - strlen(name);
	bool is_edit = c->from->base_time_ms > 0;
	bool only_adds = c->from->since_ms > 0 && base_has_pattern(c->from->base, name + literal);
	glob_t found = {0};
	int result = 0;

	collection_note_source(c, SOURCES_PATTERN, name, literal);
	if (is_edit)
		match_in_base(c, t, pattern, m);
	if (m->n == 0)
		result = glob(quoted_pattern(c->arena, full, skipped + literal),
			GLOB_ERR | GLOB_MARK, NULL, &found);
	for (size_t i = 0; result == 0 && i < found.gl_pathc; i++)
		if (!only_adds || is_new_file(c, found.gl_pathv[i] + skipped))
			add_match(c, t, found.gl_pathv[i] + skipped, m);
	globfree(&found);
	if (m->n == 0 || only_adds)
		match_in_base(c, t, pattern, m);
	qsort(m->paths, m->n, sizeof(*m->paths), compare_paths);
	/* The directory of a pattern that matched nothing may be lost with the rest. */
	if (m->n == 0 && result != 0 && result != GLOB_NOMATCH &&
		!(c->from->base && base_has_pattern(c->from->base, name + literal) &&
			errno != EACCES))
		return collection_refuse(t,
			"@include: cannot read \"%s\": its directory is missing or unreadable",
			full);
	for (size_t i = 0; i < m->n; i++)
		if (!include_file(c, t, m->paths[i]))
			return false;
	return true;
}

const uint8_t *includes_find_directive(const struct text *t, const struct conf_token *token)
{
	const uint8_t *p = token->text.p;

	if (token->kind != CONF_WORD || !span_eq(token->text, span_str("include")) ||
		p == t->data.p || *--p != '@')
		return NULL;
	while (p > t->data.p && strchr(BLANKS, p[-1]))
		p--;
	return p == t->data.p || p[-1] == '\n' ? p : NULL;
}

bool includes_expand(struct collection *c, struct text *t, const uint8_t *line)
{
	const char *p = (const char *)c->tokens.rest.p, *quote = p + strspn(p, BLANKS);
	const char *end = *quote == '"' ? quote + 1 + strcspn(quote + 1, "\"\n") : "";
	const char *rest = *end == '"' ? end + 1 + strspn(end + 1, BLANKS ";") : NULL, *name;
	int directory;
	bool ok;

	if (!rest || end == quote + 1 || !(strchr("\n#", *rest) || text_starts(rest, "//")))
		return collection_refuse(t,
			"@include: expected one file in quotes and nothing after it, as in "
			"@include \"FILE\"");
	directory = collection_directory(t, quote + 1);
	name = arena_printf(
		c->arena, "%.*s%.*s", directory, t->path, (int)(end - quote - 1), quote + 1);
	collection_copy_up_to(c, t, line);
	c->has_includes = true;
	ok = strpbrk(name + directory, "*?[") && access(collection_full_path(c, name), F_OK) < 0
		     ? include_pattern(c, t, name, (size_t)directory)
		     : include_file(c, t, name);
	joined_mark(&c->joined, t->includer ? t->path : "", collection_line(t));
	t->copied = (const uint8_t *)rest + strcspn(rest, "\n");
	c->tokens.rest = span_of(t->copied, (size_t)(span_end(t->data) - t->copied));
	return ok;
}
