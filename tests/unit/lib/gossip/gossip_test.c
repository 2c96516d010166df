/* Tests membership and failure detection on the simulated network of net.h. */
#include "net.h"

#include "gossip/private.h"

#include <criterion/criterion.h>

static struct net *started(int n)
{
	struct net *net = net_new(n, n < 3 ? n : 3, 25, 300, (uint64_t)n);

	net_start_all(net);
	cr_assert(net_until(net, 2000, net_agrees));
	net_run(net, 500);
	return net;
}

static uint64_t changes_of(struct net *net, int of)
{
	uint64_t n = 0;

	for (int i = 0; i < net->n; i++)
		n += net->nodes[i].changes[of];
	return n;
}

static void clear_changes(struct net *net)
{
	for (int i = 0; i < net->n; i++) {
		memset(net->nodes[i].changes, 0, sizeof(net->nodes[i].changes));
		memset(net->nodes[i].deaths, 0, sizeof(net->nodes[i].deaths));
	}
}

/* Returns the time from `since` until the last node declared `dead` dead. Fails if one did not. */
static double latest_ms(struct net *net, int dead, uint64_t since)
{
	uint64_t latest = since;

	for (int i = 0; i < net->n; i++) {
		if (i == dead || !net->nodes[i].running)
			continue;
		cr_assert_eq(net->nodes[i].said[dead], GOSSIP_DEAD, "n%d", i);
		cr_assert_geq(net->nodes[i].cast_at[dead], since);
		if (net->nodes[i].cast_at[dead] > latest)
			latest = net->nodes[i].cast_at[dead];
	}
	return (double)(latest - since) / 1000;
}

Test(gossip, a_configuration_beyond_the_limits_is_refused)
{
	struct net *net = net_new(1, 0, 25, 300, 1);
	struct gossip_config c = net->nodes[0].config;

	c.epoch = 1;
	c.failure_timeout_ms = 299;
	cr_assert_null(gossip_new(&c, net_time(net, 0)), "fewer than 12 beats");
	c.failure_timeout_ms = 300;
	c.node = "";
	cr_assert_null(gossip_new(&c, net_time(net, 0)), "no name");
	c.node = "n";
	c.epoch = UINT64_C(1) << 48;
	cr_assert_null(gossip_new(&c, net_time(net, 0)), "an epoch of 49 bits");
	c.epoch = 1;
	c.id = 0;
	cr_assert_null(gossip_new(&c, net_time(net, 0)), "no id");
	net_free(net);
}

Test(gossip, two_nodes_connect_from_one_address_within_one_and_a_half_round_trips)
{
	struct net *net = net_new(2, 1, 25, 300, 1);
	uint64_t from = net->now;

	net_start_all(net);
	cr_assert(net_until(net, 1000, net_agrees));
	cr_assert_lt(net->now - from, 3 * net->delay_max_us);
	net_free(net);
}

Test(gossip, twenty_nodes_that_know_one_address_all_meet)
{
	struct net *net = net_new(20, 1, 25, 300, 2);

	net_start_all(net);
	cr_assert(net_until(net, 2000, net_agrees));
	net_free(net);
}

Test(gossip, absent_peer_is_probed_until_it_starts)
{
	struct net *net = net_new(2, 2, 25, 300, 3);

	net_start(net, 0);
	net_run(net, 60000);
	net_start(net, 1);
	cr_assert(net_until(net, 50, net_agrees), "it asks, too");
	net_free(net);
}

/* Changes the peers as a reload does. */
Test(gossip, added_peer_is_probed_at_once_and_removed_peer_stays_a_member)
{
	struct net *net = net_new(2, 0, 25, 300, 7);
	struct gossip_addr peer = net_addr(1);

	net_start_all(net);
	net_run(net, 3000);
	cr_assert_not(net_agrees(net), "nobody knows an address");
	gossip_set_peers(net->nodes[0].g, net_time(net, 0), &peer, 1);
	cr_assert(net_until(net, 100, net_agrees));
	gossip_set_peers(net->nodes[0].g, net_time(net, 0), NULL, 0);
	clear_changes(net);
	net_run(net, 3000);
	cr_assert(net_agrees(net));
	cr_assert_eq(changes_of(net, 0) + changes_of(net, 1), 0);
	net_free(net);
}

