#include "world.h"

#include <criterion/criterion.h>

static struct world w;

static void stop_world(void)
{
	world_end(&w);
}

static size_t boot(size_t n, size_t preferred)
{
	world_make(&w, n);
	if (preferred < n)
		w.vips[0].prefer = world_id(preferred);
	world_boot(&w);
	cr_assert_geq(world_owner(&w, 0), 0);
	return (size_t)world_owner(&w, 0);
}

enum { NOBODY = 99 };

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

TestSuite(handover, .fini = stop_world);

Test(handover, preferred_node_regains_the_vip_after_preempt_delay)
{
	int heir;

	cr_assert_eq(boot(3, 1), 1);
	kill_node(1);
	heir = world_owner(&w, 0);
	cr_assert_geq(heir, 0);
	world_run(&w, 1000);
	restart(1);
	world_run(&w, 4900);
	cr_expect_eq(world_owner(&w, 0), heir);
	world_run(&w, 700);
	cr_expect_eq(world_owner(&w, 0), 1);
	cr_expect_eq(w.nodes[heir].last_drop.cause, ELECT_HANDED_OVER);
	cr_expect_eq(w.nodes[1].last_hold.cause, ELECT_HANDED_OVER);
	cr_expect_eq(w.nodes[1].last_hold.node, world_id((size_t)heir));
}

Test(handover, preempt_delay_off_disables_preemption)
{
	int heir;

	world_make(&w, 3);
	w.vips[0].prefer = world_id(1);
	w.vips[0].preempt_ms = ELECT_PREEMPT_OFF;
	world_boot(&w);
	cr_assert_eq(world_owner(&w, 0), 1);
	kill_node(1);
	heir = world_owner(&w, 0);
	restart(1);
	world_run(&w, 60000);
	cr_expect_eq(world_owner(&w, 0), heir);
}

Test(handover, node_with_a_minority_configuration_does_not_preempt)
{
	int heir;

	cr_assert_eq(boot(3, 1), 1);
	kill_node(1);
	heir = world_owner(&w, 0);
	w.digests[1] = 7;
	restart(1);
	world_run(&w, 20000);
	cr_expect_eq(world_owner(&w, 0), heir);
	w.digests[1] = 0;
	world_tell_all(&w, 1, ELECT_ALIVE);
	world_run(&w, 1000);
	cr_expect_eq(world_owner(&w, 0), 1, "equal again");
}

Test(handover, a_preferred_node_that_reaches_fewer_servers_does_not_preempt)
{
	int heir;

	cr_assert_eq(boot(3, 1), 1);
	kill_node(1);
	heir = world_owner(&w, 0);
	restart(1);
	elect_set_priority(w.nodes[1].e, w.now, 50);
	world_drain(&w);
	world_run(&w, 20000);
	cr_expect_eq(world_owner(&w, 0), heir);
	elect_set_priority(w.nodes[1].e, w.now, ELECT_PRIORITY_FULL);
	world_drain(&w);
	world_run(&w, 100);
	cr_expect_eq(world_owner(&w, 0), 1);
}

Test(handover, an_owner_that_reaches_no_server_hands_over)
{
	size_t owner = boot(3, NOBODY);

	world_run(&w, 6000);
	elect_set_priority(w.nodes[owner].e, w.now, 0);
	world_drain(&w);
	world_run(&w, 100);
	cr_expect_geq(world_owner(&w, 0), 0);
	cr_expect_neq(world_owner(&w, 0), (int)owner);
	cr_expect_eq(w.nodes[owner].last_drop.cause, ELECT_HANDED_OVER);
}

Test(handover, owner_that_reaches_no_server_hands_over_even_without_preemption)
{
	world_make(&w, 3);
	w.vips[0].prefer = world_id(1);
	w.vips[0].preempt_ms = ELECT_PREEMPT_OFF;
	world_boot(&w);
	cr_assert_eq(world_owner(&w, 0), 1);
	world_run(&w, 6000);
	elect_set_priority(w.nodes[1].e, w.now, 0);
	world_drain(&w);
	world_run(&w, 100);
	cr_expect_geq(world_owner(&w, 0), 0);
	cr_expect_neq(world_owner(&w, 0), 1);
}

Test(handover, an_owner_that_is_behind_hands_over_even_to_a_node_that_reaches_no_server)
{
	size_t owner = boot(2, NOBODY);

	world_run(&w, 6000);
	elect_set_priority(w.nodes[!owner].e, w.now, 0);
	world_drain(&w);
	world_run(&w, 100);
	elect_set_standing(w.nodes[owner].e, w.now, ELECT_CHECK_CURRENT);
	world_drain(&w);
	for (int i = 0; i < 10; i++) {
		world_run(&w, 1000);
		cr_expect_eq(world_owner(&w, 0), (int)!owner);
	}
}

static void reach(size_t node, uint16_t priority)
{
	elect_set_priority(w.nodes[node].e, w.now, priority);
	world_drain(&w);
	world_run(&w, 100);
}

