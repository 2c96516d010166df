#include "case.h"

#include <criterion/criterion.h>
#include <stdio.h>

TestSuite(config_check, .init = case_enter, .fini = case_leave);

#define BACKEND                                                                                    \
	"backends = ( { name = \"b\"; servers = ( { name = \"s\"; address = \"10.0.1.1:443\"; } "  \
	"); } );\n"
#define LISTENER(name, bind) "{ name = \"" name "\"; bind = [" bind "]; default_backend = \"b\"; }"

Test(config_check, duplicate_names_are_refused)
{
	case_errors("listeners = ( " LISTENER("l", "\"*:1\"") ",\n" LISTENER(
			    "l", "\"*:2\"") " );\n"
					    "backends = ( { name = \"b\"; servers = ( { name = "
					    "\"s\"; address = \"10.0.0.1:1\"; },\n"
					    "{ name = \"s\"; address = \"10.0.0.2:1\"; } ); },\n"
					    "{ name = \"b\"; servers = ( { name = \"s\"; address = "
					    "\"10.0.0.1:1\"; } ); } );\n",
		"t.conf:2: listeners[1].name: found \"l\", which is already the name of "
		"listeners[0]; names must be unique\n"
		"t.conf:4: backends[0].servers[1].name: found \"s\", which is already the name of "
		"servers[0]; names must be unique\n"
		"t.conf:5: backends[1].name: found \"b\", which is already the name of "
		"backends[0]; names must be unique");
}

Test(config_check, duplicate_bind_addresses_are_refused)
{
	case_errors(
		"listeners = ( " LISTENER("a", "\"10.0.0.1:443\", \"*:444\"") ",\n" LISTENER("b",
			"\"10.0.0.1:443\"") ",\n" LISTENER("c", "\"[::]:444\"") " );\n" BACKEND,
		"t.conf:2: listeners[1].bind[0]: found \"10.0.0.1:443\", which conflicts with "
		"\"10.0.0.1:443\" on line 1; expected a different address or port\n"
		"t.conf:3: listeners[2].bind[0]: found \"[::]:444\", which conflicts with "
		"\"*:444\" on line 1; expected a different address or port");
}

Test(config_check, wildcard_bind_conflicts_with_specific_addresses)
{
	case_errors(
		"listeners = ( " LISTENER("a", "\"0.0.0.0:443\"") ",\n" LISTENER(
			"b", "\"10.0.0.1:443\"") ",\n" LISTENER("c",
			"\"[2001:db8::1]:443\"") ",\n" LISTENER("d", "\"*:443\"") " );\n" BACKEND,
		"t.conf:2: listeners[1].bind[0]: found \"10.0.0.1:443\", which conflicts with "
		"\"0.0.0.0:443\" on line 1; expected a different address or port\n"
		"t.conf:4: listeners[3].bind[0]: found \"*:443\", which conflicts with "
		"\"0.0.0.0:443\" on line 1; expected a different address or port");
}

Test(config_check, separate_ipv4_and_ipv6_wildcards_are_refused)
{
	case_errors(
		"listeners = ( " LISTENER("a", "\"0.0.0.0:443\",\n\"[::]:443\"") " );\n" BACKEND,
		"t.conf:2: listeners[0].bind[1]: found \"[::]:443\", which conflicts with "
		"\"0.0.0.0:443\" on line 1; expected \"*:443\" alone, which covers IPv4 and IPv6");
}

Test(config_check, bind_addresses_that_do_not_overlap_are_accepted)
{
	case_errors(
		"listeners = ( " LISTENER("a", "\"10.0.0.1:443\", \"10.0.0.1:444\"") ", " LISTENER(
			"b", "\"10.0.0.2:443\", \"[::1]:443\"") ", " LISTENER("c",
			"\"0.0.0.0:445\"") ", " LISTENER("d", "\"[::1]:445\"") ", " LISTENER("e",
			"\"*:446\"") " );\n" BACKEND,
		"");
}

Test(config_check, status_page_cannot_share_the_address_of_a_listener)
{
	case_errors(
		"listeners = ( " LISTENER("a",
			"\"*:443\"") " );\n"
				     "status = { http = { bind = "
				     "[\"127.0.0.1:443\",\n\"127.0.0.1:8081\"]; }; };\n" BACKEND,
		"t.conf:2: status.http.bind[0]: found \"127.0.0.1:443\", which conflicts with "
		"\"*:443\" on line 1; expected a different address or port");
}

/* Loads a listener, its server and further settings, and checks whether they form a loop. */
static void expect_server(const char *bind, const char *server, const char *more, bool is_itself)
{
	char text[1024], expected[256] = "";

	snprintf(text, sizeof(text),
		"listeners = ( { name = \"l\"; bind = [\"%s\"]; default_backend = \"b\"; } );\n"
		"backends = ( { name = \"b\"; servers = ( { name = \"s\"; address = \"%s\"; } ); } "
		");\n%s\n",
		bind, server, more);
	if (is_itself)
		snprintf(expected, sizeof(expected),
			"t.conf:2: backends[0].servers[0].address: found \"%s\", which is listener "
			"\"l\" itself; expected the address of a server",
			server);
	case_errors(text, expected);
}

