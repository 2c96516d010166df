#include "world.h"

#include <criterion/criterion.h>

static struct world w;

static void stop_world(void)
{
	world_end(&w);
}

TestSuite(admission, .fini = stop_world);

/* Starts lb-01 and lb-02 and waits until they serve. */
static void start_two(void)
{
	world_start(&w, 0);
	world_start(&w, 1);
	world_meet(&w, 0);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
}

/* Starts lb-01 and lb-02, then adds the absent lb-03 and lb-04 to their configuration. */
static size_t name_two_that_do_not_run(void)
{
	size_t owner;

	world_make(&w, 4);
	w.n_peers = 2;
	w.has_gateway = true;
	start_two();
	cr_assert_geq(world_owner(&w, 0), 0);
	owner = (size_t)world_owner(&w, 0);
	w.n_peers = 4;
	world_reload(&w, 0);
	world_reload(&w, 1);
	return owner;
}

Test(admission, absent_peers_added_by_a_reload_do_not_break_quorum)
{
	size_t owner = name_two_that_do_not_run(), other = 1 - owner;

	world_run(&w, 10 * FAILURE_TIMEOUT_MS);
	cr_expect_eq(w.nodes[owner].drops[0], 0);
	world_crash(&w, other);
	world_tell(&w, owner, other, ELECT_DEAD);
	world_start(&w, other);
	cr_expect_eq(world_voters(&w, other), 2, "it is remembered");
	world_meet(&w, other);
	for (size_t i = 2; i < 4; i++) {
		world_start(&w, i);
		world_meet(&w, i);
		world_run(&w, JOINS_MS);
		cr_expect_eq(world_voters(&w, 0), i + 1, "it came");
		cr_expect_eq(world_voters(&w, 1), i + 1);
	}
	cr_expect_eq(world_voters(&w, 2), 4);
	cr_expect_eq(w.nodes[owner].drops[0], 0);
	for (size_t i = 2; i < 4; i++) {
		world_crash(&w, i);
		world_tell_all(&w, i, ELECT_DEAD);
	}
	cr_expect_not(world_quorate(&w, owner), "dead, but they did not leave");
}

Test(admission, unconfigured_joining_node_reports_no_loss_of_quorum)
{
	world_make(&w, 4);
	w.n_peers = 3;
	for (size_t i = 0; i < 3; i++)
		world_start(&w, i);
	for (size_t i = 0; i < 3; i++)
		world_meet(&w, i);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	w.n_peers = 4;
	world_start(&w, 3);
	for (size_t i = 0; i < 3; i++)
		world_tell(&w, 3, i, ELECT_ALIVE);
	w.lose_kind = ELECT_SYNCED; /* keeps the node waiting for admission briefly */
	world_meet(&w, 3);
	w.lose_kind = 0;
	world_run(&w, JOINS_MS);
	for (size_t i = 0; i < 4; i++) {
		cr_expect_eq(world_voters(&w, i), 4);
		cr_expect_eq(w.nodes[i].quorum_news[false], 0);
		cr_expect_eq(w.nodes[i].quorum_news[true], 1);
	}
}

Test(admission, missing_quorum_at_startup_is_reported_after_a_delay)
{
	world_make(&w, 3);
	world_start(&w, 0);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	cr_expect_eq(w.nodes[0].quorum_news[false], 0, "they may be starting, too");
	world_run(&w, 20 * FAILURE_TIMEOUT_MS);
	cr_expect_eq(w.nodes[0].quorum_news[false], 1);
}

Test(admission, absent_peers_added_by_a_restart_do_not_break_quorum)
{
	world_make(&w, 4);
	w.n_peers = 2;
	start_two();
	world_crash(&w, 0);
	world_crash(&w, 1);
	w.n_peers = 4;
	world_start(&w, 0);
	world_start(&w, 1);
	world_meet(&w, 0);
	cr_expect_eq(world_voters(&w, 0), 2);
	cr_expect(world_quorate(&w, 0) && world_quorate(&w, 1));
	world_start(&w, 2);
	world_meet(&w, 2);
	world_repair(&w, 0, 2);
	world_run(&w, JOINS_MS);
	for (size_t i = 0; i < 3; i++)
		cr_expect_eq(world_voters(&w, i), 3, "it came");
}

Test(admission, voter_returning_at_another_address_needs_no_admission)
{
	world_make(&w, 3);
	world_boot(&w);
	for (size_t i = 0; i < 3; i++)
		world_crash(&w, i);
	w.has_moved = true;
	start_two();
	for (size_t i = 0; i < 2; i++) {
		cr_expect(world_quorate(&w, i), "two of three");
		cr_expect_eq(world_voters(&w, i), 3);
	}
}

