#include "config-build.h"

#include "ctl/shared/stale.h"

#include "ctl/conf_tokens.h"
#include "ctl/shared/draft.h"
#include "ctl/shared/written.h"
#include "textbuf/textbuf.h"

#include <sodium.h>
#include <stdio.h>
#include <sys/stat.h>

enum { PAST_MAX = 10 };

/* The active revision and its ancestors, as far as they can be read. The newest is first. */
struct past {
	uint64_t times_ms[PAST_MAX];
	struct revision_content contents[PAST_MAX];
	bool is_rollback[PAST_MAX];
	size_t n;
	bool is_loaded;
	bool is_partial; /* it has revisions, but not the first one */
};

static void load_past(const struct session *s, struct past *ret)
{
	struct revision_id id = s->next.parent;
	struct session quiet = *s;
	char hex[2 * REVISION_ID_BYTES + 1];

	quiet.is_quiet = true;
	while (!ret->is_loaded && ret->n < PAST_MAX &&
		!sodium_is_zero(id.bytes, sizeof(id.bytes))) {
		struct revision *r = session_fetch(
			&quiet, sodium_bin2hex(hex, sizeof(hex), id.bytes, sizeof(id.bytes)));

		id = (struct revision_id){0};
		if (r && session_trusts(s, r) &&
			!revision_open(r, s->keys, s->n_keys, &ret->contents[ret->n])) {
			ret->is_rollback[ret->n] = r->header.restores != 0;
			ret->times_ms[ret->n++] = r->header.time_ms;
			id = r->header.parent;
			ret->is_partial = !sodium_is_zero(id.bytes, sizeof(id.bytes));
		}
		revision_free(r);
	}
	ret->is_loaded = true;
	sodium_memzero(&quiet, sizeof(quiet));
}

/* Returns the time of the revision that brought this copy. A later revision that left the file alone must
 * not make an edit of it look outdated. */
static uint64_t changed_ms(const struct past *p, const struct revision_file *copy)
{
	uint64_t time_ms = 0;

	for (size_t i = 0; i < p->n; i++) {
		const struct revision_file *f = revision_find_file(&p->contents[i], copy->path);

		if (!f || !span_eq(f->data, copy->data))
			break;
		time_ms = p->times_ms[i];
	}
	return time_ms;
}

static bool has_line(const struct revision_file *f, struct span line)
{
	const uint8_t *p = f ? f->data.p : NULL;

	for (; p && (p = memmem(p, (size_t)(span_end(f->data) - p), line.p, line.n)); p++)
		if ((p == f->data.p || p[-1] == '\n') && strchr("\r\n", p[line.n]))
			return true;
	return false;
}

/* Returns the strings of all `auth.entries` as a file. Each line starts with its place, which consists of the names,
 * hosts and paths of the groups around it, and ends with a tab. A place also gets a line of its own. */
static const struct revision_file *entries_of(struct arena *a, const struct revision_content *c)
{
	struct revision_file *file = arena_alloc(a, sizeof(*file));
	struct conf_tokens tokens = {.rest = c->files[0].data};
	const char *places[CONF_DEPTH_MAX] = {""};
	struct textbuf lines = {0};
	unsigned depth = 0; /* of the latest key */
	struct conf_token t;

	for (bool follows_key = false; conf_next_token(&tokens, &t);
		follows_key = t.kind == CONF_KEY) {
		depth = depth > tokens.depth ? tokens.depth : depth;
		for (; t.kind == CONF_KEY && depth < tokens.depth; depth++)
			places[depth + 1] = places[depth];
		if (t.kind != CONF_STRING)
			continue;
		if (follows_key && conf_is_one_of(t.key, " name host path "))
			places[depth] = arena_printf(a, "%.1024s %.*s", places[depth],
				(int)t.text.n, (const char *)t.text.p);
		if (conf_is_one_of(t.key, " entries ") && conf_is_one_of(t.section, " auth "))
			textbuf_fmt(&lines, "%s\t\n%s\t%.*s\n", places[depth], places[depth],
				(int)t.text.n, (const char *)t.text.p);
	}
	file->data = span_str(arena_printf(a, "%.*s", (int)lines.len, lines.len ? lines.buf : ""));
	textbuf_release(&lines);
	return file;
}

/* Tests whether a revision has removed the line. A rollback does not count, because it only takes back an apply
 * that is often repeated, and neither does a revision without that file or place. If the line predates the whole
 * history, the copy that had it may be gone. */
