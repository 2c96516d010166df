/* Three balancers with tables and workers in memory, on a network that loses, delays and reorders. */
#include "mirror/replica.h"

#include "base/prng.h"

#include <criterion/criterion.h>
#include <stdlib.h>

enum { NODES = 3, PORTS = 10000, PACKETS = 4096 };

/* Connection `port` uses slots[port], and both of its tuples have that port. */
struct node {
	uint64_t id, epoch;
	struct replica *replica;
	struct mirror_slot slots[PORTS];
	bool is_managed[PORTS];
	uint64_t counted[PORTS]; /* as passed to the last adoption */
	unsigned used, capacity, adoptions, resets, sent;
	bool holds_vip, is_cut;
	const struct node *cut_from; /* a peer that stays live, although nothing from it arrives */
	enum mirror_refusal refusal, owner_refusal;
};

struct packet {
	struct node *from, *to;
	struct mono at;
	size_t n;
	uint8_t bytes[MIRROR_MESSAGE_MAX];
};

static struct node nodes[NODES], *const a = &nodes[0], *const b = &nodes[1], *const c = &nodes[2];
static struct packet packets[PACKETS];
static size_t n_packets;
static struct mono now = {1000000};
static struct prng random_source;
static unsigned loss_percent, jitter_ms;

static struct mirror_slot *find(void *arg, const struct mirror_tuple *tuple)
{
	struct mirror_slot *s = &((struct node *)arg)->slots[tuple->peer_port];

	return s->state == MIRROR_FREE ? NULL : s;
}

static struct mirror_slot *add(void *arg, const struct mirror_slot *from)
{
	struct node *n = arg;

	if (n->used == n->capacity || find(n, &from->end[0].tuple))
		return NULL;
	n->used++;
	return memcpy(&n->slots[from->end[0].tuple.peer_port], from, sizeof(*from));
}

static void remove_slot(void *arg, struct mirror_slot *s)
{
	struct node *n = arg;

	cr_assert(s->state != MIRROR_FREE && !n->is_managed[s - n->slots]);
	s->state = MIRROR_FREE;
	n->used--;
}

static void probe(void *arg, const struct mirror_slot *s)
{
	((struct node *)arg)->resets += s->state == MIRROR_RESET;
}

static void send_packet(void *arg, uint64_t to, struct span message)
{
	struct packet *p = &packets[n_packets];

	((struct node *)arg)->sent++;
	if (n_packets == PACKETS || prng_below(&random_source, 100) < loss_percent)
		return;
	*p = (struct packet){arg, &nodes[to - 1],
		mono_add_ms(now, 1 + prng_below(&random_source, jitter_ms + 1)), message.n, {0}};
	memcpy(p->bytes, message.p, message.n);
	n_packets++;
}

static enum replica_place place(void *arg, const struct mirror_slot *s)
{
	if (s->end[0].tuple.local[0] != 0)
		return REPLICA_LOCAL;
	return ((struct node *)arg)->holds_vip ? REPLICA_HELD : REPLICA_ELSEWHERE;
}

static bool adopt(void *arg, struct mirror_slot *s, const struct mirror_message *m)
{
	struct node *n = arg;

	if (n->is_managed[s - n->slots])
		cr_assert_fail("adopted twice");
	n->is_managed[s - n->slots] = true;
	n->counted[s - n->slots] = m->counted[MIRROR_CLIENT];
	n->adoptions++;
	return true;
}

static enum mirror_refusal check(void *arg, const struct mirror_slot *s, bool is_owned)
{
	const struct node *n = arg;

	(void)s;
	return is_owned ? n->owner_refusal : n->refusal;
}

static const struct replica_hooks hooks = {
	add, find, remove_slot, probe, send_packet, place, adopt, check};

static void introduce(void)
{
	for (struct node *n = nodes; n < nodes + NODES; n++)
		for (const struct node *o = nodes; o < nodes + NODES; o++)
			if (o != n)
				replica_set_peer(
					n->replica, &(struct replica_peer){o->id, o->epoch,
							    !n->is_cut && !o->is_cut, true, false});
}

static void restart(struct node *n)
{
	uint64_t epoch = n->epoch + 1;

	replica_free(n->replica);
	memset(n, 0, sizeof(*n));
	n->id = (uint64_t)(n - nodes) + 1;
	n->epoch = epoch;
	n->capacity = PORTS;
	n->replica = replica_new(PORTS, now, &hooks, n);
}

