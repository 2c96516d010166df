#include "control/monitoring/stats/host_access.h"

#include "../../../config/case.h"
#include "base/prng.h"
#include "config/middleware/settings.h"
#include "control/core/process.h"
#include "control/monitoring/stats/access_report.h"
#include "runtime/access/added.h"
#include "runtime/route.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static struct arena *arena;

static void enter(void)
{
	case_enter();
	arena = arena_new();
}

static void leave(void)
{
	arena_free(arena);
	case_leave();
}

TestSuite(host_access, .init = enter, .fini = leave);

#define OPEN "backend = 'b';"
#define LOGIN OPEN "forward_auth = { url = 'http://127.0.0.1:2/'; backend = 'b'; };"
#define VPN OPEN "allow = ['10.0.0.0/8'];"
#define BLOCK "respond = { status = 403; };"
#define REDIRECT "redirect = { scheme = 'https'; };"
#define SECOND "}, { name = 'two'; bind = '*:81';"

static const char *requote(char *text)
{
	for (char *c = text; (c = strchr(c, '\'')) != NULL;)
		*c = '"';
	return text;
}

static const char *router(const char *when, const char *then)
{
	return arena_printf(arena,
		"{ listener = 'web'; mode = 'http'; when = { %s respond = { status = 503; }; }; "
		"then = { %s }; }",
		when, then);
}

static struct config *load(const char *routes, const char *keys, const char *routers)
{
	case_file("discovered.conf",
		requote(arena_printf(arena, "format = 2; routers = ( %s );", routers)));
	return case_load(requote(arena_printf(arena,
		"state_dir = '/proc/self/cwd'; discovery = { docker = { socket = "
		"'/proc/self/cwd/none'; entrypoint = 'web'; }; };"
		"backends = ( { name = 'b'; servers = '127.0.0.1:1'; } ); middleware = ( { name = "
		"'vpn'; allow = '10.0.0.0/8'; } );"
		"listeners = ( { name = 'web'; mode = 'http'; bind = '*:80'; routes = ( %s ); %s } "
		");",
		routes, keys)));
}

/* Takes `c`. */
static void expect_report(struct config *c, const char *expected)
{
	struct process process = {.config = c};
	struct access_report *report = access_report_new(&process, NULL, NULL, false);
	struct textbuf out = {0};

	while (access_report_next(report, &out))
		cr_assert_not(out.failed);
	textbuf_char(&out, '\0');
	cr_expect_str_eq(out.buf, expected, "found:\n%sexpected:\n%s", out.buf, expected);
	textbuf_release(&out);
	free(report);
	config_free(c);
}

Test(host_access, a_less_specific_host_counts_only_where_it_wins)
{
	expect_report(load("{ host = 'a';" OPEN "}, { path = '/admin';" BLOCK
			   "}, { path = '/.git'; priority = 1;" BLOCK "}",
			      "", ""),
		"# a: everyone\n#   except /.git: nobody\n");
}

Test(host_access, an_open_path_below_a_guarded_one_is_listed)
{
	expect_report(load("{ host = 'a';" OPEN "}, { host = 'a'; path = '/x';" LOGIN
			   "}, { host = 'a'; path = '/x/y'; public = true;" OPEN
			   "}, { host = 'a'; path = '/z';" OPEN "}",
			      "", ""),
		"# a: everyone\n#   except /x/y: everyone\n#   except /x: login\n");
}

Test(host_access, paths_are_exceptions_only_if_they_change_the_guards)
{
	expect_report(
		load("{ host = 'a';" LOGIN
		     "paths = ( { path = '/api'; servers = '127.0.0.1:3'; }, { path = '/admin'; "
		     "middleware = ['vpn']; }, { path = '/hook'; public = true; } ); }",
			"", ""),
		"# a: login\n#   except /admin: login and certain addresses\n#   except /hook: "
		"everyone\n");
}

Test(host_access, another_list_is_an_exception)
{
	expect_report(
		load("{ host = 'a';" VPN "}, { host = 'a'; path = '/x'; allow = '11.0.0.0/8';" OPEN
		     "}, { host = 'a'; path = '/y';" VPN "}",
			"", ""),
		"# a: certain addresses\n#   except /x: certain addresses (other settings)\n");
}

Test(host_access, the_listeners_guards_count)
{
	expect_report(load("{ host = 'a';" LOGIN "}", "allow = '10.0.0.0/8';", ""),
		"# a: login and certain addresses\n");
	expect_report(load("{ host = 'a';" OPEN "}", "middleware = ['vpn'];", ""),
		"# a: certain addresses\n");
}

Test(host_access, a_list_that_admits_everyone_or_a_proxy_is_no_guard)
{
	expect_report(load("{ host = 'a'; allow = ['0.0.0.0/1', '128.0.0.0/1'];" OPEN "}", "", ""),
		"# a: everyone\n");
	expect_report(load("{ host = 'a';" VPN "}", "trusted_proxies = '10.0.0.1';", ""),
		"# a: everyone\n");
	expect_report(
		load("{ host = 'a';" VPN "}",
			"trusted_proxies = '10.0.0.1'; client_address = 'header:X-Real-IP';", ""),
		"# a: certain addresses\n");
}

