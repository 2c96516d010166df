#include "base/build.h"

#include <criterion/criterion.h>

Test(build, a_release_before_the_oldest_supported_one_is_too_old)
{
	static const char *const versions[] = {
		"0.1.0", "0.7.0", "0.7.0+g1a2b3c4d", "0.7.0+g1a2b3c4d.dirty", "0.7.99"};

	for (size_t i = 0; i < sizeof(versions) / sizeof(versions[0]); i++)
		cr_expect(build_is_too_old(versions[i]), "%s", versions[i]);
}

Test(build, versions_are_compared_as_numbers)
{
	static const char *const versions[] = {
		"0.8.0", "0.8.0+g1a2b3c4d", "0.8.1", "0.10.0", "1.0.0", "10.0.0"};

	for (size_t i = 0; i < sizeof(versions) / sizeof(versions[0]); i++)
		cr_expect_not(build_is_too_old(versions[i]), "%s", versions[i]);
}

Test(build, a_text_that_is_no_version_is_not_too_old)
{
	static const char *const versions[] = {"", "other"};

	for (size_t i = 0; i < sizeof(versions) / sizeof(versions[0]); i++)
		cr_expect_not(build_is_too_old(versions[i]), "%s", versions[i]);
}