Test(gossip, members_know_name_address_and_version_of_each_other)
{
	struct net *net = started(3);
	struct gossip_addr addr = net_addr(2);
	struct gossip_member m;

	cr_assert(gossip_find(net->nodes[0].g, net_id(2), &m));
	cr_assert_str_eq(m.name, "n2");
	cr_assert_str_eq(m.version, "1.0");
	cr_assert_eq(memcmp(&m.addr, &addr, sizeof(addr)), 0);
	cr_assert(m.balancer);
	cr_assert(m.heard && m.hears_us);
	cr_assert_eq(m.protocol_max, GOSSIP_PROTOCOL_MAX);
	net_free(net);
}

/* Counts the packets of node 0 whose receiver is known to hear it. */
struct sureness {
	unsigned packets, sure;
};

static void count_sure(void *arg, const struct net_packet *p)
{
	struct sureness *s = arg;

	s->packets += p->from == 0;
	s->sure += p->from == 0 && p->hears_us;
}

static struct sureness sureness_for(struct net *net, uint64_t ms)
{
	struct sureness s = {0};

	net->tap = count_sure;
	net->tap_arg = &s;
	net_run(net, ms);
	net->tap = NULL;
	return s;
}

Test(gossip, packet_reports_whether_its_sender_hears_this_node)
{
	struct net *net = net_new(2, 2, 25, 300, 5);
	struct sureness s;

	net_start(net, 0);
	s = sureness_for(net, 2000);
	cr_assert(s.packets > 0 && s.sure == 0, "nobody is there");
	net_start(net, 1);
	net_run(net, 1000);
	s = sureness_for(net, 1000);
	cr_assert(s.packets >= 38 && s.sure == s.packets);
	net->loss = 0.2;
	s = sureness_for(net, 1000);
	cr_assert_gt(s.sure, s.packets / 2);
	net->loss = 0;
	net->cut[0][1] = true; /* node 1 is still heard, and reports that it hears nothing */
	net_run(net, 4 * 25 + 10);
	s = sureness_for(net, 150);
	cr_assert(s.packets > 0 && s.sure == 0);
	net_free(net);
}

struct patience {
	unsigned packets, may_wait;
};

static void count_patient(void *arg, const struct net_packet *p)
{
	struct patience *c = arg;

	c->packets++;
	c->may_wait += p->may_wait;
}

static struct patience patience_for(struct net *net, uint64_t ms)
{
	struct patience c = {0};

	net->tap = count_patient;
	net->tap_arg = &c;
	net_run(net, ms);
	net->tap = NULL;
	return c;
}

Test(gossip, routine_heartbeats_may_wait_and_urgent_ones_may_not)
{
	struct net *net = started(3);
	struct patience c = patience_for(net, 10000);

	cr_assert_geq(c.packets, 6 * 10000 / 25);
	cr_assert_leq(c.packets, 6 * (10000 * 16 / (25 * 15) + 2));
	cr_assert_gt(c.may_wait, c.packets * 30 / 32);
	cr_assert_lt(c.may_wait, c.packets, "by some they learn how late they read the others");
	gossip_publish(net->nodes[0].g, net_time(net, 0), 1, span_str("news"));
	net->tap = count_patient;
	c = (struct patience){0};
	net->tap_arg = &c;
	net_drain(net, 0);
	cr_assert_eq(c.packets, 2);
	cr_assert_eq(c.may_wait, 0);
	net_free(net);
}

struct last_beats {
	struct net *net;
	uint64_t at[5];
};

static void note_beat(void *arg, const struct net_packet *p)
{
	struct last_beats *l = arg;

	l->at[p->from] = l->net->now;
}

