#include "config-build.h"

#include "ctl/shared/draft.h"

#include "base/escape.h"
#include "base/textfile.h"
#include "ctl/conf_tokens.h"
#include "ctl/shared/joined.h"
#include "ctl/shared/written.h"

#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>
#include <glob.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define TOO_LARGE "it is larger than the limit of 4 MiB"
#define BLANKS " \t\r"
#define UTF8_BOM "\xef\xbb\xbf"

enum { INCLUDES_DEPTH_MAX = 10 };

static int read_into(struct arena *a, const char *path, unsigned flags, struct span *ret)
{
	struct textfile file;
	int error = textfile_read(path, REVISION_CONTENT_MAX, flags, &file);

	if (!error)
		*ret = span_of(
			memcpy(arena_alloc(a, file.size + 1), file.text, file.size), file.size);
	textfile_release(&file);
	return error;
}

bool draft_read(struct arena *a, const char *path, struct span *ret)
{
	int error = read_into(a, path, TEXTFILE_STREAM, ret);

	if (error)
		fprintf(stderr, "aegisctl: cannot read %s: %s\n", path,
			textfile_error(error, TOO_LARGE));
	return error == 0;
}

bool draft_check_file(const struct revision_file *file)
{
	if (!revision_has_private_key(file->data))
		return true;
	fprintf(stderr,
		"aegisctl: %s contains a private key, which cannot be part of a shared "
		"configuration\n",
		file->path);
	return false;
}

/* --- the files that a configuration names --- */

static bool names_users(const struct conf_token *t)
{
	return t->kind == CONF_STRING && conf_is_one_of(t->key, " users ") &&
	       conf_is_one_of(t->section, " auth actions ");
}

static bool names_page(const struct conf_token *t)
{
	return t->kind == CONF_STRING && conf_is_one_of(t->key, " file ") &&
	       conf_is_one_of(t->section, " error_pages ");
}

/* Resolves the escapes of a string. Returns false if it cannot be a path in a revision. */
static bool path_of(struct span s, char ret[REVISION_PATH_MAX + 1])
{
	size_t n = 0;

	for (size_t i = 0; i < s.n && n < REVISION_PATH_MAX; i++) {
		uint8_t c = s.p[i], next = c == '\\' && i + 1 < s.n ? s.p[i + 1] : 0;

		if (next == '\\' || next == '"') {
			c = s.p[++i];
		} else if (tolower(next) == 'x' && i + 3 < s.n) {
			c = (uint8_t)strtoul(
				(char[]){(char)s.p[i + 2], (char)s.p[i + 3], 0}, NULL, 16);
			i += 3;
		}
		ret[n++] = (char)c;
	}
	ret[n] = '\0';
	return ret[0] && n < REVISION_PATH_MAX && !memmem(s.p, s.n, "${", 2);
}

bool draft_is_users_file(struct span configuration, const char *path)
{
	struct conf_tokens tokens = {.rest = configuration};
	char named[REVISION_PATH_MAX + 1];
	struct conf_token t;

	while (conf_next_token(&tokens, &t))
		if (names_users(&t) && path_of(t.text, named) && strcmp(named, path) == 0)
			return true;
	return false;
}

/* --- collecting the files --- */

