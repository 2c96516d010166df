#include "world.h"

#include <criterion/criterion.h>

enum { RESERVED_MS = 1000 + FAILURE_TIMEOUT_MS };

static struct world w;

/* Node 0 owns the VIP, although node 1 would win a new election. Then all nodes lose each other. */
static void begin_gap(void)
{
	world_make(&w, 3);
	w.vips[0].prefer = world_id(1);
	world_boot(&w);
	cr_assert_eq(elect_move(w.nodes[1].e, w.now, 0, world_id(0)), ELECT_STARTED);
	world_drain(&w);
	world_run(&w, JOINS_MS);
	cr_assert_eq(world_owner(&w, 0), 0);
	for (size_t i = 0; i < 3; i++)
		world_part(&w, i, (i + 1) % 3);
	world_run(&w, 1000);
	cr_assert_eq(world_owner(&w, 0), -1);
}

static void stop_world(void)
{
	world_end(&w);
}

TestSuite(incumbent, .init = begin_gap, .fini = stop_world);

Test(incumbent, last_owner_regains_the_vip_even_if_it_reconnects_last)
{
	unsigned drops = w.nodes[1].drops[0];

	world_heal(&w, 1, 2);
	world_run(&w, 1000);
	world_heal(&w, 0, 1);
	world_heal(&w, 0, 2);
	world_run(&w, 10000); /* longer than the preemption delay */
	cr_expect_eq(world_owner(&w, 0), 0);
	cr_expect_eq(w.nodes[1].drops[0], drops);
}

Test(incumbent, last_owner_is_replaced_if_it_does_not_return)
{
	world_heal(&w, 1, 2);
	world_run(&w, RESERVED_MS + FAILURE_TIMEOUT_MS);
	cr_expect_eq(world_owner(&w, 0), 1);
}

Test(incumbent, last_owner_without_servers_ranks_below_a_node_that_reaches_some)
{
	elect_set_priority(w.nodes[0].e, w.now, 0);
	world_drain(&w);
	for (size_t i = 0; i < 3; i++)
		world_heal(&w, i, (i + 1) % 3);
	world_run(&w, FAILURE_TIMEOUT_MS);
	cr_expect_eq(world_owner(&w, 0), 1);
}

Test(incumbent, failover_is_not_delayed_if_the_owner_fails_soon_after_a_gap)
{
	for (size_t i = 0; i < 3; i++)
		world_heal(&w, i, (i + 1) % 3);
	world_run(&w, 2 * HEARTBEAT_MS);
	cr_assert_eq(world_owner(&w, 0), 0);
	world_run(&w, FAILURE_TIMEOUT_MS);
	world_part(&w, 0, 1);
	world_part(&w, 0, 2);
	world_run(&w, HEARTBEAT_MS);
	cr_expect_eq(world_owner(&w, 0), 1);
}