Test(gossip, idle_nodes_synchronize_their_heartbeats)
{
	struct net *net = started(5);
	struct last_beats l = {.net = net};
	uint64_t latest = 0;

	net_run(net, 10000);
	net->tap = note_beat;
	net->tap_arg = &l;
	net_run(net, 50);
	while (l.at[0] + 12000 > net->now) /* until all others have sent a heartbeat too */
		net_run(net, 1);
	for (int i = 0; i < 5; i++)
		latest = l.at[i] > latest ? l.at[i] : latest;
	for (int i = 0; i < 5; i++)
		cr_assert_leq(latest - l.at[i], 1000, "node %d", i);
	net_free(net);
}

Test(gossip, delayed_heartbeat_counts_from_its_arrival)
{
	struct net *net = started(2);
	struct gossip_member m;
	uint64_t at;

	net->wait_max_us = 24000;
	net_run(net, 5000);
	cr_assert(gossip_find(net->nodes[0].g, net_id(1), &m));
	cr_assert_leq(m.rtt_us, 2 * (int64_t)net->delay_max_us);
	for (int i = 0; i < 20; i++) {
		at = net->now;
		net_cut(net, 0, 1, true);
		net_run(net, 400);
		cr_assert_leq(latest_ms(net, 1, at), 301);
		net_cut(net, 0, 1, false);
		cr_assert(net_until(net, 2000, net_agrees));
		net_run(net, 1000);
	}
	net_free(net);
}

Test(gossip, the_round_trip_is_measured)
{
	struct net *net = started(2);
	struct gossip_member m;

	net_run(net, 3000);
	cr_assert(gossip_find(net->nodes[0].g, net_id(1), &m));
	cr_assert_geq(m.rtt_us, 2 * (int64_t)net->delay_min_us);
	cr_assert_leq(m.rtt_us, 2 * (int64_t)net->delay_max_us);
	net_free(net);
}

Test(gossip, kill_is_detected_after_two_missed_heartbeats)
{
	struct net *net = started(3);
	uint64_t at = net->now;
	double ms;

	net_kill(net, 2);
	net_run(net, 500);
	ms = latest_ms(net, 2, at);
	cr_assert_geq(ms, 25);
	cr_assert_leq(ms, 60);
	net_free(net);
}

Test(gossip, silent_host_is_dead_after_the_failure_timeout)
{
	struct net *net = started(3);
	uint64_t at = net->now;
	double ms;

	net_cut(net, 0, 2, true);
	net_cut(net, 1, 2, true);
	net_run(net, 1000);
	ms = latest_ms(net, 2, at);
	cr_assert_geq(ms, 270);
	cr_assert_leq(ms, 340);
	net_free(net);
}

Test(gossip, all_of_twenty_detect_a_silent_node_in_time)
{
	struct net *net = started(20);
	uint64_t at = net->now;

	net_split(net, 1, true);
	net_run(net, 1000);
	cr_assert_leq(latest_ms(net, 0, at), 340);
	net_free(net);
}

Test(gossip, single_observer_can_declare_a_death)
{
	struct net *net = started(2);
	uint64_t at = net->now;

	net_cut(net, 0, 1, true);
	net_run(net, 1000);
	cr_assert_leq(latest_ms(net, 1, at), 340);
	net_free(net);
}

Test(gossip, closed_liveness_connection_alone_is_no_death)
{
	struct net *net = started(3);

	clear_changes(net);
	gossip_liveness(net->nodes[0].g, net_time(net, 0), net_id(2), false);
	gossip_liveness(net->nodes[1].g, net_time(net, 1), net_id(2), false);
	net_run(net, 1000);
	cr_assert_eq(net_state(net, 0, 2), GOSSIP_ALIVE);
	cr_assert_eq(changes_of(net, 2), 0);
	net_free(net);
}

Test(gossip, open_liveness_connection_is_no_proof_of_life)
{
	struct net *net = started(3);
	uint64_t at = net->now;

	net_stop(net, 2);
	net_run(net, 1000);
	cr_assert_leq(latest_ms(net, 2, at), 340);
	net_free(net);
}

