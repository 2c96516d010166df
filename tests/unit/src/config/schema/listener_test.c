#include "../case.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

TestSuite(config_listener, .init = case_enter, .fini = case_leave);

#define NAME_EXPECTED                                                                              \
	"expected a host name such as \"example.com\" or \"*.example.com\" (without sni a route "  \
	"matches any name)"
#define BIND_EXPECTED                                                                              \
	"expected an address and a port such as \"*:443\", \"10.10.10.100:443\" or "               \
	"\"[2001:db8::1]:443\""

Test(config_listener, defaults_match_the_manual)
{
	struct config *c = case_listener("default_backend = \"b\";");
	const struct config_listener *l = &c->listeners[0];

	cr_expect_str_eq(l->name, "l");
	cr_expect_eq(l->mode, MODE_PASSTHROUGH);
	cr_expect_eq(l->timeouts.hello_ms, 5000);
	cr_expect_eq(l->timeouts.connect_ms, 2000);
	cr_expect_eq(l->timeouts.idle_ms, 3600000);
	cr_expect_eq(l->timeouts.half_close_ms, 30000);
	cr_expect_eq(l->rate_limit.count, 0);
	cr_expect_eq(l->n_accept_proxy, 0);
	cr_expect_eq(l->n_routes, 0);
	cr_expect_eq(l->default_backend, 0);
	cr_expect_eq(l->line, 1);
	config_free(c);
}

Test(config_listener, every_key_is_stored)
{
	struct config *c = case_listener(
		"mode = \"passthrough\"; accept_proxy = [\"10.0.0.0/8\", \"::1\"];\n"
		"timeouts = { hello = \"500ms\"; connect = \"1s\"; idle = \"365d\"; half_close = "
		"\"0s\"; };\n"
		"rate_limit = { connections = 200; per = \"2s\"; burst = 400; by = \"source\"; "
		"store = \"local\"; };\n"
		"routes = ( { sni = [\"a.example\", \"*.a.example\"]; backend = \"b\"; },\n"
		"{ backend = \"b\"; } );");
	const struct config_listener *l = &c->listeners[0];

	cr_expect_str_eq(l->binds[0].text, "*:443");
	cr_expect(addr_is_any(&l->binds[0].addr));
	cr_expect_eq(l->n_accept_proxy, 2);
	cr_expect_eq(l->timeouts.hello_ms, 500);
	cr_expect_eq(l->timeouts.idle_ms, (uint64_t)365 * 24 * 3600 * 1000);
	cr_expect_eq(l->timeouts.half_close_ms, 0);
	cr_expect_eq(l->rate_limit.count, 200);
	cr_expect_eq(l->rate_limit.per_ms, 2000);
	cr_expect_eq(l->rate_limit.burst, 400);
	cr_assert_eq(l->n_routes, 2);
	cr_expect_eq(l->routes[0].n_names, 2);
	cr_expect_str_eq(l->routes[0].names[1], "*.a.example");
	cr_expect_eq(l->routes[1].n_names, 0);
	cr_expect_eq(l->routes[1].line, 5);
	config_free(c);
}

Test(config_listener, burst_defaults_to_the_connection_count)
{
	struct config *c =
		case_listener("default_backend = \"b\"; rate_limit = { connections = 7; };");

	cr_expect_eq(c->listeners[0].rate_limit.burst, 7);
	cr_expect_eq(c->listeners[0].rate_limit.per_ms, 1000);
	config_free(c);
}

Test(config_listener, bind_is_required)
{
	case_errors("backends = (); listeners = (\n{ } );\n",
		"t.conf:2: listeners[0].bind: missing; expected a list of addresses");
}

Test(config_listener, invalid_names_are_refused)
{
	case_errors("backends = (); listeners = ( { name = \"a,b\"; bind = [\"*:1\"]; },\n"
		    "{ name = \"\"; bind = [\"*:2\"]; }, { name = 5; bind = [\"*:3\"]; } );\n",
		"t.conf:1: listeners[0].name: found \"a,b\"; expected a name of up to 63 letters, "
		"digits, '-', '_', '.' and ':'\n"
		"t.conf:2: listeners[1].name: found \"\"; expected a name of up to 63 letters, "
		"digits, '-', '_', '.' and ':'\n"
		"t.conf:2: listeners[2].name: found integer 5; expected a name of up to 63 "
		"letters, digits, '-', '_', '.' and ':'");
}

