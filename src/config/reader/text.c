#include "config/reader/text.h"

#include "base/textfile.h"
#include "config/reader/needs.h"
#include "config/reader/scan.h"
#include "paths/paths.h"
#include "revision/revision.h"

#include <errno.h>
#include <glob.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define BLANKS " \t\r"

struct line {
	const char *file;
	unsigned number;
	unsigned offset; /* in the source */
};

struct config_text {
	struct arena *arena;
	const char *file;
	struct config_code code;
	struct textbuf source;
	struct textbuf lines; /* an array of struct line */
	atomic_uint references;
	struct config_text *base; /* a reference to the text that this one continues, or NULL */
	struct revision_content shared; /* no files: the continuation is a local file */
};

/* A file on the include stack. */
struct frame {
	const char *name;
	struct textbuf contents;
	size_t offset;
	unsigned line;
	dev_t device;
	ino_t inode;
	glob_t matches; /* of its latest @include pattern */
	size_t next_match;
};

struct reading {
	struct config_text *text;
	struct config_errors *errors;
	const char *file;  /* the first file to read */
	struct span bytes; /* its contents, if the caller has them */
	struct config_text *base;
	const struct revision_content *shared;
	const char *main_name; /* the first file's name in the text's arena */
	bool expands;
	struct config_scanner scanner;
	struct frame frames[CONFIG_INCLUDES_MAX + 1];
	unsigned depth, n_files;
};

static unsigned count_lines(const struct config_text *t)
{
	return (unsigned)(t->lines.len / sizeof(struct line));
}

static struct config_place here(const struct reading *r)
{
	const struct frame *f = &r->frames[r->depth - 1];

	return (struct config_place){f->name, f->line, count_lines(r->text), r->shared};
}

static void stop(struct reading *r, const char *message)
{
	config_errors_add(r->errors, CONFIG_ERROR, here(r), "%s", message);
	r->scanner.stopped = true;
}

/* --- files --- */

/* Skips a byte order mark, and converts a file whose lines all end in a bare CR. */
static const char *check_encoding(struct frame *f)
{
	char *p = f->contents.buf;
	struct span text = span_of(p, f->contents.len);

	if (!p)
		return NULL;
	if (textfile_is_utf16(text))
		return TEXTFILE_IS_UTF16;
	f->offset = text.n - textfile_skip_bom(text).n;
	if (!strchr(p, '\n'))
		while ((p = strchr(p, '\r')) != NULL)
			*p = '\n';
	return NULL;
}

/* Reads the file f->name. Returns NULL, or the reason for the failure. */
static const char *read_file(struct reading *r, struct frame *f)
{
	struct textfile file;
	int error = textfile_read(f->name, CONFIG_TEXT_MAX, 0, &file);

	config_need(r->errors, NEED_READ, f->name);
	f->contents =
		(struct textbuf){.buf = file.text, .len = file.size, .failed = error == ENOMEM};
	f->device = file.stat.st_dev;
	f->inode = file.stat.st_ino;
	if (error && !f->contents.failed)
		return textfile_error(error, "it is larger than 4 MiB");
	return check_encoding(f);
}

static void pop_frame(struct reading *r)
{
	struct frame *f = &r->frames[--r->depth];

	free(f->contents.buf);
	globfree(&f->matches);
}

/* --- @include --- */

static bool is_being_read(const struct reading *r, dev_t device, ino_t inode)
{
	for (unsigned i = 0; i < r->depth; i++)
		if (r->frames[i].device == device && r->frames[i].inode == inode)
			return true;
	return false;
}

static void refuse_include(struct reading *r, const char *name, const char *why)
{
	const char *hint = paths_sandbox_hint(name);

	config_errors_add(r->errors, CONFIG_ERROR, here(r), "@include: cannot read \"%s\": %s%s%s",
		name, why, hint[0] ? "; " : "", hint);
}

static void include_file(struct reading *r, const char *name)
{
	struct frame f = {.name = name};
	const char *why;

	if (++r->n_files > CONFIG_FILES_MAX) {
		stop(r, "@include: too many files; the limit is 10000");
		return;
	}
	why = r->depth > CONFIG_INCLUDES_MAX ? "includes are nested more than 10 deep"
					     : read_file(r, &f);
	if (!why && is_being_read(r, f.device, f.inode))
		why = "it includes itself";
	if (why) {
		free(f.contents.buf);
		refuse_include(r, name, why);
	} else {
		r->frames[r->depth++] = f;
	}
}

