/* One balancer in a cluster of 100; the test plays the other 99 (doc/internals/decisions/021). */
#include "elect/private.h"

#include <criterion/criterion.h>

enum { OTHERS = 99, SELF = 1000, HEARTBEAT_MS = 50, FAILURE_TIMEOUT_MS = 600 };

static struct elect *e;
static struct mono now = {1000000};
static unsigned questions[OTHERS + 1]; /* SYNC requests sent, by node ID */

static struct elect_addr addr_of(unsigned id)
{
	return (struct elect_addr){.ip = {[14] = (uint8_t)(id >> 8), (uint8_t)id}, .port = 7946};
}

static void make(void)
{
	static const struct elect_vip vip = {.ip = {1}};
	const struct elect_config config = {.id = SELF,
		.name = "self",
		.addr = addr_of(SELF),
		.rule = ELECT_MAJORITY,
		.heartbeat_ms = HEARTBEAT_MS,
		.failure_timeout_ms = FAILURE_TIMEOUT_MS,
		.vips = &vip,
		.n_vips = 1};

	e = elect_new(&config, now);
	cr_assert_not_null(e);
}

static void end(void)
{
	elect_free(e);
}

TestSuite(many, .init = make, .fini = end);

static void hear(unsigned first, unsigned last)
{
	for (unsigned id = first; id <= last; id++)
		elect_member(e, now,
			&(struct elect_member){.id = id,
				.name = "other",
				.addr = addr_of(id),
				.state = ELECT_ALIVE,
				.balancer = true,
				.role_known = true});
}

/* Returns the number of SYNC requests sent, and advances time by one heartbeat. */
static unsigned beat(void)
{
	struct elect_event event;
	unsigned n = 0;

	elect_tick(e, now);
	while (elect_next(e, now, &event)) {
		if (event.kind != ELECT_SEND || event.message != ELECT_SYNC)
			continue;
		questions[event.node]++;
		n++;
	}
	now = mono_add_ms(now, HEARTBEAT_MS);
	return n;
}

static unsigned beats(unsigned n)
{
	unsigned sum = 0;

	while (n-- > 0)
		sum += beat();
	return sum;
}

/* Delivers SYNCED responses from these nodes, which report that they are ready. */
static void answer(unsigned first, unsigned last)
{
	for (unsigned id = first; id <= last; id++)
		elect_find(e, id)->responded = elect_find(e, id)->ready = true;
}

static void admitted_elsewhere(unsigned id)
{
	struct elect_addr addr = addr_of(id);

	elect_apply_peer_item(e, now, &addr, ELECT_GONE);
}

Test(many, sync_asks_all_at_once_and_rotates_the_retries)
{
	hear(1, OTHERS);
	elect_start(e, now);
	cr_expect_eq(beat(), OTHERS);
	for (int i = 0; i < 7; i++)
		cr_expect_eq(beat(), 16);
	for (unsigned id = 1; id <= OTHERS; id++)
		cr_expect_geq(questions[id], 2, "node %u", id);
}

/* The delay matters because an owner cannot renew its leases while it syncs. */
Test(many, one_lost_sync_request_costs_one_heartbeat)
{
	hear(1, OTHERS);
	elect_start(e, now);
	beat();
	answer(1, OTHERS - 1);
	cr_expect_eq(beat(), 1);
}

Test(many, newly_heard_node_is_asked_without_delay)
{
	hear(1, 50);
	elect_start(e, now);
	beat();
	hear(51, OTHERS);
	beats(2);
	for (unsigned id = 51; id <= OTHERS; id++)
		cr_expect_geq(questions[id], 1, "node %u", id);
}

/* Syncs with two nodes that precede this one in the admission order. */
static void be_the_third(void)
{
	hear(1, 2);
	elect_start(e, now);
	beat();
	answer(1, 2);
	beat();
	cr_assert(elect_may_renew(e));
}

Test(many, stream_of_joining_nodes_is_left_to_the_admitting_node)
{
	be_the_third();
	hear(3, 3);
	for (unsigned id = 3; id < 13; id++) {
		hear(id + 1, id + 1);
		admitted_elsewhere(id);
		cr_assert_eq(beats(FAILURE_TIMEOUT_MS / HEARTBEAT_MS), 0, "node %u", id);
	}
	cr_expect_gt(
		beats(2 * FAILURE_TIMEOUT_MS / HEARTBEAT_MS), 0, "nobody took the last one in");
}

/* A node that has just joined sees all unconfigured peers as still being admitted. */
Test(many, nodes_being_admitted_count_in_the_admission_order)
{
	be_the_third();
	hear(3, 11);
	answer(3, 10);
	for (unsigned id = 3; id <= 10; id++)
		admitted_elsewhere(id);
	cr_expect_eq(beats(9 * FAILURE_TIMEOUT_MS / HEARTBEAT_MS), 0);
	cr_expect_gt(beats(2 * FAILURE_TIMEOUT_MS / HEARTBEAT_MS), 0);
}

Test(many, full_peer_table_finds_exactly_its_entries)
{
	for (unsigned id = 1; id <= PEERS_MAX + 1; id++)
		admitted_elsewhere(id);
	for (unsigned id = 1; id <= 4 * PEERS_MAX; id++) {
		struct elect_addr addr = addr_of(id);

		cr_expect_eq(elect_peer_at(e, &addr), id <= PEERS_MAX ? &e->peers[id - 1] : NULL);
	}
}