Test(gossip, one_cut_link_of_three_causes_no_death_or_flapping)
{
	struct net *net = started(3);

	net_cut(net, 0, 1, true);
	net_run(net, 1000);
	cr_assert_eq(net_state(net, 0, 1), GOSSIP_SUSPECT);
	cr_assert_eq(net_state(net, 2, 1), GOSSIP_SUSPECT);
	clear_changes(net);
	net_run(net, 60000);
	for (int i = 0; i < 3; i++)
		cr_assert_eq(changes_of(net, i), 0, "n%d", i);
	net_cut(net, 0, 1, false);
	cr_assert(net_until(net, 100, net_agrees));
	net_free(net);
}

/* A deaf node can send but not receive. */
Test(gossip, node_that_cannot_receive_is_dead_within_two_timeouts_and_detects_its_isolation)
{
	struct net *net = started(3);
	struct gossip_self self;
	uint64_t at = net->now;

	net->cut[0][2] = net->cut[1][2] = true;
	net_run(net, 600);
	cr_assert_leq(latest_ms(net, 2, at), 600);
	gossip_self(net->nodes[2].g, &self);
	cr_assert(self.isolated);
	cr_assert_eq(net_state(net, 2, 0), GOSSIP_DEAD, "nobody is usable from here");
	cr_assert_eq(net_state(net, 0, 1), GOSSIP_ALIVE, "it blames nobody in public");
	net_free(net);
}

/* A mute node can receive but not send. */
Test(gossip, node_that_cannot_send_detects_it_and_accuses_no_peer)
{
	struct net *net = started(3);
	struct gossip_self self;
	uint64_t at = net->now;

	net->cut[2][0] = net->cut[2][1] = true;
	net_run(net, 1000);
	cr_assert_leq(latest_ms(net, 2, at), 340);
	gossip_self(net->nodes[2].g, &self);
	cr_assert(self.unheard);
	cr_assert(self.accused);
	cr_assert_eq(net_state(net, 2, 0), GOSSIP_ALIVE);
	cr_assert_eq(net_state(net, 2, 1), GOSSIP_ALIVE);
	net_free(net);
}

Test(gossip, in_a_pair_the_node_that_cannot_receive_is_declared_dead)
{
	struct net *net = started(2);

	net->cut[0][1] = true;
	net_run(net, 600);
	cr_assert_eq(net_state(net, 0, 1), GOSSIP_DEAD);
	cr_assert_eq(net_state(net, 1, 0), GOSSIP_DEAD);
	net_free(net);
}

Test(gossip, partition_is_detected_and_heals_without_disturbing_the_majority)
{
	struct net *net = started(5);

	net_split(net, 2, true);
	net_run(net, 1000);
	for (int i = 0; i < 5; i++)
		for (int j = 0; j < 5; j++)
			cr_assert_eq(net_state(net, i, j),
				(i < 2) == (j < 2) ? GOSSIP_ALIVE : GOSSIP_DEAD, "n%d of n%d", i,
				j);
	clear_changes(net);
	net_split(net, 2, false);
	cr_assert(net_until(net, 1500, net_agrees));
	net_run(net, 2000);
	cr_assert(net_agrees(net));
	for (int i = 2; i < 5; i++)
		for (int j = 2; j < 5; j++)
			cr_assert_eq(net->nodes[i].deaths[j], 0, "n%d of n%d", i, j);
	net_free(net);
}

Test(gossip, small_partition_detects_the_rest_within_three_timeouts)
{
	struct net *net = net_new(24, 3, 25, 300, 12);

	for (int i = 0; i < net->n; i++)
		net->nodes[i].config.balancer = false;
	net_start_all(net);
	cr_assert(net_until(net, 2000, net_agrees));
	net_run(net, 1000);
	net_split(net, 3, true);
	net_run(net, 3 * 300 + 200);
	for (int i = 0; i < net->n; i++)
		for (int j = 0; j < net->n; j++)
			cr_assert_eq(net_state(net, i, j),
				(i < 3) == (j < 3) ? GOSSIP_ALIVE : GOSSIP_DEAD, "n%d of n%d", i,
				j);
	net_split(net, 3, false);
	cr_assert(net_until(net, 2000, net_agrees));
	net_free(net);
}

