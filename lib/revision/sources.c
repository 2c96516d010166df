#include "config-build.h"

#include "revision/sources.h"

#include "base/textfile.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>

size_t sources_count_others(const struct revision_content *c)
{
	return c->n_files -
	       (c->n_files > 1 && text_eq(c->files[c->n_files - 1].path, SOURCES_FILE));
}

struct span sources_record(const struct revision_content *c)
{
	return sources_count_others(c) < c->n_files ? c->files[c->n_files - 1].data : span_str("");
}

bool sources_next(struct span *record, struct sources_line *ret)
{
	for (const uint8_t *end; record->n > 0 && (end = memchr(record->p, '\n', record->n));) {
		struct span line = span_of(record->p, (size_t)(end - record->p));

		*record = span_of(end + 1, record->n - line.n - 1);
		if (line.n < 3 || line.n > sizeof(ret->value) || line.p[1] != ' ')
			continue;
		ret->kind = (enum sources_line_kind)line.p[0];
		memcpy(ret->value, line.p + 2, line.n - 2);
		ret->value[line.n - 2] = '\0';
		return true;
	}
	return false;
}

uint64_t sources_since_ms(const struct revision *r, const struct revision_content *c)
{
	struct span record = sources_record(c);
	struct sources_line line;

	while (sources_next(&record, &line))
		if (line.kind == SOURCES_SINCE)
			return strtoull(line.value, NULL, 10);
	return r->header.time_ms;
}

struct search {
	const struct revision_content *content;
	uint64_t since_ms;
	const char *main; /* the path of an applied file, or of its directory with a final slash */
	char *path;	  /* of the file that is being tested */
};

static bool is_newer(const struct search *s)
{
	struct stat st;

	return stat(s->path, &st) == 0 && S_ISREG(st.st_mode) &&
	       (uint64_t)st.st_mtim.tv_sec * 1000 + (uint64_t)st.st_mtim.tv_nsec / 1000000 >
		       s->since_ms;
}

/* The daemon may lack the right to read a file. The time alone then decides. */
static bool differs(const struct search *s, struct span kept)
{
	struct textfile file;
	bool is_same;

	if (!is_newer(s))
		return false;
	is_same = textfile_read(s->path, REVISION_CONTENT_MAX, 0, &file) == 0 &&
		  span_eq(span_of(file.text, file.size), kept);
	textfile_release(&file);
	return !is_same;
}

/* Sets s->path to the place of the revision's file i. Returns false if it has none. */
static bool locate(const struct search *s, size_t i)
{
	const char *path = s->content->files[i].path, *slash = strrchr(s->main, '/');
	bool is_main = i == 0 ? !revision_find_file(s->content, REVISION_WRITTEN_PREFIX)
			      : text_eq(path, REVISION_WRITTEN_PREFIX);

	if (text_starts(path, REVISION_WRITTEN_PREFIX))
		path += strlen(REVISION_WRITTEN_PREFIX);
	if (is_main)
		path = s->main;
	else if (i == 0 || text_eq(path, SOURCES_FILE))
		return false;
	return (path[0] == '/' || slash) && snprintf(s->path, SOURCES_PATH_SIZE, "%.*s%s",
						    path[0] == '/' ? 0 : (int)(slash + 1 - s->main),
						    s->main, path) < SOURCES_PATH_SIZE;
}

static bool has_changed_file(const struct search *s)
{
	for (size_t i = 0; i < s->content->n_files; i++)
		if (locate(s, i) && differs(s, s->content->files[i].data))
			return true;
	return false;
}

static bool is_in_revision(const struct search *s, const char *path)
{
	for (size_t i = 0; i < s->content->n_files; i++)
		if (locate(s, i) && text_eq(s->path, path))
			return true;
	return false;
}

/* Finds a new file that an @include pattern would add. */
static bool has_new_match(const struct search *s, const char *pattern)
{
	glob_t found = {0};
	bool is_new = false;

	if (glob(pattern, 0, NULL, &found) != 0)
		found.gl_pathc = 0;
	for (size_t i = 0; !is_new && i < found.gl_pathc; i++) {
		const char *path = found.gl_pathv[i];

		snprintf(s->path, SOURCES_PATH_SIZE, "%s", path);
		is_new = is_newer(s) && !text_ends(path, "~") &&
			 !text_ends(path, "/cluster.conf") && !is_in_revision(s, path);
		snprintf(s->path, SOURCES_PATH_SIZE, "%s", path);
	}
	globfree(&found);
	return is_new;
}

static bool find_changed(const struct revision *r, const struct revision_content *c,
	char ret_path[SOURCES_PATH_SIZE], char ret_main[SOURCES_PATH_SIZE])
{
	struct search s = {c, sources_since_ms(r, c), ret_main, ret_path};
	struct span record = sources_record(c);
	struct sources_line line;

	ret_main[0] = '\0';
	while (sources_next(&record, &line)) {
		if (line.kind == SOURCES_MAIN)
			memcpy(ret_main, line.value, strlen(line.value) + 1);
		if (line.kind == SOURCES_MAIN
				? has_changed_file(&s)
				: line.kind == SOURCES_PATTERN && has_new_match(&s, line.value))
			return true;
	}
	/* Absolute paths need no record, so they count in a revision from an earlier release too. */
	return !ret_main[0] && has_changed_file(&s);
}

bool sources_find_changed(const struct revision *r, const struct revision_content *c,
	char ret_path[SOURCES_PATH_SIZE])
{
	char main_path[SOURCES_PATH_SIZE];

	return find_changed(r, c, ret_path, main_path);
}

bool sources_find_changed_main(
	const struct revision *r, const struct revision_content *c, char ret[SOURCES_PATH_SIZE])
{
	char path[SOURCES_PATH_SIZE];

	return find_changed(r, c, path, ret);
}
