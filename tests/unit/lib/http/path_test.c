#include "http/path.h"

#include <criterion/criterion.h>

static void expect(const char *path, const char *normal)
{
	uint8_t out[256];
	int n = http_path_normalize(span_str(path), out);

	if (!normal)
		cr_expect_eq(n, HTTP_PATH_BAD, "%s", path);
	else
		cr_expect(n >= 0 && span_eq(span_of(out, (size_t)n), span_str(normal)), "%s: %.*s",
			path, n < 0 ? 0 : n, (char *)out);
}

Test(http_path, every_spelling_has_one_form)
{
	expect("/", "/");
	expect("/a/b", "/a/b");
	expect("/a/b/", "/a/b/");
	expect("//a///b", "/a/b");
	expect("/./a/./b/.", "/a/b/");
	expect("/a/../b", "/b");
	expect("/a/b/..", "/a/");
	expect("/a/b/../..", "/");
	expect("/%61dmin", "/admin");
	expect("/x/%2e%2E/admin", "/admin");
	expect("/_matrix/media/a%2Fb%3Bc", "/_matrix/media/a/b;c");
	expect("//bucket/a%2F%2Fb%2F", "/bucket/a/b/");
	expect("/users/DOMAIN%5Cbob", "/users/DOMAIN/bob");
	expect("/shop;jsessionid=1/cart;a=b;c", "/shop;jsessionid=1/cart;a=b;c");
	expect("/a;b/../c/", "/c/");
	expect("/;csv", "/;csv");
	expect("/a.b/..c/...", "/a.b/..c/...");
	expect("/a%25b", "/a%b");
}

Test(http_path, invalid_paths_are_refused)
{
	expect("", NULL);
	expect("a", NULL);
	expect("/..", NULL);
	expect("/../a", NULL);
	expect("/a/../../b", NULL);
	expect("/%2e%2e/a", NULL);
	expect("/%", NULL);
	expect("/%4", NULL);
	expect("/%zz", NULL);
	expect("/%00", NULL);
}

Test(http_path, ambiguous_paths_are_refused)
{
	expect("/admin//../secret", NULL);
	expect("/a/../b//c", NULL);
	expect("/x\\..\\admin/x", NULL);
	expect("/x%5c..%5cadmin/x", NULL);
	expect("/a\\b", NULL);
	expect("/x/..%2fadmin", NULL);
	expect("/admin/del/..%2f..%2fx", NULL);
	expect("/x/..;/admin/x", NULL);
	expect("/x/%2e%2e;a=b/admin/x", NULL);
	expect("/.;/admin/x", NULL);
	expect("/;/admin/x", NULL);
	expect("/a;%2fb/secret", NULL);
}

static bool is_under(const char *path, const char *prefix)
{
	return http_path_is_under(span_str(path), span_str(prefix));
}

Test(http_path, prefix_ends_at_a_segment)
{
	cr_expect(is_under("/health", "/health"));
	cr_expect(is_under("/health/x", "/health"));
	cr_expect(!is_under("/healthy", "/health"));
	cr_expect(is_under("/health/x", "/health/"));
	cr_expect(!is_under("/health", "/health/"));
	cr_expect(is_under("/anything", "/"));
	cr_expect(is_under("/anything", ""));
}

static bool is(const char *path, const char *whole)
{
	return http_path_is(span_str(path), span_str(whole));
}

Test(http_path, segment_parameters_do_not_bypass_a_prefix)
{
	cr_expect(is_under("/admin;a=1/x", "/admin"));
	cr_expect(is_under("/admin;a=1", "/admin"));
	cr_expect(is_under("/app;a=1/admin;b/x", "/app/admin"));
	cr_expect(is_under("/admin;a/x", "/admin/"));
	cr_expect(!is_under("/admin;a", "/admin/"));
	cr_expect(!is_under("/ad;min", "/admin"));
	cr_expect(is_under("/;csv", "/;csv"));
	cr_expect(!is_under("/", "/;csv"));
	cr_expect(http_path_begins(span_str("/app;a=1/administer"), span_str("/app/admin")));
}

Test(http_path, whole_path_may_have_parameters)
{
	cr_expect(is("/admin", "/admin"));
	cr_expect(is("/admin;a=1", "/admin"));
	cr_expect(is("/a;b/c", "/a/c"));
	cr_expect(!is("/admin;a=1/", "/admin"));
	cr_expect(!is("/admin/x", "/admin"));
	cr_expect(!is("/administer", "/admin"));
}
