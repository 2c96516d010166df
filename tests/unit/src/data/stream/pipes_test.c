#include "data/stream/pipes.h"

#include "base/asan.h"

#include <criterion/criterion.h>
#include <limits.h>

Test(pipes, empty_pipe_is_reused)
{
	static struct counters counters;
	struct pipe *first, *second;
	struct pipes pool;

	pipes_init(&pool, 1, INT_MAX, &counters);
	first = pipes_take(&pool, mono_now());
	cr_assert_not_null(first);
	pipes_give(&pool, first);
	cr_assert_eq(pool.open, 1);
	second = pipes_take(&pool, mono_now());
	cr_assert_not_null(second);
#if ASAN_ENABLED
	cr_expect(asan_is_poisoned(first));
#endif
	pipes_give(&pool, second);
	pipes_trim(&pool);
}