/* A pattern skips directories, editor backups and the files that include it. */
static void include_match(struct reading *r, const char *name)
{
	struct stat st;

	if (name[strlen(name) - 1] == '~')
		return;
	if (stat(name, &st) == 0 && (S_ISDIR(st.st_mode) || is_being_read(r, st.st_dev, st.st_ino)))
		return;
	include_file(r, arena_strdup(r->text->arena, name));
}

/* Expands `name`, whose first `literal` bytes are not part of the pattern. A pattern may match nothing,
 * but its directory must be readable. */
static void expand_pattern(struct reading *r, const char *name, size_t literal)
{
	struct frame *f = &r->frames[r->depth - 1];
	char *pattern = arena_alloc(r->text->arena, strlen(name) + literal + 1), *out = pattern;
	int result;

	for (size_t i = 0; name[i]; i++) {
		if (i < literal && strchr("*?[\\", name[i]))
			*out++ = '\\';
		*out++ = name[i];
	}
	globfree(&f->matches);
	f->matches = (glob_t){0};
	f->next_match = 0;
	config_need(r->errors, NEED_PATTERN, pattern);
	result = glob(pattern, GLOB_ERR, NULL, &f->matches);
	if (result == GLOB_NOSPACE)
		config_errors_out_of_memory(r->errors);
	else if (result == GLOB_ABORTED)
		refuse_include(r, name, "its directory is missing or unreadable");
}

static void include(struct reading *r, const char *file, size_t n)
{
	const char *from = here(r).file, *slash = strrchr(from, '/');
	int directory = slash && file[0] != '/' ? (int)(slash + 1 - from) : 0;
	const char *name = arena_printf(r->text->arena, "%.*s%.*s", directory, from, (int)n, file);

	if (strpbrk(name + directory, "*?[") && access(name, F_OK) < 0)
		expand_pattern(r, name, (size_t)directory);
	else
		include_file(r, name);
}

/* Reads what follows the word @include. */
static void read_directive(struct reading *r, const char *p)
{
	const char *quote = p + strspn(p, BLANKS);
	const char *end = *quote == '"' ? strchr(quote + 1, '"') : NULL;
	const char *rest = end ? end + 1 + strspn(end + 1, BLANKS ";") : NULL;

	if (rest && (!*rest || *rest == '#' || strncmp(rest, "//", 2) == 0))
		include(r, quote + 1, (size_t)(end - quote - 1));
	else
		config_errors_add(r->errors, CONFIG_ERROR, here(r),
			"@include: expected one file in quotes and nothing after it, as in "
			"@include \"FILE\"");
}

/* --- lines --- */

/* aegisctl has put the included files into a shared file. Messages name the place that its author knows. */
static void read_origin(struct reading *r, const char *p)
{
	struct frame *f = &r->frames[0];
	size_t n = strlen(r->shared->files[0].path);
	const char *suffix = strlen(r->main_name) > n ? r->main_name + n : "";
	char *file;
	unsigned long line = strtoul(p, &file, 10);

	if (line == 0 || line > CONFIG_TEXT_MAX || *file++ != ' ')
		return;
	f->line = (unsigned)line - 1;
	f->name = *file ? arena_printf(r->text->arena, "%s%s", file, suffix) : r->main_name;
}

static void scan_line(struct reading *r, const char *line)
{
	static const char word[] = "@include";
	const char *start = line + strspn(line, BLANKS);
	bool directive = !r->scanner.in_comment && strncmp(start, word, strlen(word)) == 0;

	config_scan_line(&r->scanner, here(r), directive ? "" : line);
	if (directive && r->shared)
		stop(r, "@include: the revision lacks the file; apply it with a newer aegisctl");
	else if (r->shared && !r->scanner.in_comment && text_starts(line, REVISION_ORIGIN_MARK))
		read_origin(r, line + strlen(REVISION_ORIGIN_MARK));
	else if (directive && !r->expands)
		stop(r, "@include: generated text cannot include a file");
	else if (directive)
		read_directive(r, start + strlen(word));
}

