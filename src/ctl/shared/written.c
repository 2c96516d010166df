#include "config-build.h"

#include "ctl/shared/written.h"

#include "revision/sources.h"

struct revision_file written_main(const struct revision_content *c)
{
	const struct revision_file *original = revision_find_file(c, REVISION_WRITTEN_PREFIX);

	return (struct revision_file){c->files[0].path, (original ? original : c->files)->data};
}

bool written_is_text(const struct revision_file *file)
{
	return text_starts(file->path, REVISION_WRITTEN_PREFIX);
}

const char *written_path(const struct revision_content *c, size_t i)
{
	const struct revision_file *file = &c->files[i];
	const char *path =
		file->path + (written_is_text(file) ? strlen(REVISION_WRITTEN_PREFIX) : 0);

	return i > 0 && i < sources_count_others(c) && path[0] ? path : NULL;
}

const struct revision_file *written_find(const struct revision_content *c, const char *path)
{
	for (size_t i = 1; i < c->n_files; i++)
		if (text_eq(written_path(c, i), path))
			return &c->files[i];
	return NULL;
}