static bool was_removed(const struct past *p, const struct revision_file *const *copies,
	struct span line, struct span place, bool predates)
{
	bool is_newest = true, would_be_removed = false;

	for (size_t i = 0; i < p->n; i++) {
		bool has_it = has_line(copies[i], line);

		if (!copies[i] || (place.n > 0 && !has_line(copies[i], place)))
			continue;
		if (has_it && (is_newest || would_be_removed))
			return would_be_removed;
		is_newest = false;
		would_be_removed = !has_it && !p->is_rollback[i];
	}
	return would_be_removed && predates;
}

/* `file` is a users file, or the result of entries_of(). */
static bool restores_user(
	struct arena *a, const struct past *p, const struct revision_file *file, bool predates)
{
	const struct revision_file *copies[PAST_MAX];

	for (size_t i = 0; i < p->n; i++)
		copies[i] = file->path ? revision_find_file(&p->contents[i], file->path)
				       : entries_of(a, &p->contents[i]);
	for (const char *at = (const char *)file->data.p; *at; at += strspn(at, "\r\n")) {
		struct span line = span_of(at, strcspn(at, "\r\n"));
		struct span place = span_of(at, file->path ? 0 : strcspn(at, "\t") + 1);

		at += line.n;
		if (memchr(line.p, ':', line.n) && line.p[0] != '#' &&
			was_removed(p, copies, line, place, predates))
			return true;
	}
	return false;
}

/* Uses the time of the last status change, because builds such as Nix give new files a fixed, old date. */
static bool predates_history(const struct past *p, const char *path)
{
	struct stat st;

	return p->is_partial && stat(path, &st) == 0 &&
	       (uint64_t)st.st_ctim.tv_sec * 1000 + (uint64_t)st.st_ctim.tv_nsec / 1000000 <
		       p->times_ms[p->n - 1];
}

struct check {
	struct arena *arena;
	const struct session *session;
	const struct revision_content *active, *draft;
	struct past past;
};

#define RESTORES "brings back a user or a password that a revision has removed"

static enum stale check_file(struct check *c, size_t i, const char *dir)
{
	const struct revision_file *file = &c->draft->files[i];
	const struct revision_file *copy = revision_find_file(c->active, file->path);
	const char *path = written_path(c->draft, i), *full;
	struct past *p = &c->past;
	bool has_users, restores;

	if (!path || (copy && span_eq(copy->data, file->data)))
		return STALE_NONE;
	has_users = draft_is_users_file(c->draft->files[0].data, path);
	load_past(c->session, p);
	full = arena_printf(c->arena, "%s%s", path[0] == '/' || !dir ? "" : dir, path);
	restores = has_users && restores_user(c->arena, p, file, dir && predates_history(p, full));
	if (!restores && (!dir || !copy || draft_is_newer(full, changed_ms(p, copy))))
		return STALE_NONE;
	session_print(span_str(arena_printf(c->arena, "warning: %s %s", full,
			      restores ? RESTORES
				       : "is older than the active revision's copy, and undoes its "
					 "changes")),
		true);
	session_print(
		span_str(copy && dir
				 ? arena_printf(c->arena,
					   "; \"aegisctl export --file %s %s\" prints the active "
					   "copy\nTo keep %s, delete %s and try again.\n",
					   path, c->session->next.name,
					   has_users ? "the current users" : "that copy", full)
				 : "\n"),
		true);
	return restores ? STALE_RESTORES_USER : STALE_UNDOES_CHANGE;
}

static enum stale check_entries(struct check *c)
{
	const struct revision_file *entries = entries_of(c->arena, c->draft);

	if (entries->data.n == 0)
		return STALE_NONE;
	load_past(c->session, &c->past);
	if (!restores_user(c->arena, &c->past, entries, false))
		return STALE_NONE;
	fputs("warning: auth.entries " RESTORES "\n", stderr);
	return STALE_RESTORES_USER;
}

enum stale stale_warn(struct arena *a, const struct session *s,
	const struct revision_content *active, const struct revision_content *draft,
	const char *dir)
{
	struct check c = {.arena = a, .session = s, .active = active, .draft = draft};
	enum stale worst = check_entries(&c);

	for (size_t i = 1; i < draft->n_files; i++) {
		enum stale found = check_file(&c, i, dir);

		worst = found > worst ? found : worst;
	}
	while (c.past.n > 0)
		revision_content_release(&c.past.contents[--c.past.n]);
	return worst;
}
