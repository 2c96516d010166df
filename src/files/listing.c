#include "config-build.h"

#include "files/listing.h"

#include "files/lookup.h"
#include "files/protocol.h"
#include "http/bytes.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { ENCODED_SIZE = 3 * (NAME_MAX + 1) };

struct listing {
	int root;
	const char *path;
	struct span left_out;
	struct textbuf names; /* NUL-terminated; that of a directory ends with a slash */
	size_t n;
};

static struct span encoded(const char *name, uint8_t buf[ENCODED_SIZE])
{
	struct wire_writer w = wire_write(buf, ENCODED_SIZE);

	files_path_encode(&w, span_str(name));
	return span_of(buf, wire_written(&w));
}

/* Letter case is ignored, as it is by the access rules of `paths`. */
static bool is_left_out(const char *name, struct span list)
{
	uint8_t buf[ENCODED_SIZE];
	struct span own = encoded(name, buf);

	while (list.n > 0) {
		struct span rule = http_take_until(&list, ' ');
		bool is_prefix = rule.n > 0 && rule.p[rule.n - 1] == '*';

		rule.n -= is_prefix;
		if (http_same(rule, span_of(own.p, is_prefix && own.n > rule.n ? rule.n : own.n)))
			return true;
	}
	return false;
}

static void add(struct listing *l, const struct dirent *entry)
{
	struct files_entry found = {FILES_REGULAR, .fd = -1};
	char path[FILES_PATH_SIZE + NAME_MAX];

	snprintf(path, sizeof(path), "%s%s", l->path, entry->d_name);
	if (files_path_is_hidden(path) || strchr(path, '\\') ||
		is_left_out(entry->d_name, l->left_out))
		return;
	if (entry->d_type == DT_DIR)
		found.kind = FILES_DIRECTORY;
	else if (entry->d_type != DT_REG)
		found = files_lookup(l->root, path, false);
	files_entry_release(&found);
	if (found.kind != FILES_REGULAR && found.kind != FILES_DIRECTORY)
		return;
	textbuf_fmt(
		&l->names, "%s%s%c", entry->d_name, found.kind == FILES_DIRECTORY ? "/" : "", 0);
	l->n++;
}

/* Reads one name more than the limit, if there is one. Returns 0 or an errno. */
static int read_names(struct listing *l, int directory)
{
	int fd = openat(directory, ".", O_RDONLY | O_DIRECTORY), error;
	DIR *all = fd < 0 ? NULL : fdopendir(fd);
	const struct dirent *entry;

	while (all && (errno = 0, entry = readdir(all)) != NULL && l->n <= FILES_LISTING_MAX)
		add(l, entry);
	error = errno;
	if (all)
		closedir(all);
	else if (fd >= 0)
		close(fd);
	return l->names.failed ? ENOMEM : error;
}

static void put_link(struct textbuf *page, const char *name)
{
	uint8_t buf[ENCODED_SIZE];

	textbuf_str(page, "<li><a href=\"");
	textbuf_span(page, encoded(name, buf));
	textbuf_str(page, "\">");
	for (const char *c = name; *c; c++)
		if (strchr("<>&\"'", *c) || (unsigned char)*c < ' ')
			textbuf_fmt(page, "&#%d;", *c);
		else
			textbuf_char(page, *c);
	textbuf_str(page, "</a>\n");
}

static int compare(const void *a, const void *b)
{
	return strverscmp(*(const char *const *)a, *(const char *const *)b);
}

static void put_page(struct textbuf *page, const struct listing *l, const char **sorted)
{
	for (size_t i = 0; i < l->n; i++)
		sorted[i] = i == 0 ? l->names.buf : strchr(sorted[i - 1], '\0') + 1;
	qsort((void *)sorted, l->n, sizeof(*sorted), compare);
	textbuf_str(page,
		"<!DOCTYPE html>\n<meta name=\"viewport\" content=\"width=device-width\">\n"
		"<title>Index</title>\n<ul>\n");
	if (l->path[1])
		put_link(page, "../");
	for (size_t i = 0; i < l->n && i < FILES_LISTING_MAX; i++)
		put_link(page, sorted[i]);
	textbuf_str(page, "</ul>\n");
	if (l->n > FILES_LISTING_MAX)
		textbuf_fmt(page, "<p>Only %d names are shown.\n", FILES_LISTING_MAX);
}

int files_listing_write(
	struct textbuf *page, int root, int directory, const char *path, struct span left_out)
{
	struct listing l = {.root = root, .path = path, .left_out = left_out};
	int error = read_names(&l, directory);
	const char **sorted = error ? NULL : calloc(l.n + 1, sizeof(*sorted));

	if (sorted)
		put_page(page, &l, sorted);
	if (!error && (!sorted || page->failed))
		error = ENOMEM;
	free((void *)sorted);
	textbuf_release(&l.names);
	return error;
}
