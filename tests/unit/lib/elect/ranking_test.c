#include "world.h"

#include <criterion/criterion.h>

enum {
	MEASURED = ELECT_CHECKS_REACHABLE | ELECT_CHECK_STEADY,
	CONFIRM_MS = 2000,
	SETTLE_MS = 8000
};

static struct world w;

static void stop_world(void)
{
	world_end(&w);
}

/* The node fails these checks, and passes all others. */
static void set(size_t node, unsigned failed)
{
	struct elect *e = w.nodes[node].e;

	elect_set_checks(e, w.now, MEASURED & ~failed, MEASURED & failed);
	elect_set_standing(e, w.now, failed);
	elect_set_priority(e, w.now, failed & ELECT_CHECK_SERVERS ? 0 : ELECT_PRIORITY_FULL);
	world_drain(&w);
}

/* Node 0 is preferred, and owns the VIP. */
static void boot(size_t n)
{
	world_make(&w, n);
	w.has_gateway = true;
	w.vips[0].prefer = world_id(0);
	w.vips[0].preempt_ms = 0;
	world_boot(&w);
	for (size_t i = 0; i < n; i++)
		set(i, 0);
	world_run(&w, SETTLE_MS);
	cr_assert_eq(world_owner(&w, 0), 0);
}

static unsigned moves(void)
{
	return w.nodes[0].drops[0] + w.nodes[1].drops[0];
}

TestSuite(ranking, .fini = stop_world);

Test(ranking, every_pair_of_faults_leaves_the_vip_on_the_fitter_node_after_one_move_at_most)
{
	static const struct {
		unsigned check;
		int badness;
		enum elect_line line;
	} faults[] = {
		{0, 0, ELECT_LINE_PREFERENCE},
		{ELECT_CHECK_COMPLETE, 1, ELECT_LINE_COMPLETE},
		{ELECT_CHECK_STEADY, 2, ELECT_LINE_STEADY},
		{ELECT_CHECK_ROUTE, 3, ELECT_LINE_ROUTED},
		{ELECT_CHECK_GATEWAY, 3, ELECT_LINE_ROUTED},
		{ELECT_CHECK_IP, 3, ELECT_LINE_ROUTED},
		{ELECT_CHECK_SERVERS, 4, ELECT_LINE_SERVING},
		{ELECT_CHECK_CURRENT, 5, ELECT_LINE_CURRENT},
		{ELECT_CHECK_DESCRIPTORS, 6, ELECT_LINE_OPEN},
		{ELECT_CHECK_PORTS, 6, ELECT_LINE_OPEN},
	};
	const size_t n = sizeof(faults) / sizeof(faults[0]);

	for (size_t i = 0; i < n * n; i++) {
		size_t a = i / n, b = i % n;
		int order = faults[a].badness - faults[b].badness;
		struct elect_vip_status status;

		boot(2);
		set(1, faults[b].check);
		world_run(&w, CONFIRM_MS + 1);
		set(0, faults[a].check);
		world_run(&w, SETTLE_MS);
		cr_assert_eq(world_owner(&w, 0), order > 0, "%zu against %zu", a, b);
		cr_assert_eq(moves(), order > 0, "%zu against %zu", a, b);
		for (size_t node = 0; node < 2 && a != b; node++) {
			elect_vip(w.nodes[node].e, 0, &status);
			cr_assert_eq(status.rank.line, order == 0 ? ELECT_LINE_PREFERENCE
								  : faults[order > 0 ? a : b].line);
		}
		world_end(&w);
	}
	boot(2);
}

Test(ranking, a_shared_fault_moves_nothing_although_the_owner_notices_it_first_and_its_end_last)
{
	boot(2);
	for (int i = 0; i < 3; i++) {
		set(0, ELECT_CHECK_GATEWAY);
		world_run(&w, CONFIRM_MS - 100);
		set(1, ELECT_CHECK_GATEWAY);
		world_run(&w, SETTLE_MS);
		set(1, 0);
		world_run(&w, CONFIRM_MS - 100);
		set(0, 0);
	}
	cr_expect_eq(moves(), 0);
}

Test(ranking, a_node_without_evidence_is_not_fitter)
{
	boot(2);
	elect_set_checks(w.nodes[1].e, w.now, 0, 0);
	set(0, ELECT_CHECK_IP);
	world_run(&w, SETTLE_MS);
	cr_expect_eq(moves(), 0);
	cr_expect_eq(elect_defects(w.nodes[1].e, world_id(0)), 0);
}

Test(ranking, a_defect_outlasts_a_gap_in_the_other_nodes_evidence)
{
	boot(2);
	set(0, ELECT_CHECK_IP);
	world_run(&w, SETTLE_MS);
	elect_set_checks(w.nodes[1].e, w.now, 0, 0);
	world_run(&w, SETTLE_MS);
	cr_expect_eq(world_owner(&w, 0), 1);
	set(0, 0);
	world_run(&w, 100);
	cr_expect_eq(world_owner(&w, 0), 0);
}

Test(ranking, a_free_vip_goes_to_the_fittest_candidate_and_at_last_to_any)
{
	for (size_t unfit = 1; unfit <= 2; unfit++) {
		boot(3);
		set(unfit, ELECT_CHECK_ROUTE);
		world_run(&w, SETTLE_MS);
		world_crash(&w, 0);
		world_tell_all(&w, 0, ELECT_DEAD);
		world_run(&w, HEARTBEAT_MS);
		cr_expect_eq(world_owner(&w, 0), (int)(3 - unfit));
		world_end(&w);
	}
	boot(2);
	set(1, ELECT_CHECK_ROUTE);
	world_run(&w, SETTLE_MS);
	elect_stop(w.nodes[0].e, w.now, false);
	world_drain(&w);
	cr_expect_eq(world_owner(&w, 0), 1);
}

/* The preferred node has a defect, and has passed the VIP to one of two others. Returns that one. */
static size_t boot_with_a_defect_on_the_preferred_node(void)
{
	boot(3);
	set(0, ELECT_CHECK_ROUTE);
	world_run(&w, SETTLE_MS);
	cr_assert_gt(world_owner(&w, 0), 0);
	return (size_t)world_owner(&w, 0);
}

Test(ranking, after_a_crash_a_healthy_node_outranks_a_preferred_one_with_a_defect)
{
	size_t owner = boot_with_a_defect_on_the_preferred_node();

	world_crash(&w, owner);
	world_tell_all(&w, owner, ELECT_DEAD);
	world_run(&w, HEARTBEAT_MS);
	cr_expect_eq(world_owner(&w, 0), (int)(3 - owner));
	cr_expect_eq(w.nodes[0].drops[0], 1, "the VIP went through the preferred node");
}

Test(ranking, in_a_handover_a_healthy_node_outranks_a_preferred_one_with_a_defect)
{
	size_t owner = boot_with_a_defect_on_the_preferred_node();

	elect_stop(w.nodes[owner].e, w.now, false);
	world_drain(&w);
	cr_expect_eq(world_owner(&w, 0), (int)(3 - owner));
	cr_expect_eq(w.nodes[0].drops[0], 1, "the VIP went through the preferred node");
}
