/* HTTP listeners, and the selection of their routes. */
#include "../case.h"

#include "config/middleware/settings.h"
#include "runtime/route.h"

#include <criterion/criterion.h>
#include <stdio.h>

TestSuite(config_http, .init = case_enter, .fini = case_leave);

#define HTTP "mode = \"http\"; routes = ("

static struct config *with_routes(const char *routes)
{
	char text[4096];

	snprintf(text, sizeof(text), HTTP "%s );", routes);
	return case_listener(text);
}

static void expect_errors(const char *routes, const char *expected)
{
	char text[4096];

	snprintf(text, sizeof(text), HTTP "%s );", routes);
	case_listener_errors(text, expected);
}

#define REDIRECT " redirect = { scheme = \"https\"; }; }"

Test(config_http, every_key_is_stored)
{
	struct config *c = with_routes(
		"{ host = [\"A.example.\"]; path = \"/x//%79/\"; respond = { status = 418; type = "
		"\"text/html\"; body = \"hi\"; }; allow = [\"10.0.0.0/8\"]; deny = "
		"[\"10.1.0.0/16\"]; },{ redirect = { host = \"b.example:8443\"; path = \"/z\"; "
		"status = 302; }; },{ path = \"/h\"; respond = { healthy_if = [\"b\"]; }; }");
	const struct config_listener *l = &c->listeners[0];

	cr_expect_eq(l->mode, MODE_HTTP);
	cr_expect_eq(l->timeouts.request_ms, 10000);
	cr_expect_eq(l->timeouts.idle_ms, 60000);
	cr_expect_str_eq(l->routes[0].names[0], "a.example");
	cr_expect_str_eq(l->routes[0].path, "/x/y/");
	cr_expect_eq(l->routes[0].action, ACTION_RESPOND);
	cr_expect_eq(l->routes[0].respond.status, 418);
	cr_expect_eq(l->routes[0].respond.body_len, 2);
	cr_expect_eq(l->routes[0].middleware->n_allow, 1);
	cr_expect_eq(l->routes[0].middleware->n_deny, 1);
	cr_expect_eq(l->routes[1].action, ACTION_REDIRECT);
	cr_expect_str_eq(l->routes[1].redirect.host, "b.example:8443");
	cr_expect_eq(l->routes[1].redirect.status, 302);
	cr_expect_null(l->routes[1].redirect.scheme);
	cr_expect_eq(l->routes[2].action, ACTION_HEALTH);
	cr_expect_eq(l->routes[2].respond.healthy_if[0], 0);
	config_free(c);
}

Test(config_http, listener_with_only_local_responses_needs_no_backends)
{
	struct config *c = case_load(
		"listeners = ( { name = \"l\"; bind = [\"*:80\"]; mode = \"http\"; routes = ( "
		"{ " REDIRECT ", { path = \"/x\"; respond = { body = \"hi\"; }; } ); } );");

	cr_expect_eq(c->n_backends, 0);
	config_free(c);
	case_errors("listeners = ( { name = \"l\"; bind = [\"*:80\"]; routes = (); } );",
		"t.conf:1: backends: missing; expected a list of backends");
}

static int find(const struct config *c, const char *host, const char *path)
{
	const struct http_request get = {.method_text = span_str("GET"), .path = span_str(path)};
	struct match_input in = {.host = span_str(host), .request = &get};

	return route_find(&c->listeners[0], &in, &(size_t){0});
}

