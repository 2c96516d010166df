/* Prints the manual's Markdown on a terminal. */
#include "ctl/topics/internal.h"

#include "ctl/terminal.h"
#include "textbuf/textbuf.h"

#include <stdio.h>

enum { LABEL_COLUMNS = 10 };

/* Returns the end of the link that starts at p, or NULL. */
static const char *link_end(const char *p)
{
	const char *middle = *p == '[' ? p + 1 + strcspn(p + 1, "[]") : "";

	return text_starts(middle, "](") ? strchr(middle, ')') : NULL;
}

/* A link within the reference needs no page, because `aegisctl help` has its key. */
static void add_link(struct textbuf *out, const char *p, const char *end)
{
	const char *target = strstr(p, "](") + 2;

	textbuf_span(out, span_of(p + 1, (size_t)(target - 2 - (p + 1))));
	if (target[0] != '#')
		textbuf_fmt(out, " (%s%.*s)", text_starts(target, "http") ? "" : "doc/",
			(int)(end - target), target);
}

/* The lines of a paragraph are joined, so that the terminal's width decides where they break. */
static bool continues_paragraph(const char *start, const char *newline)
{
	return newline > start && newline[-1] != '\n' && newline[1] && !strchr("\n|", newline[1]) &&
	       !text_starts(newline + 1, "- ") && !text_starts(newline + 1, "```");
}

static void convert(const char *markdown, struct textbuf *out)
{
	bool in_block = false;

	for (const char *p = markdown; *p; p++) {
		const char *end = in_block ? NULL : link_end(p);

		if (text_starts(p, "```")) {
			in_block = !in_block;
			p += strcspn(p, "\n") - !strchr(p, '\n');
		} else if (end) {
			add_link(out, p, end);
			p = end;
		} else if (!in_block && *p == '\n' && continues_paragraph(markdown, p)) {
			textbuf_char(out, ' ');
			p += strspn(p + 1, " ");
		} else {
			textbuf_char(out, *p);
		}
	}
	textbuf_terminated(out, span_str(""));
}

static void print(const char *markdown, int indent)
{
	struct textbuf text = {0};

	convert(markdown, &text);
	for (const char *p = text.failed ? markdown : text.buf; *p; p += *p != '\0') {
		terminal_wrap(p, indent, indent);
		putchar('\n');
		p += strcspn(p, "\n");
	}
	textbuf_release(&text);
}

void topic_print_row(const char *label, const char *markdown)
{
	printf("%-*s", LABEL_COLUMNS, label);
	print(markdown, LABEL_COLUMNS);
}

void topic_print_text(const char *markdown)
{
	print(markdown, 0);
}
