/* Configurations as people write them. The cases use ' for " to stay readable. */
#include "case.h"
#include "config/middleware/settings.h"

#include <criterion/criterion.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

TestSuite(config_spelling, .init = case_enter, .fini = case_leave);

#define EMPTY "listeners = (); backends = ();\n"
#define BACKEND(name) "{ name = '" name "'; servers = ({ name = 's'; address = '10.0.0.1:80'; }); }"
#define SERVER(keys)                                                                               \
	"listeners = (); backends = ({ name = 'b'; servers = ({ name = 's'; " keys " }); });"
#define HTTP(keys) "listeners = ({ name = 'l'; mode = 'http'; bind = '*:80'; " keys " });"
#define ROUTE(keys) HTTP("routes = ({ respond = {}; " keys " });")

static const char *quoted(const char *text)
{
	static char buf[2048];

	cr_assert_lt(snprintf(buf, sizeof(buf), "%s", text), (int)sizeof(buf));
	for (char *p = buf; (p = strchr(p, '\'')) != NULL;)
		*p = '"';
	return buf;
}

static struct config *load(const char *text)
{
	return case_load(quoted(text));
}

/* Expects `part` in the first warning of a valid text, or in the first error of an invalid one. */
static void expect_message(const char *text, bool valid, const char *part)
{
	struct config_report report;
	struct config *c;
	const char *first;

	case_file("t.conf", quoted(text));
	c = config_load("t.conf", &report);
	first = !c ? report.errors[0] : report.n_warnings ? report.warnings[0] : "";
	cr_expect((c != NULL) == valid && strstr(first, part), "%s\ngave: %s", text, first);
	config_report_release(&report);
	config_free(c);
}

static void expect_error(const char *text, const char *part)
{
	expect_message(text, false, part);
}

static void expect_address(const struct addr *a, const char *expected)
{
	char text[ADDR_TEXT_MAX];

	cr_expect_str_eq(addr_format(a, text), expected);
}

static void expect_path(const char *path, const char *relative)
{
	char cwd[PATH_MAX], full[2 * PATH_MAX];

	cr_assert(getcwd(cwd, sizeof(cwd)));
	snprintf(full, sizeof(full), "%s/%s", cwd, relative);
	cr_expect_str_eq(path, full);
}

Test(config_spelling, any_two_list_elements_need_a_comma)
{
	static const char *const values[] = {"'a.org'", "''", "1", "true", "{}", "[]"};
	static const char *const gaps[] = {" ", "\n", " # x,\n", "/* , */", "\r\n\t"};
	char text[128];

	for (size_t i = 0; i < 6 * 6 * 5; i++) {
		snprintf(text, sizeof(text), "x = [%s%s%s];", values[i % 6], gaps[i / 36],
			values[i / 6 % 6]);
		expect_error(text, "t.conf:1: missing comma");
	}
	expect_error(ROUTE("host = ('a.org''b.org');"), "missing comma");
	expect_error("x = ['/a/' '/b/'];", "missing comma");
}

Test(config_spelling, adjacent_strings_do_not_count_as_a_list_of_one)
{
	expect_error(ROUTE("host = 'a.org' 'b.org';"), "host: missing comma");
	expect_error(ROUTE("host # c\n=\n'a.org'\n'b.org';"), "host: missing comma");
}

Test(config_spelling, a_long_string_may_be_split)
{
	struct config *c = load(ROUTE("path = '/a'\n'/b'; host = ['long-'\n'name.org'];"));

	cr_expect_str_eq(c->listeners[0].routes[0].path, "/a/b");
	cr_expect_str_eq(c->listeners[0].routes[0].names[0], "long-name.org");
	config_free(c);
	expect_message(ROUTE("path = '/a' '/b';"), true, "path: adjacent strings are joined");
}

Test(config_spelling, syntax_does_not_depend_on_the_libconfig_version)
{
	struct config *c =
		load("workers = 010;" HTTP("routes = ({ host = ['a', 'b', # c\n]; respond = { body "
					   "= '\\a\\b\\v\\n\\x41', }; },);"));

	cr_expect_eq(c->workers, 10);
	cr_expect_eq(c->listeners[0].routes[0].n_names, 2);
	cr_expect_str_eq(c->listeners[0].routes[0].respond.body, "\\a\\b\\v\nA");
	config_free(c);
	expect_message(EMPTY "workers = 09;", true, "read as decimal");
	expect_error(ROUTE("host = ['a',, 'b'];"), "extra comma");
	expect_error(ROUTE("host = [,];"), "extra comma");
	expect_error(EMPTY "workers = 0b11;", "not a number");
}