/* Older versions stored no name in the item of a removed address, and never revoked the item. */
Test(admission, address_removed_by_an_older_version_needs_no_admission)
{
	struct elect_quorum q;

	name_two_that_do_not_run();
	for (size_t i = 0; i < w.nodes[0].n_kept; i++)
		if (w.nodes[0].kept[i].key_n > 8)
			w.nodes[2].kept[w.nodes[2].n_kept++] = w.nodes[0].kept[i];
	cr_assert_eq(w.nodes[2].n_kept, 2);
	world_start(&w, 2);
	elect_quorum(w.nodes[2].e, &q);
	cr_expect(strstr(q.text, "new"), "%s", q.text);
	world_crash(&w, 2);
	for (size_t i = 0; i < 2; i++)
		w.nodes[2].kept[i].value_n -= strlen("new");
	world_start(&w, 2);
	elect_quorum(w.nodes[2].e, &q);
	cr_expect(!strstr(q.text, "new"), "%s", q.text);
}

Test(admission, nodes_joining_during_a_partition_restore_no_quorum)
{
	size_t cut_off = name_two_that_do_not_run(), other = 1 - cut_off;

	w.nodes[cut_off].gateway = false;
	world_part(&w, cut_off, other);
	world_run(&w, 5000);
	cr_assert_eq(world_owner(&w, 0), (int)other);
	for (size_t i = 2; i < 4; i++) {
		w.cut[other][i] = w.cut[i][other] = true;
		w.nodes[i].gateway = false;
		world_start(&w, i);
		world_tell(&w, cut_off, i, ELECT_ALIVE);
		world_tell(&w, i, cut_off, ELECT_ALIVE);
		world_repair(&w, cut_off, i);
	}
	world_tell(&w, 2, 3, ELECT_ALIVE);
	world_tell(&w, 3, 2, ELECT_ALIVE);
	world_run(&w, 10 * FAILURE_TIMEOUT_MS);
	cr_expect_eq(world_owner(&w, 0), (int)other);
	cr_expect_not(world_quorate(&w, cut_off));
	for (size_t i = 0; i < 4; i++)
		w.cut[other][i] = w.cut[i][other] = false;
	world_repair(&w, cut_off, other);
	world_meet(&w, other);
	world_run(&w, JOINS_MS);
	cr_expect_eq(world_owner(&w, 0), (int)other);
	for (size_t i = 0; i < 4; i++)
		cr_expect_eq(world_voters(&w, i), 4);
}

/* The new nodes list all peers, but the first three still list only each other. */
Test(admission, unconfigured_joining_nodes_restore_no_quorum)
{
	struct elect_quorum q;

	world_make(&w, 5);
	w.n_peers = 3;
	for (size_t i = 0; i < 3; i++)
		world_start(&w, i);
	for (size_t i = 0; i < 3; i++)
		world_meet(&w, i);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	world_part(&w, 0, 2);
	world_part(&w, 1, 2);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	cr_assert_not(world_quorate(&w, 2));
	w.n_peers = 5;
	for (size_t i = 3; i < 5; i++) {
		w.cut[0][i] = w.cut[i][0] = w.cut[1][i] = w.cut[i][1] = true;
		world_start(&w, i);
		world_tell(&w, 2, i, ELECT_ALIVE);
		world_tell(&w, i, 2, ELECT_ALIVE);
	}
	world_tell(&w, 3, 4, ELECT_ALIVE);
	world_tell(&w, 4, 3, ELECT_ALIVE);
	world_run(&w, 10 * FAILURE_TIMEOUT_MS);
	elect_quorum(w.nodes[2].e, &q);
	cr_expect_not(q.met);
	cr_expect(strstr(q.text, "1 of 3 voters alive, 2 needed; joining nodes do not count"), "%s",
		q.text);
	cr_expect(world_owner(&w, 0) == 0 || world_owner(&w, 0) == 1);
	memset(w.cut, 0, sizeof(w.cut));
	for (size_t i = 0; i < 5; i++)
		world_meet(&w, i);
	world_run(&w, JOINS_MS);
	for (size_t i = 0; i < 5; i++) {
		elect_quorum(w.nodes[i].e, &q);
		cr_expect_eq(world_voters(&w, i), 5, "%zu %s", i, q.text);
	}
}

/*
 * lb-03 is gone permanently. Partitions lb-01 from lb-02, and starts a replacement with an empty
 * disk on lb-01's side.
 */
