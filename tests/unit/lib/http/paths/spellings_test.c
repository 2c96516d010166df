#include "http/paths/spellings.h"

#include <criterion/criterion.h>
#include <stdio.h>

static void expect_of(
	struct http_spellings s, const char *path, const char *rule, const char *expected)
{
	uint8_t *out = malloc(strlen(path) + strlen(rule));
	char found[256] = "";
	uint8_t of_path[HTTP_SPELLINGS_KEY_MAX], of_rule[HTTP_SPELLINGS_KEY_MAX];
	struct span next, key = http_spellings_key(span_str(rule), of_rule);

	s.path = span_str(path);
	s.rule = span_str(rule);
	while (http_spellings_next(&s, out, &next))
		snprintf(found + strlen(found), sizeof(found) - strlen(found), "%s%.*s",
			found[0] ? " " : "", (int)next.n, (const char *)next.p);
	cr_expect(!found[0] || (key.n <= http_spellings_key(s.path, of_path).n &&
				       memcmp(key.p, of_path, key.n) == 0),
		"%s", path);
	cr_expect_str_eq(found, expected, "%s for %s gives \"%s\"", path, rule, found);
	free(out);
}

static void expect(const char *path, const char *rule, const char *expected)
{
	expect_of((struct http_spellings){.has_scripts = true}, path, rule, expected);
}

Test(spellings, letter_case_follows_the_rule)
{
	expect("/ADMIN/Users", "/admin", "/admin/Users");
	expect("/admin/x", "/Admin", "/Admin/x");
	expect("/INDEX", "/ind", "/indEX");
	expect("/Adminer", "/admin", "/adminer");
}

Test(spellings, extension_of_any_segment_of_the_rule_is_dropped)
{
	expect("/admin.php/users", "/admin", "/admin/users");
	expect("/admin.en.php/users.json/1.2", "/admin/users",
		"/admin/users.json/1.2 /admin/users/1.2");
	expect("/Admin;v=1/users/x", "/admin/users", "/admin/users/x");
}

Test(spellings, dot_between_two_digits_starts_no_extension)
{
	expect("/api/v1.1/users", "/api/v1", "");
	expect("/api/v1.1/users", "/api/v1/users", "");
	expect("/api/v1.1.json", "/api/v1", "");
	expect("/api/v1.1.json", "/api/v1.1", "/api/v1.1 /api/v1.1");
	expect("/api/v1.json/users", "/api/v1", "/api/v1/users");
	expect("/api/v1./users", "/api/v1", "/api/v1/users");
	expect("/admin.1/users", "/admin", "/admin/users");
}

Test(spellings, front_controller_is_dropped_unless_the_rule_names_it)
{
	expect("/index.php/admin/x", "/admin", "/admin/x");
	expect("/blog/INDEX.php/admin/x", "/blog/admin", "/blog/admin/x");
	expect("/index.php", "/", "/");
	expect("/Index.php/admin/x", "/index.php/admin", "/index.php/admin/x");
	expect("/index.phpx/admin", "/admin", "");
}

Test(spellings, final_slash_follows_the_rule)
{
	expect("/admin", "/admin/", "/admin/");
	expect("/admin/", "/admin", "/admin");
	expect("/admin.json", "/admin/", "/admin /admin/");
}

Test(spellings, other_names_are_none)
{
	expect("/admin", "/admin", "");
	expect("/administrator", "/admin", "");
	expect("/admin-guide", "/admin/", "");
	expect("/x/admin", "/admin", "");
	expect("/.well-known/x", "/", "");
}

Test(spellings, folder_has_no_extensions_or_scripts)
{
	expect_of((struct http_spellings){0}, "/app.js", "/app", "");
	expect_of((struct http_spellings){0}, "/index.php/app", "/app", "");
	expect_of((struct http_spellings){0}, "/App/x", "/app", "/app/x");
}

Test(spellings, expression_is_also_tried_in_lower_case)
{
	expect_of((struct http_spellings){.has_scripts = true, .is_pattern = true},
		"/index.php/Admin", "/", "/Admin /index.php/admin /admin");
}
