#include "keydoc/keydoc.h"
#include "keydoc/synonyms.h"

#include <criterion/criterion.h>
#include <string.h>

Test(keydoc, site_takes_the_keys_of_routes_and_backends)
{
	const struct keydoc *sites = keydoc_find("sites");

	cr_expect_eq(keydoc_child(sites, "auth"), keydoc_find("listeners.routes.auth"));
	cr_expect_eq(keydoc_child(sites, "health"), keydoc_find("backends.health"));
	cr_expect_eq(keydoc_child(sites, "servers"), keydoc_find("listeners.routes.servers"));
	cr_expect_eq(
		keydoc_child(sites, "certificates"), keydoc_find("listeners.tls.certificates"));
	cr_expect_null(keydoc_child(sites, "name"));
	cr_expect_null(keydoc_child(sites, "auth.users"));
}

Test(keydoc, nested_example_has_the_keys_that_its_groups_require)
{
	const struct keydoc *key = keydoc_find("listeners.tls.certificates.key");
	char buf[KEYDOC_EXAMPLE_SIZE];

	cr_expect_str_eq(keydoc_example(key, keydoc_outermost(key), buf),
		"tls = { certificates = ( { certificate = \"/etc/aegislb/site.crt\"; key = "
		"\"/etc/aegislb/private/site.key\"; } ); };");
}

Test(keydoc, no_example_is_cut_off)
{
	char buf[KEYDOC_EXAMPLE_SIZE];

	for (const struct keydoc *key = keydoc_entries; key->path; key++)
		cr_expect_lt(strlen(keydoc_example(key, keydoc_outermost(key), buf)),
			sizeof(buf) - 1, "%s", key->path);
}

Test(keydoc, each_synonym_leads_to_a_key_or_has_a_note)
{
	for (const struct keydoc_synonym *row = keydoc_synonyms; row->names; row++)
		cr_expect(row->path ? keydoc_find(row->path) != NULL : row->note != NULL, "%s",
			row->names);
}

Test(keydoc, synonym_ignores_case_and_separators)
{
	const struct keydoc *sites = keydoc_find("sites");

	cr_expect_str_eq(
		keydoc_next_synonym(NULL, sites, "basicAuth")->path, "listeners.routes.auth");
	cr_expect_str_eq(
		keydoc_next_synonym(NULL, sites, "basic_auth")->path, "listeners.routes.auth");
	cr_expect_null(keydoc_next_synonym(NULL, sites, "_"));
}
