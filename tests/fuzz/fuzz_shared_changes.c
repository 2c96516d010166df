/* ctl/conf_tokens and ctl/shared: masking keeps the lines of any text, and the diff of two texts turns
 * the first into the second. A NUL separates the texts. */
#include "config-build.h"

#include "base/bug.h"
#include "ctl/cluster/admin_list.h"
#include "ctl/shared/changes.h"
#include "ctl/shared/diff.h"
#include "ctl/shared/draft.h"
#include "ctl/shared/joined.h"
#include "ctl/shared/mask.h"

#include <sodium.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static size_t count_lines(struct span text)
{
	size_t n = 0;

	for (size_t i = 0; i < text.n; i++)
		n += text.p[i] == '\n';
	return n;
}

static void check_joining(struct span text)
{
	struct textbuf copy = {0}, joined = {0};

	textbuf_terminated(&copy, text);
	joined_finish(span_of(copy.buf, copy.len), &joined);
	textbuf_release(&copy);
	textbuf_release(&joined);
}

static void check_text(struct span text)
{
	struct textbuf masked = {0};
	struct admin_list list;

	mask_configuration(text, &masked);
	BUG_ON(count_lines(span_of(masked.buf, masked.len)) != count_lines(text));
	textbuf_release(&masked);
	draft_audience(text);
	check_joining(text);
	admin_list_read(text, &list);
	BUG_ON(list.setting.p &&
		(list.setting.p < text.p || span_end(list.setting) > span_end(text)));
}

/* Makes a line of one letter for each byte, so that many lines are equal. */
static struct span lines_of(struct span text, struct textbuf *out)
{
	textbuf_terminated(out, span_str(""));
	for (size_t i = 0; i < text.n && i < 4096; i++)
		textbuf_terminated(out, span_of((char[]){(char)('a' + text.p[i] % 4), '\n'}, 2));
	return span_of(out->buf, out->len);
}

static void check_diff(struct span old, struct span new)
{
	struct textbuf diff = {0}, patched = {0};
	size_t at = 0;

	diff_lines((struct diff_side){old, old}, (struct diff_side){new, new}, &diff);
	textbuf_terminated(&diff, span_str(""));
	for (const char *p = diff.buf; *p; p = strchr(p, '\n') + 1) {
		if (*p == '@') {
			char *end;
			size_t line = strtoul(p + 4, &end, 10),
			       start = 2 * (line - (end[1] != '0'));

			BUG_ON(start < at || start > old.n);
			textbuf_span(&patched, span_of(old.p + at, start - at));
			at = start;
			continue;
		}
		BUG_ON(*p != '+' && (at >= old.n || old.p[at] != (uint8_t)p[1]));
		at += *p != '+' ? 2 : 0;
		if (*p != '-')
			textbuf_span(&patched, span_of(p + 1, 2));
	}
	textbuf_span(&patched, span_of(old.p + at, old.n - at));
	BUG_ON(!span_eq(span_of(patched.buf, patched.len), new));
	textbuf_release(&diff);
	textbuf_release(&patched);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const uint8_t *nul = size > 0 ? memchr(data, '\0', size) : NULL;
	struct span old =
		span_of(size > 0 ? data : (const uint8_t *)"", nul ? (size_t)(nul - data) : size);
	struct span new = nul ? span_of(nul + 1, size - old.n - 1) : span_str("");
	struct revision_file before[] = {{"a", old}, {"users", old}},
			     after[] = {{"a", new}, {"users", new}};
	struct textbuf a = {0}, b = {0}, out = {0};

	BUG_ON(sodium_init() < 0);
	check_text(old);
	check_text(new);
	changes_describe(&(struct revision_content){.files = before, .n_files = 2},
		&(struct revision_content){.files = after, .n_files = 2}, &out);
	check_diff(lines_of(old, &a), lines_of(new, &b));
	textbuf_release(&a);
	textbuf_release(&b);
	textbuf_release(&out);
	return 0;
}
