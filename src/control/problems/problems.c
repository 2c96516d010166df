#include "control/problems/problems.h"

#include <stdarg.h>
#include <stdio.h>

/* Replaces control characters, so that outside text cannot add a line to a listing. */
static void make_printable(char *text)
{
	for (; *text; text++)
		if ((unsigned char)*text < ' ' || *text == '\x7f')
			*text = ' ';
}

__attribute__((format(printf, 3, 0))) static void report(
	struct problems *list, struct problem p, const char *fmt, va_list ap)
{
	char subject[PROBLEM_TEXT_SIZE], text[PROBLEM_TEXT_SIZE];

	snprintf(subject, sizeof(subject), "%s", p.subject ? p.subject : list->node);
	vsnprintf(text, sizeof(text), fmt, ap);
	make_printable(subject);
	make_printable(text);
	p.subject = subject;
	list->visit(list->arg, &p, text);
}

void problems_add(struct problems *list, enum problem_severity severity, const char *kind,
	const char *subject, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	report(list, (struct problem){.severity = severity, .kind = kind, .subject = subject}, fmt,
		ap);
	va_end(ap);
}

void problems_report(struct problems *list, const struct problem *p, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	report(list, *p, fmt, ap);
	va_end(ap);
}

void problems_each(const struct problem_source *source, struct problems *list)
{
	if (source->collect)
		source->collect(source->arg, list);
}

const char *problem_severity_name(enum problem_severity severity)
{
	static const char *const names[PROBLEM_SEVERITIES] = {"critical", "warning", "notice"};

	return names[severity];
}