Test(gossip, small_partition_detects_the_rest_with_slow_heartbeats)
{
	struct net *net = net_new(24, 3, 200, 3000, 13);

	for (int i = 0; i < net->n; i++)
		net->nodes[i].config.balancer = false;
	net_start_all(net);
	cr_assert(net_until(net, 20000, net_agrees));
	net_run(net, 10000);
	net_split(net, 3, true);
	net_run(net, 3 * 3000 + 1600);
	for (int i = 0; i < 3; i++)
		for (int j = 3; j < net->n; j++)
			cr_assert_eq(net_state(net, i, j), GOSSIP_DEAD, "n%d of n%d", i, j);
	net_free(net);
}

Test(gossip, recovery_from_a_switch_outage_causes_no_false_deaths)
{
	static const int sizes[] = {5, 10, 30, 60};

	for (size_t k = 0; k < 4; k++) {
		struct net *net = started(sizes[k]);

		for (int away = 1; away >= 0; away--) {
			for (int i = 0; i < net->n; i++)
				for (int j = i + 1; j < net->n; j++)
					net_cut(net, i, j, away);
			if (away) {
				net_run(net, 2000);
				cr_assert_eq(net_state(net, 0, 1), GOSSIP_DEAD);
			}
			clear_changes(net);
		}
		cr_expect(net_until(net, 200, net_agrees), "%d nodes", net->n);
		net_run(net, 2000);
		for (int i = 0; i < net->n; i++)
			for (int j = 0; j < net->n; j++)
				cr_assert_eq(net->nodes[i].deaths[j], 0, "n%d of n%d of %d", i, j,
					net->n);
		net_free(net);
	}
}

/* The votes and deaths do not all fit in one heartbeat, and the sender's own votes must. */
Test(gossip, mass_failure_of_nearly_half_is_detected_in_about_two_timeouts)
{
	struct net *net = started(100);
	uint64_t since = net->now;

	for (int i = 55; i < 100; i++)
		for (int j = 0; j < i; j++)
			net_cut(net, i, j, true);
	net_run(net, 2000);
	for (int i = 55; i < 100; i++)
		for (int j = 0; j < 55; j++) {
			cr_assert_eq(net->nodes[j].said[i], GOSSIP_DEAD, "n%d of n%d", j, i);
			cr_assert_leq(net->nodes[j].cast_at[i] - since, 750000, "n%d of n%d", j, i);
		}
	net_free(net);
}

Test(gossip, node_declared_dead_refutes_with_a_higher_incarnation)
{
	struct net *net = started(3);
	struct gossip_member before, behind;
	struct gossip_stats stats;

	cr_assert(gossip_find(net->nodes[0].g, net_id(2), &before));
	net_split(net, 2, true);
	net_run(net, 1000);
	cr_assert_eq(net_state(net, 0, 2), GOSSIP_DEAD);
	net_split(net, 2, false);
	cr_assert(net_until(net, 600, net_agrees));
	cr_assert(gossip_find(net->nodes[0].g, net_id(2), &behind));
	cr_assert_eq(behind.epoch, before.epoch);
	cr_assert_gt(behind.incarnation, before.incarnation);
	gossip_stats(net->nodes[2].g, &stats);
	cr_assert_eq(stats.refutations, 1);
	net_free(net);
}

Test(gossip, isolated_node_spreads_no_deaths)
{
	struct net *net = started(3);
	struct gossip_stats stats;

	net_split(net, 1, true);
	net_run(net, 2000);
	cr_assert_eq(net_state(net, 0, 1), GOSSIP_DEAD);
	net_split(net, 1, false);
	clear_changes(net);
	cr_assert(net_until(net, 1000, net_agrees));
	for (int i = 1; i < 3; i++) {
		gossip_stats(net->nodes[i].g, &stats);
		cr_assert_eq(stats.refutations, 0, "nobody told n%d that it is dead", i);
	}
	net_free(net);
}

