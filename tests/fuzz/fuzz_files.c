/* aegislb-files: no request and no link gets a file that must stay private, and each response is well-formed.
 * The input's first line is the target of the link "dir/link", and the rest is the request. */
#include "config-build.h"

#include "base/bug.h"
#include "files/site.h"
#include "http/reply.h"

#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define SECRET "\x01secret\x02"
#define HIDDEN "\x01hidden\x02" /* whoever deploys may link to it */

/* Only a request with the right bit of FILES_HEADER_MAY gets these, unless it names the file. */
#define PAGE "\x01page\x02"
#define OLD_INDEX "\x01old\x02"
#define NOT_FOUND                                                                                  \
	"\x01"                                                                                     \
	"404\x02"
#define SOURCE "<?php \x01!"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static char top[] = "/tmp/aegislb-fuzz.XXXXXX";
static int root = -1;

static void put(const char *path, mode_t mode, const char *text)
{
	int fd = text ? openat(root, path, O_WRONLY | O_CREAT, 0600) : mkdirat(root, path, 0700);

	BUG_ON(fd < 0 || fchmodat(root, path, mode, 0) < 0);
	BUG_ON(text && (write(fd, text, strlen(text)) < 0 || close(fd) < 0));
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *at)
{
	(void)st;
	(void)type;
	(void)at;
	return remove(path);
}

static void tear_down(void)
{
	nftw(top, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static void set_up(void)
{
	int above = root = mkdtemp(top) ? open(top, O_PATH) : -1;

	atexit(tear_down);
	put("outside", 0644, SECRET);
	put("www", 0755, NULL);
	root = openat(above, "www", O_PATH);
	close(above);
	put("index.html", 0644, "index");
	put("a.js", 0644, "0123456789");
	put("empty", 0644, "");
	put("key", 0640, SECRET);
	put(".env", 0644, HIDDEN);
	put("dir", 0755, NULL);
	put("dir/<a>", 0644, "a");
	put("guide.html", 0644, PAGE);
	put("guide", 0755, NULL);
	put("dir/page.html", 0644, PAGE);
	put("key.html", 0644, "key");
	put("own.html", 0640, SECRET);
	put(".well-known.html", 0644, HIDDEN);
	put("old", 0755, NULL);
	put("old/index.htm", 0644, OLD_INDEX);
	put("404.html", 0644, NOT_FOUND);
	put("a.php.bak", 0644, SOURCE);
	put("private", 0750, NULL);
	put("private/index.html", 0644, SECRET);
	put(".well-known", 0755, NULL);
	put(".well-known/.x", 0644, HIDDEN);
	BUG_ON(mkfifoat(root, "pipe", 0644) < 0 || symlinkat("../outside", root, "up") < 0 ||
		symlinkat("loop", root, "loop") < 0 || symlinkat(".", root, "self") < 0);
}

/* Returns the target, or "" if the link was not made. */
static const char *make_link(struct span target)
{
	static char text[PATH_MAX];

	snprintf(text, sizeof(text), "%.*s", (int)target.n, (const char *)target.p);
	unlinkat(root, "dir/link", 0);
	return symlinkat(text, root, "dir/link") == 0 ? text : "";
}

static bool has(const struct files_response *r, const char *text)
{
	return memmem(r->bytes.buf, r->bytes.len, text, strlen(text)) != NULL;
}

static bool names(struct span encoded, const char *part)
{
	char path[FILES_PATH_SIZE];

	return files_path_decode(encoded, path) && strstr(path, part);
}

static void check_second_names(
	const struct files_response *r, const struct files_request *q, const char *link)
{
	static const struct {
		const char *content, *name;
		unsigned bit;
	} files[] = {{PAGE, ".html", FILES_MAY_GET_PAGE},
		{OLD_INDEX, "index.htm", FILES_MAY_GET_OLD_INDEX},
		{NOT_FOUND, "/404", FILES_MAY_GET_NOT_FOUND},
		{SOURCE, "link", FILES_MAY_GET_SOURCE}};

	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++)
		BUG_ON(has(r, files[i].content) && !(q->may & files[i].bit) &&
			!names(q->path, files[i].name) && !names(q->fallback, files[i].name) &&
			!strstr(link, files[i].name + 1));
}

static void check(const struct files_response *r, bool is_head, bool may_be_hidden)
{
	struct span bytes = span_of(r->bytes.buf, r->bytes.len);
	static struct http_head head;
	struct http_reply reply;
	const char *why;

	BUG_ON(r->left > 0 || memmem(bytes.p, bytes.n, SECRET, 2));
	BUG_ON(!may_be_hidden && memmem(bytes.p, bytes.n, HIDDEN, 2));
	if (bytes.n > HTTP_HEAD_MAX) /* a long Location */
		return;
	http_head_begin(&head, HTTP_RESPONSE);
	BUG_ON(http_head_parse(&head, bytes) != HTTP_HEAD_DONE || head.is_irregular);
	BUG_ON(!http_reply_validate(&head, bytes, (struct http_asked){0}, &reply, &why));
	BUG_ON(bytes.n - head.len != (is_head || head.status == 304 ? 0 : reply.length));
	BUG_ON(memmem(bytes.p + head.len, bytes.n - head.len, "<a>", 3));
}

/* The cursor is where the request has left it. */
static void check_cursor(struct files_cursor *cursor, struct span encoded)
{
	char path[FILES_PATH_SIZE];
	struct files_entry plain, kept;

	/* Near the limits on links and lengths, the cursor allows more. */
	if (encoded.n > 100 || !files_path_decode(encoded, path))
		return;
	plain = files_lookup(root, path, false);
	kept = files_cursor_lookup(cursor, path, false);
	BUG_ON(plain.cause != FILES_CAUSE_LINK && plain.cause != kept.cause);
	BUG_ON(plain.fd >= 0 && plain.st.st_ino != kept.st.st_ino);
	files_entry_release(&plain);
	files_entry_release(&kept);
}

static int next_descriptor(void)
{
	int fd = dup(root);

	close(fd);
	return fd;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const uint8_t *end = size > 0 ? memchr(data, '\n', size) : NULL;
	static uint8_t joined[HTTP_HEAD_MAX];
	static struct files_site site = {.now = {.tv_sec = 4000000000}};
	enum http_head_status status;
	struct files_response r;
	struct files_request q;
	const char *link;
	int first_free;

	if (!end)
		return 0;
	if (root < 0)
		set_up();
	status = files_request_parse(span_of(end + 1, size - (size_t)(end + 1 - data)), joined, &q);
	if (status == HTTP_HEAD_MORE)
		return 0;
	link = make_link(span_of(data, (size_t)(end - data)));
	first_free = next_descriptor();
	files_cursor_init(&site.cursor, root);
	r = files_respond(&site, status == HTTP_HEAD_DONE ? &q : NULL);
	check(&r, status == HTTP_HEAD_DONE && q.is_head,
		strstr(link, ".e") || strstr(link, ".x") || strstr(link, "n.html"));
	if (status == HTTP_HEAD_DONE) {
		check_second_names(&r, &q, link);
		check_cursor(&site.cursor, q.path);
	}
	files_response_release(&r);
	files_cursor_clear(&site.cursor);
	BUG_ON(next_descriptor() != first_free);
	return 0;
}