struct collection {
	struct arena *arena;
	const struct draft_sources *from;
	struct revision_content *content;
	struct conf_tokens tokens; /* continues through the included files */
	struct textbuf joined;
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

static unsigned line_of(const struct text *t)
{
	unsigned line = 1;

	for (const uint8_t *p = t->data.p; p < t->at; p++)
		line += *p == '\n';
	return line;
}

__attribute__((format(printf, 2, 3))) static bool refuse(const struct text *t, const char *fmt, ...)
{
	char message[2 * REVISION_PATH_MAX], shown[4 * REVISION_PATH_MAX];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(message, sizeof(message), fmt, ap);
	va_end(ap);
	escape_copy(shown, sizeof(shown), message);
	fprintf(stderr, "aegisctl: %s:%u: %s\n", t->path, line_of(t), shown);
	return false;
}

/* Returns the length of the directory that a path in this file is relative to. */
static int directory_for(const struct text *t, const char *path)
{
	const char *slash = strrchr(t->path, '/');

	return slash && path[0] != '/' ? (int)(slash + 1 - t->path) : 0;
}

static const char *full_path(const struct collection *c, const char *path)
{
	return arena_printf(c->arena, "%s%s", path[0] == '/' ? "" : c->from->dir, path);
}

static bool is_newer(const char *path, uint64_t time_ms)
{
	struct stat st;

	return stat(path, &st) == 0 &&
	       (uint64_t)st.st_mtim.tv_sec * 1000 + (uint64_t)st.st_mtim.tv_nsec / 1000000 >
		       time_ms;
}

/* Reads a file from this machine or from the base. Returns an errno. */
static int load(const struct collection *c, const char *path, struct span *ret)
{
	const struct draft_sources *from = c->from;
	const struct revision_file *kept = from->base ? written_find(from->base, path) : NULL;
	const char *full = full_path(c, path);
	bool is_edit = kept && from->base_time_ms > 0;
	int error;

	if (text_eq(from->edited.path, path)) {
		*ret = from->edited.data;
		return 0;
	}
	error = is_edit && path[0] != '/' ? ENOENT : read_into(c->arena, full, 0, ret);
	if (!kept || (!error && (!is_edit || is_newer(full, from->base_time_ms))))
		return error;
	if (!is_edit && error != ENOENT)
		return error;
	if (!is_edit)
		fprintf(stderr,
			"aegisctl: %s does not exist here; using the active revision's copy\n",
			full);
	else if (!error && !span_eq(kept->data, *ret))
		fprintf(stderr,
			"aegisctl: %s is older than the active revision's copy, which stays\n",
			full);
	*ret = kept->data;
	return 0;
}

static bool add_file(struct collection *c, const struct text *t, struct revision_file file)
{
	if (revision_find_file(c->content, file.path))
		return true;
	if (c->content->n_files == REVISION_FILES_MAX)
		return refuse(t, "a revision can have at most 2048 files");
	c->content->files[c->content->n_files++] = file;
	return true;
}

static void copy_up_to(struct collection *c, struct text *t, const uint8_t *end)
{
	textbuf_span(&c->joined, span_of(t->copied, (size_t)(end - t->copied)));
	t->copied = end;
}

/* Adds the users file or error page that a string names. */
static bool add_named(struct collection *c, struct text *t, struct span string)
{
	char path[REVISION_PATH_MAX + 1];
	struct revision_file file;
	int error;

	/* The nodes report a path that is not in the revision. */
	if (!path_of(string, path))
		return true;
	file.path = arena_printf(c->arena, "%.*s%s", directory_for(t, path), t->path, path);
	/* Two included files may give one name to different files, so the joined text has the directory too. */
	copy_up_to(c, t, string.p);
	for (int i = 0; i < directory_for(t, path); i++)
		textbuf_fmt(&c->joined, strchr("\"\\$", t->path[i]) ? "\\x%02x" : "%c", t->path[i]);
	if (revision_find_file(c->content, file.path))
		return true;
	error = load(c, file.path, &file.data);
	if (error)
		return refuse(t, "cannot read %s: %s", full_path(c, file.path),
			textfile_error(error, TOO_LARGE));
	return draft_check_file(&file) && add_file(c, t, file);
}

/* --- @include --- */

static bool read_text(struct collection *c, struct text *t);

/* The daemon also accepts a file whose lines all end in a bare CR. */
static struct span with_line_feeds(struct arena *a, struct span text)
{
	uint8_t *copy = arena_alloc(a, text.n + 1);
	bool has_line_feeds = text.n > 0 && memchr(text.p, '\n', text.n);