Test(config_listener, hello_timeout_needs_a_unit)
{
	case_listener_errors("timeouts = { hello = 5; };",
		"t.conf:1: listeners[0].timeouts.hello: found integer 5; expected a duration");
}

Test(config_listener, unknown_mode_gets_a_suggestion)
{
	case_listener_errors("mode = \"passtrough\";",
		"t.conf:1: listeners[0].mode: found \"passtrough\"; expected \"passthrough\", "
		"\"http\" or \"tcp\"; did you mean \"passthrough\"?");
}

Test(config_listener, http_keys_are_refused_in_passthrough_mode)
{
	case_listener_errors("mode = \"passthrough\"; tls = { }; trusted_proxies = [];\n timeouts "
			     "= { request = \"5s\"; tunnel = \"1h\"; };\n"
			     "routes = ( { host = [\"a\"]; path = \"/\"; backend = \"b\"; } );",
		"t.conf:1: listeners[0].tls: requires mode = \"http\" or \"tcp\"; passthrough, the "
		"default mode, does not terminate TLS, so add mode = \"http\"; to the listener\n"
		"t.conf:1: listeners[0].trusted_proxies: requires mode = \"http\"; this listener "
		"has mode = \"passthrough\"\n"
		"t.conf:2: listeners[0].timeouts.request: requires mode = \"http\"; this listener "
		"has mode = \"passthrough\": use \"hello\"\n"
		"t.conf:2: listeners[0].timeouts.tunnel: requires mode = \"http\"; this listener "
		"has mode = \"passthrough\": use \"idle\"\n"
		"t.conf:3: listeners[0].routes[0].host: requires mode = \"http\"; this listener "
		"has mode = \"passthrough\": use \"sni\"\n"
		"t.conf:3: listeners[0].routes[0].path: requires mode = \"http\"; this listener "
		"has mode = \"passthrough\"");
}

Test(config_listener, http_keys_without_a_mode_suggest_http_mode)
{
	case_listener_errors("tls = { };\nroutes = ( { host = [\"a\"]; backend = \"b\"; } );",
		"t.conf:1: listeners[0].tls: requires mode = \"http\" or \"tcp\"; passthrough, the "
		"default mode, does not terminate TLS, so add mode = \"http\"; to the listener\n"
		"t.conf:2: listeners[0].routes[0].host: requires mode = \"http\"; the default mode "
		"is \"passthrough\": add mode = \"http\"; to the listener, or use \"sni\"");
}

Test(config_listener, unknown_mode_accepts_the_keys_of_all_modes)
{
	const char *expected =
		"t.conf:1: listeners[0].mode: found \"https\"; expected \"passthrough\", \"http\" "
		"or \"tcp\"; did you mean \"http\"?\n"
		"t.conf:2: listeners[0].colour: unknown key; no key is similar; `aegisctl help "
		"listeners` lists all keys with examples";

	case_listener_errors("mode = \"https\"; tls = { }; rate_limit = { requests = 1; };\n"
			     "routes = ( { host = [\"a\"]; redirect = { }; } ); colour = 1;",
		expected);
}

static void bind_refused(const char *bind, const char *why)
{
	char text[256], expected[512];

	snprintf(text, sizeof(text),
		"backends = (); listeners = ( { name = \"l\"; bind = [\"%s\"]; } );\n", bind);
	snprintf(expected, sizeof(expected),
		"t.conf:1: listeners[0].bind[0]: found \"%s\": %s; " BIND_EXPECTED, bind, why);
	case_errors(text, expected);
}

Test(config_listener, invalid_bind_addresses_are_refused)
{
	bind_refused("*:0", "the port must be from 1 to 65535");
	bind_refused("*:65536", "the port must be from 1 to 65535");
	bind_refused("*:https", "the port is not a number");
	bind_refused("10.0.0.1", "the port is missing");
	bind_refused("[::1]", "the port is missing");
	bind_refused("::1:443", "an IPv6 address needs brackets");
	bind_refused("lb.example:443",
		"the host name is invalid, or only an IP address is allowed here");
	bind_refused("10.0.0.256:443", "invalid IP address");
	bind_refused("224.0.0.1:443", "a multicast address");
	bind_refused("[ff02::1]:443", "a multicast address");
	bind_refused("255.255.255.255:443", "a reserved address");
	bind_refused("0.1.2.3:443", "a reserved address");
	bind_refused("[fe80::1]:443",
		"a link-local address needs its interface, as in \"[fe80::1%eth0]:443\"");
	bind_refused("[fe80::1%nowhere]:443", "invalid IP address or unknown interface");
}