static void replace_the_third_in_a_split(void)
{
	world_part(&w, 0, 1);
	w.cut[1][2] = w.cut[2][1] = true;
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	w.nodes[2].n_kept = w.nodes[2].named = 0;
	world_start(&w, 2);
	world_tell(&w, 0, 2, ELECT_ALIVE);
	world_tell(&w, 2, 0, ELECT_ALIVE);
	world_repair(&w, 0, 2);
	world_run(&w, 4 * FAILURE_TIMEOUT_MS);
	cr_expect_not(world_quorate(&w, 0), "lb-02 may serve, as one of two");
	cr_expect_eq(world_owner(&w, 0), -1);
	w.cut[1][2] = w.cut[2][1] = false;
	world_heal(&w, 0, 1);
	world_repair(&w, 0, 1);
	world_meet(&w, 2);
	world_run(&w, JOINS_MS);
	cr_expect_geq(world_owner(&w, 0), 0);
	for (size_t i = 0; i < 3; i++)
		cr_expect_eq(world_voters(&w, i), 3);
}

Test(admission, replacement_of_a_removed_voter_needs_admission)
{
	world_make(&w, 3);
	world_boot(&w);
	world_crash(&w, 2);
	world_tell_all(&w, 2, ELECT_DEAD);
	cr_expect_eq(elect_forget(w.nodes[1].e, w.now, world_id(2)), ELECT_REMOVED);
	world_drain(&w);
	replace_the_third_in_a_split();
}

Test(admission, replacement_of_a_departed_voter_needs_admission)
{
	world_make(&w, 3);
	world_boot(&w);
	elect_stop(w.nodes[2].e, w.now, true);
	world_drain(&w);
	world_run(&w, FAILURE_TIMEOUT_MS);
	world_tell_all(&w, 2, ELECT_LEFT);
	world_crash(&w, 2);
	replace_the_third_in_a_split();
}

Test(admission, renamed_node_is_not_removed_with_its_old_name)
{
	struct elect_member renamed = {.id = world_id(3),
		.name = "lb-3b",
		.addr = {{[10] = 0xff, 0xff, 192, 0, 2, 3}, 7946},
		.state = ELECT_ALIVE,
		.balancer = true,
		.role_known = true};

	world_make(&w, 4);
	w.n_peers = 3;
	for (size_t i = 0; i < 3; i++)
		world_start(&w, i);
	for (size_t i = 0; i < 3; i++)
		world_meet(&w, i);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	world_crash(&w, 2);
	world_tell_all(&w, 2, ELECT_LEFT);
	elect_member(w.nodes[0].e, w.now, &renamed);
	world_drain(&w);
	cr_expect_eq(world_voters(&w, 0), 4);
	cr_expect_eq(elect_forget(w.nodes[0].e, w.now, world_id(2)), ELECT_REMOVED);
	world_drain(&w);
	cr_expect_eq(world_voters(&w, 0), 3, "with the new name");
}

Test(admission, renamed_node_replaces_its_old_voter_entry)
{
	struct elect_config config = {.id = world_id(3),
		.name = "lb-1b",
		.addr = {{[10] = 0xff, 0xff, 192, 0, 2, 1}, 7946},
		.was_quorate = true,
		.run = 1,
		.heartbeat_ms = HEARTBEAT_MS,
		.failure_timeout_ms = FAILURE_TIMEOUT_MS};
	struct elect_quorum q;
	struct elect_event ev;
	struct elect *e;

	world_make(&w, 3);
	world_boot(&w);
	for (size_t i = 1; i < 3; i++)
		world_repair(&w, i, 0);
	world_crash(&w, 0);
	e = elect_new(&config, w.now);
	cr_assert_not_null(e);
	for (size_t i = 0; i < w.nodes[0].n_kept; i++) {
		const struct world_item *kept = &w.nodes[0].kept[i];

		elect_item(e, w.now, span_of(kept->key, kept->key_n),
			span_of(kept->value, kept->value_n));
	}
	elect_start(e, w.now);
	elect_quorum(e, &q);
	cr_expect_eq(q.voters, 3, "%u", q.voters);
	while (elect_next(e, w.now, &ev))
		if (ev.kind == ELECT_VOTER)
			elect_item(w.nodes[1].e, w.now, ev.key, ev.value);
	elect_free(e);
	cr_expect_eq(world_voters(&w, 1), 3, "%u", world_voters(&w, 1));
}

/*
 * lb-04 served alone before its peers were configured, so it treats them as joining nodes. They
 * cannot hear it yet.
 */
