#include "data/io/buffers.h"

#include "base/asan.h"

#include <criterion/criterion.h>
#include <string.h>

static struct buffers pool;

static void tear_down(void)
{
	buffers_release(&pool);
}

TestSuite(buffers, .fini = tear_down);

Test(buffers, steady_use_does_not_grow_the_pool)
{
	for (unsigned i = 0; i < 1000; i++) {
		size_t size;
		void *p = buffers_get(&pool, 1, &size);

		memset(p, 0xff, size);
		buffers_put(&pool, p, size);
	}
	cr_assert_leq(pool.classes[0].n_slabs, ASAN_ENABLED ? 2 : 1);
}

#if ASAN_ENABLED
Test(buffers, freed_buffer_stays_poisoned_while_others_are_used)
{
	for (size_t want = 1, size; want <= BUFFERS_LARGEST; want = size + 1) {
		char *freed = buffers_get(&pool, want, &size);

		buffers_put(&pool, freed, size);
		for (unsigned i = 0; i < ASAN_QUARANTINE; i++) {
			void *other = buffers_get(&pool, want, &size);

			cr_expect(asan_is_poisoned(freed) && asan_is_poisoned(freed + size - 1));
			buffers_put(&pool, other, size);
		}
	}
}

Test(buffers, red_zone_separates_buffers)
{
	for (size_t want = 1, size; want <= BUFFERS_LARGEST; want = size + 1) {
		char *a = buffers_get(&pool, want, &size), *b = buffers_get(&pool, want, &size);

		cr_expect(asan_is_poisoned(a + size) && asan_is_poisoned(b + size));
		buffers_put(&pool, a, size);
		buffers_put(&pool, b, size);
	}
}

Test(buffers, freed_sparse_buffer_is_poisoned_until_it_is_unmapped)
{
	char *p = buffers_get_sparse(&pool);

	buffers_put_sparse(&pool, p);
	cr_expect(asan_is_poisoned(p) && asan_is_poisoned(p + BUFFERS_SPARSE - 1));
	buffers_release(&pool);
	cr_expect_not(asan_is_poisoned(p) || asan_is_poisoned(p + BUFFERS_SPARSE));
}
#endif
