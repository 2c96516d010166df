#include "config-build.h"

#include "ctl/shared/draft.h"

#include "base/escape.h"
#include "base/textfile.h"
#include "ctl/shared/collection.h"
#include "ctl/shared/joined.h"
#include "ctl/shared/written.h"
#include "revision/sources.h"

#include <ctype.h>
#include <errno.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

int collection_read(struct arena *a, const char *path, unsigned flags, struct span *ret)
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
	int error = collection_read(a, path, TEXTFILE_STREAM, ret);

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

bool draft_names_users(const struct conf_token *t)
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
		if (draft_names_users(&t) && path_of(t.text, named) && strcmp(named, path) == 0)
			return true;
	return false;
}

bool draft_is_own_file(struct span configuration)
{
	struct conf_tokens tokens = {.rest = configuration};
	bool has_shared = false;
	struct conf_token t;

	while (conf_next_token(&tokens, &t)) {
		if (t.kind != CONF_KEY)
			continue;
		if (tokens.depth == 0)
			has_shared |= conf_is_one_of(t.key, " shared ");
		else if (conf_is_one_of(tokens.levels[0].key, " sites listeners routes discovery "))
			return false;
	}
	return has_shared;
}

/* --- collecting the files --- */

unsigned collection_line(const struct text *t)
{
	unsigned line = 1;

	for (const uint8_t *p = t->data.p; p < t->at; p++)
		line += *p == '\n';
	return line;
}

bool collection_refuse(const struct text *t, const char *fmt, ...)
{
	char message[2 * REVISION_PATH_MAX], shown[4 * REVISION_PATH_MAX];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(message, sizeof(message), fmt, ap);
	va_end(ap);
	escape_copy(shown, sizeof(shown), message);
	fprintf(stderr, "aegisctl: %s:%u: %s\n", t->path, collection_line(t), shown);
	return false;
}

int collection_directory(const struct text *t, const char *path)
{
	const char *slash = strrchr(t->path, '/');

	return slash && path[0] != '/' ? (int)(slash + 1 - t->path) : 0;
}

const char *collection_full_path(const struct collection *c, const char *path)
{
	return arena_printf(c->arena, "%s%s", path[0] == '/' ? "" : c->from->dir, path);
}

bool draft_is_newer(const char *path, uint64_t time_ms)
{
	struct stat st;

	return stat(path, &st) == 0 && S_ISREG(st.st_mode) &&
	       (uint64_t)st.st_mtim.tv_sec * 1000 + (uint64_t)st.st_mtim.tv_nsec / 1000000 >
		       time_ms;
}

int collection_load(const struct collection *c, const char *path, struct span *ret)
{
	const struct draft_sources *from = c->from;
	const struct revision_file *kept = from->base ? written_find(from->base, path) : NULL;
	const char *full = collection_full_path(c, path);
	bool is_edit = kept && from->base_time_ms > 0;
	int error;

	if (text_eq(from->edited.path, path)) {
		*ret = from->edited.data;
		return 0;
	}
	if (kept && from->since_ms > 0 && !draft_is_newer(full, from->since_ms)) {
		*ret = kept->data;
		return 0;
	}
	error = is_edit && path[0] != '/' ? ENOENT : collection_read(c->arena, full, 0, ret);
	if (!kept || (!error && (!is_edit || draft_is_newer(full, from->base_time_ms))))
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

bool collection_add(struct collection *c, const struct text *t, struct revision_file file)
{
	if (revision_find_file(c->content, file.path))
		return true;
	if (c->content->n_files == REVISION_FILES_MAX)
		return collection_refuse(t, "a revision can have at most 2048 files");
	c->content->files[c->content->n_files++] = file;
	return true;
}

void collection_copy_up_to(struct collection *c, struct text *t, const uint8_t *end)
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
	file.path = arena_printf(c->arena, "%.*s%s", collection_directory(t, path), t->path, path);
	/* Two included files may give one name to different files, so the joined text has the directory too. */
	collection_copy_up_to(c, t, string.p);
	for (int i = 0; i < collection_directory(t, path); i++)
		textbuf_fmt(&c->joined, strchr("\"\\$", t->path[i]) ? "\\x%02x" : "%c", t->path[i]);
	if (revision_find_file(c->content, file.path))
		return true;
	error = collection_load(c, file.path, &file.data);
	if (error)
		return collection_refuse(t, "cannot read %s: %s",
			collection_full_path(c, file.path), textfile_error(error, TOO_LARGE));
	return draft_check_file(&file) && collection_add(c, t, file);
}