static void set_up(void)
{
	prng_init(&random_source, 1);
	for (struct node *n = nodes; n < nodes + NODES; n++)
		restart(n);
	a->holds_vip = true;
	introduce();
}

static void tear_down(void)
{
	for (struct node *n = nodes; n < nodes + NODES; n++)
		replica_free(n->replica);
}

TestSuite(replica, .init = set_up, .fini = tear_down);

/* Skips idle time, so that it also tests the deadlines that replica_run() returns. */
static void run_ms(uint64_t ms)
{
	for (struct mono end = mono_add_ms(now, ms); !mono_reached(now, end);) {
		struct mono next = end;

		for (size_t i = n_packets; i-- > 0;) {
			struct packet p = packets[i];

			if (!mono_reached(now, p.at))
				continue;
			packets[i] = packets[--n_packets];
			if (!p.from->is_cut && !p.to->is_cut && p.to->cut_from != p.from)
				replica_on_message(
					p.to->replica, now, p.from->id, span_of(p.bytes, p.n));
		}
		for (struct node *n = nodes; n < nodes + NODES; n++) {
			struct mono at = replica_run(n->replica, now);

			next = at.us < next.us ? at : next;
		}
		now = n_packets > 0 || mono_reached(now, next) ? mono_add_ms(now, 1) : next;
	}
}

static struct mirror_slot *join_on(struct node *n, uint16_t port, uint32_t local)
{
	struct mirror_slot from = {.state = MIRROR_JOINED}, *s;
	uint8_t details[MIRROR_DETAILS_MAX];
	struct mirror_message m = {
		.details = span_of(details,
			mirror_details_encode(&(struct mirror_details){.retries = 0}, details))};

	from.end[0].tuple.peer_port = from.end[1].tuple.peer_port = port;
	from.end[0].tuple.local[0] = local;
	from.end[0].seq_delta = (uint32_t)prng_next(&random_source);
	m.id = mirror_id(&from);
	s = add(n, &from);
	if (!s || !replica_on_joined(n->replica, now, s, &m))
		cr_assert_fail("cannot join port %u", port);
	n->is_managed[port] = true;
	return s;
}

static void join_all(struct node *n, uint16_t count)
{
	for (uint16_t port = 0; port < count; port++)
		join_on(n, port, 0);
}

static void end(struct node *n, uint16_t port, enum mirror_state state)
{
	n->slots[port].state = state;
	n->is_managed[port] = false;
	replica_on_ended(n->replica, now, &n->slots[port]);
}

static void lose_vip(struct node *n)
{
	n->holds_vip = false;
	for (struct mirror_slot *s = n->slots; s < n->slots + PORTS; s++) {
		if (!n->is_managed[s - n->slots])
			continue;
		n->is_managed[s - n->slots] = false;
		replica_on_released(
			n->replica, now, s, (uint64_t[]){mirror_bytes(s, 0), mirror_bytes(s, 1)});
	}
}

static void take_vip(struct node *n)
{
	n->holds_vip = true;
	replica_on_taken(n->replica, now);
}

static void set_cut(struct node *n, bool is_cut)
{
	n->is_cut = is_cut;
	introduce();
}

Test(replica, a_connection_is_confirmed_and_deleted)
{
	struct mirror_slot *s = join_on(a, 1, 0);

	cr_expect(!s->is_replicated && !replica_is_settled(a->replica));
	run_ms(5);
	cr_expect(s->is_replicated && replica_is_settled(a->replica));
	cr_expect(
		replica_count(a->replica).confirmed == 1 && replica_count(c->replica).copies == 1);
	end(a, 1, MIRROR_ENDED);
	run_ms(2000);
	cr_expect(a->used == 1 && b->used == 0 && c->used == 0);
	run_ms(2000);
	cr_expect(a->used == 0 && a->resets == 0 && b->adoptions == 0);
}

Test(replica, a_connection_without_vips_stays_on_its_node)
{
	join_on(a, 1, 1);
	run_ms(2 * REPLICA_REFRESH_MS);
	end(a, 1, MIRROR_ENDED);
	run_ms(4000);
	cr_expect(a->sent == 0 && a->used == 0);
}

