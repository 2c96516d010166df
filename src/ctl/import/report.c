/* Collects an import's findings and prints its result. */
#include "base/escape.h"
#include "ctl/import/import.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

enum { COMMENTED_MAX = 20 };

struct import_entry {
	struct import_entry *next;
	struct import_place at;
	enum import_verdict verdict;
	const char *message;
};

struct import *import_new(void)
{
	struct arena *a = arena_new();
	struct import *im = arena_alloc(a, sizeof(*im));

	im->arena = a;
	im->conf = conf_new(a);
	return im;
}

void import_free(struct import *im)
{
	arena_free(im->arena);
}

static void add(struct import *im, enum import_verdict v, struct import_place at, const char *text)
{
	struct import_entry *e = arena_alloc(im->arena, sizeof(*e));

	*e = (struct import_entry){im->entries, at, v, text};
	im->entries = e;
	im->n_entries++;
	im->counts[v]++;
}

void import_report(struct import *im, enum import_verdict verdict, struct import_place at,
	const char *fmt, ...)
{
	char message[600];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(message, sizeof(message), fmt, ap);
	va_end(ap);
	add(im, verdict, at, arena_strdup(im->arena, message));
}

void import_translated(struct import *im, struct import_place at)
{
	add(im, IMPORT_TRANSLATED, at, "");
}

/* Escapes like a finding, so that a line break in a path cannot start another command. */
void import_add_command(struct import *im, const char *command)
{
	size_t size = 4 * strlen(command) + 1;
	char *safe = arena_alloc(im->arena, size);

	escape_copy(safe, size, command);
	im->commands =
		arena_printf(im->arena, "%s    %s\n", im->commands ? im->commands : "", safe);
}

static int compare_places(const struct import_place *a, const struct import_place *b)
{
	int order = strcmp(a->file, b->file);

	return order ? order : (a->line > b->line) - (a->line < b->line);
}

/* Sorts by place, and within a place puts the gravest finding first. */
static int compare_entries(const void *left, const void *right)
{
	const struct import_entry *a = left, *b = right;
	int order = compare_places(&a->at, &b->at);

	if (order == 0)
		order = (int)b->verdict - (int)a->verdict;
	return order ? order : strcmp(a->message, b->message);
}

/* Keeps input text from controlling the terminal or forging a line of the report. */
static void print_line(FILE *out, const char *text)
{
	char part[256];

	while (*text) {
		text = escape_copy(part, sizeof(part), text);
		fputs(part, out);
	}
	fputc('\n', out);
}

static void print_entry(struct import *im, const struct import_entry *e, size_t nth, FILE *report)
{
	static const char *const labels[] = {"", "unnecessary", "note", "differs", "error"};
	const char *place =
		e->at.line ? arena_printf(im->arena, "%s:%u", e->at.file, e->at.line) : e->at.file;

	print_line(report,
		arena_printf(im->arena, "%s: %s: %s", place, labels[e->verdict], e->message));
	if (e->verdict != IMPORT_DIFFERS)
		return;
	if (nth == 1)
		conf_comment(im->conf, "Review these differences before you use this file:");
	if (nth <= COMMENTED_MAX)
		conf_comment(im->conf, "  %s: %s", place, e->message);
	else if (nth == COMMENTED_MAX + 1)
		conf_comment(im->conf, "  The import's report lists more.");
}

int import_finish(struct import *im, FILE *conf, FILE *report)
{
	struct import_entry *sorted = arena_array(im->arena, im->n_entries, sizeof(*sorted));
	size_t n = 0, counts[IMPORT_VERDICTS] = {0};
	bool failed = im->counts[IMPORT_ERROR] > 0;

	for (const struct import_entry *e = im->entries; e; e = e->next)
		if (!failed || e->verdict == IMPORT_ERROR)
			sorted[n++] = *e;
	qsort(sorted, n, sizeof(*sorted), compare_entries);
	for (size_t i = 0; i < n; i++) {
		const struct import_entry *e = &sorted[i];

		if (i > 0 && compare_entries(e - 1, e) == 0)
			continue;
		if (e->verdict != IMPORT_TRANSLATED)
			print_entry(im, e, ++counts[e->verdict], report);
		else if (i == 0 || compare_places(&e[-1].at, &e->at) != 0 ||
			 e[-1].verdict == IMPORT_NOTE)
			counts[IMPORT_TRANSLATED]++;
	}
	if (failed)
		return EXIT_FAILURE;
	if (im->commands)
		fprintf(report,
			"Run these commands as root, with the package installed and the old proxy "
			"running:\n%s",
			im->commands);
	fprintf(report, "%zu translated, %zu unnecessary, %zu different\n",
		counts[IMPORT_TRANSLATED], counts[IMPORT_UNNECESSARY], counts[IMPORT_DIFFERS]);
	conf_print(im->conf, conf);
	return counts[IMPORT_DIFFERS] ? EXIT_FAILURE : EXIT_SUCCESS;
}