Test(gossip, lagging_node_casts_no_votes)
{
	struct net *net = started(2);
	struct gossip_stats before, behind;
	struct gossip_self self;

	gossip_stats(net->nodes[0].g, &before);
	net_stop(net, 0);
	net_run(net, 10000);
	for (size_t i = 0; i < net->n_wire; i++)
		net->wire[i]->to = -1;
	net->n_wire = 0; /* drop the packets queued for it */
	net_continue(net, 0);
	net_run(net, 10);
	gossip_self(net->nodes[0].g, &self);
	cr_assert(self.lagging);
	net_run(net, 1000);
	gossip_stats(net->nodes[0].g, &behind);
	cr_assert_eq(behind.votes_cast, before.votes_cast);
	cr_assert(net_agrees(net));
	net_free(net);
}

/* Runs the network while node 0 is always three heartbeats late. */
static void run_with_lag(struct net *net, unsigned ms)
{
	for (unsigned i = 0; i < ms; i += 4 * net->heartbeat_ms) {
		net_stop(net, 0);
		net_run(net, 4 * net->heartbeat_ms - 1);
		net_continue(net, 0);
		net_run(net, 1);
	}
}

Test(gossip, node_that_always_lags_still_detects_a_hung_member)
{
	for (int n = 2; n <= 3; n++) {
		struct net *net = started(n);

		run_with_lag(net, 10 * net->failure_timeout_ms);
		cr_assert(net_agrees(net));
		net_stop(net, 1);
		run_with_lag(net, 4 * net->failure_timeout_ms);
		for (int i = 0; i < n; i += 2)
			cr_expect_eq(net_state(net, i, 1), GOSSIP_DEAD, "n%d of %d", i, n);
		net_continue(net, 1);
		run_with_lag(net, 4 * net->failure_timeout_ms);
		cr_expect(net_agrees(net));
		net_free(net);
	}
}

/* Returns the delay of the next urgent heartbeat after a timer that ran late_ms late. */
static uint64_t hurry_us(unsigned late_ms)
{
	struct net *net = started(3);
	struct gossip *g = net->nodes[0].g;
	struct gossip_time t = net_time(net, 0);
	uint64_t us;

	net_kill(net, 2);
	net_run(net, 1000);
	t.now = mono_add_ms(gossip_deadline(g), late_ms);
	gossip_tick(g, t);
	cr_assert(gossip_forget(g, t, net_id(2)));
	us = mono_diff_us(t.now, gossip_deadline(g));
	net_free(net);
	return us;
}

Test(gossip, late_timers_slow_down_urgent_heartbeats)
{
	cr_expect_eq(hurry_us(0), 5000, "a fifth of a beat");
	cr_expect_eq(hurry_us(4), 16000);
}

Test(gossip, no_false_verdict_in_ten_minutes_of_20_percent_loss)
{
	struct net *net = started(5);
	struct gossip_stats stats;

	net->loss = 0.2;
	net_run(net, 600000);
	for (int i = 0; i < 5; i++) {
		gossip_stats(net->nodes[i].g, &stats);
		cr_assert_eq(stats.deaths, 0);
	}
	net_free(net);
}

/* A departed node may keep running for a long time while its connections drain. */
Test(gossip, departed_node_does_not_declare_the_silent_others_dead)
{
	for (int n = 2; n <= 12; n += 10) {
		struct net *net = started(n);

		clear_changes(net);
		gossip_leave(net->nodes[0].g, net_time(net, 0));
		net_run(net, 10000);
		for (int i = 1; i < n; i++) {
			cr_assert_eq(net->nodes[i].said[0], GOSSIP_LEFT);
			cr_assert_eq(net->nodes[0].said[i], GOSSIP_ALIVE);
			cr_assert_eq(net->nodes[0].deaths[i], 0, "n%d of %d", i, n);
		}
		net_free(net);
	}
}

