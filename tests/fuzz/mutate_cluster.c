/*
 * Mutates real cluster traffic to one node. No datagram from an unauthenticated sender may be
 * accepted, and none from a key holder may crash the node. Unlike the fuzz targets it is not
 * coverage-guided, so it runs millions of cases a minute.
 *
 *         changed [N [SEED]]      N datagrams of each kind; `make check` runs 100,000
 */
#include "../unit/lib/gossip/net.h"
#include "base/bug.h"
#include "gossip/message.h"
#include "seal/seal.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

enum {
	NODES = 12, /* more than nine, so that VITALS are relayed */
	VICTIM = 0,
	CLUSTER = 0xc1,
	COUNT = 100000,
	ROUND = 200,	    /* authenticated datagrams before the node's state is restored */
	APART_US = 10000,   /* longest gap between two datagrams */
	ENTRIES_MAX = 1024, /* handoff entries in the node's saved state */
	TLVS_MAX = 6,
};

static const char keys[] = "00000001 QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE= active\n";

/* The packets that the victim received, and its final state. */
struct capture {
	struct net_packet packets[GOSSIP_PAYLOAD_MAX + 1];
	size_t n;
	struct gossip_config victim;
	struct gossip_time t;
	struct entry {
		size_t n;
		uint8_t bytes[GOSSIP_HANDOFF_MAX];
	} entries[ENTRIES_MAX];
	size_t n_entries;
	struct prng prng;
};

/* --- capturing traffic --- */

/* Keeps one packet of each length. Otherwise nearly all would be routine heartbeats. */
static void listen(void *arg, const struct net_packet *p)
{
	struct capture *s = arg;
	size_t i = 0;

	if (p->to != VICTIM)
		return;
	while (i < s->n && s->packets[i].n != p->n)
		i++;
	s->packets[i] = *p;
	s->n += i == s->n;
}

static bool keep(void *arg, struct span entry)
{
	struct capture *s = arg;
	struct entry *e = &s->entries[s->n_entries++];

	BUG_ON(s->n_entries > ENTRIES_MAX || entry.n > sizeof(e->bytes));
	memcpy(e->bytes, entry.p, entry.n);
	e->n = entry.n;
	return true;
}

static void write_something(struct net *net, int i)
{
	static const char text[200] = "what a node has to say";
	struct gossip *g = net->nodes[i].g;
	struct gossip_time t = net_time(net, i);
	struct item item = {.kind = (uint8_t)i, .key = span_of(text, 1 + (size_t)i)};

	item.value = span_of(text, (size_t)i * 16);
	item.until.us = i % 2 ? t.now.us + 400000 : 0;
	gossip_item_set(g, t, &item);
	gossip_publish(g, t, (uint16_t)i, span_of(text, 1 + (size_t)i * 8));
	gossip_send(g, t, net_id(VICTIM), 1, span_of(text, (size_t)i));
	net_drain(net, i);
}

/*
 * Runs a cluster that joins, writes and loses a third of its packets. One node dies and is removed,
 * one leaves, and one restarts.
 */
static void capture_traffic(struct capture *s, uint64_t seed)
{
	struct net *net = net_new(NODES, NODES, 25, 300, seed);
	struct net_node *victim = &net->nodes[VICTIM];

	net->tap = listen;
	net->tap_arg = s;
	net_start_all(net);
	BUG_ON(!net_until(net, 5000, net_agrees));
	net->loss = 0.3;
	for (int i = 1; i < NODES; i++) {
		write_something(net, i);
		net_run(net, 100);
	}
	net_kill(net, 1);
	net_kill(net, 2);
	net_run(net, 1500);
	gossip_forget(net->nodes[3].g, net_time(net, 3), net_id(1));
	gossip_leave(net->nodes[4].g, net_time(net, 4));
	net_start(net, 2);
	net_run(net, 1500);
	net->loss = 0;
	net_run(net, 500);
	s->victim = victim->config;
	s->victim.n_peers = 0;
	s->t = net_time(net, VICTIM);
	BUG_ON(!gossip_export(victim->g, keep, s));
	net_free(net);
}

/* --- mutations --- */

static const struct net_packet *random_packet(struct capture *s)
{
	return &s->packets[prng_below(&s->prng, s->n)];
}

/* Applies one to four mutations. Returns the new length, at most `max`. */
static size_t change(struct prng *prng, uint8_t *bytes, size_t n, size_t max)
{
	static const uint8_t edges[] = {0, 1, 0x7f, 0x80, 0xff};

	for (uint64_t left = 1 + prng_below(prng, 4); left > 0 && n > 0; left--) {
		size_t at = prng_below(prng, n), more;

		switch (prng_below(prng, 8)) {
		case 0:
			n = at;
			break;
		case 1: /* repeat a piece */
			more = prng_below(prng, n - at) + 1;
			more = more < max - n ? more : max - n;
			memmove(bytes + at + more, bytes + at, n - at);
			n += more;
			break;
		case 2:
		case 3:
			bytes[at] = edges[prng_below(prng, sizeof(edges))];
			break;
		default:
			bytes[at] ^= (uint8_t)(1u << prng_below(prng, 8));
			break;
		}
	}
	return n;
}

/* --- an unauthenticated sender --- */

