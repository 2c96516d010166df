#include "config-build.h"

#include "ctl/shared/joined.h"

#include "ctl/conf_tokens.h"
#include "revision/revision.h"

#include <ctype.h>
#include <stdlib.h>

#define MARK "\n" REVISION_ORIGIN_MARK

static struct span between(const uint8_t *start, const uint8_t *end)
{
	return span_of(start, (size_t)(end - start));
}

static void end_line(struct textbuf *out)
{
	if (out->len > 0 && out->buf[out->len - 1] != '\n')
		textbuf_char(out, '\n');
}

void joined_mark(struct textbuf *out, const char *file, unsigned line)
{
	end_line(out);
	textbuf_fmt(out, REVISION_ORIGIN_MARK "%u %s\n", line, file);
}

/* Appends a mark for the place `at` in `text`, which ends with a NUL. */
static void mark_place(struct span text, const uint8_t *at, struct textbuf *out)
{
	const char *start = (const char *)text.p, *p = (const char *)at, *mark = NULL;
	unsigned long line = 1;
	char *file;

	while (!mark && (p = memrchr(start, '\n', (size_t)(p - start))))
		if (text_starts(p, MARK))
			mark = p + strlen(MARK);
		else
			line++;
	if (!mark)
		return joined_mark(out, "", (unsigned)line);
	line += strtoul(mark, &file, 10) - 2;
	end_line(out);
	textbuf_fmt(out, REVISION_ORIGIN_MARK "%lu%.*s\n", line, (int)strcspn(file, "\n"), file);
}

/* Skips spaces and comments. */
static const uint8_t *next_code(const uint8_t *p, const uint8_t *end)
{
	while (p < end) {
		const char *text = (const char *)p, *last = text;

		if (text_starts(text, "/*"))
			last = strstr(text + 2, "*/");
		else if (*p == '#' || text_starts(text, "//"))
			last = strchr(text, '\n');
		else if (!isspace(*p))
			return p;
		p = last ? (const uint8_t *)last + 1 + (*last == '*') : end;
	}
	return end;
}

static void add_commas(struct span text, struct textbuf *out)
{
	struct conf_tokens tokens = {.rest = text};
	const uint8_t *done = text.p;
	struct conf_token t;

	while (conf_next_token(&tokens, &t)) {
		const uint8_t *end = tokens.rest.p, *next;

		if (t.kind == CONF_KEY || t.kind == CONF_COMMENT || tokens.depth == 0)
			continue;
		next = next_code(end, span_end(text));
		if (next == span_end(text) || !(isdigit(*next) || strchr("{([\"$", *next)) ||
			!memmem(end, (size_t)(next - end), MARK, strlen(MARK)))
			continue;
		textbuf_span(out, between(done, end));
		textbuf_char(out, ',');
		done = end;
	}
	textbuf_terminated(out, between(done, span_end(text)));
}

/* A top-level setting whose value is a list. */
struct list_setting {
	struct span whole, elements;
	bool needs_comma; /* before a further element */
};

static bool next_list(struct conf_tokens *tokens, const char *key, struct list_setting *ret)
{
	const uint8_t *end = span_end(tokens->rest), *start = NULL, *open = NULL, *last = NULL;
	struct conf_token t;

	while (conf_next_token(tokens, &t)) {
		const uint8_t *next =
			t.kind == CONF_COMMENT ? NULL : next_code(tokens->rest.p, end);

		if (!next)
			continue;
		if (t.kind == CONF_KEY && tokens->depth == 0) {
			start = t.text.p;
			open = next < end ? next_code(next + 1, end) : end;
			if (!span_eq(t.text, span_str(key)) || (*open != '(' && *open != '['))
				open = NULL;
			last = NULL;
		} else if (open && tokens->depth == 0 && t.text.p > open) {
			*ret = (struct list_setting){
				between(start,
					*next == ';' || *next == ',' ? next + 1 : tokens->rest.p),
				between(open + 1, t.text.p), last && *last != ','};
			return true;
		} else {
			last = next;
		}
	}
	return false;
}

/* Moves the elements of the later lists called `key` to the end of the first. */
static void join_lists(struct span text, const char *key, struct textbuf *out)
{
	struct conf_tokens tokens = {.rest = text};
	struct list_setting list, previous;
	struct textbuf rest = {0};
	const uint8_t *done;

	if (!next_list(&tokens, key, &previous))
		return textbuf_terminated(out, text);
	done = span_end(previous.elements);
	textbuf_span(out, between(text.p, done));
	for (; next_list(&tokens, key, &list); previous = list) {
		if (rest.len == 0)
			mark_place(text, done, &rest);
		textbuf_str(out, previous.needs_comma ? "," : "");
		mark_place(text, list.elements.p, out);
		textbuf_span(out, list.elements);
		textbuf_span(&rest, between(done, list.whole.p));
		done = span_end(list.whole);
		mark_place(text, done, &rest);
	}
	if (rest.len > 0)
		end_line(out);
	textbuf_span(out, span_of(rest.buf, rest.len));
	textbuf_terminated(out, between(done, span_end(text)));
	out->failed |= rest.failed;
	textbuf_release(&rest);
}

void joined_finish(struct span text, struct textbuf *out)
{
	static const char *const lists[] = {"sites", "listeners", "backends", "middleware"};
	struct textbuf now = {0};

	add_commas(text, &now);
	for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]) && !now.failed; i++) {
		struct textbuf next = {0};

		join_lists(span_of(now.buf, now.len), lists[i], &next);
		textbuf_release(&now);
		now = next;
	}
	out->failed |= now.failed;
	textbuf_terminated(out, span_of(now.buf, now.len));
	textbuf_release(&now);
}
