#include "world.h"

#include <criterion/criterion.h>

static struct world w;

static void stop_world(void)
{
	world_end(&w);
}

static void check_text(size_t node, const char *want)
{
	struct elect_quorum q;

	elect_quorum(w.nodes[node].e, &q);
	cr_expect_str_eq(q.text, want);
}

/* Starts two nodes with one VIP and returns its owner. */
static size_t two_nodes(bool has_gateway)
{
	world_make(&w, 2);
	w.has_gateway = has_gateway;
	world_boot(&w);
	cr_assert_geq(world_owner(&w, 0), 0);
	return (size_t)world_owner(&w, 0);
}

TestSuite(quorum, .fini = stop_world);

Test(quorum, single_node_owns_its_vip_at_once)
{
	world_make(&w, 1);
	world_start(&w, 0);
	world_tell(&w, 0, 0, ELECT_ALIVE);
	world_run(&w, FAILURE_TIMEOUT_MS);
	cr_expect_eq(world_owner(&w, 0), 0);
	check_text(0, "the only voter");
}

Test(quorum, starting_node_of_a_pair_claims_nothing_until_it_has_seen_its_peer)
{
	world_make(&w, 2);
	w.has_gateway = true;
	world_start(&w, 0);
	world_run(&w, 60000);
	cr_expect_eq(world_owner(&w, 0), -1);
	check_text(0, "waiting for 192.0.2.2:7946, which has not been seen since this node "
		      "started: start it or, if it will not return, run `forget 192.0.2.2:7946`");
	world_start(&w, 1);
	world_meet(&w, 1);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	cr_expect_geq(world_owner(&w, 0), 0);
	check_text(0, "both voters are reachable");
}

/* The other voter may be partitioned from this node and hold the VIP. */
Test(quorum, node_does_not_serve_alone_if_it_knew_its_dead_peer_only_by_gossip)
{
	world_make(&w, 2);
	w.has_gateway = true;
	world_start(&w, 0);
	world_tell(&w, 0, 1, ELECT_ALIVE);
	world_run(&w, FAILURE_TIMEOUT_MS);
	world_tell(&w, 0, 1, ELECT_DEAD);
	world_run(&w, 10000);
	cr_expect_eq(world_owner(&w, 0), -1);
	cr_expect_not(world_quorate(&w, 0));
}

Test(quorum, restart_after_serving_alone_does_not_wait)
{
	world_make(&w, 2);
	w.has_gateway = w.resumed = true;
	world_start(&w, 0);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	cr_expect_eq(world_owner(&w, 0), 0);
}

/* A reply that comes a heartbeat after the loss would look like the end of a gap. */
Test(quorum, gateway_is_probed_at_once_even_if_a_probe_is_almost_due)
{
	size_t owner = two_nodes(true), other = 1 - owner;
	unsigned asked = w.nodes[other].asked;

	while (w.nodes[other].asked == asked)
		world_run(&w, 1);
	world_run(&w, 1000 - HEARTBEAT_MS);
	world_part(&w, owner, other);
	cr_expect_eq(w.nodes[other].asked, asked + 2);
}

Test(quorum, survivor_of_two_with_a_gateway_takes_over_immediately)
{
	size_t dead = two_nodes(true), alive = 1 - dead;

	world_crash(&w, dead);
	world_tell(&w, alive, dead, ELECT_SUSPECT);
	world_run(&w, 50);
	cr_expect_eq(world_owner(&w, 0), -1);
	world_tell(&w, alive, dead, ELECT_DEAD);
	cr_expect_eq(world_owner(&w, 0), (int)alive);
	cr_expect_eq(w.nodes[alive].last_hold.cause, ELECT_OWNER_DEAD);
	cr_expect_eq(w.nodes[alive].last_hold.node, world_id(dead));
}

Test(quorum, survivor_of_two_without_a_gateway_does_not_take_over)
{
	size_t dead = two_nodes(false), alive = 1 - dead;

	world_crash(&w, dead);
	world_tell(&w, alive, dead, ELECT_SUSPECT);
	world_tell(&w, alive, dead, ELECT_DEAD);
	world_run(&w, 10000);
	cr_expect_eq(world_owner(&w, 0), -1);
	cr_expect_not(world_quorate(&w, alive));
}

