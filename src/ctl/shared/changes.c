#include "config-build.h"

#include "ctl/shared/changes.h"

#include "base/textfile.h"
#include "ctl/conf_tokens.h"
#include "ctl/shared/diff.h"
#include "ctl/shared/draft.h"
#include "ctl/shared/mask.h"
#include "ctl/shared/written.h"
#include "revision/sources.h"

#include <stdlib.h>

static void describe_configuration(
	const struct revision_file *old, const struct revision_file *new, struct textbuf *out)
{
	struct textbuf before = {0}, after = {0};

	if (span_eq(old->data, new->data))
		return;
	mask_configuration(old->data, &before);
	mask_configuration(new->data, &after);
	textbuf_fmt(out, "--- %s\n+++ %s\n", old->path, new->path);
	out->failed |= before.failed || after.failed;
	if (!out->failed)
		diff_lines((struct diff_side){old->data, span_of(before.buf, before.len)},
			(struct diff_side){new->data, span_of(after.buf, after.len)}, out);
	textbuf_release(&before);
	textbuf_release(&after);
}

/* Returns the lines between newlines, from malloc(), or NULL. */
static char *framed_lines(struct span data)
{
	char *text = calloc(1, data.n + 3);

	if (text) {
		text[0] = '\n';
		text[1 + textfile_normalize(data, text + 1)] = '\n';
	}
	return text;
}

/* Lists the users of `text` whose line `other` does not have. `if_listed` describes one whose name it
 * has, and may be NULL. A line without a colon may be a password, and is not shown. */
static void list_users(const char *text, const char *other, const char *if_missing,
	const char *if_listed, struct textbuf *out)
{
	size_t size = strlen(other);

	for (const char *p = text, *end; (end = strchr(p + 1, '\n')); p = end) {
		size_t name = strcspn(p + 1, ":\n");
		const char *label;

		if (p[1] == '#' || p[1 + name] != ':' ||
			memmem(other, size, p, (size_t)(end + 1 - p)))
			continue;
		label = memmem(other, size, p, name + 2) ? if_listed : if_missing;
		if (label)
			textbuf_fmt(out, "%s %.*s\n", label, (int)name, p + 1);
	}
}

static void describe_users(struct span old, struct span new, struct textbuf *out)
{
	char *before = framed_lines(old), *after = framed_lines(new);

	if (before && after) {
		list_users(before, after, "- user", NULL, out);
		list_users(after, before, "+ user", "! password of", out);
	} else {
		out->failed = true;
	}
	free(before);
	free(after);
}

/* A file is not collected if the key that names it is mistyped. The nodes then report that key. */
static bool is_still_named(struct span configuration, const char *path)
{
	struct conf_tokens tokens = {.rest = configuration};
	struct conf_token t;

	while (conf_next_token(&tokens, &t))
		if (t.kind == CONF_STRING && span_eq(t.text, span_str(path)) &&
			(strchr(path, '/') || conf_is_one_of(t.key, " users file ")))
			return true;
	return false;
}

void changes_describe(
	const struct revision_content *old, const struct revision_content *new, struct textbuf *out)
{
	const struct revision_file none = {"/dev/null", span_str("")};
	struct revision_file first = old->n_files > 0 ? written_main(old) : none;
	struct revision_file second = written_main(new);

	describe_configuration(&first, &second, out);
	for (size_t i = 1; i < new->n_files; i++) {
		const struct revision_file *f = &new->files[i];
		const struct revision_file *before = revision_find_file(old, f->path);
		const char *path = written_path(new, i);

		if (!path || (before && span_eq(before->data, f->data)))
			continue;
		if (written_is_text(f)) {
			describe_configuration(
				before ? &(struct revision_file){path, before->data} : &none,
				&(struct revision_file){path, f->data}, out);
			continue;
		}
		textbuf_fmt(out, "%s %s\n", before ? "Changed file" : "New file", f->path);
		if (draft_is_users_file(new->files[0].data, f->path))
			describe_users(before ? before->data : none.data, f->data, out);
	}
	for (size_t i = 1; i < old->n_files; i++)
		if (written_path(old, i) && !revision_find_file(new, old->files[i].path) &&
			!is_still_named(new->files[0].data, old->files[i].path))
			textbuf_fmt(out, "Removed file %s\n", written_path(old, i));
}

bool changes_are_none(const struct revision_content *old, const struct revision_content *new)
{
	if (sources_count_others(old) != sources_count_others(new))
		return false;
	for (size_t i = 0; i < sources_count_others(new); i++)
		if (!span_eq(old->files[i].data, new->files[i].data) ||
			(i > 0 && strcmp(old->files[i].path, new->files[i].path) != 0))
			return false;
	return true;
}
