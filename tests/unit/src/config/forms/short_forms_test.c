/* Short forms and default names. The cases use ' for " to stay readable. */
#include "../case.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

TestSuite(config_short_forms, .init = case_enter, .fini = case_leave);

#define ACME "acme = { agree_tos = true; directory = 'https://127.0.0.1:1/dir'; };\n"
#define SERVERS "servers = ['10.0.0.1:80'];"
#define WEB(routes)                                                                                \
	"listeners = ({ name = 'web'; mode = 'http'; bind = 80; routes = (" routes "); });"

static const char *quoted(const char *text)
{
	static char buf[2048];

	cr_assert_lt(snprintf(buf, sizeof(buf), "%s", text), (int)sizeof(buf));
	for (char *p = buf; (p = strchr(p, '\'')) != NULL;)
		*p = '"';
	return buf;
}

static void expect_backend(const char *text, const char *name)
{
	struct config *c = case_load(quoted(text));

	cr_expect_str_eq(c->backends[0].name, name);
	config_free(c);
}

Test(config_short_forms, a_server_is_named_after_its_address)
{
	static const char *const names[] = {"10.0.0.1:80", "2001:db8::1:80", "app.internal",
		"unix:_run_a.sock", "10.0.0.2:80", "own"};
	struct config *c = case_load(quoted(
		"listeners = (); backends = ({ name = 'b'; servers = ('10.0.0.1:80', "
		"'[2001:db8::1]:80', 'http://app.internal/', 'unix:/run/a.sock', { address = "
		"'10.0.0.2:80'; weight = 7; }, { name = 'own'; address = '10.0.0.3:80'; }); });"));

	cr_assert_eq(c->backends[0].n_servers, 6);
	for (size_t i = 0; i < 6; i++)
		cr_expect_str_eq(c->backends[0].servers[i].name, names[i]);
	cr_expect_eq(c->backends[0].servers[0].addr.port, 80);
	cr_expect_eq(c->backends[0].servers[0].weight, 1);
	cr_expect_eq(c->backends[0].servers[4].weight, 7);
	config_free(c);
}

Test(config_short_forms, a_backend_is_named_after_its_listener_host_and_path)
{
	expect_backend(WEB("{" SERVERS "}"), "web");
	expect_backend(WEB("{ host = ['www.a.org', 'a.org'];" SERVERS "}"), "web:www.a.org");
	expect_backend(WEB("{ host = '*.a.org'; path = '/v1/x';" SERVERS "}"), "web:_.a.org_v1_x");
	expect_backend("listeners = ({ bind = 443; routes = ({ sni = 'a.org';" SERVERS "}); });",
		"port-443:a.org");
	expect_backend("listeners = ({ mode = 'tcp'; bind = '127.0.0.1:5432';" SERVERS "});",
		"127.0.0.1:5432");
	expect_backend("listeners = ({ mode = 'http'; bind = '*:80'; servers = '10.0.0.1:80'; });",
		"port-80");
}

Test(config_short_forms, names_are_unique_and_survive_reordering)
{
	static const char *const routes[][2] = {
		{"host = ['b.org', 'c.org'];", "host = ['b.org', 'c.org', 'a.io'];"},
		{"host = 'a.org'; exact = true;", "exact = true; host = 'a.org';"},
		{"path = '/a/b';", "path = '/a/b';"},
		{"path = '/a_b';", "path = '/a_b';"},
		{"path = '/a~b';", "path = '/a~b';"},
		{"path_prefix = '/c';", "path_prefix = '/c';"},
		{"match = { method = ['PUT', 'POST']; path = '/d'; };",
			"match = { path = '/d'; method = ['POST', 'PUT']; };"},
		{"match = { method = 'GET'; };", "match = { method = 'GET'; };"},
		{"path = '/0123456789012345678901234567890123456789012345678901234567890/a';",
			"path = "
			"'/0123456789012345678901234567890123456789012345678901234567890/a';"},
		{"path = '/0123456789012345678901234567890123456789012345678901234567890/b';",
			"path = "
			"'/0123456789012345678901234567890123456789012345678901234567890/b';"},
	};
	enum { N = sizeof(routes) / sizeof(routes[0]) };
	struct config *c[2];

	for (int reversed = 0; reversed < 2; reversed++) {
		char list[1500] = "", text[2048];

		for (int i = 0; i < N; i++)
			snprintf(list + strlen(list), sizeof(list) - strlen(list),
				"{ %s " SERVERS " },", routes[reversed ? N - 1 - i : i][reversed]);
		snprintf(text, sizeof(text), WEB("%s"), list);
		c[reversed] = case_load(quoted(text));
	}
	for (int i = 0; i < N; i++)
		cr_expect_str_eq(c[0]->backends[i].name, c[1]->backends[N - 1 - i].name);
	config_free(c[0]);
	config_free(c[1]);
}

