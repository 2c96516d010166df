#include "overload/backlog.h"

#include "base/prng.h"

#include <criterion/criterion.h>

enum { CLIENTS = 20000, SERVICE_MS = 50, SLOT_EVERY_MS = 10, RUN_MS = 60000, TIMEOUT_MS = 10000 };

static struct backlog backlog;
static struct backlog_index sources;
static struct backlog_entry entries[CLIENTS];
static unsigned n_entries;
static struct mono now;

static void add(uint64_t key)
{
	cr_assert(n_entries < CLIENTS &&
		  backlog_add(&backlog, &sources, &entries[n_entries++], key, now));
}

static struct backlog_entry *serve(void)
{
	struct backlog_entry *e;

	backlog_rewind(&backlog, now);
	e = backlog_next(&backlog);
	backlog_remove(&backlog, e, BACKLOG_SERVED, now);
	return e;
}

static uint64_t waited_ms(const struct backlog_entry *e)
{
	return mono_diff_us(e->since, now) / 1000;
}

/* Offers a load to servers that manage 100 requests per second. Returns the failed requests. */
static unsigned simulate(unsigned per_second, uint64_t addresses, unsigned patience_ms)
{
	enum backlog_exit how = patience_ms < TIMEOUT_MS ? BACKLOG_ABANDONED : BACKLOG_TIMED_OUT;
	struct backlog_entry *e;
	unsigned served = 0;
	struct prng prng;

	prng_init(&prng, addresses);
	for (unsigned ms = 0; ms < RUN_MS || backlog_oldest(&backlog); ms++) {
		now = mono_add_ms(now, 1);
		if (ms < RUN_MS && prng_below(&prng, 1000) < per_second)
			add(prng_below(&prng, addresses));
		while ((e = backlog_oldest(&backlog)) != NULL && waited_ms(e) >= patience_ms)
			backlog_remove(&backlog, e, how, now);
		if (e && ms % SLOT_EVERY_MS == 0)
			served += waited_ms(serve()) + SERVICE_MS <= patience_ms;
	}
	return n_entries - served;
}

Test(backlog, overloaded_servers_work_for_clients_that_still_wait)
{
	for (unsigned rate = 120; rate <= 280; rate += 80)
		for (uint64_t addresses = 1; addresses <= 100000; addresses *= 10) {
			unsigned failed = simulate(rate, addresses, 2000);

			cr_expect(n_entries - failed >= RUN_MS / SLOT_EVERY_MS * 95 / 100,
				"%u/s from %u addresses: %u served", rate, (unsigned)addresses,
				n_entries - failed);
			n_entries = 0;
		}
}

Test(backlog, patient_clients_lose_nothing_in_a_long_burst)
{
	for (unsigned i = 0; i < 900; i++)
		add(0);
	cr_expect(simulate(80, 1, TIMEOUT_MS) == 0);
}

Test(backlog, short_burst_is_first_in_first_out)
{
	for (unsigned i = 0; i < 30; i++)
		add(i / 10);
	now = mono_add_ms(now, 499);
	for (unsigned i = 0; i < 5; i++)
		backlog_remove(&backlog, &entries[i], BACKLOG_ABANDONED, now);
	for (unsigned i = 5; i < 30; i++)
		cr_expect(serve() == &entries[i]);
}

Test(backlog, addresses_take_turns_in_a_standing_queue)
{
	for (unsigned i = 0; i < 30; i++)
		add(i / 10);
	now = mono_add_ms(now, 500);
	for (unsigned i = 0; i < 30; i++)
		cr_expect(serve() == &entries[i % 3 * 10 + i / 3]);
}

Test(backlog, newest_goes_first_only_while_several_clients_give_up)
{
	for (unsigned i = 0; i < 10; i++)
		add(0);
	now = mono_add_ms(now, 2000);
	backlog_remove(&backlog, &entries[0], BACKLOG_ABANDONED, now);
	cr_expect(serve() == &entries[1]);
	backlog_remove(&backlog, &entries[2], BACKLOG_ABANDONED, now);
	backlog_remove(&backlog, &entries[3], BACKLOG_ABANDONED, now);
	cr_expect(serve() == &entries[9]);
	now = mono_add_ms(now, 1000);
	for (unsigned i = 4; i < 9; i++)
		cr_expect(serve() == &entries[i]);
}

Test(backlog, pass_visits_each_entry_once_while_others_are_removed)
{
	enum { N = 20 };
	struct prng prng;

	prng_init(&prng, 1);
	for (unsigned round = 0; round < 600; round++) {
		bool seen[N] = {0}, gone[N] = {0};
		struct backlog_entry *e;

		for (n_entries = 0; n_entries < N;)
			add(prng_below(&prng, 5) * BACKLOG_BUCKETS);
		now = mono_add_ms(now, round % 3 ? 1000 : 0);
		for (unsigned i = 0; round % 3 == 2 && i < 3; i++)
			backlog_note_abandoned(&backlog, &entries[i], now);
		backlog_rewind(&backlog, now);
		while ((e = backlog_next(&backlog)) != NULL) {
			uint64_t i = prng_below(&prng, N);

			cr_assert(!seen[e - entries] && !gone[e - entries]);
			seen[e - entries] = true;
			if (!gone[i])
				backlog_remove(&backlog, &entries[i], BACKLOG_SERVED, now);
			gone[i] = true;
		}
		while (backlog_oldest(&backlog))
			cr_assert(seen[serve() - entries]);
	}
}