static void begin_alone_beside_three(void)
{
	world_make(&w, 4);
	w.has_gateway = true;
	w.n_peers = 3;
	for (size_t i = 0; i < 3; i++) {
		w.cut[i][3] = w.cut[3][i] = true;
		world_start(&w, i);
		world_meet(&w, i);
	}
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	w.n_peers = 0;
	world_start(&w, 3);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	w.n_peers = 4;
	world_reload(&w, 3);
}

/* lb-01 served alone and was stopped. The others then started with all three configured. */
Test(admission, node_waits_for_unseen_peers_before_claiming)
{
	int owner;

	world_make(&w, 3);
	w.n_peers = 1;
	world_start(&w, 0);
	world_run(&w, FAILURE_TIMEOUT_MS);
	cr_expect_eq(world_owner(&w, 0), 0);
	world_crash(&w, 0);
	w.n_peers = 3;
	for (size_t i = 1; i < 3; i++)
		world_start(&w, i);
	world_meet(&w, 1);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	owner = world_owner(&w, 0);
	cr_expect_gt(owner, 0);
	world_start(&w, 0);
	world_drain(&w);
	world_run(&w, FAILURE_TIMEOUT_MS / 2);
	cr_expect_eq(world_owner(&w, 0), owner);
	world_meet(&w, 0);
	world_run(&w, JOINS_MS);
	cr_expect_eq(world_owner(&w, 0), owner);
	for (size_t i = 0; i < 3; i++)
		cr_expect_eq(world_voters(&w, i), 3);
}

Test(admission, vip_owner_needs_no_admission)
{
	size_t owner;

	begin_alone_beside_three();
	for (size_t i = 0; i < 3; i++)
		w.cut[i][3] = w.cut[3][i] = false;
	owner = w.nodes[0].has[0] ? 0 : w.nodes[1].has[0] ? 1 : 2;
	world_repair(&w, 3, owner);
	world_run(&w, FAILURE_TIMEOUT_MS);
	cr_expect_eq(w.nodes[owner].drops[0], 0);
	for (size_t i = 0; i < 3; i++)
		cr_expect(world_quorate(&w, i));
}

Test(admission, isolated_node_does_not_exclude_established_voters)
{
	begin_alone_beside_three();
	world_part(&w, 0, 2);
	world_part(&w, 1, 2);
	w.cut[2][3] = w.cut[3][2] = false;
	world_repair(&w, 3, 2);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	cr_expect_geq(world_voters(&w, 2), 3);
	cr_expect_not(world_quorate(&w, 2));
}

/* Only lb-01 has the moved node's new address in its configuration, and lb-01 dies. */
Test(admission, moved_voter_needs_no_admission_and_counts_once)
{
	struct elect_peer peers[] = {
		{{{[10] = 0xff, 0xff, 192, 0, 2, 2}, 7946}, "192.0.2.2:7946", false},
		{{{[10] = 0xff, 0xff, 192, 0, 2, 9}, 7946}, "192.0.2.9:7946", false}};
	struct elect_member moved = {.id = world_id(2),
		.name = "lb-03",
		.addr = peers[1].addr,
		.state = ELECT_ALIVE,
		.balancer = true,
		.role_known = true};

	world_make(&w, 3);
	world_boot(&w);
	elect_set_peers(w.nodes[0].e, peers, 2);
	elect_start(w.nodes[0].e, w.now);
	world_drain(&w);
	world_crash(&w, 0);
	world_tell_all(&w, 0, ELECT_DEAD);
	elect_member(w.nodes[1].e, w.now, &moved);
	world_drain(&w);
	cr_expect_eq(world_voters(&w, 1), 3);
	cr_expect(world_quorate(&w, 1), "two of three");
}

Test(admission, reload_during_a_partition_restores_no_quorum)
{
	world_make(&w, 3);
	w.n_peers = 2;
	start_two();
	world_part(&w, 0, 1);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	cr_assert_not(world_quorate(&w, 0));
	w.n_peers = 3;
	world_reload(&w, 0);
	world_start(&w, 2);
	w.cut[1][2] = w.cut[2][1] = true;
	world_tell(&w, 0, 2, ELECT_ALIVE);
	world_tell(&w, 2, 0, ELECT_ALIVE);
	world_run(&w, 4 * FAILURE_TIMEOUT_MS);
	cr_expect_not(world_quorate(&w, 0), "lb-02 may have been told that lb-01 left");
	cr_expect_eq(world_owner(&w, 0), -1);
}

/*
 * The node hears the joining node but not lb-01, whose death is still undetected. All three are
 * configured.
 */