/* The daemon also accepts a file whose lines all end in a bare CR. */
static struct span with_line_feeds(struct arena *a, struct span text)
{
	uint8_t *copy = arena_alloc(a, text.n + 1);
	bool has_line_feeds = text.n > 0 && memchr(text.p, '\n', text.n);

	for (size_t i = 0; i < text.n; i++)
		copy[i] = text.p[i] == '\r' && !has_line_feeds ? '\n' : text.p[i];
	return span_of(copy, text.n);
}

static bool is_open_comment(const struct text *t, const struct conf_token *token)
{
	return token->kind == CONF_COMMENT && span_end(token->text) == span_end(t->data) &&
	       token->text.p[-1] == '*';
}

bool collection_read_text(struct collection *c, struct text *t)
{
	bool ok = draft_check_file(&(struct revision_file){t->path, t->data});
	struct conf_token token;

	if (textfile_is_utf16(t->data)) {
		fprintf(stderr, "aegisctl: %s: " TEXTFILE_IS_UTF16 "\n", t->path);
		return false;
	}
	t->data = with_line_feeds(c->arena, textfile_skip_bom(t->data));
	if (memchr(t->data.p, '\0', t->data.n)) {
		fprintf(stderr, "aegisctl: %s has a NUL byte; save it as UTF-8 text\n", t->path);
		return false;
	}
	t->copied = t->data.p;
	c->tokens.rest = t->data;
	while (ok && conf_next_token(&c->tokens, &token)) {
		const uint8_t *directive = includes_find_directive(t, &token);

		t->at = token.text.p;
		c->has_settings |= token.kind != CONF_COMMENT && !directive;
		if (directive)
			ok = includes_expand(c, t, directive);
		else if (draft_names_users(&token) || names_page(&token))
			ok = add_named(c, t, token.text);
		else if (t->includer && is_open_comment(t, &token))
			ok = collection_refuse(t, "the comment is never closed; expected \"*/\"");
	}
	collection_copy_up_to(c, t, span_end(t->data));
	return ok;
}

/* Keeps the main file as it was written, and puts the joined text in its place. */
static bool use_joined_text(struct collection *c, const struct text *main_text)
{
	struct revision_file *first = c->content->files;
	struct textbuf text = {0};
	bool ok = collection_add(
		c, main_text, (struct revision_file){REVISION_WRITTEN_PREFIX, first->data});

	textbuf_terminated(&c->joined, span_str(""));
	if (!c->joined.failed)
		joined_finish(span_of(c->joined.buf, c->joined.len), &text);
	if (c->joined.failed || text.failed)
		ok = collection_refuse(main_text, "out of memory");
	else
		first->data = span_str(arena_strdup(c->arena, text.buf));
	textbuf_release(&text);
	return ok;
}

bool draft_collect(struct arena *a, struct revision_file configuration,
	const struct draft_sources *sources, struct revision_content *ret)
{
	const char *slash = strrchr(configuration.path, '/');
	struct collection c = {.arena = a, .from = sources, .content = ret, .sources = ""};
	struct text t = {
		.path = slash ? slash + 1 : configuration.path, .data = configuration.data};
	bool ok;

	*ret = (struct revision_content){
		.files = arena_array(a, REVISION_FILES_MAX, sizeof(*ret->files)), .n_files = 1};
	ret->files[0] = (struct revision_file){t.path, with_line_feeds(a, t.data)};
	textbuf_str(&c.joined, "# aegisctl has joined this text from several files.\n");
	joined_mark(&c.joined, "", 1);
	collection_note_source(&c, SOURCES_MAIN, sources->is_main_unsaved ? "" : t.path, 0);
	ok = collection_read_text(&c, &t) && (!c.has_includes || use_joined_text(&c, &t));
	if (ok && sources->base_time_ms == 0 && ret->n_files < REVISION_FILES_MAX)
		ret->files[ret->n_files++] =
			(struct revision_file){SOURCES_FILE, span_str(c.sources)};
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