static void tell_that_it_left(struct net *net, int node, uint64_t which)
{
	struct message_claim claim = {
		.id = 0x1000 + which * 7919 % 997, .epoch = 100 + which, .state = CLAIM_LEFT};
	struct message_self details = {.protocol_min = GOSSIP_PROTOCOL_MIN,
		.protocol_max = GOSSIP_PROTOCOL_MAX,
		.name = span_str("host"),
		.version = span_str("1")};

	membership_apply_claim(net->nodes[node].g, net_time(net, node), &claim, &details, false);
}

/* If nodes evicted different departed members, they would repair each other forever. */
Test(gossip, all_nodes_evict_the_same_departed_members)
{
	enum { ALL = 600 };
	struct net *net = net_new(2, 0, 25, 300, 15);

	net_start_all(net);
	for (uint64_t i = 0; i < ALL; i++) {
		tell_that_it_left(net, 0, i);
		tell_that_it_left(net, 1, ALL - 1 - i);
	}
	for (uint64_t i = 0; i < ALL; i++) {
		uint64_t id = 0x1000 + i * 7919 % 997;

		cr_assert_eq(!member_find(net->nodes[0].g, id), !member_find(net->nodes[1].g, id),
			"the one with epoch %d", 100 + (int)i);
	}
	net_free(net);
}

Test(gossip, departure_is_immediate_and_raises_no_suspicion)
{
	struct net *net = started(3);
	struct gossip_stats stats;

	gossip_leave(net->nodes[2].g, net_time(net, 2));
	net_drain(net, 2);
	net_run(net, 10);
	cr_assert_eq(net_state(net, 0, 2), GOSSIP_LEFT);
	cr_assert_eq(net_state(net, 1, 2), GOSSIP_LEFT);
	net_run(net, 100);
	net_kill(net, 2);
	net_run(net, 2000);
	cr_assert_eq(net_state(net, 0, 2), GOSSIP_LEFT);
	gossip_stats(net->nodes[0].g, &stats);
	cr_assert_eq(stats.votes_cast, 0);
	net_start(net, 2);
	cr_assert(net_until(net, 1000, net_agrees), "and comes back by itself");
	net_free(net);
}

Test(gossip, quick_restart_raises_the_epoch_and_causes_no_death)
{
	struct net *net = started(3);
	struct gossip_member before, behind;
	uint64_t at = net->now;

	cr_assert(gossip_find(net->nodes[0].g, net_id(2), &before));
	net_kill(net, 2);
	net_start(net, 2);
	cr_assert(net_until(net, 1000, net_agrees));
	net_run(net, 1000);
	cr_assert(net_agrees(net));
	cr_assert(gossip_find(net->nodes[0].g, net_id(2), &behind));
	cr_assert_gt(behind.epoch, before.epoch);
	cr_assert_lt(net->nodes[0].cast_at[2], at, "nobody saw it dead");
	net_free(net);
}

Test(gossip, epoch_rises_despite_lost_state_and_a_clock_set_back)
{
	struct net *net = started(3);
	struct gossip_member before, behind;

	cr_assert(gossip_find(net->nodes[0].g, net_id(2), &before));
	net_kill(net, 2);
	net_run(net, 1000);
	net->nodes[2].wall_offset_ms = -86400000;
	net->nodes[2].epochs = net->nodes[2].config.epoch = 0;
	net_start(net, 2);
	cr_assert(net_until(net, 1000, net_agrees));
	cr_assert(gossip_find(net->nodes[0].g, net_id(2), &behind));
	cr_assert_gt(behind.epoch, before.epoch);
	cr_assert_geq(net->nodes[2].epochs_told, 1, "to be stored");
	cr_assert_eq(net->nodes[2].epochs, behind.epoch);
	net_free(net);
}

Test(gossip, cluster_restarts_within_three_seconds_under_packet_loss)
{
	struct net *net = started(5);

	net->loss = 0.2;
	for (int i = 0; i < 5; i++)
		net_kill(net, i);
	for (int i = 0; i < 5; i++)
		net_start(net, i);
	cr_assert(net_until(net, 3000, net_agrees));
	net_free(net);
}

