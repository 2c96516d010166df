/* Valid configurations that get a warning. */
#include "../case.h"

#include <criterion/criterion.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>

TestSuite(config_advice, .init = case_enter, .fini = case_leave);

#define TLS "tls = { certificates = [\"/proc/self/cwd/own.pem\"]; };"

/* Writes own.pem with these names, such as "DNS:a.example,DNS:*.b.example". */
static void write_certificate_until(const char *names, long left_s)
{
	EVP_PKEY *key = EVP_EC_gen("P-256");
	X509 *x = X509_new();
	X509_EXTENSION *e =
		X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name, (char *)(uintptr_t)names);
	FILE *out = fopen("own.pem", "w");

	cr_assert(out && e);
	X509_set_version(x, 2);
	X509_gmtime_adj(X509_getm_notBefore(x), -86400);
	X509_gmtime_adj(X509_getm_notAfter(x), left_s);
	X509_set_pubkey(x, key);
	X509_add_ext(x, e, -1);
	cr_assert(X509_sign(x, key, EVP_sha256()) > 0);
	PEM_write_X509(out, x);
	PEM_write_PrivateKey(out, key, NULL, NULL, 0, NULL, NULL);
	fclose(out);
	X509_EXTENSION_free(e);
	X509_free(x);
	EVP_PKEY_free(key);
}

static void write_certificate(const char *names)
{
	write_certificate_until(names, 86400);
}

/* Checks the warnings of an HTTP listener "w" with this bind, routes (on line 2) and further keys. */
static void expect_warnings(
	const char *bind, const char *routes, const char *more, const char *expected)
{
	char text[2048];

	snprintf(text, sizeof(text),
		"listeners = ( { name = \"w\"; mode = \"http\"; bind = [%s]; %s routes = (\n%s ); "
		"} );\n"
		"backends = ( { name = \"b\"; servers = ( { name = \"s\"; address = "
		"\"10.0.0.1:80\"; } ); } );\n",
		bind, more, routes);
	case_warnings(text, expected);
}

static void expect_route_warnings(const char *routes, const char *expected)
{
	char all[1024];

	snprintf(all, sizeof(all), "{ host = [\"b.example\"]; backend = \"b\"; }, %s", routes);
	expect_warnings("\"*:80\"", all, "", expected);
}

#define LOOP(what)                                                                                 \
	"t.conf:2: listeners[0].routes[1].redirect: causes a redirect loop, because requests "     \
	"here have that " what " already; expected another scheme, host or path"

Test(config_advice, redirect_to_the_same_scheme_gets_a_loop_warning)
{
	expect_route_warnings("{ redirect = { scheme = \"http\"; }; }", LOOP("scheme"));
	expect_route_warnings("{ redirect = { scheme = \"https\"; }; }", "");
	expect_route_warnings(
		"{ exact = true; redirect = { scheme = \"http\"; path = \"/x\"; }; }", "");
	write_certificate("DNS:b.example");
	expect_warnings("\"*:443\"",
		"{ host = [\"b.example\"]; backend = \"b\"; }, { redirect = { scheme = \"https\"; "
		"}; }",
		TLS, LOOP("scheme"));
}

Test(config_advice, redirect_to_the_same_host_gets_a_loop_warning)
{
	expect_route_warnings("{ host = [\"www.a.example\", \"a.example\"]; redirect = { host = "
			      "\"A.example\"; }; }",
		LOOP("host"));
	expect_route_warnings(
		"{ host = [\"a.example\"]; redirect = { host = \"a.example:80\"; }; }",
		LOOP("host"));
	expect_route_warnings(
		"{ host = [\"a.example\"]; redirect = { host = \"www.a.example\"; }; }, { host = "
		"[\"c.example\"]; redirect = { host = \"c.example:8080\"; }; }, { host = "
		"[\"d.example\"]; redirect = { host = \"d.example\"; scheme = \"https\"; }; }",
		"");
}