	for (size_t i = 0; i < text.n; i++)
		copy[i] = text.p[i] == '\r' && !has_line_feeds ? '\n' : text.p[i];
	return span_of(copy, text.n);
}

static bool is_being_read(const struct collection *c, const struct text *t, const char *path)
{
	struct stat file, other;
	bool exists = stat(full_path(c, path), &file) == 0;

	for (; t; t = t->includer)
		if (text_eq(t->path, path) ||
			(exists && stat(full_path(c, t->path), &other) == 0 &&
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
	if (read_into(c->arena, full_path(c, path), 0, &tokens.rest) != 0)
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
	else if ((error = load(c, path, &t.data)))
		why = textfile_error(error, TOO_LARGE);
	if (why)
		return refuse(from, "@include: cannot read \"%s\": %s", full_path(c, path), why);
	if (c->from->filter && c->tokens.depth == 0)
		t.data = c->from->filter(c->from->arg, t.data);
	joined_mark(&c->joined, path, 1);
	return add_file(c, from,
		       (struct revision_file){
			       arena_printf(c->arena, WRITTEN_PREFIX "%s", path), t.data}) &&
	       read_text(c, &t);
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
	qsort(m->paths, m->n, sizeof(*m->paths), compare_paths);
}

/* Includes the matches on this machine. If there are none, the files are lost or on another machine, and
 * those of the base stay. Otherwise an apply of an exported file would remove their sites. */
static bool include_pattern(
	struct collection *c, const struct text *t, const char *name, size_t literal)
{
	const char *full = full_path(c, name), *pattern = quoted_pattern(c->arena, name, literal);
	struct matches *m = arena_alloc(c->arena, sizeof(*m));
	size_t skipped = strlen(full) - strlen(name);
	bool is_edit = c->from->base_time_ms > 0;
	glob_t found = {0};
	int result = 0;

	if (is_edit)
		match_in_base(c, t, pattern, m);
	if (m->n == 0)
		result = glob(quoted_pattern(c->arena, full, skipped + literal),
			GLOB_ERR | GLOB_MARK, NULL, &found);
	for (size_t i = 0; result == 0 && i < found.gl_pathc; i++)
		add_match(c, t, found.gl_pathv[i] + skipped, m);
	globfree(&found);
	if (m->n == 0)
		match_in_base(c, t, pattern, m);
	/* The directory of a pattern that matched nothing may be lost with the rest. */
	if (m->n == 0 && result != 0 && result != GLOB_NOMATCH &&
		!(c->from->base && c->from->base->n_files > 0 &&
			span_eq(written_main(c->from->base).data, c->content->files[0].data) &&
			errno != EACCES))
		return refuse(t,
			"@include: cannot read \"%s\": its directory is missing or unreadable",
			full);
	for (size_t i = 0; i < m->n; i++)
		if (!include_file(c, t, m->paths[i]))
			return false;
	return true;
}

/* Returns the start of the line if the token is the word of an @include directive, and else NULL. */
static const uint8_t *directive_at(const struct text *t, const struct conf_token *token)
{
	const uint8_t *p = token->text.p;

	if (token->kind != CONF_WORD || !span_eq(token->text, span_str("include")) ||
		p == t->data.p || *--p != '@')
		return NULL;
	while (p > t->data.p && strchr(BLANKS, p[-1]))
		p--;
	return p == t->data.p || p[-1] == '\n' ? p : NULL;
}

/* Replaces the directive on the line that starts at `line` with its files. */
static bool include(struct collection *c, struct text *t, const uint8_t *line)
{
	const char *p = (const char *)c->tokens.rest.p, *quote = p + strspn(p, BLANKS);
	const char *end = *quote == '"' ? quote + 1 + strcspn(quote + 1, "\"\n") : "";
	const char *rest = *end == '"' ? end + 1 + strspn(end + 1, BLANKS ";") : NULL, *name;
	int directory;
	bool ok;

	if (!rest || end == quote + 1 || !(strchr("\n#", *rest) || text_starts(rest, "//")))
		return refuse(t,
			"@include: expected one file in quotes and nothing after it, as in "
			"@include \"FILE\"");
	directory = directory_for(t, quote + 1);
	name = arena_printf(
		c->arena, "%.*s%.*s", directory, t->path, (int)(end - quote - 1), quote + 1);
	copy_up_to(c, t, line);
	c->has_includes = true;
	ok = strpbrk(name + directory, "*?[") && access(full_path(c, name), F_OK) < 0
		     ? include_pattern(c, t, name, (size_t)directory)
		     : include_file(c, t, name);
	joined_mark(&c->joined, t->includer ? t->path : "", line_of(t));
	t->copied = (const uint8_t *)rest + strcspn(rest, "\n");
	c->tokens.rest = span_of(t->copied, (size_t)(span_end(t->data) - t->copied));
	return ok;
}

static bool is_open_comment(const struct text *t, const struct conf_token *token)
{
	return token->kind == CONF_COMMENT && span_end(token->text) == span_end(t->data) &&
	       token->text.p[-1] == '*';
}

/* Adds a configuration file to the joined text, and collects the files that it names. */
static bool read_text(struct collection *c, struct text *t)
{
	bool ok = draft_check_file(&(struct revision_file){t->path, t->data});
	struct conf_token token;

	t->data = with_line_feeds(c->arena, t->data);
	if (memchr(t->data.p, '\0', t->data.n)) {
		fprintf(stderr, "aegisctl: %s has a NUL byte; save it as UTF-8 text\n", t->path);
		return false;
	}
	if (text_starts((const char *)t->data.p, UTF8_BOM))
		t->data = span_of(t->data.p + strlen(UTF8_BOM), t->data.n - strlen(UTF8_BOM));
	t->copied = t->data.p;
	c->tokens.rest = t->data;
	while (ok && conf_next_token(&c->tokens, &token)) {
		const uint8_t *directive = directive_at(t, &token);

		t->at = token.text.p;
		c->has_settings |= token.kind != CONF_COMMENT && !directive;
		if (directive)
			ok = include(c, t, directive);
		else if (names_users(&token) || names_page(&token))
			ok = add_named(c, t, token.text);
		else if (t->includer && is_open_comment(t, &token))
			ok = refuse(t, "the comment is never closed; expected \"*/\"");
	}
	copy_up_to(c, t, span_end(t->data));
	return ok;
}

/* Keeps the main file as it was written, and puts the joined text in its place. */
static bool use_joined_text(struct collection *c, const struct text *main_text)
{
	struct revision_file *first = c->content->files;
	struct textbuf text = {0};
	bool ok = add_file(c, main_text, (struct revision_file){WRITTEN_PREFIX, first->data});

	textbuf_terminated(&c->joined, span_str(""));
	if (!c->joined.failed)
		joined_finish(span_of(c->joined.buf, c->joined.len), &text);
	if (c->joined.failed || text.failed)
		ok = refuse(main_text, "out of memory");
	else
		first->data = span_str(arena_strdup(c->arena, text.buf));
	textbuf_release(&text);
	return ok;
}

bool draft_collect(struct arena *a, struct revision_file configuration,
	const struct draft_sources *sources, struct revision_content *ret)
{
	const char *slash = strrchr(configuration.path, '/');
	struct collection c = {.arena = a, .from = sources, .content = ret};
	struct text t = {
		.path = slash ? slash + 1 : configuration.path, .data = configuration.data};
	bool ok;

	*ret = (struct revision_content){
		.files = arena_array(a, REVISION_FILES_MAX, sizeof(*ret->files)), .n_files = 1};
	ret->files[0] = (struct revision_file){t.path, with_line_feeds(a, t.data)};
	textbuf_str(&c.joined, "# aegisctl has joined this text from several files.\n");
	joined_mark(&c.joined, "", 1);
	ok = read_text(&c, &t) && (!c.has_includes || use_joined_text(&c, &t));
	if (ok && !c.has_settings)
		fprintf(stderr, "aegisctl: %s has no settings\n", t.path);
	textbuf_release(&c.joined);
	return ok && c.has_settings;
}

/* --- its header --- */

static void write_author(char ret[REVISION_AUTHOR_SIZE])
{
	const struct passwd *account = getpwuid(geteuid());
	const char *user = geteuid() == 0 ? getenv("SUDO_USER") : NULL;
	char host[256] = "";

	gethostname(host, sizeof(host) - 1);
	if (!user || !user[0])
		user = account ? account->pw_name : "unknown";
	snprintf(ret, REVISION_AUTHOR_SIZE, "%.23s@%.40s", user, host);
	for (char *p = ret; *p; p++)
		if (*p <= ' ' || *p > '~')
			*p = '?';
}

void draft_stamp(struct revision_header *header)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	header->time_ms = (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
	write_author(header->author);
}

/* --- who may read it --- */

enum draft_audience draft_audience(struct span configuration)
{
	enum draft_audience audience = DRAFT_FOR_ANY_NODE;
	struct conf_tokens tokens = {.rest = configuration};
	struct conf_token t;

	while (conf_next_token(&tokens, &t)) {
		bool is_key = t.kind == CONF_KEY;
		bool in_listener = conf_is_one_of(t.section, " listeners ");

		if (is_key &&
			conf_is_one_of(t.key, in_listener ? " tls auth " : " sites acme auth "))
			return DRAFT_FOR_TERMINATING_NODES;
		if ((is_key && conf_is_one_of(t.key, " sni default_backend members ")) ||
			(t.kind == CONF_STRING && in_listener && conf_is_one_of(t.key, " mode ") &&
				conf_is_one_of(t.text, " passthrough tcp ")))
			audience = DRAFT_FOR_BALANCERS;
	}
	return audience;
}