Test(config_check, listener_cannot_be_its_own_server)
{
	static const char cluster[] =
		"cluster = { name = \"c\"; bind = \"10.0.0.1:7946\"; keys = \"" CASE_KEY
		"\"; vips = ( { address = \"10.0.0.100/24\"; interface = \"lo\"; } ); };";

	case_key("cluster.key", 0600);
	expect_server("10.0.0.1:443", "10.0.0.1:443", "", true);
	expect_server("*:443", "127.0.0.1:443", "", true);
	expect_server("*:443", "[::1]:443", "", true);
	expect_server("*:443", "10.0.0.1:443", cluster, true);
	expect_server("*:443", "10.0.0.100:443", cluster, true);
	expect_server("10.0.0.100:443", "10.0.0.100:443", cluster, true);
}

Test(config_check, server_that_may_differ_from_the_listener_is_accepted)
{
	expect_server("*:443", "10.0.0.1:443", "", false);
	expect_server("*:443", "127.0.0.1:8443", "", false);
	expect_server("0.0.0.0:443", "[::1]:443", "", false);
	expect_server("10.0.0.1:443", "127.0.0.1:443", "", false);
}

Test(config_check, server_may_be_another_listener)
{
	case_errors("listeners = ( " LISTENER(
			    "a", "\"*:443\"") ", { name = \"c\"; bind = [\"127.0.0.1:8443\"]; mode "
					      "= \"http\"; routes = ( { respond = { }; } ); } );\n"
					      "backends = ( { name = \"b\"; servers = ( { name = "
					      "\"s\"; address = \"127.0.0.1:8443\"; } ); } );\n",
		"");
}

Test(config_check, two_servers_at_one_address_get_a_warning)
{
	case_warnings("listeners = ( " LISTENER("a",
			      "\"*:443\"") " );\n"
					   "backends = ( { name = \"b\"; servers = ( { name = "
					   "\"s\"; address = \"10.0.0.1:1\"; },\n"
					   "{ name = \"t\"; address = \"10.0.0.1:1\"; } ); } );\n",
		"t.conf:3: backends[0].servers[1].address: found \"10.0.0.1:1\", which is also the "
		"address of servers[0]");
}

Test(config_check, unused_backend_gets_a_warning)
{
	case_warnings("listeners = ();\n" BACKEND,
		"t.conf:2: backends[0].name: no route uses this backend");
}

Test(config_check, invalid_values_cause_no_follow_up_errors)
{
	case_errors("listeners = ( { name = 1; bind = [\"x\", \"x\"]; }, { name = 1; bind = true; "
		    "}, 5, 5 );\n"
		    "backends = ( { servers = ( 5, 5 ); }, { servers = 7; }, 5 );\n"
		    "status = { http = { bind = [true, true]; }; };\n",
		"t.conf:1: listeners[0].name: found integer 1; expected a name of up to 63 "
		"letters, digits, '-', '_', '.' and ':'\nt.conf:1: listeners[0].bind[0]: found "
		"\"x\": the port is missing; expected an address and a port such as \"*:443\", "
		"\"10.10.10.100:443\" or \"[2001:db8::1]:443\"\nt.conf:1: listeners[0].bind[1]: "
		"found \"x\": the port is missing; expected an address and a port such as "
		"\"*:443\", \"10.10.10.100:443\" or \"[2001:db8::1]:443\"\nt.conf:1: "
		"listeners[1].name: found integer 1; expected a name of up to 63 letters, digits, "
		"'-', '_', '.' and ':'\nt.conf:1: listeners[1].bind: found true; expected an "
		"address and a port such as \"*:443\", \"10.10.10.100:443\" or "
		"\"[2001:db8::1]:443\"\nt.conf:1: listeners[2]: found integer 5; expected a group, "
		"which takes name, mode, bind, tcp_keepalive, allow, deny, accept_proxy, "
		"rate_limit, auto_ban, timeouts, routes, default_backend, non_tls_backend, "
		"local_hosts, servers, preserve_port, mirror, mirror_after, quic, tls\nt.conf:1: "
		"listeners[3]: found integer 5; expected a group, which takes name, mode, bind, "
		"tcp_keepalive, allow, deny, accept_proxy, rate_limit, auto_ban, timeouts, routes, "
		"default_backend, non_tls_backend, local_hosts, servers, preserve_port, mirror, "
		"mirror_after, quic, tls\nt.conf:2: backends[0].name: missing; expected a "
		"name\nt.conf:2: backends[0].servers[0].address: found integer 5; expected an "
		"address and a port such as \"10.10.10.103:443\" or "
		"\"[2001:db8::1]:443\"\nt.conf:2: backends[0].servers[1].address: found integer 5; "
		"expected an address and a port such as \"10.10.10.103:443\" or "
		"\"[2001:db8::1]:443\"\nt.conf:2: backends[1].name: missing; expected a "
		"name\nt.conf:2: backends[1].servers[0].address: found integer 7; expected an "
		"address and a port such as \"10.10.10.103:443\" or "
		"\"[2001:db8::1]:443\"\nt.conf:2: backends[2]: found integer 5; expected a group, "
		"whose keys `aegisctl help backends` lists\nt.conf:3: status.http.bind[0]: found "
		"true; "
		"expected an "
		"address and a port such as \"*:443\", \"10.10.10.100:443\" or "
		"\"[2001:db8::1]:443\"\nt.conf:3: status.http.bind[1]: found true; expected an "
		"address and a port such as \"*:443\", \"10.10.10.100:443\" or "
		"\"[2001:db8::1]:443\"");
}