Test(config_advice, backends_of_one_host_need_different_sticky_cookies)
{
	static const char sticky[] =
		"listeners = ( { name = \"w\"; mode = \"http\"; bind = [\"*:80\"]; routes = (\n"
		"{ host = [\"a\", \"b\"]; backend = \"x\"; }, { host = [\"a\", \"b\"]; path = "
		"\"/y\";\nbackend = \"y\"; }, { host = [\"c\"]; backend = \"z\"; } ); } );\n"
		"backends = ( { name = \"x\"; sticky = { cookie = \"%s\"; }; servers = ( { name = "
		"\"s\"; address = \"10.0.0.1:80\"; } ); }, { name = \"y\"; sticky = { cookie = "
		"\"id\"; }; servers = ( { name = \"s\"; address = \"10.0.0.1:80\"; } ); }, { name "
		"= \"z\"; sticky = { cookie = \"id\"; }; servers = ( { name = \"s\"; address = "
		"\"10.0.0.1:80\"; } ); } );\n";
	char text[1024];

	snprintf(text, sizeof(text), sticky, "id");
	case_warnings(text,
		"t.conf:2: listeners[0].routes[0].backend: \"x\" and \"y\" set the same cookie on "
		"one host, which breaks sticky sessions; give each its own sticky.cookie");
	snprintf(text, sizeof(text), sticky, "other");
	case_warnings(text, "");
}

Test(config_advice, star_that_works_or_is_encoded_gets_no_warning)
{
	expect_route_warnings("{ path = \"/api/*\"; backend = \"b\"; }", "");
	expect_route_warnings("{ path = \"/api/%2A\"; backend = \"b\"; }", "");
}

Test(config_advice, variable_in_a_fixed_header_value_gets_a_warning)
{
	expect_route_warnings(
		"{ backend = \"b\"; headers = { request_set = ( { name = \"X-Real-IP\"; value = "
		"\"$remote_addr\"; } );\nresponse_set = ( { name = \"X-A\"; value = \"1\"; }, { "
		"name = \"X-B\"; value = \"a %[src]\"; } ); }; }",
		"t.conf:2: listeners[0].routes[1].headers.request_set[0].value: $remote_addr is "
		"sent "
		"literally; remove this entry, because aegislb sets X-Real-IP by default, or "
		"replace value with template = \"{client_ip}\";\n"
		"t.conf:3: listeners[0].routes[1].headers.response_set[1].value: %[src] is sent "
		"literally; replace value with template = \"a {client_ip}\";");
	expect_route_warnings("{ backend = \"b\"; headers = { response_set = ( { name = \"X-A\"; "
			      "value = \"5 $, 100%, %20, $1\"; } ); }; }",
		"");
}

Test(config_advice, tls_on_port_80_gets_a_warning)
{
	static const char route[] = "{ host = [\"b.example\"]; backend = \"b\"; }";

	write_certificate("DNS:b.example");
	expect_warnings("\"*:443\", \"*:80\"", route, TLS,
		"t.conf:1: listeners[0].bind[1]: port 80 will require TLS, like every port of this "
		"listener; use a separate listener for plain HTTP");
	expect_warnings("\"*:80\"", route, TLS, "");
	expect_warnings("\"*:443\", \"*:80\"", route, "", "");
}

Test(config_advice, host_without_a_certificate_gets_a_warning)
{
	write_certificate("DNS:a.example,DNS:*.b.example,DNS:x.c.example");
	expect_warnings("\"*:443\"",
		"{ host = [\"A.example\", \"y.b.example\", \"*.b.example\", \"*.c.example\"]; "
		"backend = \"b\"; }, { path = \"/x\"; backend = \"b\"; }",
		TLS, "");
	expect_warnings("\"*:443\"",
		"{ host = [\"a.example\",\n\"x.y.b.example\",\n\"*.a.example\"]; backend = \"b\"; "
		"}",
		TLS,
		"t.conf:3: listeners[0].routes[0].host[1]: no certificate of this listener covers "
		"\"x.y.b.example\", so clients will see a name mismatch; add one to "
		"tls.certificates\n"
		"t.conf:4: listeners[0].routes[0].host[2]: no certificate of this listener covers "
		"\"*.a.example\", so clients will see a name mismatch; add one to "
		"tls.certificates");
}

static void checked(const char *mode, const char *health, const char *expected)
{
	char text[1024];

	snprintf(text, sizeof(text),
		"listeners = ( { name = \"w\"; mode = \"%s\"; bind = [\"*:80\"]; routes = ( { "
		"backend = \"b\"; } ); } );\n"
		"backends = ( { name = \"b\"; health = { %s }; servers = ( { name = \"s\"; address "
		"= \"10.0.0.1:443\"; } ); } );\n",
		mode, health);
	case_warnings(text, expected);
}

