#include "ctl/cluster/split.h"

#include <criterion/criterion.h>

static void expect_split(const char *text, const char *expected_local, const char *expected_shared)
{
	struct textbuf local = {0}, shared = {0};

	split_configuration(span_str(text), &local, &shared);
	textbuf_terminated(&local, span_str(""));
	textbuf_terminated(&shared, span_str(""));
	cr_expect_str_eq(local.buf, expected_local, "local:\n%s", local.buf);
	cr_expect_str_eq(shared.buf, expected_shared, "shared:\n%s", shared.buf);
	textbuf_release(&local);
	textbuf_release(&shared);
}

Test(split, a_local_setting_takes_its_comments_but_not_the_heading)
{
	expect_split("# Heading\nuser = \"a\";\n\n# About b\n\n# Why\nnode = \"b\"; // Name\nlog = "
		     "{};\n",
		"user = \"a\";\n# Why\nnode = \"b\"; // Name\n",
		"# Heading\n\n# About b\n\nlog = {};\n");
}

Test(split, settings_may_share_a_line_and_end_without_a_semicolon)
{
	expect_split(
		"user : \"a\", log = {} workers = 2", "user : \"a\",\nworkers = 2\n", "log = {} ");
}

Test(split, an_include_is_no_part_of_the_setting_before_it)
{
	expect_split("workers = 2\n@include \"a\"\nuser = \"a\";\n@include \"b\"\n",
		"workers = 2\nuser = \"a\";\n", "@include \"a\"\n@include \"b\"\n");
}

Test(split, keys_in_other_groups_comments_and_strings_are_shared)
{
	const char *text = "redis = { user = \"a\"; };\n/* user = \"b\"; */ x = \"node = 1;\";\n";

	expect_split(text, "", text);
}

Test(split, a_default_may_look_like_a_comment)
{
	expect_split("acme = { directory = ${CA:-https://a/#}; };\nworkers = ${N};\n",
		"workers = ${N};\n", "acme = { directory = ${CA:-https://a/#}; };\n");
}

Test(split, a_group_is_divided_only_if_it_has_both_kinds)
{
	expect_split("status = { socket = \"s\"; http = {}; };\nlimits = { mirrored_connections = "
		     "1; };\n",
		"status = {\n    socket = \"s\";\n};\nlimits = { mirrored_connections = 1; };\n",
		"status = { http = {}; };\n");
}
