#include "acme/dns/addresses.h"

#include "acme/text.h"

#include <criterion/criterion.h>

static json_t *record(const char *type, const char *name, const char *content)
{
	return json_pack("{ss ss ss ss si}", "id", "1", "type", type, "name", name, "content",
		content, "ttl", 60);
}

Test(acme_addresses, ns_records_delegate_only_below_the_apex)
{
	json_auto_t *listing = json_pack("[ooo]", record("NS", "a.test", "ns.b.test"),
		record("NS", "sub.a.test", "ns.b.test"), record("A", "xsub.a.test", "192.0.2.1"));
	const char *const apexes[] = {"a.test", NULL};
	struct failure f;

	for (size_t i = 0; i < 2; i++) {
		json_auto_t *own = addresses_select(listing, apexes[i], "xsub.a.test", &f);

		cr_expect_eq(json_array_size(own), 1);
		cr_expect_null(addresses_select(listing, apexes[i], "sub.a.test", &f));
		cr_expect_null(addresses_select(listing, apexes[i], "*.sub.a.test", &f));
		cr_expect(strstr(f.message, "NS records of sub.a.test"), "%s", f.message);
	}
}

Test(acme_addresses, invalid_address_is_an_error_and_is_not_skipped)
{
	json_auto_t *listing = json_pack("[o]", record("A", "a.test", "x"));
	struct failure f;

	cr_expect_null(addresses_select(listing, NULL, "a.test", &f));
}

Test(acme_addresses, long_comment_is_cut_between_characters)
{
	json_auto_t *listing = json_pack("[o]", record("A", "a.test", "192.0.2.1"));
	AUTO_STRING comment = text_format("%497s\xc3\xa4\xc3\xa4", "");
	json_auto_t *records = NULL;
	struct failure f;

	json_object_set_new(json_array_get(listing, 0), "comment", json_string(comment));
	records = addresses_select(listing, NULL, "a.test", &f);
	cr_expect_str_eq(member(json_array_get(records, 0), "comment") + 496, " \xc3\xa4");
}