Test(admission, pending_admission_survives_a_restart)
{
	world_make(&w, 3);
	w.n_peers = 2;
	start_two();
	w.cut[0][1] = w.cut[1][0] = w.cut[0][2] = w.cut[2][0] = true;
	world_start(&w, 2);
	world_tell(&w, 1, 2, ELECT_ALIVE);
	world_tell(&w, 2, 1, ELECT_ALIVE);
	w.n_peers = 3;
	world_reload(&w, 1);
	elect_stop(w.nodes[1].e, w.now, false);
	world_drain(&w);
	world_crash(&w, 1);
	world_start(&w, 1);
	world_tell(&w, 1, 2, ELECT_ALIVE);
	world_tell(&w, 2, 1, ELECT_ALIVE);
	world_run(&w, 4 * FAILURE_TIMEOUT_MS);
	cr_expect_not(world_quorate(&w, 1), "lb-01 may serve without them");
	cr_expect_not(w.nodes[1].has[0] || w.nodes[2].has[0]);
}

/* Otherwise each of a hundred nodes would broadcast every arrival. */
Test(admission, nodes_with_quorum_do_not_publish_pending_admissions)
{
	world_make(&w, 3);
	w.n_peers = 2;
	start_two();
	w.lose_kind = ELECT_SYNCED;
	world_start(&w, 2);
	world_meet(&w, 2);
	world_run(&w, 10 * HEARTBEAT_MS);
	cr_expect_eq(world_voters(&w, 0), 2, "it waits");
	for (size_t i = 0; i < w.nodes[0].n_kept; i++)
		cr_expect_eq(w.nodes[0].kept[i].key_n, 8, "items are of nodes, and of no address");
}

/* With `named`, lb-03 is in the other nodes' configuration. */
static void reload_while_one_is_taken_in(bool named)
{
	world_make(&w, 3);
	w.n_peers = 2;
	start_two();
	w.n_peers = named ? 3 : 2;
	world_reload(&w, 0);
	world_start(&w, 2);
	world_meet(&w, 2);
	world_run(&w, FAILURE_TIMEOUT_MS);
	cr_expect_eq(world_voters(&w, 0), 2);
	world_reload(&w, 0);
	world_run(&w, FAILURE_TIMEOUT_MS);
	cr_expect_eq(world_voters(&w, 0), 2, "both counts have to hold for a while yet");
	world_run(&w, JOINS_MS);
	cr_expect_eq(world_voters(&w, 0), 3);
}

Test(admission, reload_does_not_shorten_an_admission)
{
	reload_while_one_is_taken_in(true);
	world_end(&w);
	reload_while_one_is_taken_in(false);
}

Test(admission, joining_node_serves_after_the_old_voters_are_removed)
{
	world_make(&w, 2);
	w.n_peers = 1;
	world_start(&w, 0);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	w.n_peers = 2;
	world_reload(&w, 0);
	world_crash(&w, 0);
	world_start(&w, 1);
	world_repair(&w, 0, 1);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	cr_expect_eq(world_owner(&w, 0), -1);
	cr_expect_eq(elect_forget(w.nodes[1].e, w.now, world_id(0)), ELECT_REMOVED);
	world_drain(&w);
	world_run(&w, 2 * FAILURE_TIMEOUT_MS);
	cr_expect_eq(world_owner(&w, 0), 1);
	world_start(&w, 0);
	world_meet(&w, 0);
	world_repair(&w, 1, 0);
	world_run(&w, JOINS_MS);
	cr_expect_eq(world_voters(&w, 0), 2);
	cr_expect_eq(world_voters(&w, 1), 2);
	cr_expect(world_quorate(&w, 0) && world_quorate(&w, 1));
}

/* lb-01 serves alone and has no peers. lb-02 joins, and dies after `ms`. */
static void lose_second_voter_after(uint64_t ms)
{
	world_make(&w, 2);
	w.has_gateway = true;
	w.n_peers = 0;
	world_start(&w, 0);
	world_run(&w, 3 * FAILURE_TIMEOUT_MS);
	w.n_peers = 2;
	world_start(&w, 1);
	world_tell(&w, 0, 1, ELECT_ALIVE);
	world_meet(&w, 1);
	world_run(&w, ms);
	world_crash(&w, 1);
	world_tell(&w, 0, 1, ELECT_DEAD);
	world_run(&w, JOINS_MS);
	cr_expect_eq(world_voters(&w, 0), 2);
	cr_expect_eq(world_owner(&w, 0), 0);
	cr_expect_eq(w.nodes[0].drops[0], 0);
}

Test(admission, first_node_survives_the_voter_that_it_admitted)
{
	lose_second_voter_after(2 * JOINS_MS);
}

Test(admission, first_node_survives_a_node_that_dies_while_joining)
{
	lose_second_voter_after(2 * FAILURE_TIMEOUT_MS);
}
