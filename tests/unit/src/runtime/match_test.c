#include "../config/case.h"
#include "explain/sample_request.h"
#include "runtime/route.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct config *config;

static void teardown(void)
{
	config_free(config);
	case_leave();
}

TestSuite(match, .init = case_enter, .fini = teardown);

/* Returns a listener's settings. In `routes`, ' stands for ". */
static const char *listener_with(const char *routes)
{
	static char text[4096];

	snprintf(text, sizeof(text), "mode = 'http'; routes = ( %s );", routes);
	for (char *c = text; *c; c++)
		if (*c == '\'')
			*c = '"';
	return text;
}

static void load(const char *routes)
{
	config_free(config);
	config = case_listener(listener_with(routes));
}

static void expect_route(const char *request, int expected)
{
	struct match_input in;
	struct sample_request sample;
	int route;

	cr_assert_null(sample_request_parse(request, &sample), "%s", request);
	in = sample_request_input(&sample, sample.name);
	route = route_find(&config->listeners[0], &in, &(size_t){0});
	cr_expect_eq(route, expected, "%.200s: route %d, expected %d", request, route, expected);
}

Test(match, each_condition_accepts_and_rejects)
{
	static const char *const cases[][3] = {
		{"method = ['PUT', 'DELETE']", "h method=delete", "h method=DELETED"},
		{"client = ['10.0.0.0/8', '::1']", "h client=::1", "h client=11.0.0.1"},
		{"client = '10.0.0.0/8'", "h client=::ffff:10.0.0.1", "h"},
		{"host = '*.A.test'", "x.y.a.test", "a.test"},
		{"host = 'a.test'", "a.test", "xa.test"},
		{"host_regex = '^PR-[0-9]+\\.'", "pr-1.test", "pr-1x"},
		{"path = '/a'", "h/a/b", "h/ab"},
		{"path_exact = '/'", "h/?x", "h/a"},
		{"path_prefix = '/.'", "h/.git", "h/git"},
		{"path_regex = '\\\\.php$'", "h/a.%70hp?x", "h/a?.php"},
		{"header = { name = 'A'; }", "h header=a:", "h header=ab:1"},
		{"header = { name = 'A'; value = ['x', 'y z']; }", "h header=A:0 header=A: y z",
			"h header=A:X"},
		{"header = ( { name = 'A'; }, { name = 'B'; prefix = 'x'; } )",
			"h header=A:1 header=B:xy", "h header=B:xy"},
		{"cookie = { name = 'a'; regex = '^1$'; }", "h header=Cookie:b=2; a=1",
			"h header=Cookie:ba=1"},
		{"query = { name = 'a'; value = 'x y&'; }", "h/?a=0&&%61=x+y%26", "h/?a=x+y&"},
		{"query = { name = 'a'; value = ''; }", "h/?a", "h/?b=a"},
		{"not = { method = 'GET'; path = '/a'; }", "h/b", "h/a"},
		{"not = ( { method = 'GET'; }, { path = '/a'; } )", "h/b method=PUT", "h/b"},
		{"any = ( { method = 'PUT'; }, { not = { path = '/a'; }; } )", "h/b", "h/a"},
		{"all = ( { path_regex = 'a'; }, { path_regex = 'b'; } )", "h/ba", "h/a"},
	};
	char route[256];

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		snprintf(route, sizeof(route), "{ match = { %s; }; backend = 'b'; }", cases[i][0]);
		load(route);
		expect_route(cases[i][1], 0);
		expect_route(cases[i][2], ROUTE_NONE);
	}
}

Test(match, precedence_is_priority_host_path_condition_and_file_order)
{
	load("{ host = 'a.test'; backend = 'b'; },"
	     "{ host = 'a.test'; match = { method = 'PUT'; }; backend = 'b'; },"
	     "{ host = 'a.test'; match = { query = { name = 'q'; }; }; backend = 'b'; },"
	     "{ host = 'a.test'; path_prefix = '/api'; backend = 'b'; },"
	     "{ host = 'a.test'; path = '/api'; backend = 'b'; },"
	     "{ host = '*.test'; path = '/api/v1'; backend = 'b'; },"
	     "{ match = { method = 'DELETE'; }; priority = 1; backend = 'b'; },"
	     "{ host = 'b.test'; priority = -1; backend = 'b'; }");
	expect_route("a.test", 0);
	expect_route("a.test/?q method=PUT", 1);
	expect_route("a.test/?q", 2);
	expect_route("a.test/api-docs method=PUT", 3);
	expect_route("a.test/api/v1", 4);
	expect_route("b.test/api/v1", 5);
	expect_route("a.test/api/v1 method=DELETE", 6);
	expect_route("b.test/api", 7);
}

