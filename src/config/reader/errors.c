#include "config-build.h"

#include "config/reader/errors.h"

#include "base/escape.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { MESSAGE_BYTES = 8192 };

struct config_message {
	char *text;
	unsigned order, number;
	unsigned place_bytes; /* the length of "FILE:LINE: " in `text`, or 0 */
	enum config_severity severity;
	bool is_shared;
};

/* The report that needs no memory. */
static char no_memory_text[] = "out of memory while loading the configuration";
static char *no_memory[] = {no_memory_text};

/* Returns a copy that is safe for a terminal, or NULL. */
static char *escaped_copy(const char *text)
{
	size_t size = 4 * strlen(text) + 1;
	char *copy = malloc(size);

	if (copy)
		escape_copy(copy, size, text);
	return copy;
}

static void append(struct config_errors *e, enum config_severity severity, struct config_place at,
	unsigned place_bytes, const char *text)
{
	struct config_message *all = realloc(e->messages, (e->n_messages + 1) * sizeof(*all));
	char *copy = all ? escaped_copy(text) : NULL;

	if (all)
		e->messages = all;
	if (!copy) {
		config_errors_out_of_memory(e);
		return;
	}
	all[e->n_messages] = (struct config_message){
		copy, at.order, (unsigned)e->n_messages, place_bytes, severity, at.is_shared};
	e->n_messages++;
}

void config_errors_add(struct config_errors *e, enum config_severity severity,
	struct config_place at, const char *fmt, ...)
{
	size_t *count = config_is_error(severity) ? &e->n_errors : &e->n_warnings;
	char text[MESSAGE_BYTES];
	va_list ap;
	int n;

	if (++*count > CONFIG_MESSAGES_MAX)
		return;
	n = at.line ? snprintf(text, sizeof(text), "%.4096s:%u: ", at.file, at.line)
		    : snprintf(text, sizeof(text), "%.4096s: ", at.file);
	va_start(ap, fmt);
	vsnprintf(text + n, sizeof(text) - (size_t)n, fmt, ap);
	va_end(ap);
	append(e, severity, at, (unsigned)n, text);
}

void config_errors_out_of_memory(struct config_errors *e)
{
	e->out_of_memory = true;
	e->n_errors++;
}

void config_errors_forgive(struct config_errors *e)
{
	if (e->out_of_memory)
		return;
	for (size_t i = 0; i < e->n_messages; i++)
		if (config_is_error(e->messages[i].severity))
			e->messages[i].severity = CONFIG_WARNING_UNLISTED;
	e->n_warnings += e->n_errors;
	e->n_errors = 0;
}

/* Messages on one line keep the order in which they were added. */
static int by_order(const void *a, const void *b)
{
	const struct config_message *x = a, *y = b;

	if (x->order != y->order)
		return x->order < y->order ? -1 : 1;
	return x->number < y->number ? -1 : x->number > y->number;
}

static void note_omitted(struct config_errors *e)
{
	size_t omitted = e->n_errors + e->n_warnings - e->n_messages;
	char text[64];

	snprintf(text, sizeof(text), "%zu more are not shown", omitted);
	if (omitted > 0)
		append(e,
			e->n_errors > CONFIG_MESSAGES_MAX ? CONFIG_ERROR : CONFIG_WARNING_UNLISTED,
			(struct config_place){0}, 0, text);
}

/* The copies of an inherited setting repeat the messages about it. */
static void drop_repeats(struct config_errors *e)
{
	size_t n = 0;

	for (size_t i = 0; i < e->n_messages; i++) {
		struct config_message m = e->messages[i];
		bool is_repeat = false;

		for (size_t k = n; k-- > 0 && e->messages[k].order == m.order && !is_repeat;)
			is_repeat = e->messages[k].severity == m.severity &&
				    strcmp(e->messages[k].text, m.text) == 0;
		if (is_repeat)
			free(m.text);
		else
			e->messages[n++] = m;
	}
	e->n_messages = n;
}

static void keep_listed(const struct config_errors *e, struct config_listed_warnings *listed)
{
	for (size_t i = 0; i < e->n_messages; i++) {
		const struct config_message *m = &e->messages[i];
		struct config_listed_warning *w;

		if (config_is_error(m->severity) || m->severity == CONFIG_WARNING_UNLISTED ||
			++listed->n > CONFIG_LISTED_MAX)
			continue;
		w = &listed->first[listed->n - 1];
		w->severity = m->severity;
		snprintf(w->place, sizeof(w->place), "%.*s", (int)(m->place_bytes - strlen(": ")),
			m->text);
		snprintf(w->text, sizeof(w->text), "%s", m->text + m->place_bytes);
	}
}

static void report_error(struct config_report *report, const struct config_message *m)
{
	report->errors[report->n_errors++] = m->text;
	report->has_unknown_key |= m->severity == CONFIG_UNKNOWN_KEY;
	report->has_undefined |= m->severity == CONFIG_UNDEFINED;
	if (m->is_shared && !report->shared_error)
		report->shared_error = m->text;
}

void config_errors_report(struct config_errors *e, struct config_report *ret)
{
	char **errors = calloc(e->n_messages + 1, sizeof(char *));
	char **warnings = calloc(e->n_messages + 1, sizeof(char *));

	if (e->n_messages > 1)
		qsort(e->messages, e->n_messages, sizeof(*e->messages), by_order);
	note_omitted(e);
	drop_repeats(e);
	if (e->listed)
		keep_listed(e, e->listed);
	*ret = (struct config_report){.errors = errors, .warnings = warnings};
	for (size_t i = 0; i < e->n_messages; i++) {
		if (!errors || !warnings)
			free(e->messages[i].text);
		else if (!config_is_error(e->messages[i].severity))
			warnings[ret->n_warnings++] = e->messages[i].text;
		else
			report_error(ret, &e->messages[i]);
	}
	if (!errors || !warnings || e->out_of_memory) {
		config_report_release(ret);
		*ret = (struct config_report){.errors = no_memory, .n_errors = 1};
	}
	free(e->messages);
	*e = (struct config_errors){0};
}

static void append_text(char ***texts, size_t *n, const char *text)
{
	char **all = realloc(*texts, (*n + 1) * sizeof(*all));

	if (!all)
		return;
	*texts = all;
	all[*n] = escaped_copy(text);
	*n += all[*n] != NULL;
}

void config_report_warn(struct config_report *r, const char *text)
{
	append_text(&r->warnings, &r->n_warnings, text);
}

void config_report_fail(struct config_report *r, const char *text)
{
	if (r->errors != no_memory)
		append_text(&r->errors, &r->n_errors, text);
	if (r->n_errors > 0)
		return;
	config_report_release(r);
	*r = (struct config_report){.errors = no_memory, .n_errors = 1};
}

static void release_texts(char **texts, size_t n)
{
	for (size_t i = 0; i < n; i++)
		free(texts[i]);
	free(texts);
}

void config_report_release(struct config_report *r)
{
	if (r->errors != no_memory)
		release_texts(r->errors, r->n_errors);
	release_texts(r->warnings, r->n_warnings);
	*r = (struct config_report){0};
}
