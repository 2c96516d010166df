#include "config-build.h"

#include "files/listing.h"

#include "base/array.h"
#include "files/lookup.h"
#include "files/protocol.h"
#include "http/bytes.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

enum { ENCODED_SIZE = 3 * (NAME_MAX + 1) + 1 };

struct row {
	union {
		size_t at;	  /* in `names`, while that can still move */
		const char *text; /* that of a directory ends with a slash */
	} name;
	off_t size; /* -1: a directory */
	time_t modified;
};

struct files_listing {
	int root;
	DIR *directory;

	struct textbuf left_out; /* NUL-terminated names */
	const char **rules;	 /* into that: the whole names in order, and then the prefixes */
	size_t n_rules, n_whole;

	struct textbuf names; /* NUL-terminated */
	struct row *rows;
	size_t n_rows, rows_room;

	char path[];
};

static char *encoded(const char *name, char buf[ENCODED_SIZE])
{
	struct wire_writer w = wire_write(buf, ENCODED_SIZE - 1);

	files_path_encode(&w, span_str(name));
	buf[wire_written(&w)] = '\0';
	return buf;
}

/* --- protected names; letter case is ignored, as it is by access rules --- */

static int compare_rules(const void *a, const void *b)
{
	const char *x = *(const char *const *)a, *y = *(const char *const *)b;
	int by_kind = text_ends(x, "*") - text_ends(y, "*");

	return by_kind ? by_kind : strcasecmp(x, y);
}

static bool read_rules(struct files_listing *l, struct span list)
{
	char *rest;

	textbuf_terminated(&l->left_out, list);
	l->rules = calloc(list.n / 2 + 1, sizeof(*l->rules));
	if (!l->rules || l->left_out.failed)
		return false;
	for (char *rule = strtok_r(l->left_out.buf, " ", &rest); rule;
		rule = strtok_r(NULL, " ", &rest)) {
		l->rules[l->n_rules++] = rule;
		l->n_whole += !text_ends(rule, "*");
	}
	qsort((void *)l->rules, l->n_rules, sizeof(*l->rules), compare_rules);
	return true;
}

static bool has_rule(const struct files_listing *l, const char *name)
{
	return bsearch((const void *)&name, (const void *)l->rules, l->n_whole, sizeof(*l->rules),
		       compare_rules) != NULL;
}

static bool is_left_out(const struct files_listing *l, const char *name)
{
	char own[ENCODED_SIZE];

	if (l->n_rules == 0)
		return false;
	if (has_rule(l, encoded(name, own)))
		return true;
	for (size_t i = l->n_whole; i < l->n_rules; i++)
		if (strncasecmp(own, l->rules[i], strlen(l->rules[i]) - 1) == 0)
			return true;
	if (!text_ends(own, FILES_PAGE_ENDING))
		return false;
	own[strlen(own) - strlen(FILES_PAGE_ENDING)] = '\0';
	return has_rule(l, own);
}

/* --- reading --- */

/* A directory gets its index, or else a listing. `name` is relative to `at`. */
static bool may_be_shown(int at, const char *name, const struct stat *directory)
{
	static const char *const indexes[] = {FILES_INDEX, FILES_OLD_INDEX};
	char path[NAME_MAX + sizeof("/" FILES_INDEX)];
	struct stat st;

	for (size_t i = 0; i < sizeof(indexes) / sizeof(indexes[0]); i++) {
		snprintf(path, sizeof(path), "%s/%s", name, indexes[i]);
		if (fstatat(at, path, &st, AT_SYMLINK_NOFOLLOW) == 0)
			return st.st_mode & S_IROTH;
	}
	return directory->st_mode & S_IROTH;
}

/* Returns false if a request for the name would be refused. */
static bool describe(
	const struct files_listing *l, const char *name, const char *path, struct stat *ret)
{
	struct files_entry target;
	bool is_served;

	if (fstatat(dirfd(l->directory), name, ret, AT_SYMLINK_NOFOLLOW) < 0)
		return false;
	if (!S_ISLNK(ret->st_mode))
		return !files_cause_of_mode(ret->st_mode) &&
		       (S_ISREG(ret->st_mode) || may_be_shown(dirfd(l->directory), name, ret));
	target = files_lookup(l->root, path, false);
	*ret = target.st;
	is_served = files_is_regular(&target) ||
		    (files_is_directory(&target) && may_be_shown(target.fd, ".", ret));
	files_entry_release(&target);
	return is_served;
}