Test(match, the_match_limit_never_selects_another_route)
{
	load("{ match = { not = { path_regex = '^/(a+)+$'; }; }; backend = 'b'; }, { backend = "
	     "'b'; }");
	expect_route("h/aa!", 0);
	expect_route("h/aa", 1);
	expect_route("h/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa!", ROUTE_MATCH_LIMIT);
	expect_route("h/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa%21", ROUTE_MATCH_LIMIT);
	expect_route("h/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa/../x", ROUTE_BAD_PATH);
}

Test(match, one_request_has_one_match_limit)
{
	char request[4096] = "h/?", *end = request + 3;

	load("{ match = { query = { name = 'q'; regex = '^(a+)+$'; }; }; backend = 'b'; }");
	expect_route("h/?q=aaaaaaaaaaaaa!", ROUTE_NONE);
	for (int i = 0; i < 200; i++)
		end = stpcpy(end, "q=aaaaaaaaaaaaa!&");
	expect_route(request, ROUTE_MATCH_LIMIT);
}

Test(match, no_spelling_evades_a_protected_route)
{
	static const char *const guards[] = {
		"path_prefix = '/adm'; allow = '10.0.0.0/8'; backend = 'b'",
		"match = { path_regex = '^/admin/'; }; allow = '10.0.0.0/8'; backend = 'b'",
		"match = { method = 'GET'; path = '/admin'; }; respond = { status = 403; }",
		"match = { not = { path = '/x'; }; }; redirect = { path = '/x'; }",
		"path = '/admin'; match = { not = { client = '10.0.0.0/8'; }; }; backend = 'b'",
	};
	char routes[256];

	for (size_t i = 0; i < sizeof(guards) / sizeof(guards[0]); i++) {
		snprintf(routes, sizeof(routes), "{ %s; }, { backend = 'b'; }", guards[i]);
		load(routes);
		expect_route("h/x/a%20b;c", 1);
		expect_route("h/%61dmin/a", 0);
		expect_route("h//admin/a", 0);
		expect_route("h/x/../admin/a", 0);
		expect_route("h/admin%2Fa", 0);
		expect_route("h/admin/../x", ROUTE_BAD_PATH);
		expect_route("h/x/..;/admin/a", ROUTE_BAD_PATH);
		expect_route("h/x/..%5Cadmin/a", ROUTE_BAD_PATH);
	}
}

Test(match, parameters_neither_add_nor_hide_a_suffix)
{
	load("{ match = { path_regex = '[.]css$'; }; backend = 'b'; }, { allow = '10.0.0.0/8'; "
	     "backend = 'b'; }");
	expect_route("h/a%20b.css", 0);
	expect_route("h/admin;.css", ROUTE_BAD_PATH);
	expect_route("h/admin%3B.css", ROUTE_BAD_PATH);
	load("{ match = { path_regex = '^/a$'; }; priority = 1; respond = { status = 403; }; }, { "
	     "path = '/a'; respond = { body = 'x'; }; }");
	expect_route("h/a;x", ROUTE_BAD_PATH);
}

Test(match, no_spelling_reaches_a_path_that_is_routed_only_for_other_clients)
{
	load("{ path = '/admin'; match = { client = '10.0.0.0/8'; }; backend = 'b'; }, { path = "
	     "'/x'; backend = 'b'; }");
	expect_route("h/admin client=192.0.2.1", ROUTE_NONE);
	expect_route("h/admin/../x client=192.0.2.1", ROUTE_BAD_PATH);
	expect_route("h/x/a%2Fb client=192.0.2.1", 1);
}