static void read_line(struct reading *r, struct frame *f)
{
	struct config_text *t = r->text;
	struct line origin = {f->name, ++f->line, (unsigned)t->source.len};
	char *line = f->contents.buf + f->offset;
	size_t left = f->contents.len - f->offset;
	const char *end = memchr(line, '\n', left);
	size_t n = end ? (size_t)(end - line) : left;

	line[n] = '\0';
	f->offset += n + 1;
	textbuf_span(&t->lines, span_of(&origin, sizeof(origin)));
	textbuf_span(&t->source, span_of(line, n));
	textbuf_terminated(&t->source, span_str("\n"));
	if (strlen(line) < n)
		stop(r, "found a NUL byte; expected a UTF-8 text file");
	else if (t->source.len > CONFIG_TEXT_MAX)
		stop(r, "the configuration and its includes are larger than the limit of 4 MiB");
	else
		scan_line(r, line);
}

static void read_next(struct reading *r)
{
	struct frame *f = &r->frames[r->depth - 1];
	const struct config_text *t = r->text;

	if (f->contents.failed || t->lines.failed || t->source.failed || t->code.text.failed) {
		config_errors_out_of_memory(r->errors);
		r->scanner.stopped = true;
	} else if (f->next_match < f->matches.gl_pathc) {
		include_match(r, f->matches.gl_pathv[f->next_match++]);
	} else if (f->offset < f->contents.len) {
		read_line(r, f);
	} else {
		config_scan_end_file(&r->scanner);
		pop_frame(r);
	}
}

static struct span copy_of(struct arena *a, struct span s)
{
	char *copy = arena_alloc(a, s.n + 1);

	return span_of(s.n > 0 ? memcpy(copy, s.p, s.n) : copy, s.n);
}

static void continue_base(struct config_text *t, struct config_text *base)
{
	t->base = config_text_use(base);
	t->file = base->file;
	t->code.n_tokens = base->code.n_tokens;
	t->code.expansions = base->code.expansions;
	textbuf_terminated(&t->code.text, span_of(base->code.text.buf, base->code.text.len));
	textbuf_terminated(&t->source, span_of(base->source.buf, base->source.len));
	textbuf_span(&t->lines, span_of(base->lines.buf, base->lines.len));
}

static void attach(struct config_text *t, const struct revision_content *c)
{
	t->shared.files = arena_array(t->arena, c->n_files, sizeof(*c->files));
	t->shared.n_files = c->n_files;
	for (size_t i = 1; i < c->n_files; i++)
		t->shared.files[i] =
			(struct revision_file){arena_strdup(t->arena, c->files[i].path),
				copy_of(t->arena, c->files[i].data)};
}

static void read_all(void *arg)
{
	struct reading *r = arg;
	struct config_text *t = r->text;
	struct frame *first = &r->frames[r->depth++];
	const char *why = NULL;

	r->main_name = first->name = t->file = arena_strdup(t->arena, r->file);
	if (r->base)
		continue_base(t, r->base);
	if (r->shared) {
		attach(t, r->shared);
		textbuf_terminated(&t->code.text, span_str(CONFIG_SHARED_GROUP "={"));
	}
	t->code.joined.arena = t->arena;
	r->scanner = (struct config_scanner){.code = &t->code,
		.is_shared = r->shared != NULL,
		.errors = r->errors,
		.top_keys.arena = t->arena,
		.expands = r->expands};
	if (r->bytes.p)
		textbuf_terminated(&first->contents, r->bytes);
	else
		why = read_file(r, first);
	if (r->shared && !first->contents.failed)
		why = check_encoding(first);
	if (why) {
		const char *hint = paths_sandbox_hint(here(r).file);

		config_errors_add(r->errors, CONFIG_ERROR, here(r), "cannot be read: %s%s%s", why,
			hint[0] ? "; " : "", hint);
		return;
	}
	while (r->depth > 0 && !r->scanner.stopped)
		read_next(r);
	config_scan_end(&r->scanner);
	if (r->shared)
		textbuf_terminated(&t->code.text, span_str("}"));
	if (r->shared && t->code.text.failed)
		config_errors_out_of_memory(r->errors);
}