static void send_forgery(struct capture *s, const struct seal_ring *ring, uint64_t *refused)
{
	static uint8_t buf[SEAL_PAYLOAD_MAX];
	const struct net_packet *p = random_packet(s);
	struct seal_addresses who = {
		.cluster = CLUSTER,
		.sender = p->sender,
		.receiver = p->addressed ? s->victim.id : 0,
	};
	uint8_t sealed[SEAL_DATAGRAM_MAX], changed[SEAL_DATAGRAM_MAX];
	size_t n = seal_box(ring, &who, span_of(p->bytes, p->n), sealed), m;
	struct seal_opened opened;
	enum seal_refusal cause;

	memcpy(changed, sealed, n);
	m = change(&s->prng, changed, n, sizeof(changed));
	if (span_eq(span_of(changed, m), span_of(sealed, n)))
		changed[n - 1] ^= 1; /* the mutations cancelled each other */
	cause = seal_open(ring, CLUSTER, s->victim.id, span_of(changed, m), buf, &opened);
	BUG_ON(cause == SEAL_OPENED || cause == SEAL_OWN_ID);
	refused[cause]++;
}

static void send_forgeries(struct capture *s, uint64_t count)
{
	uint64_t refused[SEAL_REFUSALS] = {0};
	char why[200];
	struct seal_ring *ring = seal_ring_parse(span_str(keys), "keys", why, sizeof(why));

	BUG_ON(!ring);
	for (uint64_t i = 0; i < count; i++)
		send_forgery(s, ring, refused);
	seal_ring_free(ring);
	printf("# refused, by enum seal_refusal:");
	for (int i = 1; i < SEAL_REFUSALS; i++)
		printf(" %d: %llu", i, (unsigned long long)refused[i]);
	printf("\n");
}

/* --- a sender with a valid key --- */

static struct gossip *restore_victim(const struct capture *s)
{
	struct gossip *g = gossip_new(&s->victim, s->t);

	BUG_ON(!g);
	for (size_t i = 0; i < s->n_entries; i++)
		BUG_ON(!gossip_import(g, s->t, span_of(s->entries[i].bytes, s->entries[i].n)));
	return g;
}

static void drain(struct gossip *g, struct gossip_time t)
{
	struct message_head head;
	struct wire_reader tlvs;
	struct gossip_packet p;
	struct gossip_member m;
	struct gossip_event e;

	while (gossip_output(g, t, &p))
		BUG_ON(!message_open(p.payload, &head, &tlvs));
	while (gossip_event(g, &e))
		BUG_ON(e.event == GOSSIP_EVENT_MESSAGE && e.value.n > GOSSIP_MESSAGE_MAX);
	BUG_ON(gossip_count(g) > GOSSIP_MEMBERS_MAX);
	for (size_t i = 0; gossip_member_at(g, i, &m); i++)
		BUG_ON(m.self && m.state != GOSSIP_ALIVE);
}

static void put_changed_tlv(struct capture *s, struct wire_writer *w)
{
	const struct net_packet *p = random_packet(s);
	uint8_t body[GOSSIP_PAYLOAD_MAX], *begun;
	struct message_head head;
	struct message_tlv tlv;
	struct wire_reader r;
	size_t n;

	BUG_ON(!message_open(span_of(p->bytes, p->n), &head, &r));
	while (message_next(&r, &tlv) && prng_below(&s->prng, 3) > 0)
		;
	memcpy(body, tlv.body.p, tlv.body.n);
	n = change(&s->prng, body, tlv.body.n, sizeof(body));
	begun = message_begin(w, (enum message_type)tlv.type);
	wire_put_bytes(w, span_of(body, n));
	message_end(w, begun);
}

/* Builds a mutated payload with a valid session and framing, or it would be refused too early. */
static size_t build_payload(
	struct capture *s, uint64_t number, const struct net_packet *as, uint8_t *ret)
{
	struct wire_writer w = wire_write(ret, GOSSIP_PAYLOAD_MAX);
	struct wire_reader r = wire_read(span_of(as->bytes, as->n));

	message_put_head(&w, &(struct message_head){.epoch = wire_u64(&r), .sequence = number});
	for (uint64_t left = 1 + prng_below(&s->prng, TLVS_MAX); left > 0; left--)
		put_changed_tlv(s, &w);
	if (prng_below(&s->prng, 16) > 0)
		return wire_written(&w);
	return change(&s->prng, ret, wire_written(&w), GOSSIP_PAYLOAD_MAX);
}

static void send_authenticated(struct capture *s, uint64_t count)
{
	/* sequence numbers from here on are unused */
	static const uint64_t unused = UINT64_C(1) << 32;
	struct gossip_time t = s->t;
	struct gossip *g = NULL;

	for (uint64_t i = 0; i < count; i++) {
		const struct net_packet *as = random_packet(s);
		uint8_t bytes[GOSSIP_PAYLOAD_MAX];
		size_t n = build_payload(s, unused + i, as, bytes);

		if (i % ROUND == 0) {
			gossip_free(g);
			g = restore_victim(s);
			t = s->t;
		}
		t.now.us += prng_below(&s->prng, APART_US);
		if (gossip_deadline(g).us <= t.now.us)
			gossip_tick(g, t);
		gossip_input(g, t, &as->source, as->sender, as->addressed, span_of(bytes, n));
		drain(g, t);
	}
	gossip_free(g);
}

int main(int argc, char **argv)
{
	static struct capture s;
	uint64_t count = argc > 1 ? strtoull(argv[1], NULL, 10) : COUNT;
	uint64_t seed = argc > 2 ? strtoull(argv[2], NULL, 10) : 1;

	BUG_ON(sodium_init() < 0);
	prng_init(&s.prng, seed);
	capture_traffic(&s, seed);
	printf("1..2\n# %zu packets to begin with\n", s.n);
	send_forgeries(&s, count);
	printf("ok 1 - %llu mutated datagrams are rejected\n", (unsigned long long)count);
	fflush(stdout);
	send_authenticated(&s, count);
	printf("ok 2 - the node survives %llu mutated datagrams with a valid key\n",
		(unsigned long long)count);
	return 0;
}