/* Returns false if out of memory. */
static bool add(struct files_listing *l, const char *name)
{
	char path[FILES_PATH_SIZE + NAME_MAX + 2];
	struct stat st;

	if (strlen(name) > NAME_MAX)
		return true;
	stpcpy(stpcpy(path, l->path), name);
	if (files_path_is_hidden(path) || strchr(name, '\\') || is_left_out(l, name) ||
		!describe(l, name, path, &st))
		return true;
	if (!ARRAY_RESERVE(l->rows, l->rows_room, l->n_rows + 1))
		return false;
	l->rows[l->n_rows++] =
		(struct row){{l->names.len}, S_ISDIR(st.st_mode) ? -1 : st.st_size, st.st_mtime};
	textbuf_str(&l->names, name);
	textbuf_span(&l->names, S_ISDIR(st.st_mode) ? span_of("/", 2) : span_of("", 1));
	return !l->names.failed;
}

/* --- writing --- */

static void put_link(struct textbuf *page, const char *name)
{
	char buf[ENCODED_SIZE];

	textbuf_str(page, "<tr><td><a href=\"");
	textbuf_str(page, encoded(name, buf));
	textbuf_str(page, "\">");
	for (const char *c = name; *c; c++)
		if (strchr("<>&\"'", *c) || (unsigned char)*c < ' ')
			textbuf_fmt(page, "&#%d;", *c);
		else
			textbuf_char(page, *c);
	textbuf_str(page, "</a><td>");
}

static void put_row(struct textbuf *page, const struct row *r)
{
	char date[32];
	struct tm tm;

	put_link(page, r->name.text);
	if (r->size >= 0)
		textbuf_u64(page, (uint64_t)r->size);
	textbuf_str(page, "<td>");
	if (gmtime_r(&r->modified, &tm))
		textbuf_span(
			page, span_of(date, strftime(date, sizeof(date), "%Y-%m-%d %H:%M", &tm)));
	textbuf_char(page, '\n');
}

static int compare_rows(const void *a, const void *b)
{
	return strverscmp(((const struct row *)a)->name.text, ((const struct row *)b)->name.text);
}

static void put_page(struct textbuf *page, struct files_listing *l)
{
	for (size_t i = 0; i < l->n_rows; i++)
		l->rows[i].name.text = l->names.buf + l->rows[i].name.at;
	if (l->n_rows > 0)
		qsort(l->rows, l->n_rows, sizeof(*l->rows), compare_rows);
	textbuf_str(page,
		"<!DOCTYPE html>\n<meta name=\"viewport\" content=\"width=device-width\">\n"
		"<title>Index</title>\n"
		"<style>th{text-align:left}td+td,th+th{text-align:right;padding-left:2em;"
		"white-space:nowrap}</style>\n"
		"<table>\n<tr><th>Name<th>Bytes<th>Modified (UTC)\n");
	if (l->path[1]) {
		put_link(page, "../");
		textbuf_str(page, "<td>\n");
	}
	for (size_t i = 0; i < l->n_rows && i < FILES_LISTING_MAX; i++)
		put_row(page, &l->rows[i]);
	textbuf_str(page, "</table>\n");
	if (l->n_rows > FILES_LISTING_MAX)
		textbuf_fmt(page, "<p>Only %d names are shown.\n", FILES_LISTING_MAX);
}

/* --- the listing --- */

struct files_listing *files_listing_new(
	int root, int directory, const char *path, struct span left_out)
{
	struct files_listing *l = calloc(1, sizeof(*l) + strlen(path) + 1);
	int fd = l && read_rules(l, left_out) ? openat(directory, ".", O_RDONLY | O_DIRECTORY) : -1;
	int error;

	if (fd >= 0 && (l->directory = fdopendir(fd)) != NULL) {
		l->root = root;
		memcpy(l->path, path, strlen(path) + 1);
		return l;
	}
	error = errno;
	if (fd >= 0)
		close(fd);
	files_listing_free(l);
	errno = error;
	return NULL;
}

/* It reads one name more than the limit, if there is one. */
int files_listing_step(struct files_listing *l, struct textbuf *page)
{
	for (unsigned n = 0; l->n_rows <= FILES_LISTING_MAX; n++) {
		const struct dirent *entry;

		if (n == FILES_LISTING_STEP)
			return EAGAIN;
		errno = 0;
		entry = readdir(l->directory);
		if (!entry && errno)
			return errno == EAGAIN ? EIO : errno;
		if (!entry)
			break;
		if (!add(l, entry->d_name))
			return ENOMEM;
	}
	put_page(page, l);
	return page->failed ? ENOMEM : 0;
}

void files_listing_free(struct files_listing *l)
{
	if (!l)
		return;
	if (l->directory)
		closedir(l->directory);
	textbuf_release(&l->left_out);
	textbuf_release(&l->names);
	free((void *)l->rules);
	free(l->rows);
	free(l);
}
