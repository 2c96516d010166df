#include "config-build.h"

#include "ctl/conf_files.h"

#include "base/arena.h"
#include "base/textfile.h"
#include "revision/revision.h"

#include <glob.h>

enum { DEPTH_MAX = 10, FILES_MAX = 10000 }; /* as in the daemon */

struct reading {
	const struct conf_visitor *visitor;
	struct arena *arena;
	struct conf_tokens tokens; /* continues through the files, which may begin inside a group */
	struct textbuf joined;
	struct stat open[DEPTH_MAX + 1];
	unsigned depth, n_files;
};

static void read_file(struct reading *r, const char *path);

static const char *beside(struct reading *r, const char *file, struct span name)
{
	int n = name.n > 0 && name.p[0] == '/' ? 0 : (int)(strrchr(file, '/') + 1 - file);

	return arena_printf(r->arena, "%.*s%.*s", n, file, (int)name.n, (const char *)name.p);
}

static void include(struct reading *r, const char *pattern)
{
	struct span rest = r->tokens.rest;
	glob_t found = {0};

	if (glob(pattern, GLOB_NOCHECK, NULL, &found) == 0)
		for (size_t i = 0; i < found.gl_pathc; i++)
			if (!text_ends(found.gl_pathv[i], "~"))
				read_file(r, found.gl_pathv[i]);
	globfree(&found);
	r->tokens.rest = rest;
}

static void read_text(struct reading *r, const char *path, struct span text)
{
	const uint8_t *copied = text.p;
	struct conf_token t, name;

	r->tokens.rest = text;
	while (conf_next_token(&r->tokens, &t)) {
		if (t.kind == CONF_WORD && conf_is_one_of(t.text, " include ") &&
			conf_next_token(&r->tokens, &name) && name.kind == CONF_STRING) {
			textbuf_span(&r->joined, span_of(copied, (size_t)(t.text.p - copied)));
			copied = r->tokens.rest.p;
			include(r, beside(r, path, name.text));
		} else if (t.kind == CONF_STRING) {
			r->visitor->string(r->visitor->arg, &t, beside(r, path, t.text));
		}
	}
	textbuf_span(&r->joined, span_of(copied, (size_t)(span_end(text) - copied)));
	textbuf_char(&r->joined, '\n');
}

static bool is_being_read(const struct reading *r, const struct stat *file)
{
	for (unsigned i = 0; i < r->depth; i++)
		if (r->open[i].st_dev == file->st_dev && r->open[i].st_ino == file->st_ino)
			return true;
	return false;
}

static void read_file(struct reading *r, const char *path)
{
	struct textfile f;

	if (r->depth > DEPTH_MAX || ++r->n_files > FILES_MAX ||
		r->joined.len > REVISION_CONTENT_MAX ||
		!r->visitor->accept(r->visitor->arg, path) ||
		textfile_read(path, REVISION_CONTENT_MAX, TEXTFILE_NORMALIZE, &f) != 0)
		return;
	if (!is_being_read(r, &f.stat)) {
		r->open[r->depth++] = f.stat;
		read_text(r, path, span_str(arena_strdup(r->arena, f.text)));
		r->depth--;
	}
	textfile_release(&f);
}

struct textbuf conf_files_read(const char *path, const struct conf_visitor *visitor)
{
	struct reading r = {.visitor = visitor, .arena = arena_new()};

	if (path[0] == '/')
		read_file(&r, path);
	arena_free(r.arena);
	return r.joined;
}