Test(quorum, voter_without_a_gateway_serves_alone_after_its_peer_is_removed)
{
	size_t dead = two_nodes(false), alive = 1 - dead;
	struct elect_quorum q;

	world_crash(&w, dead);
	world_tell(&w, alive, dead, ELECT_DEAD);
	world_run(&w, 1000);
	elect_quorum(w.nodes[alive].e, &q);
	cr_expect(strstr(q.text, "is down, run `forget lb-0"), "%s", q.text);
	cr_expect_eq(elect_forget(w.nodes[alive].e, w.now, world_id(dead)), ELECT_REMOVED);
	world_drain(&w);
	elect_forgotten(w.nodes[alive].e, w.now, world_id(dead));
	world_run(&w, 1000);
	cr_expect_eq(world_owner(&w, 0), (int)alive);
	check_text(alive, "the only voter");
}

Test(quorum, voter_without_a_gateway_serves_alone_after_its_peer_left)
{
	size_t leaver = two_nodes(false), other = 1 - leaver;

	elect_stop(w.nodes[leaver].e, w.now, false);
	world_drain(&w);
	cr_expect_eq(world_owner(&w, 0), (int)other, "handed over at once");
	world_crash(&w, leaver);
	world_tell(&w, other, leaver, ELECT_LEFT);
	world_run(&w, 10000);
	cr_expect_eq(world_owner(&w, 0), (int)other);
}

Test(quorum, restart_after_the_only_peer_left_keeps_serving)
{
	size_t leaver = two_nodes(false), other = 1 - leaver;
	struct elect_quorum q;

	elect_stop(w.nodes[leaver].e, w.now, false);
	world_drain(&w);
	world_crash(&w, leaver);
	world_tell(&w, other, leaver, ELECT_LEFT);
	elect_quorum(w.nodes[other].e, &q);
	cr_expect(q.other_left);
	world_crash(&w, other);
	w.resumed = w.other_left = true;
	world_start(&w, other);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	cr_expect_eq(world_owner(&w, 0), (int)other);
	/* The peer has been seen since, so it may hold the VIP when it goes silent. */
	w.resumed = w.other_left = false;
	world_start(&w, leaver);
	world_meet(&w, leaver);
	world_crash(&w, leaver);
	world_tell(&w, other, leaver, ELECT_DEAD);
	cr_expect_not(world_quorate(&w, other));
}

Test(quorum, reconnected_node_waits_to_learn_whether_the_peer_returned)
{
	size_t leaver = two_nodes(false), other = 1 - leaver;

	elect_stop(w.nodes[leaver].e, w.now, false);
	world_drain(&w);
	world_crash(&w, leaver);
	world_tell(&w, other, leaver, ELECT_LEFT);
	cr_expect(world_quorate(&w, other));
	elect_set_isolated(w.nodes[other].e, w.now, true);
	world_drain(&w);
	cr_expect_not(world_quorate(&w, other));
	elect_set_isolated(w.nodes[other].e, w.now, false);
	world_drain(&w);
	cr_expect_not(world_quorate(&w, other), "it may hold the address by now");
	world_run(&w, FAILURE_TIMEOUT_MS);
	cr_expect(world_quorate(&w, other));
}

Test(quorum, departure_is_detected_even_if_its_announcement_is_lost)
{
	size_t leaver = two_nodes(false), other = 1 - leaver;

	elect_stop(w.nodes[leaver].e, w.now, false);
	world_drain(&w);
	world_crash(&w, leaver);
	world_tell(&w, other, leaver, ELECT_SUSPECT);
	world_tell(&w, other, leaver, ELECT_DEAD);
	world_run(&w, 10000);
	cr_expect_eq(world_owner(&w, 0), (int)other);
}

Test(quorum, in_a_partition_of_two_only_the_node_with_the_gateway_owns)
{
	size_t owner = two_nodes(true), other = 1 - owner;

	w.nodes[owner].gateway = false;
	world_run(&w, 5000);
	cr_expect_eq(world_owner(&w, 0), (int)owner, "both are heard: the gateway decides nothing");
	world_tell(&w, other, owner, ELECT_SUSPECT);
	world_tell(&w, owner, other, ELECT_SUSPECT);
	world_run(&w, FAILURE_TIMEOUT_MS);
	world_part(&w, owner, other);
	world_run(&w, HEARTBEAT_MS); /* the probes for the silent owner */
	cr_expect(w.nodes[other].has[0]);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	cr_expect_eq(world_owner(&w, 0), (int)other);
	cr_expect_eq(w.nodes[owner].last_drop.cause, ELECT_NO_QUORUM);
	world_heal(&w, owner, other);
	world_run(&w, 5000);
	cr_expect_eq(world_owner(&w, 0), (int)other);
}