Test(handover, preferred_node_without_servers_is_skipped)
{
	size_t second, third;

	cr_assert_eq(boot(3, 1), 1);
	world_run(&w, 6000);
	reach(1, 0);
	second = (size_t)world_owner(&w, 0);
	cr_assert_neq(second, 1);
	third = 2 - second;
	reach(second, 0);
	cr_expect_eq(world_owner(&w, 0), (int)third);
	reach(third, 0);
	cr_expect_eq(world_owner(&w, 0), (int)third, "nobody reaches any");
}

Test(handover, preempt_delay_restarts_when_servers_become_reachable)
{
	int heir;

	cr_assert_eq(boot(3, 1), 1);
	world_run(&w, 6000);
	reach(1, 0);
	heir = world_owner(&w, 0);
	cr_assert_neq(heir, 1);
	for (size_t i = 0; i < 3; i++) {
		reach(1, ELECT_PRIORITY_FULL);
		world_run(&w, 4800);
		cr_expect_eq(world_owner(&w, 0), heir);
		reach(1, 0);
	}
	reach(1, ELECT_PRIORITY_FULL);
	world_run(&w, 5000);
	cr_expect_eq(world_owner(&w, 0), 1);
}

Test(handover, stopping_owner_hands_over_without_waiting_for_a_timer)
{
	size_t owner = boot(3, NOBODY);

	elect_stop(w.nodes[owner].e, w.now, false);
	world_drain(&w);
	cr_expect_geq(world_owner(&w, 0), 0);
	cr_expect_neq(world_owner(&w, 0), (int)owner);
	cr_expect(w.nodes[owner].stopped);
	cr_expect_eq(w.nodes[owner].last_drop.cause, ELECT_HANDED_OVER);
}

Test(handover, stop_without_vips_finishes_at_once)
{
	size_t owner = boot(3, NOBODY), other = (owner + 1) % 3;

	elect_stop(w.nodes[other].e, w.now, false);
	world_drain(&w);
	cr_expect(w.nodes[other].stopped);
	cr_expect_eq(world_owner(&w, 0), (int)owner);
}

Test(handover, lost_messages_are_sent_again)
{
	for (unsigned every = 2; every < 5; every++) {
		size_t owner = boot(3, NOBODY);

		w.lose_every = every;
		elect_stop(w.nodes[owner].e, w.now, false);
		world_drain(&w);
		world_run(&w, 200);
		cr_expect_geq(world_owner(&w, 0), 0);
		cr_expect_neq(world_owner(&w, 0), (int)owner);
		cr_expect(w.nodes[owner].stopped);
		world_end(&w);
	}
}

Test(handover, claims_record_completes_a_handover_if_the_accept_is_lost)
{
	size_t owner = boot(3, NOBODY);

	w.lose_kind = ELECT_ACCEPT;
	elect_stop(w.nodes[owner].e, w.now, false);
	world_drain(&w);
	cr_expect_geq(world_owner(&w, 0), 0);
	cr_expect_neq(world_owner(&w, 0), (int)owner);
}

Test(handover, stop_offers_to_the_next_node_after_a_timeout)
{
	size_t owner = boot(3, NOBODY);

	w.lose_kind = ELECT_OFFER;
	elect_stop(w.nodes[owner].e, w.now, false);
	world_drain(&w);
	world_run(&w, FAILURE_TIMEOUT_MS + 5);
	w.lose_kind = 0;
	world_run(&w, FAILURE_TIMEOUT_MS);
	cr_expect(w.nodes[owner].stopped);
	cr_expect_geq(world_owner(&w, 0), 0);
	cr_expect_neq(world_owner(&w, 0), (int)owner);
}

Test(handover, stop_finishes_without_any_response)
{
	size_t owner = boot(3, NOBODY);

	w.lose_kind = ELECT_OFFER;
	elect_stop(w.nodes[owner].e, w.now, false);
	world_drain(&w);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	cr_expect(w.nodes[owner].stopped);
	cr_expect_not(w.nodes[owner].has[0]);
	cr_expect_eq(w.nodes[owner].last_drop.cause, ELECT_STOPPING);
}

Test(handover, offer_goes_to_the_next_node_after_an_interface_failure)
{
	size_t owner = boot(3, NOBODY), next = (owner + 1) % 3, last = (owner + 2) % 3;

	w.nodes[next].interface_broken = true;
	elect_stop(w.nodes[owner].e, w.now, false);
	world_drain(&w);
	world_run(&w, 10);
	cr_expect_eq(world_owner(&w, 0), (int)last);
}

Test(handover, move_command_works_from_any_node)
{
	for (size_t at = 0; at < 3; at++) {
		size_t owner = boot(3, NOBODY), to = (owner + 1) % 3;

		cr_expect_eq(elect_move(w.nodes[at].e, w.now, 0, world_id(to)), ELECT_STARTED);
		world_drain(&w);
		cr_expect_eq(world_owner(&w, 0), (int)to);
		world_run(&w, 10);
		cr_expect(w.nodes[at].was_moved && w.nodes[at].moved.ok, "given at %zu", at);
		world_end(&w);
	}
}

