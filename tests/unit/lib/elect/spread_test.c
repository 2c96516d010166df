#include "world.h"

#include <criterion/criterion.h>

enum { SETTLED_MS = 8000 };

static struct world w;

static void stop_world(void)
{
	world_end(&w);
}

static void make(size_t nodes, size_t vips)
{
	world_make(&w, nodes);
	w.n_vips = vips;
	w.spread = true;
}

static unsigned held_by(size_t node)
{
	unsigned n = 0;

	for (size_t v = 0; v < w.n_vips; v++) {
		cr_assert_geq(world_owner(&w, v), 0);
		n += world_owner(&w, v) == (int)node;
	}
	return n;
}

static unsigned drops(void)
{
	unsigned n = 0;

	for (size_t i = 0; i < w.n; i++)
		for (size_t v = 0; v < w.n_vips; v++)
			n += w.nodes[i].drops[v];
	return n;
}

static void assert_even(size_t live)
{
	for (size_t i = 0; i < w.n; i++)
		if (w.nodes[i].e)
			cr_assert(held_by(i) >= w.n_vips / live &&
					  held_by(i) <= (w.n_vips + live - 1) / live,
				"node %zu of %zu has %u of %zu", i, live, held_by(i), w.n_vips);
}

static void kill_node(size_t node)
{
	world_crash(&w, node);
	world_tell_all(&w, node, ELECT_DEAD);
	world_run(&w, SETTLED_MS);
}

static void restart(size_t node)
{
	world_start(&w, node);
	world_meet(&w, node);
}

TestSuite(spread, .fini = stop_world);

Test(spread, every_size_becomes_even_with_the_fewest_moves)
{
	for (size_t nodes = 3; nodes <= WORLD_NODES; nodes++)
		for (size_t vips = 2; vips <= WORLD_VIPS; vips++) {
			unsigned before;

			make(nodes, vips);
			world_boot(&w);
			world_run(&w, SETTLED_MS);
			assert_even(nodes);
			kill_node(1);
			assert_even(nodes - 1);
			before = drops();
			restart(1);
			world_run(&w, 4900);
			cr_assert_eq(held_by(1), 0, "a returning node must stay up first");
			world_run(&w, SETTLED_MS);
			assert_even(nodes);
			cr_assert_eq(drops() - before, vips / nodes,
				"%u moves for %zu VIPs on %zu nodes", drops() - before, vips,
				nodes);
			world_end(&w);
		}
}

Test(spread, lost_messages_only_delay_spreading)
{
	make(4, 8);
	world_boot(&w);
	kill_node(2);
	restart(2);
	w.lose_every = 3;
	world_run(&w, 60000);
	assert_even(4);
}

Test(spread, is_off_by_default)
{
	make(3, 6);
	w.spread = false;
	world_boot(&w);
	kill_node(1);
	restart(1);
	world_run(&w, SETTLED_MS);
	cr_expect_eq(held_by(1), 0);
}

Test(spread, preferred_vips_stay_and_the_rest_are_even)
{
	make(3, 8);
	for (size_t v = 0; v < 4; v++)
		w.vips[v].prefer = world_id(0);
	world_boot(&w);
	world_run(&w, SETTLED_MS);
	for (size_t v = 0; v < 4; v++)
		cr_expect_eq(world_owner(&w, v), 0);
	cr_expect(held_by(1) == 2 && held_by(2) == 2);
}

Test(spread, an_operators_move_stays)
{
	size_t to;

	make(3, 6);
	world_boot(&w);
	world_run(&w, SETTLED_MS);
	to = ((size_t)world_owner(&w, 0) + 1) % 3;
	cr_assert_eq(elect_move(w.nodes[to].e, w.now, 0, world_id(to)), ELECT_STARTED);
	world_run(&w, SETTLED_MS);
	cr_expect_eq(world_owner(&w, 0), (int)to);
	assert_even(3);
}

Test(spread, skips_a_node_with_another_configuration_or_fewer_servers)
{
	for (int other_digest = 0; other_digest < 2; other_digest++) {
		make(3, 6);
		world_boot(&w);
		kill_node(1);
		w.digests[1] = (uint8_t)other_digest;
		restart(1);
		if (!other_digest)
			elect_set_priority(w.nodes[1].e, w.now, ELECT_PRIORITY_FULL / 2);
		world_run(&w, SETTLED_MS);
		cr_expect_eq(held_by(1), 0);
		world_end(&w);
	}
}