Test(replica, resets_are_repeated_unless_the_tuple_is_reused)
{
	join_all(a, 2);
	end(a, 0, MIRROR_RESET);
	end(a, 1, MIRROR_RESET);
	a->slots[1].end[0].is_reused = 1;
	run_ms(110);
	cr_expect(a->resets == 1 && a->used == 1);
	run_ms(1200);
	cr_expect(a->resets == 3 && a->used == 0);
}

Test(replica, a_late_standby_gets_ten_thousand_records_despite_loss)
{
	set_cut(b, true);
	set_cut(c, true);
	join_all(a, PORTS);
	run_ms(1000);
	cr_expect(a->sent == 0);
	loss_percent = 5, jitter_ms = 2;
	restart(b);
	introduce();
	run_ms(1);
	cr_expect_leq(a->sent, 128, "the sender is paced");
	run_ms(3000);
	cr_expect(b->used == PORTS && replica_count(a->replica).confirmed == PORTS);
}

Test(replica, a_standby_that_restarts_gets_the_records_that_it_had_confirmed_at_once)
{
	join_all(a, 100);
	run_ms(20);
	cr_assert(replica_is_settled(a->replica));
	restart(b);
	introduce();
	run_ms(20);
	cr_expect_eq(b->used, 100);
}

Test(replica, a_crash_passes_the_connections_on_and_the_restarted_owner_gets_copies)
{
	join_all(a, 100);
	run_ms(20);
	a->slots[7].end[MIRROR_SERVER].acked = 5 << 20;
	a->slots[8].end[MIRROR_CLIENT].sent_fin = 1;
	run_ms(300);
	set_cut(a, true);
	take_vip(b);
	run_ms(5);
	cr_expect(b->adoptions == 100 && c->adoptions == 0);
	cr_expect(b->counted[7] == 5 << 20 && b->slots[8].end[MIRROR_CLIENT].sent_fin == 1);
	restart(a);
	introduce();
	run_ms(20);
	cr_expect(a->used == 100 && a->adoptions == 0);
}

Test(replica, a_new_owner_waits_for_the_final_counts_of_a_live_one)
{
	join_all(a, 1);
	run_ms(20);
	take_vip(b);
	run_ms(500);
	cr_expect_eq(b->adoptions, 0);
	a->slots[0].end[MIRROR_SERVER].acked = 123;
	lose_vip(a);
	run_ms(5);
	cr_expect(b->adoptions == 1 && b->counted[0] == 123);
}

Test(replica, wait_for_final_counts_times_out)
{
	join_all(a, 1);
	run_ms(20);
	take_vip(b);
	run_ms(2500);
	cr_expect_eq(b->adoptions, 1);
}

Test(replica, an_owner_that_was_cut_off_learns_which_connections_ended)
{
	join_all(a, 100);
	run_ms(20);
	set_cut(a, true);
	cr_expect(a->slots[0].is_replicated, "it must not reset what a peer carries on");
	lose_vip(a);
	take_vip(b);
	run_ms(20);
	for (uint16_t port = 0; port < 60; port++)
		end(b, port, MIRROR_ENDED);
	run_ms(30000);
	set_cut(a, false);
	run_ms(100);
	cr_expect(a->used == 40 && b->used == 40 && c->used == 40 && b->adoptions == 100);
}

Test(replica, two_owners_keep_their_connections_until_one_releases)
{
	join_all(a, 10);
	run_ms(20);
	set_cut(a, true);
	take_vip(b);
	run_ms(20);
	end(a, 0, MIRROR_RESET);
	set_cut(a, false);
	run_ms(7000);
	cr_expect(b->is_managed[0] && c->used == 10, "the other owner's deletion is undone");
	lose_vip(a);
	run_ms(100);
	for (uint16_t port = 0; port < 10; port++)
		end(b, port, MIRROR_ENDED);
	run_ms(5000);
	cr_expect_eq(a->used + b->used + c->used, 0);
}

Test(replica, second_owner_learns_that_client_and_server_have_closed_a_connection)
{
	join_all(a, 1);
	run_ms(20);
	set_cut(a, true);
	take_vip(b);
	run_ms(20);
	b->slots[0].end[0].has_closed = b->slots[0].end[1].has_closed = 1;
	end(b, 0, MIRROR_ENDED);
	run_ms(5000);
	set_cut(a, false);
	run_ms(100);
	cr_expect(a->slots[0].state == MIRROR_ENDED && a->slots[0].is_replicated);
	lose_vip(a);
	run_ms(5000);
	cr_expect(a->used + b->used + c->used == 0 && a->adoptions == 0 && b->adoptions == 1);
}