static struct config_text *read_text(struct reading r, struct config_errors *errors)
{
	struct config_text *t = calloc(1, sizeof(*t));
	size_t errors_before = errors->n_errors;

	r.text = t;
	r.errors = errors;
	if (t) {
		atomic_init(&t->references, 1);
		t->arena = arena_try_new();
	}
	if (!t || !t->arena || !arena_try(t->arena, read_all, &r))
		config_errors_out_of_memory(errors);
	while (r.depth > 0)
		pop_frame(&r);
	if (errors->n_errors == errors_before)
		return t;
	config_text_free(t);
	return NULL;
}

struct config_text *config_text_read(const char *file, struct config_errors *errors)
{
	return read_text((struct reading){.file = file, .expands = true}, errors);
}

struct config_text *config_text_make(
	const char *file, const char *bytes, struct config_errors *errors)
{
	struct reading r = {.file = file, .bytes = span_str(bytes)};

	return read_text(r, errors);
}

struct config_text *config_text_include(
	struct config_text *base, const char *file, struct config_errors *errors)
{
	return read_text((struct reading){.file = file, .base = base, .expands = true}, errors);
}

struct config_text *config_text_add_shared(struct config_text *base, const char *name,
	const struct revision_content *content, struct config_errors *errors)
{
	struct reading r = {.file = name,
		.bytes = content->files[0].data,
		.base = base,
		.shared = content,
		.expands = true};

	return read_text(r, errors);
}

struct config_text *config_text_local(struct config_text *t)
{
	return t->shared.n_files > 0 ? t->base : t;
}

struct config_text *config_text_main(struct config_text *t)
{
	while (t->base)
		t = t->base;
	return t;
}

bool config_text_is_shared(const struct config_text *t, unsigned order)
{
	return t->shared.n_files > 0 && order > count_lines(t->base);
}

const struct revision_file *config_text_attachment(const struct config_text *t, const char *path)
{
	return revision_find_file(&t->shared, path);
}

struct config_text *config_text_use(struct config_text *t)
{
	atomic_fetch_add_explicit(&t->references, 1, memory_order_relaxed);
	return t;
}

void config_text_free(struct config_text *t)
{
	if (!t || atomic_fetch_sub_explicit(&t->references, 1, memory_order_acq_rel) > 1)
		return;
	config_text_free(t->base);
	arena_free(t->arena);
	free(t->lines.buf);
	free(t->source.buf);
	free(t->code.text.buf);
	free(t);
}

const char *config_text_string(const struct config_text *t)
{
	return t->code.text.buf ? t->code.text.buf : "";
}

size_t config_text_tokens(const struct config_text *t)
{
	return t->code.n_tokens;
}

const char *config_text_source(const struct config_text *t)
{
	return t->base ? config_text_source(t->base) : t->source.buf ? t->source.buf : "";
}

static struct line line_at(const struct config_text *t, unsigned order)
{
	struct line line = {t->file, 1, 0};

	if (order > count_lines(t))
		order = count_lines(t);
	if (order > 0)
		memcpy(&line, t->lines.buf + (order - 1) * sizeof(line), sizeof(line));
	return line;
}

struct config_place config_text_place(const struct config_text *t, unsigned order)
{
	struct line line = line_at(t, order);

	return (struct config_place){
		line.file, line.number, order, config_text_is_shared(t, order)};
}

struct span config_text_line(const struct config_text *t, unsigned order)
{
	size_t start = line_at(t, order).offset;
	size_t end = order < count_lines(t) ? line_at(t, order + 1).offset : t->source.len;

	return span_of(t->source.buf ? t->source.buf + start : "", end - start);
}

bool config_text_is_joined(const struct config_text *t, unsigned order, const char *key)
{
	return config_index_find(&t->code.joined, order, span_str(key)) != CONFIG_INDEX_NONE ||
	       (t->base && config_text_is_joined(t->base, order, key));
}

const struct config_expansion *config_text_expansions(const struct config_text *t)
{
	return t->code.expansions;
}

const char *config_text_variable(const struct config_text *t, unsigned order, const char *value)
{
	for (const struct config_expansion *e = t->code.expansions; e; e = e->next)
		if (e->key_order == order &&
			(e->value[0] ? strstr(value, e->value) != NULL : !value[0]))
			return e->name;
	return NULL;
}
