#include "ctl/cluster/token.h"

#include "revision/admin_key.h"

#include <criterion/criterion.h>
#include <sodium.h>
#include <stdio.h>

static struct token t, decoded;
static char text[TOKEN_TEXT_SIZE];

static void make_plain_token(void)
{
	cr_assert(sodium_init() >= 0);
	snprintf(t.fields[TOKEN_PEERS], TOKEN_FIELD_SIZE, "10.0.0.1");
	seal_ring_generate(t.fields[TOKEN_KEYS]);
}

TestSuite(token, .init = make_plain_token);

static void expect_round_trip(void)
{
	memset(&decoded, 'x', sizeof(decoded));
	cr_expect(text_starts(
		token_encode(&t, text), t.fields[TOKEN_LAYOUT][0] ? "aegislb3-" : "aegislb2-"));
	cr_assert_null(token_decode(text, &decoded));
	for (int i = 0; i < TOKEN_FIELDS; i++)
		cr_expect_str_eq(decoded.fields[i], t.fields[i]);
}

Test(token, needs_only_peers_and_keys)
{
	expect_round_trip();
	snprintf(t.fields[TOKEN_PROFILE], TOKEN_FIELD_SIZE, "slow");
	expect_round_trip();
}

Test(token, carries_a_name_and_an_admin_key)
{
	struct admin_key key;

	admin_key_generate(&key);
	admin_key_format(&key, t.fields[TOKEN_ADMIN_KEY]);
	expect_round_trip();
	snprintf(t.fields[TOKEN_SHARED], TOKEN_FIELD_SIZE, "web");
	expect_round_trip();
	t.fields[TOKEN_ADMIN_KEY][0] = '\0';
	expect_round_trip();
}

Test(token, carries_the_hosts_but_not_the_own_addresses_of_machines_in_different_places)
{
	snprintf(t.fields[TOKEN_LAYOUT], TOKEN_FIELD_SIZE, TOKEN_PLACES);
	snprintf(t.fields[TOKEN_HOSTS], TOKEN_FIELD_SIZE, "example.org *.example.org ...");
	snprintf(t.fields[TOKEN_PUBLIC], TOKEN_FIELD_SIZE, "203.0.113.11");
	snprintf(t.fields[TOKEN_ADVERTISE], TOKEN_FIELD_SIZE, "203.0.113.11");
	expect_round_trip();
	cr_expect_str_empty(decoded.fields[TOKEN_PUBLIC]);
	cr_expect_str_empty(decoded.fields[TOKEN_ADVERTISE]);
}

Test(token, is_refused_with_an_unknown_layout_or_control_characters_in_a_host)
{
	snprintf(t.fields[TOKEN_LAYOUT], TOKEN_FIELD_SIZE, "other");
	cr_expect_not_null(strstr(token_decode(token_encode(&t, text), &decoded), "newer"));
	snprintf(t.fields[TOKEN_LAYOUT], TOKEN_FIELD_SIZE, TOKEN_PLACES);
	snprintf(t.fields[TOKEN_HOSTS], TOKEN_FIELD_SIZE, "\033[2J");
	cr_expect_not_null(token_decode(token_encode(&t, text), &decoded));
}

Test(token, is_read_in_the_first_format)
{
	static const char plain[] =
		"aegislb1-AAgxMC4wLjAuMQAAAD0wMDAwMDAwMSBBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUF"
		"BQUFBQUFBQUFBQUFBQUFBQUFBPSBhY3RpdmUKAABwkUhE";
	static const char with_profile[] =
		"aegislb1-AAgxMC4wLjAuMQAAAD0wMDAwMDAwMSBBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUF"
		"BQUFBQUFBQUFBQUFBQUFBQUFBPSBhY3RpdmUKAAAABHNsb3f3cO_I";

	memset(&decoded, 'x', sizeof(decoded));
	cr_assert_null(token_decode(plain, &decoded));
	cr_expect_str_eq(decoded.fields[TOKEN_PEERS], "10.0.0.1");
	for (int i = TOKEN_TLS_KEYS; i < TOKEN_FIELDS; i++)
		cr_expect_str_empty(decoded.fields[i]);
	cr_assert_null(token_decode(with_profile, &decoded));
	cr_expect_str_eq(decoded.fields[TOKEN_PROFILE], "slow");
}

Test(token, is_refused_with_the_prefix_of_another_format)
{
	token_encode(&t, text);
	text[strlen("aegislb")] = '1';
	cr_expect_not_null(token_decode(text, &decoded));
	text[strlen("aegislb")] = '4';
	cr_expect_not_null(strstr(token_decode(text, &decoded), "newer"));
}

Test(token, is_refused_with_an_invalid_name_or_admin_key)
{
	snprintf(t.fields[TOKEN_SHARED], TOKEN_FIELD_SIZE, "a\"; user = \"root");
	cr_expect_not_null(token_decode(token_encode(&t, text), &decoded));
	t.fields[TOKEN_SHARED][0] = '\0';
	snprintf(t.fields[TOKEN_ADMIN_KEY], TOKEN_FIELD_SIZE, "admin-secret-1 short");
	cr_expect_not_null(token_decode(token_encode(&t, text), &decoded));
}

Test(token, is_found_in_pasted_output)
{
	static char pasted[2 * TOKEN_TEXT_SIZE];

	snprintf(t.fields[TOKEN_SHARED], TOKEN_FIELD_SIZE, "web");
	snprintf(pasted, sizeof(pasted), "restart aegislb\n$ aegisctl cluster join %s  # both\n",
		token_encode(&t, text));
	cr_assert_null(token_decode_pasted(pasted, &decoded));
	cr_expect_str_eq(decoded.fields[TOKEN_SHARED], "web");
}