Test(config_http, host_then_longest_path_decides_and_the_order_does_not)
{
	struct config *c = with_routes("{ path = \"/any\"; " REDIRECT
				       ",{ host = [\"*.a.example\"]; path = \"/x\"; " REDIRECT
				       ",{ host = [\"*.a.example\"]; path = \"/x/y/z\"; " REDIRECT
				       ",{ host = [\"b.a.example\"]; path = \"/only\"; " REDIRECT
				       ",{ host = [\"*.a.example\", \"c.example\"]; " REDIRECT);

	cr_expect_eq(find(c, "q.a.example", "/"), 4);
	cr_expect_eq(find(c, "q.a.example", "/x"), 1);
	cr_expect_eq(find(c, "q.a.example", "/x/y"), 1);
	cr_expect_eq(find(c, "q.a.example", "/x/y/z/1"), 2);
	cr_expect_eq(find(c, "q.a.example", "/xy"), 4);
	cr_expect_eq(find(c, "b.a.example", "/only"), 3);
	cr_expect_eq(find(c, "b.a.example", "/x"), 1);
	cr_expect_eq(find(c, "b.a.example", "/any"), 4);
	cr_expect_eq(find(c, "c.example", "/x"), 4);
	cr_expect_eq(find(c, "d.example", "/any/x"), 0);
	cr_expect_eq(find(c, "", "/any"), 0);
	cr_expect_eq(find(c, "d.example", "/"), ROUTE_NONE);
	config_free(c);
}

Test(config_http, exact_path_matches_only_itself_and_beats_a_prefix)
{
	struct config *c =
		with_routes("{ path = \"/x\"; " REDIRECT ",{ path = \"/x\"; exact = true; " REDIRECT
			    ",{ exact = true; " REDIRECT "," /* matches only "/" */
			    "{ path = \"/x/y/\"; exact = true; " REDIRECT);

	cr_expect_eq(find(c, "a", "/x"), 1);
	cr_expect_eq(find(c, "a", "/x/"), 0);
	cr_expect_eq(find(c, "a", "/x/y"), 0);
	cr_expect_eq(find(c, "a", "/x/y/"), 3);
	cr_expect_eq(find(c, "a", "/x/y/z"), 0);
	cr_expect_eq(find(c, "a", "/"), 2);
	cr_expect_eq(find(c, "a", "/y"), ROUTE_NONE);
	config_free(c);
}

Test(config_http, duplicate_host_and_path_are_refused)
{
	expect_errors("{ host = [\"a\", \"b\"]; path = \"/x\"; " REDIRECT ",\n"
		      "{ host = [\"c\", \"b\"]; path = \"//x\"; " REDIRECT
		      ",\n{ path = \"/\"; " REDIRECT ",\n{" REDIRECT,
		"t.conf:2: listeners[0].routes[1].host[1]: b with the path \"/x\" is already "
		"routed on line 1; each host and path must be unique, so merge the two "
		"or give this one another path\n"
		"t.conf:4: listeners[0].routes[3]: any host with the path \"/\" is already routed "
		"on line 3; each host and path must be unique, so merge the two or "
		"give this one another path");
}

Test(config_http, route_needs_exactly_one_action)
{
	expect_errors("{ host = [\"a\"]; },\n{ respond = { }; " REDIRECT
		      ",\n{ host = [\"b\"]; redirect = { status = 301; }; },\n"
		      "{ host = [\"c\"]; respond = { status = 200; healthy_if = [\"b\"]; }; }",
		"t.conf:1: listeners[0].routes[0]: has no action; expected exactly one of backend, "
		"servers, split, redirect, respond or files\n"
		"t.conf:2: listeners[0].routes[1]: has both redirect and respond; expected exactly "
		"one of backend, servers, split, redirect, respond or files, so remove one\n"
		"t.conf:3: listeners[0].routes[2].redirect: has no target; expected scheme, host "
		"or path\n"
		"t.conf:4: listeners[0].routes[3].respond: healthy_if cannot be combined with "
		"other keys; remove them");
}

Test(config_http, invalid_redirects_and_fixed_responses_are_refused)
{
	expect_errors("{ redirect = { host = \"a b\"; }; }",
		"t.conf:1: listeners[0].routes[0].redirect.host: found \"a b\"; expected a host "
		"name, optionally with a port, such as \"example.com\" or \"example.com:8443\"");
	expect_errors("{ redirect = { path = \"/a\\r\\nb\"; }; }",
		"t.conf:1: listeners[0].routes[0].redirect.path: found \"/a\\x0d\\x0ab\"; expected "
		"a path, without query");
	expect_errors("{ respond = { type = \"a\\nb\"; }; }",
		"t.conf:1: listeners[0].routes[0].respond.type: found \"a\\x0ab\"; expected a "
		"media type");
	expect_errors("{ redirect = { scheme = \"ftp\"; status = 200; }; }",
		"t.conf:1: listeners[0].routes[0].redirect.scheme: found \"ftp\"; expected "
		"\"https\" or \"http\"\n"
		"t.conf:1: listeners[0].routes[0].redirect.status: found integer 200; expected "
		"301, 302, 303, 307 or 308");
}

