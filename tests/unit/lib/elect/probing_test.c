#include "world.h"

#include <criterion/criterion.h>

enum { QUICK_MS = HEARTBEAT_MS, TRUST_MS = 2200 };

static struct world w;

static void stop_world(void)
{
	world_end(&w);
}

/* Starts n nodes that exchange ARP packets. Node 0 owns the VIP. */
static void boot(size_t n)
{
	world_make(&w, n);
	w.has_gateway = w.has_arp = true;
	w.vips[0].prefer = world_id(0);
	world_boot(&w);
	cr_assert_eq(world_owner(&w, 0), 0);
}

/* The node falls silent, and its kernel keeps the VIP if it had it. */
static void hang(size_t node)
{
	world_crash(&w, node);
	w.nodes[node].has_exited = false;
	w.nodes[node].has[0] = node == 0;
	world_tell_all(&w, node, ELECT_DEAD);
}

TestSuite(probing, .fini = stop_world);

Test(probing, takeover_waits_until_the_silent_owner_stops_answering_probes)
{
	struct elect_vip_status status;

	boot(3);
	hang(0);
	world_run(&w, 1000);
	cr_expect_eq(world_owner(&w, 0), 0);
	elect_vip(w.nodes[1].e, 0, &status);
	cr_expect_eq(status.answered_by, world_id(0));
	w.nodes[0].has[0] = false;
	world_run(&w, HEARTBEAT_MS + QUICK_MS);
	cr_expect_gt(world_owner(&w, 0), 0);
}

Test(probing, arp_replies_delay_a_takeover_for_about_one_lease_at_most)
{
	boot(2);
	hang(0);
	world_run(&w, TRUST_MS + HEARTBEAT_MS + QUICK_MS);
	cr_expect(w.nodes[1].has[0]);
}

Test(probing, exited_owner_is_not_probed)
{
	boot(2);
	world_crash(&w, 0);
	w.nodes[0].has[0] = true;
	world_tell_all(&w, 0, ELECT_DEAD);
	cr_expect(w.nodes[1].has[0]);
}

Test(probing, owner_of_a_pair_keeps_its_vip_if_only_arp_reaches_its_peer)
{
	boot(2);
	world_part(&w, 0, 1);
	world_run(&w, 10 * TRUST_MS);
	cr_expect_eq(world_owner(&w, 0), 0);
	cr_expect_eq(w.nodes[0].drops[0] + w.nodes[1].drops[0], 0);
}

static void fail_check(size_t node, unsigned check)
{
	elect_set_checks(w.nodes[node].e, w.now, 0, check);
	world_drain(&w);
}

Test(probing, owner_without_servers_does_not_yield_to_a_peer_without_servers)
{
	boot(2);
	elect_set_stranded(w.nodes[0].e, true);
	elect_set_stranded(w.nodes[1].e, true);
	world_part(&w, 0, 1);
	world_run(&w, 10 * TRUST_MS);
	cr_expect_eq(world_owner(&w, 0), 0);
	cr_expect_eq(w.nodes[0].drops[0], 0);
	elect_set_stranded(w.nodes[1].e, false);
	world_run(&w, 2 * TRUST_MS);
	cr_expect_eq(world_owner(&w, 0), 1);
}

Test(probing, owner_without_ip_yields_each_time_that_it_has_the_vip)
{
	boot(2);
	world_part(&w, 0, 1);
	for (size_t turn = 0; turn < 4; turn++) {
		fail_check(turn % 2, ELECT_CHECK_IP);
		fail_check(!(turn % 2), 0);
		world_run(&w, 2 * TRUST_MS);
		cr_expect_eq(world_owner(&w, 0), (int)!(turn % 2));
	}
}

Test(probing, node_without_ip_still_replaces_a_hung_owner)
{
	boot(2);
	fail_check(1, ELECT_CHECK_IP);
	world_part(&w, 0, 1);
	world_run(&w, 3 * TRUST_MS);
	cr_expect_eq(world_owner(&w, 0), 0);
	hang(0);
	world_run(&w, TRUST_MS + 2 * FAILURE_TIMEOUT_MS);
	cr_expect(w.nodes[1].has[0]);
}

Test(probing, owner_without_ip_yields_to_a_peer_that_has_restarted_unseen)
{
	boot(2);
	world_crash(&w, 1);
	world_tell_all(&w, 1, ELECT_DEAD);
	fail_check(0, ELECT_CHECK_IP);
	for (int i = 0; i < 10; i++) {
		elect_link_packet(w.nodes[0].e, w.now, 0, world_id(1), ELECT_PACKET_PROBE);
		world_drain(&w);
		world_run(&w, 250);
	}
	cr_expect_not(w.nodes[0].has[0]);
}

Test(probing, owner_that_cannot_send_yields_to_a_peer_that_it_still_hears)
{
	boot(2);
	world_run(&w, 3 * TRUST_MS);
	w.cut[0][1] = w.cut[1][0] = true;
	elect_set_isolated(w.nodes[0].e, w.now, true);
	world_tell(&w, 1, 0, ELECT_DEAD);
	elect_set_priority(w.nodes[0].e, w.now, 0);
	world_run(&w, TRUST_MS);
	cr_expect_eq(world_owner(&w, 0), 1);
	elect_set_priority(w.nodes[0].e, w.now, ELECT_PRIORITY_FULL);
	world_run(&w, 10 * TRUST_MS);
	cr_expect_eq(world_owner(&w, 0), 1);
}

/* A starting node probes before its first handshake, and cannot take the VIP yet. */
Test(probing, owner_without_servers_does_not_yield_to_a_booting_peer)
{
	boot(2);
	elect_set_stranded(w.nodes[0].e, true);
	hang(1);
	for (int i = 0; i < 3; i++) {
		elect_link_packet(w.nodes[0].e, w.now, 0, world_id(1), ELECT_PACKET_PROBE);
		world_drain(&w);
		world_run(&w, 30);
	}
	cr_expect_eq(w.nodes[0].drops[0], 0);
}
