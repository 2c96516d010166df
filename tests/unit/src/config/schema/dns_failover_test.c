#include "../case.h"
#include "keydoc/secret_keys.h"

#include <criterion/criterion.h>

static void set_up(void)
{
	case_enter();
	case_key("cluster.key", 0600);
	case_file("own.token", "a");
	case_file("acme.token", "b");
}

TestSuite(config_dns_failover, .init = set_up, .fini = case_leave);

#define NODE(more)                                                                                 \
	"\nlisteners = (); backends = (); cluster = { name = \"c\"; bind = \"127.0.0.1\"; "        \
	"keys = \"" CASE_KEY "\"; " more " };\n"
#define PUBLIC NODE("public_addresses = [\"203.0.113.11\"];")
#define OWN(names) "dns_failover = { token_file = \"own.token\"; names = " names "; };"
#define BORROWING "dns_failover = { names = \"a.test\"; };"
#define ACME(more)                                                                                 \
	"acme = { agree_tos = true; " more " dns = { provider = \"cloudflare\"; "                  \
	"token_file = \"acme.token\"; api_url = \"http://127.0.0.1:1\"; }; };"

Test(config_dns_failover, names_are_normalized_and_keep_their_order)
{
	struct config *c = case_load(OWN("[\"WWW.a.test\", \"*.a.test\", \"www.a.test\"]") PUBLIC);

	cr_assert_eq(c->dns_failover.n_names, 2);
	cr_expect_str_eq(c->dns_failover.names[0], "www.a.test");
	cr_expect_str_eq(c->dns_failover.names[1], "*.a.test");
	cr_expect(text_ends(c->dns_failover.token_file, "own.token"));
	cr_expect_null(c->dns_failover.api_url);
	config_free(c);
}

Test(config_dns_failover, token_and_url_default_to_those_of_acme)
{
	struct config *c = case_load(BORROWING ACME("") PUBLIC);

	cr_expect(text_ends(c->dns_failover.token_file, "acme.token"));
	cr_expect_str_eq(c->dns_failover.api_url, "http://127.0.0.1:1");
	config_free(c);
}

Test(config_dns_failover, acme_group_that_lends_its_token_gets_no_warning)
{
	case_warnings(BORROWING ACME("challenge = \"http-01\";") PUBLIC, "");
	case_warnings(BORROWING ACME("directory = \"internal\";") PUBLIC, "");
	case_warnings(OWN("\"a.test\"") ACME("challenge = \"http-01\";") PUBLIC,
		"t.conf:1: acme.dns: has no effect without challenge = \"dns-01\"\n"
		"t.conf:1: acme: is unused: no listener sets tls.acme");
}

Test(config_dns_failover, needs_a_token_and_a_public_address)
{
	case_errors(BORROWING PUBLIC, "t.conf:1: dns_failover.token_file: missing; expected a file "
				      "with a Cloudflare API token, because acme.dns has none");
	case_errors(OWN("\"a.test\"") NODE(""),
		"t.conf:1: dns_failover: needs cluster.public_addresses, which has the addresses "
		"at which visitors reach this node");
}

Test(config_dns_failover, refuses_what_is_not_a_record_name)
{
	case_errors(OWN("[]") PUBLIC, "t.conf:1: dns_failover.names: found an empty list; expected "
				      "at least one DNS name");
	case_errors(OWN("[\"*.test\", \"192.0.2.1\"]") PUBLIC,
		"t.conf:1: dns_failover.names: found \"*.test\"; expected a DNS name such as "
		"\"example.org\"\n"
		"t.conf:1: dns_failover.names: found \"192.0.2.1\"; expected a DNS name such as "
		"\"example.org\"");
}

Test(config_dns_failover, public_address_is_unique_and_is_not_a_vip)
{
	case_cluster_errors("public_addresses = [\"203.0.113.11\", \"203.0.113.11\"];",
		"t.conf:3: cluster.public_addresses[1]: found \"203.0.113.11\" twice");
	case_cluster_errors("public_addresses = [\"10.0.0.9\"]; vips = ( { address = "
			    "\"10.0.0.9/24\"; interface = \"lo\"; } );",
		"t.conf:3: cluster.public_addresses[0]: found \"10.0.0.9\", which is a VIP; "
		"expected an address that always leads to this node");
}

Test(config_dns_failover, api_url_is_masked)
{
	cr_expect(secret_key_flags(span_str("api_url"), span_str("dns_failover")) &
		  SECRET_URL_TOKENS);
}
