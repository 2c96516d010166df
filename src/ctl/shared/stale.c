#include "config-build.h"

#include "ctl/shared/stale.h"

#include "ctl/shared/draft.h"
#include "ctl/shared/written.h"

#include <sodium.h>
#include <sys/stat.h>

enum { PAST_MAX = 10 };

/* The active revision and its ancestors, as far as they can be read. The newest is first. */
struct past {
	uint64_t times_ms[PAST_MAX];
	struct revision_content contents[PAST_MAX];
	size_t n;
};

static void load_past(const struct session *s, struct past *ret)
{
	struct revision_id id = s->next.parent;
	struct session quiet = *s;
	char hex[2 * REVISION_ID_BYTES + 1];

	quiet.is_quiet = true;
	while (ret->n < PAST_MAX && !sodium_is_zero(id.bytes, sizeof(id.bytes))) {
		struct revision *r = session_fetch(
			&quiet, sodium_bin2hex(hex, sizeof(hex), id.bytes, sizeof(id.bytes)));

		id = (struct revision_id){0};
		if (r && session_trusts(s, r) &&
			!revision_open(r, s->keys, s->n_keys, &ret->contents[ret->n])) {
			ret->times_ms[ret->n++] = r->header.time_ms;
			id = r->header.parent;
		}
		revision_free(r);
	}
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

/* An outdated users file gets a new time when a user is added to it, so its lines are compared too. */
static bool restores_user(
	const struct past *p, const struct revision_file *copy, const struct revision_file *file)
{
	for (const char *at = (const char *)file->data.p; *at; at += strspn(at, "\r\n")) {
		struct span line = span_of(at, strcspn(at, "\r\n"));

		at += line.n;
		if (line.n == 0 || line.p[0] == '#' || has_line(copy, line))
			continue;
		for (size_t i = 1; i < p->n; i++)
			if (has_line(revision_find_file(&p->contents[i], file->path), line))
				return true;
	}
	return false;
}

bool stale_warn(struct arena *a, const struct session *s, const struct revision_content *active,
	const struct revision_content *draft, const char *dir)
{
	struct past past = {0};
	bool is_any = false;

	for (size_t i = 1; i < draft->n_files; i++) {
		const struct revision_file *file = &draft->files[i];
		const struct revision_file *copy = revision_find_file(active, file->path);
		const char *path = written_path(draft, i), *full, *why;

		if (!path || !copy || span_eq(copy->data, file->data))
			continue;
		if (past.n == 0)
			load_past(s, &past);
		full = arena_printf(a, "%s%s", path[0] == '/' ? "" : dir, path);
		if (!draft_is_newer(full, changed_ms(&past, copy)))
			why = "is older than the active revision's copy, and undoes its changes";
		else if (draft_is_users_file(draft->files[0].data, path) &&
			 restores_user(&past, copy, file))
			why = "brings back a user or a password that a revision has removed";
		else
			continue;
		session_print(span_str(arena_printf(a,
				      "warning: %s %s; \"aegisctl export --file %s %s\" prints the "
				      "active copy\n",
				      full, why, path, s->next.name)),
			true);
		is_any = true;
	}
	while (past.n > 0)
		revision_content_release(&past.contents[--past.n]);
	return is_any;
}