Test(handover, moved_vip_stays_despite_prefer)
{
	struct elect_vip_status v;

	cr_assert_eq(boot(3, 1), 1);
	elect_move(w.nodes[0].e, w.now, 0, world_id(2));
	world_drain(&w);
	world_run(&w, 60000);
	cr_expect_eq(world_owner(&w, 0), 2);
	elect_vip(w.nodes[0].e, 0, &v);
	cr_expect(v.pinned);
	elect_move(w.nodes[0].e, w.now, 0, world_id(1));
	world_drain(&w);
	cr_expect_eq(world_owner(&w, 0), 1);
	kill_node(1);
	world_run(&w, 1000);
	restart(1);
	world_run(&w, 6000);
	cr_expect_eq(world_owner(&w, 0), 1, "moved to the preferred one, it prefers again");
}

Test(handover, impossible_moves_are_refused_with_a_reason)
{
	size_t owner = boot(3, NOBODY), other = (owner + 1) % 3;

	cr_expect_eq(elect_move(w.nodes[other].e, w.now, 0, world_id(owner)), ELECT_ALREADY_OWNER);
	cr_expect_eq(elect_move(w.nodes[other].e, w.now, 0, 4711), ELECT_NO_NODE);
	elect_set_healthy(w.nodes[other].e, w.now, false);
	world_drain(&w);
	cr_expect_eq(elect_move(w.nodes[owner].e, w.now, 0, world_id(other)), ELECT_NOT_READY);
	cr_expect_eq(elect_move(w.nodes[other].e, w.now, 0, world_id(other)), ELECT_NOT_READY);
	kill_node(other);
	cr_expect_eq(elect_move(w.nodes[owner].e, w.now, 0, world_id(other)), ELECT_NO_NODE);
}

Test(handover, owner_refuses_a_move_that_was_requested_with_outdated_knowledge)
{
	size_t owner = boot(3, NOBODY), at = (owner + 1) % 3, target = (owner + 2) % 3;

	w.cut[target][at] = true;
	elect_set_healthy(w.nodes[target].e, w.now, false);
	world_drain(&w);
	cr_assert_eq(elect_move(w.nodes[at].e, w.now, 0, world_id(target)), ELECT_STARTED);
	world_drain(&w);
	cr_assert(w.nodes[at].was_moved && !w.nodes[at].moved.ok);
	cr_expect_str_eq(w.nodes[at].moved.text, "that node is not ready to hold the VIP");
	cr_expect_eq(world_owner(&w, 0), (int)owner);
}

Test(handover, second_move_is_refused_while_the_first_is_in_progress)
{
	size_t owner = boot(3, NOBODY), first = (owner + 1) % 3, second = (owner + 2) % 3;

	w.lose_kind = ELECT_OFFER;
	cr_assert_eq(elect_move(w.nodes[first].e, w.now, 0, world_id(first)), ELECT_STARTED);
	world_drain(&w);
	cr_assert_eq(elect_move(w.nodes[second].e, w.now, 0, world_id(second)), ELECT_STARTED);
	world_drain(&w);
	cr_assert(w.nodes[second].was_moved && !w.nodes[second].moved.ok);
	cr_expect_str_eq(w.nodes[second].moved.text, "another move is in progress");
	w.lose_kind = 0;
	world_run(&w, 1000);
	cr_expect_eq(world_owner(&w, 0), (int)first);
}

Test(handover, unanswered_move_times_out)
{
	size_t owner = boot(3, NOBODY), at = (owner + 1) % 3;

	w.lose_kind = ELECT_MOVE;
	cr_expect_eq(elect_move(w.nodes[at].e, w.now, 0, world_id(at)), ELECT_STARTED);
	world_drain(&w);
	world_run(&w, 3100);
	cr_expect(w.nodes[at].was_moved && !w.nodes[at].moved.ok);
	cr_expect_str_eq(w.nodes[at].moved.text, "timed out");
	cr_expect_eq(world_owner(&w, 0), (int)owner);
}

Test(handover, move_reaches_the_owner_despite_message_loss)
{
	size_t owner = boot(3, NOBODY), at = (owner + 1) % 3;

	w.lose_every = 2;
	elect_move(w.nodes[at].e, w.now, 0, world_id(at));
	world_drain(&w);
	world_run(&w, 1000);
	cr_expect_eq(world_owner(&w, 0), (int)at);
}

Test(handover, stale_offer_is_refused)
{
	size_t owner = boot(3, NOBODY), to = (owner + 1) % 3;
	uint8_t offer[13] = {0};

	/* Terms 0 and 1 are both below the highest known term. */
	for (uint8_t term = 0; term < 2; term++) {
		offer[9] = term;
		elect_message(w.nodes[to].e, w.now, world_id(owner), ELECT_OFFER,
			span_of(offer, sizeof(offer)));
		world_drain(&w);
	}
	cr_expect_eq(world_owner(&w, 0), (int)owner);
}
