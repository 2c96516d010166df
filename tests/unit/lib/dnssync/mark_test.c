#include "dnssync/mark.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define MARK "aegislb 1a2b3c4d/17 lb-01"

static const struct dnssync_mark mark = {0x1a2b3c4d, 17, "lb-01"};

static const char *marked(const char *text)
{
	static char comment[DNSSYNC_COMMENT_SIZE];

	snprintf(comment, sizeof(comment), "%s", text);
	dnssync_mark_write(comment, &mark);
	return comment;
}

static const char *repeated(char *buf, const char *head, const char *piece, size_t n)
{
	char *end = stpcpy(buf, head);

	while (n-- > 0)
		end = stpcpy(end, piece);
	return buf;
}

Test(mark, is_read_with_the_text_after_it)
{
	struct dnssync_mark m;

	cr_assert_str_eq(dnssync_mark_read(MARK "; the old server", &m), "the old server");
	cr_expect(m.cluster == 0x1a2b3c4d && m.heartbeat == 17);
	cr_expect_str_eq(m.node, "lb-01");
}

Test(mark, other_comments_have_none)
{
	static const char *const comments[] = {"", "aegislb", "aegislb runs here", ("see " MARK),
		"aegislb 1a2b3c4d/17", "aegislb 1a2b3c4d5/17 lb-01", "aegislb 1a2b3c4d/-1 lb-01"};

	for (size_t i = 0; i < sizeof(comments) / sizeof(*comments); i++)
		cr_expect_null(dnssync_mark_read(comments[i], &(struct dnssync_mark){0}), "%s",
			comments[i]);
}

Test(mark, goes_before_the_operators_comment)
{
	cr_expect_str_eq(marked(""), MARK);
	cr_expect_str_eq(marked("Büro"), MARK "; Büro");
}

Test(mark, replaces_an_earlier_one)
{
	cr_expect_str_eq(marked("aegislb 00000001/999 other; Büro"), MARK "; Büro");
}

Test(mark, a_comment_of_the_free_plan_stays_within_100_characters)
{
	char text[512], expected[512];

	cr_expect_str_eq(
		marked(repeated(text, "", "x", 100)), repeated(expected, MARK "; ", "x", 73));
	cr_expect_str_eq(
		marked(repeated(text, "", "€", 100)), repeated(expected, MARK "; ", "€", 73));
}

Test(mark, a_longer_comment_is_cut_between_characters_at_500_bytes)
{
	char text[512], expected[512];

	cr_expect_str_eq(
		marked(repeated(text, "", "x", 101)), repeated(expected, MARK "; ", "x", 101));
	cr_expect_str_eq(
		marked(repeated(text, "", "€", 166)), repeated(expected, MARK "; ", "€", 157));
}

Test(mark, the_longest_one_fits_the_free_plan)
{
	struct dnssync_mark longest = {UINT32_MAX, 999999999, ""}, m;
	char comment[DNSSYNC_COMMENT_SIZE] = "";

	memset(longest.node, 'n', DNSSYNC_NODE_SIZE - 1);
	dnssync_mark_write(comment, &longest);
	cr_assert_not_null(dnssync_mark_read(comment, &m));
	cr_expect_eq(m.heartbeat, longest.heartbeat);
	cr_expect_str_eq(m.node, longest.node);
}