Test(config_short_forms, sites_mean_the_same_as_the_full_form)
{
	struct config *brief = case_load(quoted(ACME "sites = ({ host = 'a.org';" SERVERS "});"));
	struct config *full = case_load(
		quoted(ACME "listeners = ({ name = 'https'; mode = 'http'; bind = '*:443'; tls = { "
			    "acme = true; };"
			    "routes = ({ host = 'a.org'; backend = 'a.org'; }); },"
			    "{ name = 'http'; mode = 'http'; bind = '*:80';"
			    "routes = ({ redirect = { scheme = 'https'; }; }); });"
			    "backends = ({ name = 'a.org';"
			    "servers = ({ name = '10.0.0.1:80'; address = '10.0.0.1:80'; }); });"));

	cr_expect_eq(brief->digest, full->digest);
	cr_expect_eq(brief->listeners[0].binds[0].addr.port, 443);
	cr_expect_eq(brief->listeners[1].binds[0].addr.port, 80);
	cr_expect_eq(brief->acme.n_requests, 1);
	config_free(brief);
	config_free(full);
}

Test(config_short_forms, redirects_and_headers_have_the_digest_of_the_full_form)
{
	struct config *brief = case_load(quoted(WEB("{ redirect = 'https://a.org/b'; headers = { "
						    "response_set = { A = '1'; B = '2'; }; }; }")));
	struct config *full = case_load(quoted(
		WEB("{ redirect = { scheme = 'https'; host = 'a.org'; path = '/b'; }; headers = { "
		    "response_set = ({ name = 'A'; value = '1'; }, { name = 'B'; value = '2'; }); "
		    "}; }")));

	cr_expect_eq(brief->digest, full->digest);
	config_free(brief);
	config_free(full);
}

Test(config_short_forms, sites_keep_the_keys_of_their_listeners)
{
	struct config *c = case_load(
		quoted(ACME "sites = ({ host = 'a.org';" SERVERS "});"
			    "listeners = ({ name = 'http'; routes = ({ respond = {}; }); },"
			    "{ name = 'https'; bind = 8443; routes = ({ host = 'b.org'; respond = "
			    "{}; }); });"));

	cr_assert_eq(c->n_listeners, 2);
	cr_expect_eq(c->listeners[0].n_routes, 1);
	cr_expect_eq(c->listeners[0].routes[0].action, ACTION_RESPOND);
	cr_expect_eq(c->listeners[1].binds[0].addr.port, 8443);
	cr_expect_eq(c->listeners[1].n_routes, 2);
	config_free(c);
}

Test(config_short_forms, sites_keep_acme_when_other_tls_keys_are_set)
{
	struct config *c = case_load(quoted(ACME
		"sites = ({ host = 'a.org';" SERVERS "});"
		"listeners = ({ name = 'https'; tls = { hsts = '1d'; strict_sni = true; }; });"));

	cr_expect(c->listeners[0].tls->strict_sni);
	cr_expect_eq(c->acme.n_requests, 1);
	config_free(c);
}

Test(config_short_forms, an_empty_list_of_sites_gives_discovery_its_listeners)
{
	struct config *c = case_load(quoted(ACME
		"state_dir = '.'; sites = ();"
		"discovery = { docker = { entrypoint = 'https'; socket = 'docker.sock'; }; };"));

	cr_expect(c->n_listeners == 2 && c->listeners[0].tls && c->listeners[0].n_routes == 0);
	config_free(c);
}

Test(config_short_forms, errors_name_the_place_in_the_file)
{
	case_errors(quoted(ACME "sites = ({ host = 'a.org'; redirect = { host = 'b.org'; }; },\n"
				"{ host = 'b.org'; servers = ['10.0.0.1:80',\n'10.0.0.2'\n]; });"),
		"t.conf:4: sites[1].servers[1].address: found \"10.0.0.2\": the port is missing; "
		"expected an address and a port such as \"10.10.10.103:443\" or "
		"\"[2001:db8::1]:443\"");
	case_errors(quoted("\nsites = ({ host = 'a.org';" SERVERS "});"),
		"t.conf:2: sites: needs the top-level group \"acme\" to get certificates (without "
		"a public name, acme = { directory = \"internal\"; };)");
	case_errors(quoted(WEB("{ backend = 'b';" SERVERS "}") "backends = ({ name = 'b';" SERVERS
							       "});"),
		"t.conf:1: listeners[0].routes[0].servers: cannot be combined with the name of a "
		"backend; keep one of them");
	case_errors(quoted(ACME "sites = ('a.org', { respond = {}; });"),
		"t.conf:2: sites[0]: found \"a.org\"; expected a group");
}