Test(config_listener, an_empty_bind_is_refused)
{
	case_errors("backends = (); listeners = ( { name = \"l\"; bind = []; } );\n",
		"t.conf:1: listeners[0].bind: found an empty list; expected a list of addresses");
}

Test(config_listener, accept_proxy_needs_valid_networks)
{
	case_listener_errors(
		"accept_proxy = [\"10.0.0.1/8\", \"10.0.0.0/33\", \"x\", \"10.0.0.0/a\", 5];",
		"t.conf:1: listeners[0].accept_proxy[0]: found \"10.0.0.1/8\": the prefix length "
		"is too large, or host bits are set; expected a network or an address such as "
		"\"100.64.0.0/10\" or \"10.10.10.10\"\n"
		"t.conf:1: listeners[0].accept_proxy[1]: found \"10.0.0.0/33\": the prefix length "
		"is too large, or host bits are set; expected a network or an address such as "
		"\"100.64.0.0/10\" or \"10.10.10.10\"\n"
		"t.conf:1: listeners[0].accept_proxy[2]: found \"x\": invalid IP address; expected "
		"a network or an address such as \"100.64.0.0/10\" or \"10.10.10.10\"\n"
		"t.conf:1: listeners[0].accept_proxy[3]: found \"10.0.0.0/a\": the prefix length "
		"is not a number; expected a network or an address such as \"100.64.0.0/10\" or "
		"\"10.10.10.10\"\n"
		"t.conf:1: listeners[0].accept_proxy[4]: found integer 5; expected a network or an "
		"address such as \"100.64.0.0/10\" or \"10.10.10.10\"");
}

Test(config_listener, invalid_rate_limit_settings_are_refused)
{
	case_listener_errors("rate_limit = { per = \"1s\"; };",
		"t.conf:1: listeners[0].rate_limit.connections: missing; expected the number of "
		"connections allowed per client and period");
	case_listener_errors("rate_limit = { connections = 0; per = \"0s\"; burst = 0; };",
		"t.conf:1: listeners[0].rate_limit.connections: found integer 0; expected an "
		"integer from 1 to 1000000000\n"
		"t.conf:1: listeners[0].rate_limit.per: found \"0s\"; expected a duration from 1ms "
		"to 1d\n"
		"t.conf:1: listeners[0].rate_limit.burst: found integer 0; expected an integer "
		"from 1 to 1000000000");
	case_listener_errors(
		"rate_limit = { connections = 1; by = \"header:X-Key\"; store = \"cluster\"; };",
		"t.conf:1: listeners[0].rate_limit.by: found \"header:X-Key\": it requires mode = "
		"\"http\"; expected \"source\" in mode = \"passthrough\"\n"
		"t.conf:1: listeners[0].rate_limit.store: found \"cluster\"; expected \"local\", "
		"because no cluster is configured");
	case_listener_errors("rate_limit = { connections = 1; by = \"src\"; store = \"disk\"; };",
		"t.conf:1: listeners[0].rate_limit.by: found \"src\"; expected \"source\"\n"
		"t.conf:1: listeners[0].rate_limit.store: found \"disk\"; expected \"local\" or "
		"\"cluster\"");
}

Test(config_listener, unknown_backend_gets_a_suggestion)
{
	case_listener_errors("routes = ( { backend = \"bb\"; } ); default_backend = 5;",
		"t.conf:1: listeners[0].routes[0].backend: found \"bb\"; expected the name of a "
		"backend in the top-level list \"backends\"\n"
		"t.conf:1: listeners[0].default_backend: found integer 5; expected the name of a "
		"backend");
	case_errors("backends = ( { name = \"aegis\"; servers = ( { name = \"s\"; address = "
		    "\"10.0.0.1:1\"; } ); } );\n"
		    "listeners = ( { name = \"l\"; bind = [\"*:443\"]; default_backend = "
		    "\"aegsi\"; } );\n",
		"t.conf:2: listeners[0].default_backend: found \"aegsi\"; expected the name of a "
		"backend; did you mean \"aegis\"?");
}

