#include "base/sparse.h"

#include "base/asan.h"

#include <criterion/criterion.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static bool is_zero(const unsigned char *p, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (p[i] != 0)
			return false;
	return true;
}

Test(sparse, reused_memory_is_zeroed)
{
	enum { BYTES = 50000 };

	for (int i = 0; i < 4; i++) {
		unsigned char *p = sparse_new(BYTES / 100, 100);

		cr_assert_not_null(p);
		cr_assert(is_zero(p, BYTES));
		memset(p, 0xff, BYTES);
		free(p);
	}
}

Test(sparse, unwritten_pages_take_no_memory)
{
	size_t page = (size_t)sysconf(_SC_PAGESIZE);
	unsigned char resident[16], *p = sparse_new(sizeof(resident), page);

	cr_assert_not_null(p);
	p[3 * page] = 1;
	cr_assert_eq(mincore(p, sizeof(resident) * page, resident), 0);
	for (size_t i = 0; i < sizeof(resident); i++)
		cr_assert_eq(resident[i] & 1, i == 3, "page %zu", i);
	free(p);
}

Test(sparse, overflowing_size_is_refused)
{
	cr_assert_null(sparse_new(SIZE_MAX / 2, 3));
	cr_assert_null(sparse_new(SIZE_MAX, 1));
}

#if ASAN_ENABLED
Test(sparse, rest_of_the_last_page_is_poisoned)
{
	char *p = sparse_new(3, 7);

	cr_expect_not(asan_is_poisoned(p + 20));
	cr_expect(asan_is_poisoned(p + 21));
	free(p);
}
#endif