Test(quorum, owner_keeps_its_vip_while_probing_the_gateway)
{
	size_t owner = two_nodes(true), other = 1 - owner;

	/* There was no earlier suspicion, so the last gateway probe is up to a second old. */
	world_run(&w, 900);
	world_crash(&w, other);
	world_tell(&w, owner, other, ELECT_DEAD);
	world_run(&w, 5000);
	cr_expect_eq(world_owner(&w, 0), (int)owner);
	cr_expect_eq(w.nodes[owner].drops[0], 0);
}

Test(quorum, lone_owner_releases_the_vip_when_it_loses_the_gateway)
{
	size_t owner = two_nodes(true), other = 1 - owner;

	world_crash(&w, other);
	world_tell(&w, owner, other, ELECT_SUSPECT);
	world_run(&w, 50);
	world_tell(&w, owner, other, ELECT_DEAD);
	world_run(&w, 60000);
	cr_expect_eq(world_owner(&w, 0), (int)owner);
	w.nodes[owner].gateway = false;
	world_run(&w, 2 * FAILURE_TIMEOUT_MS + 100);
	cr_expect_eq(world_owner(&w, 0), -1);
	w.nodes[owner].gateway = true;
	world_run(&w, FAILURE_TIMEOUT_MS - 100);
	cr_expect_eq(world_owner(&w, 0), -1, "the other one may be heard with its next beats");
	world_run(&w, 300);
	cr_expect_eq(world_owner(&w, 0), (int)owner);
}

Test(quorum, isolated_node_waits_for_its_peer_when_the_gateway_returns)
{
	size_t owner = two_nodes(true), other = 1 - owner;

	w.nodes[owner].gateway = false;
	world_tell(&w, other, owner, ELECT_SUSPECT);
	world_tell(&w, owner, other, ELECT_SUSPECT);
	world_run(&w, FAILURE_TIMEOUT_MS);
	world_part(&w, owner, other);
	world_run(&w, 5000);
	cr_assert_eq(world_owner(&w, 0), (int)other);
	/* The link is back, and the gateway responds before the peer. */
	w.nodes[owner].gateway = true;
	world_run(&w, FAILURE_TIMEOUT_MS / 2);
	cr_expect_eq(world_owner(&w, 0), (int)other);
	world_heal(&w, owner, other);
	world_run(&w, 1000);
	cr_expect_eq(world_owner(&w, 0), (int)other);
	cr_expect_eq(w.nodes[other].drops[0], 0);
}

Test(quorum, gateway_response_from_before_the_suspicion_allows_no_takeover)
{
	size_t owner = two_nodes(true), other = 1 - owner;

	world_run(&w, 1000);
	w.nodes[other].gateway = false; /* its link is down */
	world_run(&w, FAILURE_TIMEOUT_MS);
	world_tell(&w, other, owner, ELECT_SUSPECT);
	world_part(&w, other, owner);
	world_run(&w, 5000);
	cr_expect_not(w.nodes[other].has[0]);
	cr_expect_eq(world_owner(&w, 0), (int)owner);
}

Test(quorum, isolated_owner_releases_the_vip)
{
	size_t owner;

	world_make(&w, 3);
	world_boot(&w);
	owner = (size_t)world_owner(&w, 0);
	elect_set_isolated(w.nodes[owner].e, w.now, true);
	world_drain(&w);
	cr_expect_not(w.nodes[owner].has[0]);
	cr_expect_eq(w.nodes[owner].last_drop.cause, ELECT_NO_QUORUM);
}

