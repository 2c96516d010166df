#include "control/security/bans/window.h"

#include <criterion/criterion.h>
#include <stdlib.h>

enum { WINDOW_MS = 16000 };

static struct windows *w;

static void begin(void)
{
	w = windows_new();
	cr_assert(w);
}

static void end(void)
{
	free(w);
}

TestSuite(window, .init = begin, .fini = end);

static uint32_t add(uint64_t key, uint64_t at_ms, uint32_t n)
{
	return windows_add(
		w, key, WINDOW_MS, (struct mono){at_ms * 1000}, (struct window_total){n, true})
		.offenses;
}

Test(window, an_offense_counts_for_at_most_the_window)
{
	cr_assert_eq(add(1, 100000, 1), 1);
	cr_assert_eq(add(1, 108000, 2), 3);
	cr_assert_eq(add(1, 115999, 0), 3);
	cr_assert_eq(add(1, 116000, 0), 2);
	cr_assert_eq(add(1, 999000, 1), 1);
	windows_reset(w, 1);
	cr_assert_eq(add(1, 999000, 1), 1);
}

Test(window, a_count_saturates)
{
	add(1, 1000, 60000);
	cr_assert_eq(add(1, 1000, UINT32_MAX), UINT16_MAX);
}

Test(window, a_million_single_offenses_do_not_erase_a_repeated_one)
{
	uint64_t key = 1;

	add(1, 1000, 2);
	for (unsigned i = 0; i < 1000000; i++) {
		key = key * 6364136223846793005ULL + 1442695040888963407ULL;
		if (add(key, 2000, 1) != 1)
			cr_assert_fail("source %u inherited a count", i);
	}
	cr_assert_eq(add(1, 3000, 1), 3);
}
