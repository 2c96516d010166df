#include "base/escape.h"

#include <criterion/criterion.h>
#include <stdio.h>

static const char *copy(const char *text, size_t size)
{
	static char out[128];

	escape_copy(out, size, text);
	return out;
}

static void append(void *out, struct span piece)
{
	strncat(out, (const char *)piece.p, piece.n);
}

Test(escape, controls_and_bidirectional_marks_are_unsafe)
{
	static const uint8_t unsafe[][4] = {{0x1b}, {0x7f}, {0x9b}, {0xc2, 0x80}, {0xc2, 0x9f},
		{0xd8, 0x9c}, {0xe2, 0x80, 0x8e}, {0xe2, 0x80, 0x8f}, {0xe2, 0x80, 0xa8},
		{0xe2, 0x80, 0xae}, {0xe2, 0x81, 0xa6}, {0xe2, 0x81, 0xa9}, {0xc0, 0x9b},
		{0xe2, 0x80}};

	for (size_t i = 0; i < sizeof(unsafe) / sizeof(unsafe[0]); i++)
		cr_expect_eq(escape_safe_at((const char *)unsafe[i]), 0, "%zu", i);
	cr_expect_str_eq(copy("a\xc2\x9b\n", 128), "a\\xc2\\x9b\\x0a");
}

Test(escape, other_text_is_kept)
{
	static const char text[] =
		"\\ é \xc2\xa0 \xd7\x90 \xe2\x80\x8d \xe2\x80\xaf \xf0\x9f\x99\x82";

	cr_expect_str_eq(copy(text, 128), text);
}

Test(escape, a_copy_ends_between_characters)
{
	cr_expect_str_eq(copy("aé", 3), "a");
	cr_expect_str_eq(copy("aé", 4), "aé");
	cr_expect_str_eq(copy("a\033", 5), "a");
	cr_expect_str_eq(copy("a\033", 6), "a\\x1b");
}

Test(escape, escaping_keeps_line_layout_and_valid_json)
{
	char out[128] = "";

	escape_lines(span_str("a\tb\n\"\xc2\x9b\xe2\x80\x8fé\"\r\x9b."), append, out);
	cr_expect_str_eq(out, "a\tb\n\"\\u009b\\u200fé\"\\x0d\\x9b.");
}

Test(escape, every_byte_is_checked_at_every_position_of_a_long_line)
{
	for (unsigned byte = 0; byte < 256; byte++)
		for (int at = 0; at < 24; at++) {
			char text[] = "~ ~ ~ ~ ~~~~~~~~        ", out[64] = "", expected[64];
			bool is_safe = (byte >= ' ' && byte <= '~') || byte == '\n' || byte == '\t';

			text[at] = (char)byte;
			snprintf(expected, sizeof(expected), "%.*s\\x%02x%s", at, text, byte,
				text + at + 1);
			escape_lines(span_of(text, sizeof(text) - 1), append, out);
			cr_assert_str_eq(out, is_safe ? text : expected);
		}
}
