#include "runtime/fair_queue.h"

#include "mailbox/mailbox.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

enum { A, B, C, WORKERS };

static struct fair_queue *all;
static struct mailbox *boxes[WORKERS];
static struct mono now = {1000000};

static void setup(void)
{
	all = fair_queue_new(4);
	cr_assert(all != NULL);
	for (unsigned i = 0; i < WORKERS; i++) {
		boxes[i] = mailbox_new(NULL, NULL, NULL);
		fair_queue_join(all, i, boxes[i]);
	}
}

static void teardown(void)
{
	for (unsigned i = 0; i < WORKERS; i++)
		mailbox_free(boxes[i], NULL, NULL);
	fair_queue_free(all);
}

TestSuite(fair_queue, .init = setup, .fini = teardown);

static bool may_take(unsigned worker)
{
	return !fair_queue_is_others_turn(all, 1, worker, now);
}

Test(fair_queue, any_worker_takes_a_slot_if_none_waits)
{
	fair_queue_taken(all, 1, A, now);
	cr_expect(may_take(A) && may_take(B));
	fair_queue_freed(all, 1, A, now);
	cr_expect(not(fair_queue_called(all, B)));
}

Test(fair_queue, waiting_worker_is_woken_and_goes_first)
{
	fair_queue_wait(all, 1, B, true, now);
	fair_queue_taken(all, 1, A, now);
	now.us++;
	fair_queue_freed(all, 1, A, now);
	cr_expect(fair_queue_called(all, B));
	cr_expect(not(fair_queue_called(all, B)), "once");
	cr_expect(not(may_take(A)));
	cr_expect(may_take(B));
	cr_expect(fair_queue_called(all, B), "A left a free slot");
}

Test(fair_queue, workers_take_turns)
{
	static const unsigned expected[] = {B, C, A, B};

	for (unsigned i = 0; i < WORKERS; i++)
		fair_queue_wait(all, 1, i, true, now);
	fair_queue_taken(all, 1, A, now);
	for (unsigned n = 0; n < sizeof(expected) / sizeof(expected[0]); n++) {
		now.us++;
		for (unsigned i = 0; i < WORKERS; i++)
			cr_expect(eq(int, may_take(i), i == expected[n]));
		fair_queue_taken(all, 1, expected[n], now);
	}
}

Test(fair_queue, turn_ends_when_the_queue_empties_or_time_runs_out)
{
	fair_queue_wait(all, 1, B, true, now);
	fair_queue_taken(all, 1, A, now);
	fair_queue_wait(all, 1, B, false, now);
	cr_expect(may_take(A));
	fair_queue_wait(all, 1, B, true, now);
	fair_queue_taken(all, 1, A, now);
	now.us++;
	cr_expect(not(may_take(A)));
	now.us += 100000;
	cr_expect(may_take(A), "B may be stuck");
}

/* Otherwise slots that become free together would be filled one at a time, each after waking
 * another worker. */
Test(fair_queue, turn_lasts_for_a_whole_loop_iteration)
{
	fair_queue_wait(all, 1, A, true, now);
	fair_queue_wait(all, 1, B, true, now);
	for (int i = 0; i < 3; i++) {
		cr_expect(may_take(A));
		fair_queue_taken(all, 1, A, now);
	}
	cr_expect(fair_queue_is_others_turn(all, 1, C, now));
	cr_expect(not(fair_queue_is_others_turn(all, 2, A, now)));
	fair_queue_called(all, B);
	fair_queue_wait(all, 1, A, false, now);
	cr_expect(fair_queue_called(all, B), "B gets the slots that A did not use");
	now.us++;
	cr_expect(not(may_take(A)));
}

/* A client that needs one particular server ignores turns, but must not take every slot from the
 * other workers. */
Test(fair_queue, client_for_one_server_may_go_ahead_once_per_turn)
{
	fair_queue_wait(all, 1, B, true, now);
	fair_queue_taken(all, 1, C, now);
	now.us++;
	cr_expect(not(fair_queue_has_cut_in(all, 1, A, now)));
	fair_queue_taken(all, 1, A, now);
	now.us++;
	cr_expect(fair_queue_has_cut_in(all, 1, A, now));
	cr_expect(fair_queue_called(all, B));
	fair_queue_taken(all, 1, B, now);
	now.us += 1000;
	fair_queue_taken(all, 1, B, now);
	now.us++;
	cr_expect(not(fair_queue_has_cut_in(all, 1, A, now)), "B has had its turn");
}

Test(fair_queue, renewed_turn_outlasts_a_slow_request)
{
	fair_queue_wait(all, 1, B, true, now);
	fair_queue_taken(all, 1, A, now);
	fair_queue_taken(all, 1, C, now);
	for (unsigned tick = 0; tick < 50; tick++) {
		now = mono_add_ms(now, 20);
		fair_queue_renew(all, 1, B, now);
	}
	cr_expect(not(may_take(A)));
	cr_expect(fair_queue_has_cut_in(all, 1, C, now));
	cr_expect(not(fair_queue_called(all, B)), "no slot is free");
	fair_queue_freed(all, 1, A, now);
	cr_expect(fair_queue_called(all, B));
	now = mono_add_ms(now, 100);
	fair_queue_renew(all, 1, A, now);
	cr_expect(may_take(A), "only B can renew its turn");
}