Test(config_http, invalid_paths_are_refused)
{
	expect_errors("{ host = [\"a\"]; path = \"x\"; " REDIRECT
		      ",\n{ host = [\"b\"]; path = \"/../x\"; " REDIRECT
		      ",\n{ host = [\"c\"]; path = \"/x?y\"; " REDIRECT,
		"t.conf:1: listeners[0].routes[0].path: found \"x\"; expected a path, without "
		"query, \"..\" and \"//\"\nt.conf:2: listeners[0].routes[1].path: found \"/../x\"; "
		"expected a path, without query, \"..\" and \"//\"\nt.conf:3: "
		"listeners[0].routes[2].path: found \"/x?y\"; expected a path, without query, "
		"\"..\" and \"//\"");
}

Test(config_http, error_for_unencoded_path_characters_suggests_encoding)
{
	expect_errors("{ path = \"/a b\"; " REDIRECT ",\n{ path = \"/caf%C3%A9\"; " REDIRECT,
		"t.conf:1: listeners[0].routes[0].path: found \"/a b\": spaces and special "
		"characters must be encoded as %XX; expected a path, without query, \"..\" and "
		"\"//\"");
}

Test(config_http, invalid_path_causes_no_duplicate_route_error)
{
	expect_errors("{ path = \"x\"; " REDIRECT ",\n{ path = 5; " REDIRECT ",\n{" REDIRECT
		      ",\n{" REDIRECT,
		"t.conf:1: listeners[0].routes[0].path: found \"x\"; expected a path, without "
		"query, \"..\" and \"//\"\nt.conf:2: listeners[0].routes[1].path: found integer 5; "
		"expected a path, without query, \"..\" and \"//\"\nt.conf:4: "
		"listeners[0].routes[3]: any host with the path \"/\" is already routed on line 3; "
		"each host and path must be unique, so merge the two or give "
		"this one another path");
}

Test(config_http, passthrough_keys_report_the_mode_that_they_need)
{
	case_listener_errors(
		"mode = \"http\"; default_backend = \"b\"; timeouts = { hello = \"1s\"; };\n"
		"routes = ( { sni = [\"a\"];" REDIRECT " );",
		"t.conf:1: listeners[0].timeouts.hello: requires mode = \"passthrough\" or "
		"\"tcp\"; this "
		"listener has mode = \"http\": use \"request\"\n"
		"t.conf:1: listeners[0].default_backend: requires mode = \"passthrough\" or "
		"\"tcp\"; this "
		"listener has mode = \"http\": use a route without host\n"
		"t.conf:2: listeners[0].routes[0].sni: requires mode = \"passthrough\" or \"tcp\"; "
		"this "
		"listener has mode = \"http\": use \"host\"");
}

Test(config_http, framing_headers_and_line_breaks_cannot_be_set)
{
	expect_errors("{ backend = \"b\"; headers = { request_set = ( { name = \"Content-Length\"; "
		      "value = \"1\"; } );\nresponse_remove = [\"transfer-encoding\", \"a "
		      "b\"];\nresponse_set = ( { name = \"X\"; value = \"a\\nb\"; } ); }; }",
		"t.conf:1: listeners[0].routes[0].headers.request_set[0].name: found "
		"\"Content-Length\": the proxy manages this header itself; expected a header "
		"name\nt.conf:2: listeners[0].routes[0].headers.response_remove[0]: found "
		"\"transfer-encoding\": the proxy manages this header itself; expected a header "
		"name\nt.conf:2: listeners[0].routes[0].headers.response_remove[1]: found \"a b\"; "
		"expected a header name\nt.conf:3: "
		"listeners[0].routes[0].headers.response_set[0].value: found \"a\\x0ab\"; expected "
		"a header value without line breaks");
}

