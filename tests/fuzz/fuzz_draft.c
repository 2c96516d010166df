/* ctl/shared: the records of written files and of sources, and the @include directives in those files. NULs
 * separate the main file, the record of sources, and then the path and the text of each further file. */
#include "config-build.h"

#include "base/bug.h"
#include "ctl/shared/changes.h"
#include "ctl/shared/draft.h"
#include "ctl/shared/unapplied.h"
#include "ctl/shared/written.h"
#include "revision/sources.h"

#include <sodium.h>

enum { FILES_MAX = 5, INPUT_MAX = 1024 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *next_part(struct arena *a, struct span *input)
{
	const char *part = arena_printf(a, "%.*s", (int)input->n, (const char *)input->p);
	size_t n = strlen(part) + (strlen(part) < input->n);

	*input = span_of(input->p + n, input->n - n);
	return part;
}

/* A draft would read this machine's files for an absolute path, whose slash may be escaped. */
static bool may_name_absolute_path(struct span input)
{
	return memmem(input.p, input.n, "\"/", 2) || memmem(input.p, input.n, "\0/", 2) ||
	       memmem(input.p, input.n, "\\x", 2) || memmem(input.p, input.n, "\\X", 2) ||
	       memmem(input.p, input.n, REVISION_WRITTEN_PREFIX "/",
		       strlen(REVISION_WRITTEN_PREFIX) + 1);
}

/* An edit that changes no file gives the same revision. */
static void check_edit(struct arena *a, const struct revision_content *base)
{
	struct draft_sources sources = {.dir = "/dev/null/", .base = base, .base_time_ms = 1};
	struct revision_content first, second;

	if (!draft_collect(a, written_main(base), &sources, &first))
		return;
	sources.base = &first;
	BUG_ON(!draft_collect(a, written_main(&first), &sources, &second));
	BUG_ON(!changes_are_none(&first, &second));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct span input =
		size > 0 ? span_of(data, size < INPUT_MAX ? size : INPUT_MAX) : span_str("");
	bool is_confined = !may_name_absolute_path(input);
	struct revision_file files[FILES_MAX + 1];
	struct revision_content c = {.files = files}, recorded;
	struct arena *a = arena_new();
	const char *record;

	BUG_ON(sodium_init() < 0);
	files[c.n_files++] = (struct revision_file){"web.conf", span_str(next_part(a, &input))};
	record = next_part(a, &input);
	while (input.n > 0 && c.n_files < FILES_MAX) {
		files[c.n_files].path = next_part(a, &input);
		files[c.n_files++].data = span_str(next_part(a, &input));
	}
	files[c.n_files++] = (struct revision_file){SOURCES_FILE, span_str(record)};
	for (size_t i = 0; i < c.n_files; i++)
		BUG_ON(written_path(&c, i) && !written_find(&c, written_path(&c, i)));
	recorded = unapplied_record(a, &c, NULL, &c);
	BUG_ON(sources_count_others(&recorded) != c.n_files - 1);
	BUG_ON(sources_since_ms(&(struct revision){0}, &recorded) == 0);
	if (is_confined)
		check_edit(a, &c);
	arena_free(a);
	return 0;
}
