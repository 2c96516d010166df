#include "base/textfile.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

static void expect(struct span in, const char *expected)
{
	char *out = malloc(in.n + 1);

	cr_expect_eq(textfile_normalize(in, out), strlen(expected));
	cr_expect_str_eq(out, expected);
	free(out);
}

Test(textfile, line_endings_become_lf)
{
	expect(span_str("x\r\ny\rz\n\r\nw"), "x\ny\nz\n\nw");
	expect(span_of(NULL, 0), "");
}

Test(textfile, only_the_ends_of_lines_are_trimmed)
{
	expect(span_str("\xef\xbb\xbfx y \t\n\xef\xbb\xbf  z\xc2\xa0\n\x1a"), "x y\nz\n");
	expect(span_str("voil\xc3\xa0"), "voil\xc3\xa0");
}

Test(textfile, only_a_whole_byte_order_mark_at_the_start_is_skipped)
{
	cr_expect(span_eq(textfile_skip_bom(span_str(TEXTFILE_BOM "x")), span_str("x")));
	cr_expect_eq(textfile_skip_bom(span_str("x" TEXTFILE_BOM)).n, 4);
	cr_expect_eq(textfile_skip_bom(span_of(TEXTFILE_BOM, 2)).n, 2);
	cr_expect_eq(textfile_skip_bom(span_of(NULL, 0)).n, 0);
}

/* Reads a temporary file that holds `contents`. */
static int read_contents(const char *contents, size_t max, unsigned flags, struct textfile *ret)
{
	char path[] = "/tmp/textfile_test.XXXXXX";
	int fd = mkstemp(path), error;

	cr_assert_eq(write(fd, contents, strlen(contents)), (ssize_t)strlen(contents));
	close(fd);
	error = textfile_read(path, max, flags, ret);
	unlink(path);
	return error;
}

Test(textfile, utf16_is_refused_only_as_text)
{
	struct textfile f;

	cr_expect_eq(read_contents("\xff\xfe\xac\x20", 4, TEXTFILE_NORMALIZE, &f), EILSEQ);
	cr_expect_eq(read_contents("\xfe\xff\x20\xac", 4, TEXTFILE_NORMALIZE, &f), EILSEQ);
	cr_expect_not_null(strstr(textfile_error(EILSEQ, NULL), "UTF-16"));
	cr_expect_eq(read_contents("\xff\xfe\xac\x20", 4, 0, &f), 0);
	textfile_release(&f);
}

Test(textfile, file_may_reach_the_limit_but_not_exceed_it)
{
	struct textfile f;

	cr_assert_eq(read_contents("ab\r\n", 4, 0, &f), 0);
	cr_expect_str_eq(f.text, "ab\r\n");
	textfile_release(&f);
	cr_expect_eq(read_contents("ab\r\n", 3, TEXTFILE_NORMALIZE, &f), EFBIG);
	cr_expect_null(f.text);
	cr_expect_eq(f.stat.st_size, 4);
}

Test(textfile, file_is_normalized_on_request)
{
	struct textfile f;

	cr_assert_eq(read_contents(" ab\r\n", 100, TEXTFILE_NORMALIZE, &f), 0);
	cr_expect_str_eq(f.text, "ab\n");
	cr_expect_eq(f.size, 3);
	textfile_release(&f);
}

Test(textfile, only_streams_may_be_irregular_and_they_are_bounded_too)
{
	struct textfile f;

	cr_expect_eq(textfile_read("/nonexistent", 100, 0, &f), ENOENT);
	cr_expect_eq(textfile_read("/dev/zero", 100000, 0, &f), EINVAL);
	cr_expect_eq(textfile_read("/dev/zero", 100000, TEXTFILE_STREAM, &f), EFBIG);
}

Test(textfile, standard_input_is_read_to_its_end)
{
	char bytes[3000];
	struct textfile f;
	int ends[2];

	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (char)(i % 251);
	cr_assert_eq(pipe(ends), 0);
	cr_assert_eq(write(ends[1], bytes, sizeof(bytes)), (ssize_t)sizeof(bytes));
	close(ends[1]);
	dup2(ends[0], STDIN_FILENO);
	cr_assert_eq(textfile_read("-", sizeof(bytes), TEXTFILE_STREAM, &f), 0);
	cr_assert_eq(f.size, sizeof(bytes));
	cr_expect_arr_eq(f.text, bytes, sizeof(bytes));
	textfile_release(&f);
}

Test(textfile, start_is_truncated_and_empty_after_a_failure)
{
	char buf[6];

	cr_expect_eq(textfile_read_start("/proc/self/status", 0, buf, sizeof(buf)), 0);
	cr_expect_str_eq(buf, "Name:");
	cr_expect_eq(
		textfile_read_start("/proc/self/exe", TEXTFILE_NO_LINK, buf, sizeof(buf)), ELOOP);
	cr_expect_str_empty(buf);
	cr_expect_eq(textfile_read_start("/", 0, buf, sizeof(buf)), EISDIR);
}