Test(config_spelling, editor_artefacts_are_accepted_or_named)
{
	config_free(load("# c\rlisteners\xc2\xa0= ();\rbackends = ();\r"));
	expect_error("node = “a”;", "straight double quotes");
	expect_error("\xff\xfen", "UTF-16");
	expect_error(SERVER("slow_start = 5s;"), "slow_start: the value is not a number");
	expect_error(SERVER("address = 10.0.0.1:80;"), "double quotes");
}

Test(config_spelling, a_long_value_is_cut_between_characters)
{
#define TEN "éééééééééé"
	expect_error(EMPTY "node = '" TEN TEN TEN TEN TEN TEN TEN "';", "é...");
}

Test(config_spelling, values_have_their_usual_forms)
{
	struct config *c =
		load("workers = '3'; listeners = ({ name = 'l'; mode = 'HTTP'; bind = [':81', "
		     "'82', 83, ':::84', 'localhost:85']; routes = ({ host = 'a.org'; backend = "
		     "'b'; max_body = '10MB'; exact = 'yes'; allow = '10.0.0.0/8'; compress = { "
		     "min_length = '2k'; }; }); }); backends = ({ name = 'b'; balance = "
		     "'least_conn'; health = { type = 'Http'; expect = [204, '3xx']; interval = "
		     "'1h30m'; }; servers = ({ name = 's'; address = 'http://127.0.0.1:8080/'; }, "
		     "{ name = 't'; address = 'HTTP://[::1]'; }); });");
	static const char *const binds[] = {
		"[::]:81", "[::]:82", "[::]:83", "[::]:84", "127.0.0.1:85"};
	const struct config_route *route = c->listeners[0].routes;
	const struct config_backend *b = c->backends;

	cr_expect_eq(c->workers, 3);
	for (size_t i = 0; i < 5; i++)
		expect_address(&c->listeners[0].binds[i].addr, binds[i]);
	cr_expect_str_eq(route->names[0], "a.org");
	cr_expect_eq(route->middleware->max_body, 10 << 20);
	cr_expect_eq(route->middleware->compress.min_length, 2048);
	cr_expect(route->exact && route->middleware->n_allow == 1);
	cr_expect_eq(b->balance, BALANCE_LEASTCONN);
	cr_expect_eq(b->health.interval_ms, 5400000);
	cr_expect(b->health.expect[0].to == 204 && b->health.expect[1].to == 399);
	expect_address(&b->servers[0].addr, "127.0.0.1:8080");
	expect_address(&b->servers[1].addr, "[::1]:80");
	config_free(c);
}

Test(config_spelling, a_url_is_rejected_if_part_of_it_would_be_ignored)
{
	expect_error(SERVER("address = 'https://10.0.0.1:443/app';"), "cannot have a path");
	expect_error(SERVER("address = 'http://10.0.0.1/app';"), "cannot have a path");
	expect_error(SERVER("address = 'http://u:p@10.0.0.1';"),
		"address: an address cannot contain a user");
}

Test(config_spelling, a_redis_url_selects_tls_and_the_database)
{
	struct config *c = load(EMPTY "redis = { address = 'rediss://10.0.0.1/12'; };");

	cr_expect(c->redis.tls && c->redis.addr.port == 6379 && c->redis.database == 12);
	config_free(c);
	expect_error(
		EMPTY "redis = { address = 'redis://10.0.0.1/1'; database = 2; };", "keep one");
}

#define STREAM(keys, address)                                                                      \
	"listeners = ({ name = 'l'; bind = 443; default_backend = 'b'; " keys                      \
	" }); backends = ({ name = 'b'; servers = ({ name = 's'; address = '" address "'; }); });"

Test(config_spelling, a_server_address_must_suit_its_listener)
{
	expect_error(STREAM("", "https://10.0.0.1"), "passes the client's TLS through");
	expect_error(STREAM("preserve_port = true;", "unix:/a"), "a UNIX socket has no port");
	config_free(load(STREAM("mode = 'tcp';", "https://10.0.0.1")));
}

