#include "base/shorten.h"

#include <criterion/criterion.h>

Test(shorten, keeps_both_ends)
{
	char to[12];

	shorten_copy(to, sizeof(to), span_of(NULL, 0));
	cr_expect_str_eq(to, "");
	shorten_copy(to, sizeof(to), span_str("abcdefghijk"));
	cr_expect_str_eq(to, "abcdefghijk");
	shorten_copy(to, sizeof(to), span_str("abcdefghijkl"));
	cr_expect_str_eq(to, "abcde ... l");
}

Test(shorten, keeps_a_link_at_the_end_whole)
{
	char to[36];

	shorten_copy(to, sizeof(to), span_str("too many orders for this name: see https://a.test"));
	cr_expect_str_eq(to, "too many orders  ... https://a.test");
}
