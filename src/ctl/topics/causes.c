/* Explains the causes that the access log and `show failures` name. */
#include "ctl/topics/internal.h"

#include "cause/advice.h"
#include "textbuf/textbuf.h"

#include <stdio.h>

/* The advice is written for one failure. Without one, general words take the place of its members. */
static const char *general_words(const char *member, const struct cause_advice *advice)
{
	if (text_starts(member, "<server>"))
		return "the server";
	if (text_starts(member, "<listener>"))
		return "the listener";
	if (text_starts(member, "<host>"))
		return "HOST";
	if (text_starts(member, "<client>"))
		return "ADDRESS";
	return advice->key ? advice->key : "KEY";
}

static void print_fix(const struct cause_advice *advice)
{
	struct textbuf text = {0};

	for (const char *p = advice->fix; *p; p++) {
		if (*p == '<') {
			textbuf_str(&text, general_words(p, advice));
			p = strchr(p, '>');
		} else {
			textbuf_char(&text, *p);
		}
	}
	textbuf_terminated(&text, span_str(""));
	topic_print_row("Fix:", text.failed ? advice->fix : text.buf);
	textbuf_release(&text);
	if (strchr(advice->fix, '<'))
		puts("\n`aegisctl show failures` names the key, server and client of each recent "
		     "failure.");
}

static void print_cause(enum end_reason reason)
{
	printf("%s, a cause%s\n\n", end_reasons[reason].name,
		reason == END_ANSWERED ? "" : " of failure");
	topic_print_text(end_reasons[reason].meaning);
	putchar('\n');
	topic_print_row("End code:", end_reasons[reason].code);
	if (cause_advice[reason].fix)
		print_fix(&cause_advice[reason]);
}

bool topic_cause(const char *word, bool needs_gap)
{
	if (text_eq(word, "causes")) {
		puts("`aegisctl help CAUSE` explains one of these end codes and causes.\n");
		for (enum end_reason i = 0; i < END_REASONS; i++)
			printf("  %-20s  %s  %s\n", end_reasons[i].name, end_reasons[i].code,
				end_reasons[i].text);
		return true;
	}
	for (enum end_reason i = 0; i < END_REASONS; i++) {
		if (!text_eq(word, end_reasons[i].name) && !text_eq(word, end_reasons[i].code))
			continue;
		if (needs_gap)
			putchar('\n');
		print_cause(i);
		return true;
	}
	return false;
}

void topic_try_causes(struct nearest *near)
{
	for (enum end_reason i = 0; i < END_REASONS; i++)
		nearest_try(near, end_reasons[i].name);
}