/* Sets 16 response headers of 1024 bytes each, except that the last value has `last` bytes. */
static void expect_headers(size_t last, const char *expected)
{
	char text[20000], value[1025];
	size_t n = (size_t)snprintf(
		text, sizeof(text), HTTP "{ backend = \"b\"; headers = { response_set = (");

	memset(value, 'v', sizeof(value));
	for (int i = 0; i < 16; i++)
		n += (size_t)snprintf(text + n, sizeof(text) - n,
			"%s{ name = \"X-%02d\"; value = \"%.*s\"; }", i ? ", " : "", i,
			i < 15 ? 1016 : (int)last, value);
	snprintf(text + n, sizeof(text) - n, " ); }; } );");
	case_listener_errors(text, expected);
}

Test(config_http, size_of_added_response_headers_is_limited)
{
	expect_headers(1016, "");
	expect_headers(1017, "t.conf:1: listeners[0].routes[0].headers.response_set: adds 16385 "
			     "bytes of headers; the limit is 16384");
}

Test(config_http, invalid_rate_limit_settings_are_refused)
{
	expect_errors("{ backend = \"b\"; rate_limit = { per = \"1s\"; by = \"header:\";\nstore = "
		      "\"cluster\"; }; }, { path = \"/a\"; backend = \"b\";\nrate_limit = { "
		      "requests = 0; store = \"disk\"; }; }",
		"t.conf:1: listeners[0].routes[0].rate_limit.requests: missing; expected the "
		"number of requests allowed per period\n"
		"t.conf:1: listeners[0].routes[0].rate_limit.by: found \"header:\"; expected "
		"\"source\", \"host\" or \"header:NAME\"\n"
		"t.conf:2: listeners[0].routes[0].rate_limit.store: found \"cluster\"; expected "
		"\"local\", because no cluster is configured\n"
		"t.conf:3: listeners[0].routes[1].rate_limit.requests: found integer 0; expected "
		"an integer from 1 to 1000000000\n"
		"t.conf:3: listeners[0].routes[1].rate_limit.store: found \"disk\"; expected "
		"\"local\", \"cluster\" or \"redis\"");
}

#define IN_A_ROUTE                                                                                 \
	"t.conf:1: listeners[0].rate_limit: a request limit must be set on a site or route; a "    \
	"listener limits connections"

Test(config_http, request_rate_limit_is_refused_on_a_listener)
{
	case_listener_errors(
		"mode = \"http\"; rate_limit = { requests = 5; }; routes = ();", IN_A_ROUTE);
	case_listener_errors(
		"mode = \"http\"; rate_limit = { connections = 5; by = \"host\"; }; routes = ();",
		IN_A_ROUTE);
	case_listener_errors(
		"mode = \"http\"; rate_limit = { on_failure = \"deny\"; }; routes = ();",
		IN_A_ROUTE);
	case_listener_errors(
		"mode = \"http\"; rate_limit = { connections = 5; by = \"source\"; }; routes = ();",
		"");
}