Test(gossip, only_dead_members_are_removed_and_on_all_nodes)
{
	struct net *net = started(3);

	cr_assert_not(gossip_forget(net->nodes[0].g, net_time(net, 0), net_id(2)));
	cr_assert_not(gossip_forget(net->nodes[0].g, net_time(net, 0), net_id(0)));
	net_kill(net, 2);
	net_run(net, 500);
	cr_assert(gossip_forget(net->nodes[0].g, net_time(net, 0), net_id(2)));
	net_drain(net, 0);
	net_run(net, 200);
	for (int i = 0; i < 2; i++) {
		cr_assert(net->nodes[i].forgot[2]);
		cr_assert_eq(gossip_count(net->nodes[i].g), 2);
	}
	net_start(net, 2);
	cr_assert(net_until(net, 1000, net_agrees), "it may come back with a higher epoch");
	net_free(net);
}

Test(gossip, absent_node_learns_of_a_removal)
{
	struct net *net = started(4);

	net_kill(net, 3);
	net_run(net, 500);
	net_split(net, 1, true);
	net_run(net, 1000);
	cr_assert(gossip_forget(net->nodes[1].g, net_time(net, 1), net_id(3)));
	net_drain(net, 1);
	net_run(net, 3000);
	net_split(net, 1, false);
	net_run(net, 3000);
	for (int i = 0; i < 3; i++)
		cr_assert_eq(gossip_count(net->nodes[i].g), 3, "n%d", i);
	net_free(net);
}

Test(gossip, versions_are_exchanged_and_the_highest_common_one_is_known)
{
	struct net *net = net_new(3, 1, 25, 300, 9);
	struct gossip_self self;

	net->nodes[0].config.protocol_min = 1;
	net->nodes[0].config.protocol_max = 3;
	net->nodes[1].config.protocol_min = 1;
	net->nodes[1].config.protocol_max = 2;
	net->nodes[2].config.protocol_min = 4;
	net->nodes[2].config.protocol_max = 4;
	net_start_all(net);
	net_run(net, 2000);
	gossip_self(net->nodes[0].g, &self);
	cr_assert_eq(self.protocol, 2);
	cr_assert_eq(gossip_count(net->nodes[0].g), 2, "who speaks nothing of ours is no member");
	net_free(net);
}

Test(gossip, liveness_connections_go_to_observed_members)
{
	struct net *net = started(3);

	for (int i = 0; i < 3; i++)
		for (int j = 0; j < 3; j++)
			cr_assert_eq(net->nodes[i].liveness_wanted[j], i != j);
	net_kill(net, 2);
	net_run(net, 500);
	cr_assert_not(net->nodes[0].liveness_wanted[2]);
	net_free(net);
}

/* All members die in one step, so none briefly becomes a neighbour. */
Test(gossip, isolated_node_requests_no_liveness_connections)
{
	struct net *net = started(20);

	net->nodes[0].lifelines_asked = 0;
	net_split(net, 1, true);
	net_run(net, 1000);
	cr_assert_eq(net_state(net, 0, 19), GOSSIP_DEAD);
	cr_assert_eq(net->nodes[0].lifelines_asked, 0);
	net_free(net);
}

Test(gossip, idle_bandwidth_is_within_the_budget)
{
	static const struct {
		int n;
		uint32_t heartbeat_ms, failure_timeout_ms;
		double kilobytes;
	} budgets[] = {{3, 25, 300, 16}, {20, 25, 300, 70}, {100, 50, 600, 40}};

	for (size_t b = 0; b < 3; b++) {
		struct net *net = net_new(
			budgets[b].n, 3, budgets[b].heartbeat_ms, budgets[b].failure_timeout_ms, 5);
		uint64_t most = 0;

		net_start_all(net);
		net_run(net, 6000);
		for (int i = 0; i < net->n; i++)
			net->nodes[i].bytes_out = 0;
		net_run(net, 2000);
		for (int i = 0; i < net->n; i++)
			if (net->nodes[i].bytes_out > most)
				most = net->nodes[i].bytes_out;
		cr_expect_leq((double)most / 2000, budgets[b].kilobytes, "N=%d: %f kB/s",
			budgets[b].n, (double)most / 2000);
		net_free(net);
	}
}
