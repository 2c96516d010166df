#include "ctl/shared/changes.h"

#include "ctl/shared/draft.h"
#include "ctl/shared/mask.h"

#include <criterion/criterion.h>

static void expect_changes(struct revision_file *old, size_t n_old, struct revision_file *new,
	size_t n_new, const char *expected)
{
	struct textbuf out = {0};

	changes_describe(&(struct revision_content){.files = old, .n_files = n_old},
		&(struct revision_content){.files = new, .n_files = n_new}, &out);
	textbuf_terminated(&out, span_str(""));
	cr_expect_str_eq(out.buf, expected, "got:\n%s", out.buf);
	textbuf_release(&out);
}

Test(changes, shows_each_changed_line_with_its_context)
{
	struct revision_file old = {"a.conf", span_str("1\n2\n3\n4\n5\n6\n7\n8\n9\n10\n11\n")};
	struct revision_file new = {"b.conf", span_str("0\n1\r\n2\n3\n4\n5\n6\n7\nx\n9\n10\n11")};

	expect_changes(&old, 1, &new, 1,
		"--- a.conf\n+++ b.conf\n@@ -1,2 +1,3 @@\n+0\n 1\n 2\n"
		"@@ -6,5 +7,5 @@\n 6\n 7\n-8\n+x\n 9\n 10\n");
	expect_changes(&old, 1, &old, 1, "");
}

Test(changes, shows_that_a_secret_changed_but_not_its_value)
{
	struct revision_file old = {"a", span_str("redis = { password = \"one\"; };\n")};
	struct revision_file new = {"a", span_str("redis = { password = \"two\"; };\n")};

	expect_changes(&old, 1, &new, 1,
		"--- a\n+++ a\n@@ -1,1 +1,1 @@\n-redis = { password = \"***\"; };\n"
		"+redis = { password = \"***\"; };\n");
}

Test(changes, names_users_without_their_hashes)
{
	struct span conf = span_str("auth = { users = \"u\"; };");
	struct revision_file old[] = {
		{"a", conf}, {"u", span_str("ann:1\nbob:2\ncy:3\n")}, {"page", span_str("x")}};
	struct revision_file new[] = {
		{"a", conf}, {"u", span_str("cy:3\r\nbob:4\r\nhunter2\r\ndi:5")}};

	expect_changes(old, 3, new, 2,
		"Changed file u\n- user ann\n! password of bob\n+ user di\nRemoved file page\n");
}

static bool shows_secret(const char *text)
{
	struct textbuf out = {0};
	bool is_shown;

	mask_configuration(span_str(text), &out);
	textbuf_terminated(&out, span_str(""));
	is_shown = strstr(out.buf, "hunter2") != NULL;
	textbuf_release(&out);
	return is_shown;
}

Test(changes, masks_secrets_in_any_spelling)
{
	static const char *const secret[] = {"password = \"hunter2\";",
		"password\n:\n\"x\" \"hunter2\"", "password = hunter2;", "password = 'hunter2';",
		"password = \"hunter2", "# password = \"hunter2\";", "## password = \"hunter2\";",
		"/* a\npassword = \"hunter2\" */",
		"auth = { entries = [\"a:x\",\n\"b:hunter2\"]; };", "#    \"ann:$2y$05$hunter2\",",
		"h = ( { name = \"X-Api-Key\"; value = \"hunter2\"; } );",
		"h = ( { value = \"hunter2\"; name = \"Authorization\"; } );",
		"h = ( { name = \"X\"; value = \"Bearer hunter2\"; } );",
		"url = \"https://ann:hunter2@example.org/\";",
		"url = \"https://example.org/?k=hunter2\";",
		"alerts = { targets = ( { url = \"https://example.org/hunter2\"; } ); };",
		"health = { send = \"AUTH hunter2\"; };", "health = { body = \"pass=hunter2\"; };",
		"body = \"hunter2\";", "token = \"hunter2\";",
		"health = { send_hex = \"hunter2\"; };",
		"cluster = { track = [\"check hunter2\"]; };",
		"cluster = { notify_command = \"tell hunter2\"; };",
		"h = ( { name = \"Cookie\"; prefix = \"hunter2\"; } );",
		"health = { command = \"check hunter2\"; };"};
	static const char *const plain[] = {"host = \"hunter2.example.org\";", "# hunter2",
		"respond = { body = \"hunter2 passes\"; };", "rewrite = { regex = \"hunter2\"; };",
		"password = \"x\"; realm = \"hunter2\";", "auth = { entries = [\"hunter2:x\"]; };",
		"h = ( { name = \"X-Frame\"; value = \"hunter2\"; } );"};

	for (size_t i = 0; i < sizeof(secret) / sizeof(secret[0]); i++)
		cr_expect_not(shows_secret(secret[i]), "%s", secret[i]);
	for (size_t i = 0; i < sizeof(plain) / sizeof(plain[0]); i++)
		cr_expect(shows_secret(plain[i]), "%s", plain[i]);
}

Test(changes, finds_who_may_read_a_revision)
{
	static const struct {
		const char *text;
		enum draft_audience audience;
	} rows[] = {
		{"sites = ();", DRAFT_FOR_TERMINATING_NODES},
		{"listeners = ( { mode = \"tcp\"; }, { tls = {}; } );",
			DRAFT_FOR_TERMINATING_NODES},
		{"listeners = ( { mode = \"tcp\"; }, { routes = ( { auth = {}; } ); } );",
			DRAFT_FOR_TERMINATING_NODES},
		{"# sites = ();\nlisteners = ( { routes = ( { sni = \"a\"; } ); } ); backends = ( "
		 "{ tls = {}; } );",
			DRAFT_FOR_BALANCERS},
		{"listeners = ( { name = \"https\"; } ); redis = {};", DRAFT_FOR_ANY_NODE},
	};

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
		cr_expect_eq(draft_audience(span_str(rows[i].text)), rows[i].audience, "%s",
			rows[i].text);
}
