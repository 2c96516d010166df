#include "config-build.h"

#include "files/listing.h"
#include "tree.h"

#include <errno.h>

static struct textbuf page, links;
static unsigned n_steps;

static void tear_down(void)
{
	textbuf_release(&page);
	textbuf_release(&links);
	tree_leave();
}

TestSuite(files_listing, .init = tree_enter, .fini = tear_down);

/* Lists the folder, and returns the targets of its links, each followed by a space. */
static const char *list(const char *left_out)
{
	struct files_listing *l = files_listing_new(root, root, "/", span_str(left_out));
	int error;

	cr_assert(l);
	for (n_steps = 1; (error = files_listing_step(l, &page)) == EAGAIN; n_steps++)
		cr_assert_eq(page.len, 0);
	cr_assert_eq(error, 0);
	files_listing_free(l);
	textbuf_terminated(&page, span_str(""));
	for (const char *at = page.buf; (at = strstr(at, "href=\"")) != NULL;) {
		at += strlen("href=\"");
		textbuf_fmt(&links, "%.*s ", (int)strcspn(at, "\""), at);
	}
	textbuf_terminated(&links, span_str(""));
	return links.buf;
}

Test(files_listing, has_names_sizes_and_dates_in_natural_order)
{
	put("v10", 0644, "0123456789");
	put("v9", 0755, NULL);
	put_link("w", "v10");
	cr_expect_str_eq(list(""), "v9/ v10 w ");
	cr_expect(strstr(page.buf, ">v9/</a><td><td>2023-11-14 22:13\n"));
	cr_expect(strstr(page.buf, ">v10</a><td>10<td>2023-11-14 22:13\n"));
	cr_expect(strstr(page.buf, ">w</a><td>10<td>2023-11-14 22:13\n"));
}

Test(files_listing, keeps_a_name_as_text)
{
	put("<b>\"&:\n", 0644, "");
	cr_expect_str_eq(list(""), "%3Cb%3E%22%26%3A%0A ");
	cr_expect(strstr(page.buf, ">&#60;b&#62;&#34;&#38;:&#10;</a>"));
}

Test(files_listing, omits_what_a_request_would_not_get)
{
	put(".env", 0644, "");
	put("a\\b", 0644, "");
	put("own", 0640, "");
	put("closed", 0754, NULL);
	put("unlisted", 0751, NULL);
	put("own-index", 0755, NULL);
	put("own-index/index.html", 0600, "");
	put("only-index", 0751, NULL);
	put("only-index/index.htm", 0644, "");
	put_link("to-own", "own");
	put_link("to-unlisted", "unlisted");
	put_link("out", "..");
	cr_assert(mkfifo("pipe", 0644) == 0);
	cr_expect_str_eq(list(""), "only-index/ ");
}

Test(files_listing, omits_protected_names_with_their_pages_in_any_case)
{
	static const char *const names[] = {
		"a b", "Admin", "admin.html", "admin.js", "administrator", "pa", "pay.txt", "z"};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		put(names[i], 0644, "");
	cr_expect_str_eq(list("z PAY* admin a%20b"), "admin.js administrator pa ");
}

Test(files_listing, reads_a_large_directory_in_steps)
{
	char name[16];

	for (int i = 0; i < 2 * FILES_LISTING_STEP; i++) {
		snprintf(name, sizeof(name), "%04d", i);
		put(name, 0644, "");
	}
	cr_expect_eq(strlen(list("")), strlen("0000 ") * 2 * FILES_LISTING_STEP);
	cr_expect_eq(n_steps, 3);
}
