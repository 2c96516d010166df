#include "acme/dns/message.h"

#include "acme/text.h"

#include <criterion/criterion.h>

/* x.Test is an alias of y.Test, which has a TXT record of two strings and an NS record. */
static const char response[] = "\0\1\x81\x80\0\1\0\3\0\0\0\0"
			       "\1x\4Test\0\0\x10\0\1"
			       "\xc0\x0c\0\5\0\1\0\0\0\1\0\4\1y\xc0\x0e"
			       "\xc0\x24\0\x10\0\1\0\0\0\1\0\6\2pq\2rs"
			       "\xc0\x24\0\2\0\1\0\0\0\1\0\5\2ns\xc0\x0e";

static void expect(const char *name, enum record_type type, const char *expected)
{
	json_auto_t *values = message_answers(span_of(response, sizeof(response) - 1), name, type);
	AUTO_STRING text = json_dumps(values, JSON_COMPACT);

	cr_assert_str_eq(text, expected);
}

Test(acme_message, reads_compressed_names_and_joins_text)
{
	expect("x.test", RECORD_CNAME, "[\"y.test\"]");
	expect("x.test", RECORD_TXT, "[\"pqrs\"]");
	expect("x.test", RECORD_A, "[]");
}

Test(acme_message, an_alias_is_not_a_zone)
{
	expect("x.test", RECORD_NS, "[]");
	expect("y.test", RECORD_NS, "[\"ns.test\"]");
}

Test(acme_message, reads_the_ttl_of_the_first_answer)
{
	cr_expect_eq(message_ttl(span_of(response, sizeof(response) - 1)), 1);
	cr_expect_eq(message_ttl(span_of(response, 30)), 0);
}

Test(acme_message, rejects_every_truncation)
{
	for (size_t size = 0; size < sizeof(response) - 1; size++)
		cr_assert_null(message_answers(span_of(response, size), "x.test", RECORD_TXT));
}
