#include "overload/retry_budget.h"

#include <criterion/criterion.h>

enum { RETRIES = 2, BATCH_MAX = 500, ALL = 0xff };

static struct retry_budget budget;
static struct mono now = {1000000};
static unsigned attempts, errors, ticket;

struct batch {
	unsigned size, n_servers;
	unsigned broken; /* a bit for each server */
	bool closes;
};

/* Sends requests at the same time. Every failure arrives before the first success. */
static void send_batch(struct batch b)
{
	struct retry_account accounts[BATCH_MAX] = {0};
	enum { PENDING, SERVED, FAILED } states[BATCH_MAX] = {PENDING};

	for (unsigned step = 0; step < (RETRIES + 1) * b.size; step++) {
		unsigned i = step % b.size, retry = step / b.size;
		struct retry_failure f = {
			(ticket + i + retry) % b.n_servers, b.n_servers, b.closes, retry < RETRIES};

		if (states[i] != PENDING)
			continue;
		attempts++;
		if (!(b.broken >> f.server & 1))
			states[i] = SERVED;
		else if (!retry_budget_fail(&budget, &accounts[i], f, now))
			states[i] = FAILED;
	}
	for (unsigned i = 0; i < b.size; i++) {
		errors += states[i] == FAILED;
		if (states[i] == SERVED && !retry_budget_is_idle(&budget))
			retry_budget_succeed(&budget, &accounts[i], now);
	}
	ticket += b.size;
}

/* Sends `n` requests, at 100 per second on average. */
static void run(unsigned n, struct batch b)
{
	attempts = errors = 0;
	for (unsigned i = 0; i < n; i += b.size) {
		send_batch(b);
		now = mono_add_ms(now, (uint64_t)b.size * 10);
	}
}

Test(retry_budget, servers_that_all_fail_get_little_extra_load)
{
	for (unsigned servers = 1; servers <= 8; servers++)
		for (unsigned size = 2; size <= 200; size *= 10) {
			run(1000, (struct batch){1, servers, 0, false});
			cr_assert(retry_budget_is_idle(&budget));
			run(200, (struct batch){size, servers, ALL, false});
			cr_expect(attempts <= 260, "%u servers, %u at once: %u", servers, size,
				attempts);
		}
}

Test(retry_budget, servers_that_all_close_get_little_extra_load)
{
	run(300, (struct batch){10, 4, ALL, true});
	cr_expect(attempts <= 390);
}

Test(retry_budget, healthy_servers_take_over_any_number_of_requests)
{
	run(5000, (struct batch){BATCH_MAX, 2, 1, false});
	cr_expect(errors == 0);
	run(5000, (struct batch){BATCH_MAX, 4, 3, false});
	cr_expect(errors == 0);
}

Test(retry_budget, page_that_fails_everywhere_leaves_retries_for_other_pages)
{
	for (unsigned i = 0; i < 1000; i++) {
		run(1, (struct batch){1, 4, ALL, false});
		run(8, (struct batch){1, 4, 1, false});
		cr_assert(errors == 0);
	}
}

Test(retry_budget, crash_is_hidden_even_if_the_budget_is_spent)
{
	run(1000, (struct batch){1, 2, ALL, true});
	run(1, (struct batch){1, 2, 0, true});
	run(BATCH_MAX, (struct batch){BATCH_MAX, 2, 1, true});
	cr_expect(errors == 0);
}

Test(retry_budget, single_visitor_keeps_every_retry)
{
	run(1000, (struct batch){1, 2, ALL, false});
	for (unsigned i = 0; i < 100; i++) {
		now = mono_add_ms(now, 2000);
		run(1, (struct batch){1, 2, ALL, false});
		cr_assert(attempts == RETRIES + 1);
	}
}