Test(config_http, auth_needs_a_valid_users_file)
{
	struct config *c;

	case_file("users", "bob:$5$rounds=1000$salt$CCvcOM6b7TEJDPb37Aec/9UpOg4QhPNAxPpL9ZzjTB7\n");
	case_file("weak", "bob:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n");
	c = case_listener("mode = \"http\"; routes = ( { backend = \"b\"; auth = { users = "
			  "\"/proc/self/cwd/users\"; }; } );");
	cr_expect_str_eq(c->listeners[0].routes[0].middleware->auth.realm, "restricted");
	cr_expect_not(c->listeners[0].routes[0].middleware->auth.forward);
	cr_expect_not_null(c->listeners[0].routes[0].middleware->auth.users);
	config_free(c);
	expect_errors("{ backend = \"b\"; auth = { user = \"x\"; realm = \"a\\\"b\"; }; },\n{ path "
		      "= \"/a\"; backend = \"b\"; auth = { users = \"/proc/self/cwd/weak\"; }; },\n"
		      "{ path = \"/b\"; backend = \"b\"; auth = { users = \"/nonexistent\"; }; }",
		"t.conf:1: listeners[0].routes[0].auth.user: unknown key; did you mean \"users\"?\n"
		"t.conf:1: listeners[0].routes[0].auth.realm: found \"a\"b\"; expected a string of "
		"at most 128 letters, digits and spaces, without quotes\n"
		"t.conf:1: listeners[0].routes[0].auth.users: missing; expected the path of a file "
		"of lines USER:HASH, as `aegisctl users add` writes them\n"
		"t.conf:2: listeners[0].routes[1].auth.users: found \"/proc/self/cwd/weak\": line "
		"1: SHA-1 and plain-text passwords are not supported; set the password again with "
		"`aegisctl users add`; expected the path of a file of lines USER:HASH, as "
		"`aegisctl users add` "
		"writes them\n"
		"t.conf:3: listeners[0].routes[2].auth.users: found \"/nonexistent\": No such file "
		"or directory; expected the path of a file of lines USER:HASH, as `aegisctl users "
		"add` "
		"writes them");
}

Test(config_http, compress_is_a_flag_or_a_group)
{
	struct config *c = case_listener(
		"mode = \"http\"; routes = ( { backend = \"b\"; compress = true; }, { path = "
		"\"/a\"; backend = \"b\"; compress = { types = [\"text/css\"]; min_length = 0; "
		"level = 9; }; }, { path = \"/b\"; backend = \"b\"; compress = false; } );");
	const struct config_route *r = c->listeners[0].routes;

	cr_expect(r[0].middleware->compress.on);
	cr_expect_eq(r[0].middleware->compress.min_length, 1024);
	cr_expect_eq(r[0].middleware->compress.level, 0);
	cr_expect_str_eq(r[0].middleware->compress.types[0], "text/*");
	cr_expect(r[1].middleware->compress.on);
	cr_expect_eq(r[1].middleware->compress.n_types, 1);
	cr_expect_eq(r[1].middleware->compress.level, 9);
	cr_expect_not(r[2].middleware->compress.on);
	config_free(c);
	expect_errors("{ backend = \"b\"; compress = \"gzip\"; },\n{ path = \"/a\"; backend = "
		      "\"b\"; compress = { type = []; types = [\"text\"]; level = 10; }; }",
		"t.conf:1: listeners[0].routes[0].compress: found \"gzip\"; expected true, false, "
		"or a group of encodings, types, min_length and level\n"
		"t.conf:2: listeners[0].routes[1].compress.type: unknown key; did you mean "
		"\"types\"?\n"
		"t.conf:2: listeners[0].routes[1].compress.types[0]: found \"text\"; expected a "
		"media type such as \"application/json\" or \"text/*\"\n"
		"t.conf:2: listeners[0].routes[1].compress.level: found integer 10; expected an "
		"integer from 1 to 9");
}

Test(config_http, status_page_route_must_match_a_status_path)
{
	static const char file[] =
		"status = { http = { bind = [\"127.0.0.1:8081\"]; }; };\n"
		"listeners = ( { name = \"w\"; mode = \"http\"; bind = [\"*:80\"]; routes = (\n"
		"  { host = [\"a\"]; respond = { status_page = true; }; },\n"
		"  { host = [\"b\"]; path = \"/metrics\"; respond = { status_page = true; }; },\n"
		"  { host = [\"c\"]; path = \"%s\"; respond = { status_page = true; }; } ); } );\n";
	char text[1024];

	snprintf(text, sizeof(text), file, "/api/v1");
	case_errors(text, "");
	snprintf(text, sizeof(text), file, "/status");
	case_errors(text, "t.conf:5: listeners[0].routes[2].path: found \"/status\"; expected no "
			  "path (the dashboard is served at /), or one of \"/metrics\", "
			  "\"/health\", \"/ready\", \"/api\"");
}