Test(config_spelling, cross_checks_see_single_values)
{
	expect_error("status = { http = { bind = 80; }; };" ROUTE(""),
		"status.http.bind: found \"80\", which conflicts");
	expect_error(
		HTTP("routes = ({ host = 'a'; respond = {}; }, { host = 'a'; respond = {}; });"),
		"routes[1].host: a with");
}

Test(config_spelling, http_listener_options_have_defaults_and_can_be_set)
{
	struct config *c = load(ROUTE(""));
	const struct config_listener *l = c->listeners;

	cr_expect(l->abort_on_close && !l->via && !l->client_address_header);
	cr_expect(l->max_head == 65536 && l->max_headers == 256);
	config_free(c);
	c = load(HTTP(
		"routes = (); abort_on_close = false; via = true; max_head = '8k'; max_headers = "
		"20; client_address = 'header:X-Real-IP'; trusted_proxies = '10.0.0.1';"));
	l = c->listeners;
	cr_expect(!l->abort_on_close && l->via && l->max_head == 8192 && l->max_headers == 20);
	cr_expect_str_eq(l->client_address_header, "X-Real-IP");
	config_free(c);
	expect_error(HTTP("routes = (); client_address = 'header:X';"), "needs trusted_proxies");
}

Test(config_spelling, a_pattern_includes_list_elements_in_order)
{
	struct config *c;

	case_file("d/2.conf", quoted(BACKEND("b") ","));
	case_file("d/1.conf", quoted(BACKEND("a")));
	case_file("d/3.conf", quoted(BACKEND("c")));
	case_file("d/3.conf~", "junk");
	case_file("d/.hidden", "junk");
	case_file("d/sub/x", "junk");
	c = load("listeners = (); backends = (\n@include 'd/*'; // all\n);");
	cr_assert_eq(c->n_backends, 3);
	for (int i = 0; i < 3; i++)
		cr_expect_eq(c->backends[i].name[0], 'a' + i);
	config_free(c);
}

Test(config_spelling, included_files_continue_top_level_lists)
{
	struct config *whole = load(
			      "listeners = (); backends = (" BACKEND("a") "," BACKEND("b") ");"),
		      *split;

	case_file("d[1]/all", quoted("@include '*.conf'"));
	case_file("d[1]/a.conf", quoted("backends = (" BACKEND("a") ");"));
	case_file("d[1]/b.conf", quoted("workers = 1;\nbackends = (" BACKEND("b") ");"));
	split = load(EMPTY "@include 'd[1]/all'");
	cr_expect_eq(split->n_backends, 2);
	cr_expect_eq(split->digest, whole->digest);
	config_free(split);
	config_free(whole);
	expect_error(
		"workers = 2;\n@include 'd[1]/all'", "b.conf:1: workers: already set at t.conf:1");
	expect_error(SERVER("address = '10.0.0.1:80';") "\n@include 'd[1]/all'",
		"b.conf:2: backends[2].name");
}

Test(config_spelling, a_pattern_may_match_nothing_but_needs_its_directory)
{
	config_free(load(EMPTY "@include '*.none'\n@include '*.conf'"));
	expect_error(EMPTY "@include 'typo.d/*.conf'", "its directory is missing");
	expect_error(EMPTY "/**/ @include 't.conf'", "a line of its own");
}

Test(config_spelling, paths_start_at_the_file_that_names_them)
{
	struct config *c;

	case_key("d/key", 0700);
	case_file("d/a.conf",
		quoted("state_dir = 'state'; status = { socket = './s'; }; log = { target = "
		       "'e.log'; access = './a'; }; redis = { address = 'r.sock'; }; cluster = { "
		       "name = 'c'; bind = '127.0.0.1:7946'; keys = 'key'; notify = 'key'; };"));
	c = load(EMPTY "@include 'd/a.conf'");
	expect_path(c->state_dir, "d/state");
	expect_path(c->status.socket, "d/s");
	expect_path(c->log.target, "d/e.log");
	expect_path(c->log.access, "d/a");
	expect_path(c->redis.address, "d/r.sock");
	expect_path(c->cluster.keys, "d/key");
	expect_path(c->cluster.notify, "d/key");
	config_free(c);
}

