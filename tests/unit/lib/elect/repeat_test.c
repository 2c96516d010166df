#include "world.h"

#include <criterion/criterion.h>

enum { HOUR_MS = 3600000 };

static struct world w;
static size_t owner, standby;

static void boot(size_t n)
{
	world_make(&w, n);
	w.has_gateway = true;
	for (size_t i = 0; i < n; i++)
		w.nodes[i].gateway = true;
	world_boot(&w);
	world_run(&w, 20000);
	owner = (size_t)world_owner(&w, 0);
	standby = (owner + 1) % n;
	cr_assert_eq(w.nodes[owner].repeats, 0);
}

static void set_notifying(size_t node, bool is_notifying)
{
	elect_set_notifying(w.nodes[node].e, w.now, 0, is_notifying);
	world_drain(&w);
}

static void hand_over(void)
{
	cr_assert_eq(elect_move(w.nodes[owner].e, w.now, 0, world_id(standby)), ELECT_STARTED);
	world_drain(&w);
	world_run(&w, 1000);
	cr_assert_eq(world_owner(&w, 0), (int)standby);
}

static void stop_world(void)
{
	world_end(&w);
}

TestSuite(repeat, .fini = stop_world);

Test(repeat, lasting_split_ends_with_a_call_of_the_first_owner)
{
	static const uint32_t waits_ms[] = {13000, 3000, 60000, 15000, 400000, 110000};

	boot(2);
	world_part(&w, owner, standby);
	for (unsigned i = 0; i < 6; i++) {
		world_run(&w, waits_ms[i]);
		cr_assert_eq(w.nodes[standby].repeats, i / 2 + 1, "step %u", i);
		cr_assert_eq(w.nodes[owner].repeats, (i + 1) / 2, "step %u", i);
	}
	world_run(&w, HOUR_MS);
	cr_assert_eq(w.nodes[owner].repeats + w.nodes[standby].repeats, 6);
}

Test(repeat, winner_of_a_split_repeats_at_once)
{
	boot(2);
	world_part(&w, owner, standby);
	world_run(&w, 5000);
	world_heal(&w, owner, standby);
	world_run(&w, 100);
	cr_assert_eq(world_owner(&w, 0), (int)standby);
	cr_assert_eq(w.nodes[standby].repeats, 1);
}

Test(repeat, gap_in_which_the_standby_took_nothing_calls_nobody)
{
	boot(2);
	w.nodes[standby].gateway = false;
	world_part(&w, owner, standby);
	world_run(&w, 5000);
	world_heal(&w, owner, standby);
	world_run(&w, 700000);
	cr_assert_eq(world_owner(&w, 0), (int)owner);
	cr_assert_eq(w.nodes[owner].repeats, 0);
}

Test(repeat, lost_standby_of_three_calls_nobody)
{
	boot(3);
	world_crash(&w, standby);
	world_tell_all(&w, standby, ELECT_DEAD);
	world_run(&w, 700000);
	cr_assert_eq(w.nodes[owner].repeats, 0);
}

Test(repeat, handover_calls_once)
{
	boot(2);
	hand_over();
	world_run(&w, 700000);
	cr_assert_eq(w.nodes[standby].repeats, 0);
}

Test(repeat, new_owner_waits_for_the_program_of_the_old_one_and_for_its_own)
{
	boot(2);
	set_notifying(owner, true);
	hand_over();
	set_notifying(standby, true);
	set_notifying(owner, false);
	cr_assert_eq(w.nodes[standby].repeats, 0);
	set_notifying(standby, false);
	cr_assert_eq(w.nodes[standby].repeats, 1);
}