Test(host_access, another_listener_is_an_exception_unless_it_redirects)
{
	expect_report(load("{ host = 'a';" LOGIN "}",
			      SECOND "mode = 'http'; routes = ( {" REDIRECT "} );", ""),
		"# a: login\n");
	expect_report(load("{ host = 'a';" LOGIN "}",
			      SECOND "mode = 'http'; routes = ( {" OPEN "} );", ""),
		"# a: login\n#   except on listener two: everyone\n# (other names) on two: "
		"everyone\n");
	expect_report(load("{" REDIRECT "}",
			      SECOND "routes = ( { sni = 'a';" VPN
				     "}, { sni = 'a'; alpn = 'x';" OPEN "} );",
			      ""),
		"# a: certain addresses (passthrough)\n#   except if alpn x: unknown "
		"(passthrough)\n");
}

Test(host_access, a_discovered_route_counts_unless_the_host_is_protected_from_it)
{
	expect_report(load("{ host = 'a';" OPEN "}", "", router("host = 'a'; path = '/x';", VPN)),
		"# a: everyone\n#   except /x: certain addresses\n");
	expect_report(load("{ host = 'a';" LOGIN "}", "", router("host = 'a'; path = '/x';", OPEN)),
		"# a: login\n");
}

Test(host_access, many_exceptions_are_merged_into_the_most_open)
{
	const char *routes = "{ host = 'a';" LOGIN "}";

	for (int i = 0; i < 99; i++)
		routes = arena_printf(arena, "%s, { host = 'a'; path = '/%d'; public = true; %s }",
			routes, i, i == 10 ? OPEN : VPN);
	expect_report(load(routes, "", ""),
		"# a: login\n#   except the most open of 99 routes: everyone\n");
}

/* --- generated routes, compared with the workers' lookup --- */

static const char *const paths[] = {"/", "/a", "/a/b", "/ab", "/a/b/c", "/a/x", "/abc", "/x"};

static struct config *generate(struct prng *g)
{
	static const char *const hosts[] = {"host = 'a.test';", "host = '*.test';", ""};
	static const char *const forms[] = {
		"path", "path_prefix", "exact = true; path", "match = { method = 'POST'; }; path"};
	static const char *const actions[] = {OPEN, LOGIN, VPN, BLOCK, REDIRECT};
	const char *lists[2] = {"{ host = 'other';" OPEN "}", router("host = 'other';", OPEN)};

	for (size_t i = 0; i < 24; i++) {
		size_t is_discovered = i / 12;
		const char *then = actions[prng_below(g, is_discovered ? 4 : 5)];
		const char *form = forms[prng_below(g, 2) ? 0 : prng_below(g, 4)];
		const char *when = arena_printf(arena, "%s %s = '%s'; priority = %d;", hosts[i % 3],
			form, paths[i % 4], prng_below(g, 2) ? 0 : (int)prng_below(g, 3) - 1);

		if (prng_below(g, 3) == 0)
			lists[is_discovered] = arena_printf(arena, "%s,\n%s", lists[is_discovered],
				is_discovered ? router(when, then)
					      : arena_printf(arena, "{ %s %s }", when, then));
	}
	return load(lists[0], "", prng_below(g, 3) ? lists[1] : "");
}

static const struct host_rule *rule_for(
	const struct host_rule *general, const char *path, bool is_post)
{
	for (const struct host_rule *rule = general->next; rule; rule = rule->next)
		if (route_has_path(rule->route, span_str(path)) && (is_post || !rule->route->match))
			return rule;
	return general;
}

/* Returns whether the request reaches a server. */
static bool check_request(const struct config *c, const char *path, bool is_post, unsigned seed)
{
	const struct config_listener *l = c->listeners;
	struct http_request request = {
		.path = span_str(path), .method_text = span_str(is_post ? "POST" : "GET")};
	struct match_input in = {.host = span_str("a.test"), .request = &request};
	const struct config_middleware *m;
	const struct host_rule *rule;
	struct added_rules added;
	size_t skip;
	int at = route_find(l, &in, &skip);
	unsigned needs;

	if (at < 0 || l->routes[at].action != ACTION_BACKEND)
		return false;
	m = l->routes[at].middleware;
	needs = !m ? 0 : m->n_allow ? NEEDS_ADDRESS : m->forward_auth.url ? NEEDS_LOGIN : 0;
	added_rules_find(&added, &l->routes[at], &in);
	for (size_t i = 0; i < added.n; i++)
		needs |= added.all[i].rule.rule_class == ACCESS_LOGIN ? NEEDS_LOGIN : NEEDS_ADDRESS;
	rule = rule_for(host_access(arena, c, NULL, "a.test", NULL), path, is_post);
	if (rule->outcome != HOST_SERVES || (rule->needs & ~needs) ||
		(l->n_discovered == 0 && rule->needs != needs))
		cr_assert_fail("seed %u, %s, route %d: needs %u, reported %u", seed, path, at,
			needs, rule->needs);
	return true;
}

Test(host_access, no_request_passes_fewer_guards_than_reported)
{
	unsigned served = 0;

	for (unsigned seed = 0; seed < 1000; seed++) {
		struct config *c;
		struct prng g;

		prng_init(&g, seed);
		c = generate(&g);
		for (size_t i = 0; i < 16; i++)
			served += check_request(c, paths[i / 2], i % 2, seed);
		config_free(c);
	}
	cr_expect_gt(served, 4000);
}