Test(config_listener, route_needs_a_backend)
{
	case_listener_errors("routes = ( { sni = [\"a.example\"]; },\n 5 );",
		"t.conf:1: listeners[0].routes[0].backend: missing; expected the name of a "
		"backend, or servers\n"
		"t.conf:2: listeners[0].routes[1]: found integer 5; expected a group, which takes "
		"sni, alpn, backend, servers, balance, allow, deny");
}

Test(config_listener, sni_names_are_normalized)
{
	struct config *c = case_listener(
		"routes = ( { sni = [\"A.Example.\", \"*.BÜcher.example\"]; backend = \"b\"; } );");
	const struct config_route *route = &c->listeners[0].routes[0];

	cr_expect_str_eq(route->names[0], "a.example");
	cr_expect_str_eq(route->names[1], "*.xn--bcher-kva.example");
	config_free(c);
}

Test(config_listener, two_routes_with_the_same_name_are_refused)
{
	case_listener_errors(
		"routes = ( { sni = [\"a.example\", \"*.b.example\"]; backend = \"b\"; },\n"
		"{ sni = [\"c.example\",\n\"A.example.\",\n\"*.B.example\"]; backend = \"b\"; } );",
		"t.conf:3: listeners[0].routes[1].sni[1]: found \"A.example.\", which routes[0] "
		"(line 1) already matches; names must be unique\n"
		"t.conf:4: listeners[0].routes[1].sni[2]: found \"*.B.example\", which routes[0] "
		"(line 1) already matches; names must be unique");
}

Test(config_listener, unicode_and_punycode_names_are_duplicates)
{
	case_listener_errors("routes = ( { sni = [\"bücher.example\", \"xn--bcher-kva.example\"]; "
			     "backend = \"b\"; } );",
		"t.conf:1: listeners[0].routes[0].sni[1]: found \"xn--bcher-kva.example\", which "
		"routes[0] (line 1) already matches; names must be unique");
}

Test(config_listener, two_routes_without_sni_are_refused)
{
	case_listener_errors("routes = ( { backend = \"b\"; },\n { backend = \"b\"; } );",
		"t.conf:2: listeners[0].routes[1]: matches any name, as routes[0] (line 1) already "
		"does; add sni = [...] to one of them");
}

static void name_refused(const char *name, const char *why)
{
	char piece[512], expected[512];

	snprintf(piece, sizeof(piece), "routes = ( { sni = [\"%s\"]; backend = \"b\"; } );", name);
	snprintf(expected, sizeof(expected),
		"t.conf:1: listeners[0].routes[0].sni[0]: found \"%s\": %s; " NAME_EXPECTED, name,
		why);
	case_listener_errors(piece, expected);
}

Test(config_listener, invalid_sni_names_are_refused)
{
	name_refused("", "the name is empty");
	name_refused("a..b", "a label is empty or longer than 63 bytes");
	name_refused("*", "a wildcard must be the whole first label, as in \"*.example.com\"");
	name_refused("a.*.b", "a wildcard must be the whole first label, as in \"*.example.com\"");
	name_refused("a b", "a name may contain only letters, digits, '-', '_' and '.'");
	name_refused("a.example:443", "a name may contain only letters, digits, '-', '_' and '.'");
	name_refused("10.0.0.1", "SNI cannot be an IP address");
}

Test(config_listener, empty_sni_list_is_refused)
{
	case_listener_errors("routes = ( { sni = []; backend = \"b\"; } );",
		"t.conf:1: listeners[0].routes[0].sni: found an empty list; expected a list of "
		"names; without sni a route matches any name");
}

Test(config_listener, elements_of_the_wrong_type_are_named_one_by_one)
{
	case_listener_errors("routes = ( { sni = [\"a.example\", 5, true]; backend = \"b\"; } );",
		"t.conf:1: listeners[0].routes[0].sni[1]: found integer 5; " NAME_EXPECTED "\n"
		"t.conf:1: listeners[0].routes[0].sni[2]: found true; " NAME_EXPECTED);
}