Test(quorum, majority_side_of_a_partition_owns_all_vips)
{
	world_make(&w, 5);
	w.n_vips = 2;
	w.vips[0].prefer = world_id(0);
	w.vips[1].prefer = world_id(4);
	world_boot(&w);
	cr_assert_eq(world_owner(&w, 0), 0);
	cr_assert_eq(world_owner(&w, 1), 4);
	for (size_t a = 0; a < 3; a++)
		for (size_t b = 3; b < 5; b++)
			world_part(&w, a, b);
	world_run(&w, HEARTBEAT_MS); /* the probes for the silent owner */
	cr_expect_eq(world_owner(&w, 0), 0);
	cr_expect(
		world_owner(&w, 1) >= 0 && world_owner(&w, 1) < 3, "owner %d", world_owner(&w, 1));
	cr_expect_not(world_quorate(&w, 3));
	check_text(3, "2 of 5 voters alive, 3 needed: start the other voters, or `forget` those "
		      "you are sure are down");
	world_run(&w, 5000);
	for (size_t a = 0; a < 3; a++)
		for (size_t b = 3; b < 5; b++)
			world_heal(&w, a, b);
	world_run(&w, 1000);
	cr_expect(
		world_owner(&w, 1) >= 0 && world_owner(&w, 1) < 3, "owner %d", world_owner(&w, 1));
	world_run(&w, 5000);
	cr_expect_eq(world_owner(&w, 1), 4, "back to whom it prefers");
}

Test(quorum, stopped_voters_still_count)
{
	world_make(&w, 3);
	world_boot(&w);
	for (size_t i = 0; i < 2; i++) {
		elect_stop(w.nodes[i].e, w.now, false);
		world_drain(&w);
		world_crash(&w, i);
		world_tell_all(&w, i, ELECT_LEFT);
	}
	world_run(&w, 1000);
	cr_expect_eq(world_owner(&w, 0), -1);
	check_text(2, "1 of 3 voters alive, 2 needed: start the other voters, or `forget` those "
		      "you are sure are down");
}

Test(quorum, permanently_departed_node_stops_counting)
{
	world_make(&w, 3);
	world_boot(&w);
	for (size_t i = 0; i < 2; i++) {
		elect_stop(w.nodes[i].e, w.now, true);
		world_drain(&w);
		world_crash(&w, i);
		world_tell_all(&w, i, ELECT_LEFT);
	}
	world_run(&w, 1000);
	cr_expect_eq(world_owner(&w, 0), 2);
	check_text(2, "the only voter");
}

static bool is_gateway_silent(size_t node)
{
	struct elect_quorum q;

	elect_quorum(w.nodes[node].e, &q);
	return q.gateway_silent;
}

Test(quorum, silent_gateway_is_reported_before_it_is_needed)
{
	two_nodes(true);
	world_run(&w, 5000);
	cr_expect_not(is_gateway_silent(0));
	w.nodes[0].gateway = false;
	world_run(&w, 2000);
	cr_expect_not(is_gateway_silent(0), "one answer may be lost");
	world_run(&w, 2000);
	cr_expect(is_gateway_silent(0));
	cr_expect_not(is_gateway_silent(1));
	w.nodes[0].gateway = true;
	world_run(&w, 1000);
	cr_expect_not(is_gateway_silent(0));
}

Test(quorum, rule_none_permits_split_brain_and_reports_it)
{
	world_make(&w, 2);
	w.rule = ELECT_NONE;
	world_boot(&w);
	world_part(&w, 0, 1);
	world_run(&w, 1000);
	cr_expect_eq(world_owner(&w, 0), -2);
	check_text(0, "quorum = \"none\": in a partition, both sides hold the VIPs");
	world_heal(&w, 0, 1);
	cr_expect_geq(world_owner(&w, 0), 0, "one of them lets go at once");
}

Test(quorum, gateway_is_probed_every_heartbeat_during_a_suspicion)
{
	size_t owner = two_nodes(true), other = 1 - owner;
	unsigned before;

	before = w.nodes[owner].asked;
	world_run(&w, 10000);
	cr_expect_leq(w.nodes[owner].asked - before, 11);
	before = w.nodes[owner].asked;
	world_tell(&w, owner, other, ELECT_SUSPECT);
	cr_expect_eq(w.nodes[owner].asked - before, 1, "at once");
	world_run(&w, 10 * HEARTBEAT_MS);
	cr_expect_eq(w.nodes[owner].asked - before, 11);
}