Test(replica, an_adopted_connection_is_not_reset_while_a_silent_peer_may_have_a_copy)
{
	b->capacity = 2;
	c->capacity = 1;
	join_all(a, 1);
	run_ms(20);
	join_on(a, 1, 0);
	run_ms(20);
	set_cut(b, true);
	take_vip(b);
	run_ms(5);
	restart(a);
	a->capacity = 0;
	introduce();
	cr_expect(b->adoptions == 2 && b->slots[0].is_replicated && b->slots[1].is_replicated);
	set_cut(b, false);
	run_ms(20);
	cr_expect(b->slots[0].is_replicated && !b->slots[1].is_replicated,
		"a refusal ends the doubt");
}

Test(replica, standby_with_a_full_table_refuses_copies_and_is_asked_again)
{
	set_cut(c, true);
	b->capacity = 6;
	join_all(a, 10);
	run_ms(20);
	cr_expect(replica_is_settled(a->replica));
	cr_expect(replica_count(a->replica).refused == 4 &&
		  replica_count(a->replica).refused_by == b->id);
	for (uint16_t port = 0; port < 10; port++)
		cr_expect_eq(a->slots[port].is_replicated, b->slots[port].state == MIRROR_JOINED);
	b->capacity = 10;
	run_ms(6000);
	cr_expect(replica_count(a->replica).refused == 0 &&
		  replica_count(a->replica).confirmed == 10);
}

Test(replica, a_peer_that_takes_no_copies_confirms_nothing)
{
	join_all(a, 1);
	run_ms(20);
	replica_set_peer(a->replica, &(struct replica_peer){b->id, b->epoch, true, false, false});
	cr_expect(a->slots[0].is_replicated);
	replica_set_peer(a->replica, &(struct replica_peer){.id = c->id});
	cr_expect(!a->slots[0].is_replicated && replica_is_settled(a->replica));
}

Test(replica, a_connection_is_confirmed_only_if_every_live_peer_can_carry_it)
{
	b->refusal = MIRROR_REFUSAL_MTU;
	join_all(a, 1);
	run_ms(20);
	cr_expect(replica_count(a->replica).confirmed == 0 && b->used == 1 && c->used == 1);
	cr_expect_eq(replica_count(a->replica).refusal, MIRROR_REFUSAL_MTU);
	b->refusal = MIRROR_REFUSAL_NONE;
	run_ms(6000);
	cr_expect_eq(replica_count(a->replica).confirmed, 1);
	replica_set_peer(a->replica, &(struct replica_peer){b->id, b->epoch, true, false, true});
	cr_expect_eq(replica_count(a->replica).confirmed, 0);
}

Test(replica, a_standby_withdraws_its_confirmations_despite_loss)
{
	join_all(a, 200);
	run_ms(100);
	loss_percent = 20;
	b->refusal = MIRROR_REFUSAL_ROUTE;
	replica_recheck(b->replica);
	run_ms(2000);
	cr_expect(replica_count(a->replica).confirmed == 0 &&
		  replica_count(a->replica).refused == 200);
	replica_abandon(a->replica, (uint8_t[16]){0}, c->id);
	cr_expect(a->slots[0].is_replicated, "the other standby can carry it");
	replica_abandon(a->replica, (uint8_t[16]){0}, b->id);
	cr_expect(!a->slots[0].is_replicated);
}

Test(replica, connection_is_not_confirmed_if_an_endpoint_is_behind_the_owner)
{
	a->owner_refusal = MIRROR_REFUSAL_BEHIND_OWNER;
	join_all(a, 1);
	run_ms(20);
	cr_expect(!a->slots[0].is_replicated && replica_count(a->replica).confirmed == 0);
	cr_expect_eq(replica_count(a->replica).unmovable, 1);
}

Test(replica, a_restarted_owner_gets_its_connections_back)
{
	join_all(a, 100);
	run_ms(20);
	restart(a);
	introduce();
	run_ms(20);
	take_vip(a);
	run_ms(20);
	cr_expect(a->adoptions == 100 && replica_count(a->replica).confirmed == 100);
}

Test(replica, a_restarted_standby_gets_the_connections_of_an_owner_that_lost_quorum)
{
	join_all(a, 100);
	run_ms(20);
	set_cut(b, true);
	set_cut(c, true);
	lose_vip(a);
	run_ms(3000);
	restart(c);
	introduce();
	run_ms(20);
	take_vip(c);
	run_ms(20);
	cr_expect_eq(c->adoptions, 100);
}

