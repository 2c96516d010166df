/* The state of draft_collect(), which draft.c and includes.c share. A path is absolute, or relative to the main
 * file's directory. A function that returns false has printed the error. */
#ifndef CTL_SHARED_COLLECTION_H
#define CTL_SHARED_COLLECTION_H

#include "ctl/conf_tokens.h"
#include "ctl/shared/draft.h"
#include "revision/sources.h"
#include "textbuf/textbuf.h"

#define TOO_LARGE "it is larger than the limit of 4 MiB"

struct collection {
	struct arena *arena;
	const struct draft_sources *from;
	struct revision_content *content;
	struct conf_tokens tokens; /* continues through the included files */
	struct textbuf joined;
	const char *sources; /* the lines of the record of sources */
	bool has_includes, has_settings;
};

/* A configuration file that is being read. */
struct text {
	const struct text *includer; /* NULL for the main file */
	unsigned depth;
	const char *path; /* relative to the main file's directory, or absolute */
	struct span data;
	const uint8_t *copied; /* the end of what the joined text has */
	const uint8_t *at;     /* the token that is being handled */
};

/* draft.c */

/* Returns the line of t->at, and prints an error for it. */
unsigned collection_line(const struct text *t);
bool collection_refuse(const struct text *t, const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));

/* Returns the length of the directory in t->path that a path in that file is relative to. */
int collection_directory(const struct text *t, const char *path);

/* Returns the path by which this process opens a file. */
const char *collection_full_path(const struct collection *c, const char *path);

/* Reads a file by its full path. Returns an errno. */
int collection_read(struct arena *a, const char *path, unsigned flags, struct span *ret);

/* Reads a file from this machine or from the base. Returns an errno. */
int collection_load(const struct collection *c, const char *path, struct span *ret);

/* Adds a file that `t` names, unless the draft has it. */
bool collection_add(struct collection *c, const struct text *t, struct revision_file file);

/* Appends a further part of `t` to the joined text. */
void collection_copy_up_to(struct collection *c, struct text *t, const uint8_t *end);

/* Adds a configuration file to the joined text, and collects the files that it names. */
bool collection_read_text(struct collection *c, struct text *t);

/* includes.c */

/* Adds a line to the record of sources. In a pattern, the first `literal` bytes of `name` are not special. */
void collection_note_source(
	struct collection *c, enum sources_line_kind kind, const char *name, size_t literal);

/* Returns the start of the line if the token is the word of an @include directive, and else NULL. */
const uint8_t *includes_find_directive(const struct text *t, const struct conf_token *token);

/* Replaces the directive on the line that starts at `line` with its files. */
bool includes_expand(struct collection *c, struct text *t, const uint8_t *line);

#endif