Test(config_advice, tls_check_of_a_plain_http_server_gets_a_warning)
{
	static const char expected[] =
		"t.conf:2: backends[0].health.type: health checks use TLS, but listener \"w\" "
		"sends plain HTTP to the same port; use a plain HTTP port and type = \"http\", or "
		"a listener with mode = \"passthrough\"";

	checked("http", "type = \"https\";", expected);
	checked("http", "type = \"tls\"; port = 443;", expected);
	checked("http", "type = \"https\"; port = 8443;", "");
	checked("http", "type = \"http\";", "");
	checked("passthrough", "type = \"https\";", "");
}

#define ASTRAY                                                                                     \
	"t.conf:1: listeners[0].bind[1]: found \"192.0.2.1:80\": no local interface has this "     \
	"address; clients cannot connect until it is added"

Test(config_advice, bind_address_that_is_not_local_gets_a_warning)
{
	static const char route[] = "{ backend = \"b\"; }";

	expect_warnings("\"127.0.0.7:80\", \"192.0.2.1:80\"", route, "", ASTRAY);
	expect_warnings("\"*:80\", \"[::1]:81\"", route, "", "");
}

Test(config_advice, expired_certificate_gets_a_warning)
{
	write_certificate_until("DNS:b.example", -60);
	expect_warnings("\"*:443\"", "{ host = [\"b.example\"]; backend = \"b\"; }", TLS,
		"t.conf:1: listeners[0].tls.certificates: /proc/self/cwd/own.pem has expired, and "
		"clients reject it: renew it; the new file is loaded automatically");
}

Test(config_advice, quic_passthrough_does_not_use_source_addresses)
{
	case_warnings("listeners = ( { name = \"l\"; bind = [\"*:443\"]; quic = true; "
		      "default_backend = \"b\"; } );\n"
		      "backends = ( { name = \"b\"; source = [\"127.0.0.2\"]; "
		      "servers = ( { name = \"s\"; address = \"127.0.0.1:8443\"; } ); } );",
		"t.conf:1: listeners[0].quic: backend \"b\" has source addresses, which only TCP "
		"uses; the kernel chooses the source for QUIC");
}

#define WIDE(place, found, use, meant)                                                             \
	"t.conf:" place ": \"" found "\" includes public addresses; for only " use                 \
	" addresses, write \"" meant "\""

Test(config_advice, network_around_a_private_one_gets_a_warning)
{
	expect_route_warnings("{ backend = \"b\"; allow = [\"10.0.0.0/8\", \"100.0.0.0/8\"]; }",
		WIDE("2: listeners[0].routes[1].allow[1]", "100.0.0.0/8", "Tailscale's",
			"100.64.0.0/10"));
	expect_route_warnings("{ backend = \"b\"; allow = \"192.168.0.0/15\"; }",
		WIDE("2: listeners[0].routes[1].allow", "192.168.0.0/15", "the private",
			"192.168.0.0/16"));
	expect_warnings("\"*:80\"", "{ backend = \"b\"; }", "trusted_proxies = [\"172.0.0.0/8\"];",
		WIDE("1: listeners[0].trusted_proxies[0]", "172.0.0.0/8", "the private",
			"172.16.0.0/12"));
}

Test(config_advice, wide_network_of_a_site_gets_one_warning)
{
	case_warnings("sites = ( { host = \"http://a.example\"; servers = [\"10.0.0.1:80\"]; "
		      "match = { client = [\"192.0.0.0/8\"]; }; paths = ( { path = \"/a\"; "
		      "max_body = 1; } ); } );",
		WIDE("1: sites[0].match.client[0]", "192.0.0.0/8", "the private",
			"192.168.0.0/16"));
}

Test(config_advice, private_public_or_denied_network_gets_no_warning)
{
	expect_route_warnings(
		"{ backend = \"b\"; deny = [\"172.0.0.0/8\"]; allow = [\"100.64.0.0/10\", "
		"\"192.168.1.0/24\", \"100.0.0.0/10\", \"128.0.0.0/1\", \"6400::/8\"]; }",
		"");
}