/* Node c restarts while it cannot hear the owner, so that only b can give it the records. */
static void restart_behind_a_cut_link(void)
{
	join_all(a, 100);
	run_ms(20);
	restart(c);
	c->cut_from = a;
	introduce();
	run_ms(6000);
	cr_expect(c->used == 0 && replica_count(a->replica).confirmed == 0);
}

Test(replica, a_standby_passes_released_records_to_a_peer_that_restarted_behind_a_cut_link)
{
	restart_behind_a_cut_link();
	lose_vip(a);
	run_ms(20);
	take_vip(c);
	run_ms(20);
	cr_expect_eq(c->adoptions, 100);
}

Test(replica, a_standby_passes_records_of_a_dead_owner_to_a_peer_that_restarted_behind_a_cut_link)
{
	restart_behind_a_cut_link();
	set_cut(a, true);
	run_ms(20);
	take_vip(c);
	run_ms(20);
	cr_expect_eq(c->adoptions, 100);
}

Test(replica, copy_expires_without_refreshes)
{
	join_all(a, 2);
	run_ms(REPLICA_EXPIRE_MS + 1000);
	cr_expect_eq(b->used, 2);
	restart(a);
	introduce();
	run_ms(REPLICA_EXPIRE_MS + 1000);
	cr_expect_eq(b->used, 0);
}

static void restore_entry(void *replica, uint64_t origin, struct span message)
{
	replica_restore(replica, now, origin, message);
}

static void upgrade(struct node *n)
{
	struct replica *old = n->replica;
	bool held = n->holds_vip;

	lose_vip(n);
	n->replica = replica_new(PORTS, now, &hooks, n);
	introduce();
	replica_save(old, now, restore_entry, n->replica);
	replica_free(old);
	if (held)
		take_vip(n);
}

Test(replica, an_upgrade_keeps_connections_copies_and_deletions)
{
	join_all(a, 3);
	join_on(a, 3, 1);
	run_ms(20);
	set_cut(c, true);
	end(a, 0, MIRROR_ENDED);
	run_ms(20);
	upgrade(a);
	upgrade(b);
	set_cut(c, false);
	run_ms(20);
	cr_expect(a->adoptions == 3 && a->used == 3 && replica_count(a->replica).confirmed == 2);
	cr_expect(replica_count(b->replica).copies == 2 && c->used == 2);
}

static void open_or_close(struct node *owner, uint16_t port, bool *is_open)
{
	if (*is_open && owner->is_managed[port]) {
		end(owner, port, prng_below(&random_source, 2) ? MIRROR_ENDED : MIRROR_RESET);
		*is_open = false;
	} else if (!*is_open && owner->slots[port].state == MIRROR_FREE) {
		join_on(owner, port, 0);
		*is_open = true;
	}
}

static void settle(void)
{
	run_ms(1000);
	for (const struct node *n = nodes; n < nodes + NODES; n++)
		while (!replica_is_settled(n->replica))
			run_ms(50);
}

/* An adoption of a connection that has ended would write a second access log line. */
Test(replica, random_connections_and_moves_converge_on_a_bad_network)
{
	enum { USED_PORTS = 200 };
	bool is_open[USED_PORTS] = {0};
	struct node *owner = a;

	loss_percent = 20, jitter_ms = 30;
	for (unsigned round = 0; round < 20; round++) {
		struct node *next = &nodes[(owner->id + prng_below(&random_source, 2)) % NODES];

		for (unsigned i = 0; i < 300; i++) {
			uint16_t port = (uint16_t)prng_below(&random_source, USED_PORTS);

			open_or_close(owner, port, &is_open[port]);
			run_ms(prng_below(&random_source, 10));
		}
		settle();
		take_vip(next);
		lose_vip(owner);
		owner = next;
		run_ms(4000);
		settle();
		for (const struct node *n = nodes; n < nodes + NODES; n++)
			for (unsigned port = 0; port < USED_PORTS; port++)
				if (n->is_managed[port] != (is_open[port] && n == owner) ||
					(n->slots[port].state != MIRROR_FREE) != is_open[port])
					cr_assert_fail("round %u, node %td, port %u", round,
						n - nodes, port);
	}
}