Test(config_spelling, foreign_and_unavailable_keys_get_advice)
{
	expect_error(EMPTY "certificatesResolvers = {};", "use \"acme\"");
	expect_error(EMPTY "entryPoints = {};", "use \"listeners\"");
	expect_error(EMPTY "maxconn = 1;", "limits.connections");
	expect_error(SERVER("maxconn = 1;"), "max_connections");
	expect_error(ROUTE("forwardAuth = {};"), "did you mean \"forward_auth\"?");
	expect_error(SERVER("ssl = true;"), "use \"tls\" on the backend");
}

/* The constant is the digest that release 66b89ab computes for this text. */
Test(config_spelling, digests_stay_compatible)
{
	struct config *c, *a = load(ROUTE("timeouts = { idle = '1h30m'; };")),
			  *b = load(ROUTE("timeouts = { idle = '90m'; };"));

	c = load("listeners = ({ name = '1w'; mode = 'http'; bind = ['127.0.0.1:18980']; timeouts "
		 "= { idle = '60s'; }; routes = ({ host = ['5s']; max_body = 10L; respond = { body "
		 "= '1h30m'; }; }); });");
	cr_expect_eq(c->digest, UINT64_C(0xc1d8f2ac030011dc));
	cr_expect_eq(a->digest, b->digest);
	config_free(a);
	config_free(b);
	config_free(c);
}

Test(config_spelling, off_removes_every_limit_and_timeout)
{
	struct config *c =
		load("limits = { connections_per_source = 'off'; };"
		     "listeners = ({ mode = 'http'; bind = 80; max_body = 'off'; compress = 'off'; "
		     "auto_ban = 'on';"
		     "timeouts = { request = 'off'; idle = false; };"
		     "routes = ({ backend = 'b'; timeouts = { response = 'OFF'; }; }); });"
		     "backends = ({ name = 'b'; tls = 'off'; queue = { length = 'off'; timeout = "
		     "'off'; };"
		     "servers = ({ address = '10.0.0.1:80'; max_connections = 'off'; slow_start = "
		     "'off'; }); });");
	const struct config_listener *l = c->listeners;

	cr_expect(l->timeouts.request_ms == 0 && l->timeouts.idle_ms == 0);
	cr_expect(l->routes[0].timeouts.response_ms == 0 && l->timeouts.response_ms == 600000);
	cr_expect(l->middleware->max_body == 0 && !l->middleware->compress.on &&
		  l->middleware->auto_ban.id != 0);
	cr_expect(c->backends[0].queue.length == CONFIG_QUEUE_ANY &&
		  c->backends[0].queue.timeout_ms == 0);
	cr_expect(c->backends[0].servers[0].max_connections == 0 && !c->backends[0].tls);
	config_free(c);
	expect_error(SERVER("address = '10.0.0.1:80'; weight = 'off';"),
		"expected an integer from 0 to 256");
	expect_error(SERVER("address = '10.0.0.1:80'; max_connections = 'none';"), ", or \"off\"");
}

Test(config_spelling, renamed_key_is_refused_with_its_current_name)
{
	expect_error(ROUTE("auto_ban = { within = '1m'; };"), "within: unknown key; use \"per\"");
	expect_error(ROUTE("") "acme = { agree_tos = true; dns = { provider = 'exec'; resolvers = "
			       "'127.0.0.1'; }; };",
		"resolvers: unknown key; use \"nameservers\"");
	expect_error(ROUTE("") "firewall = { ports = ( { port = 22; from = '10.0.0.0/8'; } ); };",
		"from: unknown key; use \"allow\"");
}

Test(config_spelling, quoted_variables_expand_unless_the_text_is_valid_as_it_stands)
{
	struct config *c;

	setenv("SECONDS", "7", 1);
	c = load(HTTP("timeouts = { idle = '${SECONDS}s'; }; max_headers = '${UNSET_NUMBER:-99}';"
		      "routes = ({ redirect = { path = '/${SECONDS}'; }; });"));
	cr_expect(c->listeners[0].timeouts.idle_ms == 7000 && c->listeners[0].max_headers == 99);
	cr_expect_str_eq(c->listeners[0].routes[0].redirect.path, "/${SECONDS}");
	config_free(c);
}
