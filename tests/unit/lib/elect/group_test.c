#include "world.h"

#include "base/prng.h"

#include <criterion/criterion.h>

enum { SETTLED_MS = 8000, GROUPED = 3 };

static struct world w;

static void stop_world(void)
{
	world_end(&w);
}

/* The first three VIPs are a group. */
static void make(size_t nodes, size_t vips)
{
	world_make(&w, nodes);
	w.n_vips = vips;
	for (size_t v = 0; v < GROUPED; v++)
		w.vips[v].group = 1;
}

static size_t group_owner(void)
{
	for (size_t v = 0; v < GROUPED; v++)
		cr_assert(world_owner(&w, v) >= 0 && world_owner(&w, v) == world_owner(&w, 0),
			"VIP %zu is on %d, VIP 0 on %d", v, world_owner(&w, v), world_owner(&w, 0));
	return (size_t)world_owner(&w, 0);
}

static unsigned drops(size_t vip)
{
	unsigned n = 0;

	for (size_t i = 0; i < w.n; i++)
		n += w.nodes[i].drops[vip];
	return n;
}

static void restart(size_t node)
{
	world_start(&w, node);
	world_meet(&w, node);
}

static void kill_node(size_t node)
{
	world_crash(&w, node);
	world_tell_all(&w, node, ELECT_DEAD);
}

/* Gives a node the world's current VIPs. */
static void reload(size_t node)
{
	struct elect *e = w.nodes[node].e;

	cr_assert(elect_set_vips(e, w.now, w.vips, w.n_vips));
	for (size_t i = 0; i < w.n; i++)
		elect_record(
			e, w.now, world_id(i), span_of(w.nodes[i].record, w.nodes[i].record_n));
	elect_start(e, w.now);
	world_drain(&w);
}

TestSuite(group, .fini = stop_world);

Test(group, stays_together_through_crashes_stops_and_moves)
{
	struct prng g;

	prng_init(&g, 36);
	make(4, 4);
	world_boot(&w);
	for (int round = 0; round < 30; round++) {
		size_t owner = group_owner(), other = (owner + 1 + prng_below(&g, 3)) % 4;
		unsigned before = drops(0) + drops(1) + drops(2);

		w.lose_every = round % 2 ? 5 : 0;
		if (round % 3 == 0) {
			cr_assert_eq(elect_move(w.nodes[prng_below(&g, 4)].e, w.now,
					     prng_below(&g, GROUPED), world_id(other)),
				ELECT_STARTED);
			world_run(&w, FAILURE_TIMEOUT_MS);
			cr_assert_eq(group_owner(), other);
			world_run(&w, 4 * FAILURE_TIMEOUT_MS);
			cr_assert_eq(drops(0) + drops(1) + drops(2), before + GROUPED,
				"each VIP moves once");
			continue;
		}
		if (round % 3 == 1) {
			elect_stop(w.nodes[owner].e, w.now, false);
			world_run(&w, FAILURE_TIMEOUT_MS);
		}
		kill_node(owner);
		world_run(&w, FAILURE_TIMEOUT_MS);
		cr_assert_neq(group_owner(), owner);
		restart(owner);
		world_run(&w, JOINS_MS);
	}
}

Test(group, a_node_that_loses_one_vip_gives_up_all)
{
	size_t owner;

	make(2, GROUPED);
	world_boot(&w);
	owner = group_owner();
	w.nodes[owner].has[2] = false;
	elect_held(w.nodes[owner].e, w.now, 2, false);
	world_drain(&w);
	world_run(&w, HEARTBEAT_MS);
	cr_expect_eq(group_owner(), 1 - owner);
}

Test(group, group_returns_to_its_preferred_node_and_spreading_does_not_split_it)
{
	make(3, 5);
	w.spread = true;
	for (size_t v = 0; v < GROUPED; v++)
		w.vips[v].prefer = world_id(1);
	world_boot(&w);
	kill_node(1);
	world_run(&w, SETTLED_MS);
	restart(1);
	world_run(&w, 2 * SETTLED_MS);
	cr_expect_eq(group_owner(), 1);
	cr_expect(world_owner(&w, 3) + world_owner(&w, 4) == 2 && world_owner(&w, 3) != 1);
}

Test(group, node_without_groups_causes_no_split_brain_or_endless_moves)
{
	unsigned before;

	make(2, GROUPED);
	world_start(&w, 0);
	for (size_t v = 0; v < GROUPED; v++)
		w.vips[v] =
			(struct elect_vip){.ip = {[10] = 0xff, 0xff, 192, 0, 2, (uint8_t)(100 + v)},
				.prefer = world_id(v > 0 ? 0 : 1)};
	w.digests[1] = 1;
	world_start(&w, 1);
	world_meet(&w, 0);
	world_meet(&w, 1);
	world_run(&w, SETTLED_MS);
	before = drops(0) + drops(1) + drops(2);
	world_run(&w, SETTLED_MS);
	cr_expect_eq(drops(0) + drops(1) + drops(2), before);
	for (size_t v = 0; v < GROUPED; v++)
		cr_expect_geq(world_owner(&w, v), 0);
}

Test(group, vips_that_a_reload_puts_into_a_group_move_to_one_node)
{
	world_make(&w, 3);
	w.n_vips = GROUPED;
	for (size_t v = 0; v < GROUPED; v++)
		w.vips[v].prefer = world_id(v);
	world_boot(&w);
	for (size_t v = 0; v < GROUPED; v++) {
		w.vips[v].prefer = 0;
		w.vips[v].group = 1;
	}
	for (size_t i = 0; i < w.n; i++)
		reload(i);
	world_run(&w, SETTLED_MS);
	cr_expect_eq(group_owner(), 0);
}

Test(group, a_vip_that_joins_a_group_moves_no_other_in_any_order_of_reloads)
{
	for (size_t first = 0; first < 3; first++) {
		size_t owner;

		make(3, GROUPED - 1);
		w.vips[2].ip[15] = 99; /* the new leader */
		world_boot(&w);
		owner = (size_t)world_owner(&w, 0);
		w.n_vips = GROUPED;
		for (size_t i = 0; i < w.n; i++) {
			reload((first + i) % w.n);
			world_run(&w, SETTLED_MS);
		}
		cr_expect_eq(group_owner(), owner);
		cr_expect_eq(drops(0) + drops(1) + drops(2), 0);
		world_end(&w);
	}
}

Test(group, removing_and_reordering_vips_keeps_the_others_claims)
{
	struct elect_vip_status before[4], after;
	struct elect_vip vips[2];

	world_make(&w, 3);
	w.n_vips = 4;
	world_boot(&w);
	vips[0] = w.vips[3];
	vips[1] = w.vips[1];
	for (size_t i = 0; i < w.n; i++) {
		for (size_t v = 0; v < 4; v++)
			elect_vip(w.nodes[i].e, v, &before[v]);
		cr_assert(elect_set_vips(w.nodes[i].e, w.now, vips, 2));
		elect_start(w.nodes[i].e, w.now);
		for (size_t v = 0; v < 2; v++) {
			const struct elect_vip_status *was = &before[3 - 2 * v];

			elect_vip(w.nodes[i].e, v, &after);
			cr_expect(after.owner == was->owner && after.term == was->term &&
				  after.mine == was->mine);
		}
	}
}
