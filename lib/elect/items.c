/* Encodes and applies VOTER items, keyed by node id or by address. The format is in
 * doc/internals/protocol.md. */
#include "elect/private.h"

enum { ITEM_VERSION = 1, KEY_ID = 8, KEY_ADDR = 18 };

static void put_addr(struct wire_writer *w, const struct elect_addr *addr)
{
	wire_put_bytes(w, span_of(addr->ip, sizeof(addr->ip)));
	wire_put_u16(w, addr->port);
}

static struct elect_addr get_addr(struct wire_reader *r)
{
	struct span ip = wire_bytes(r, 16);
	struct elect_addr addr = {.port = wire_u16(r)};

	if (ip.n == sizeof(addr.ip))
		memcpy(addr.ip, ip.p, sizeof(addr.ip));
	return addr;
}

size_t elect_item_key(
	const struct elect *e, const struct node *n, const struct peer *p, uint8_t *out)
{
	struct wire_writer w = wire_write(out, sizeof(e->key_out));

	if (n)
		wire_put_u64(&w, n->id);
	else
		put_addr(&w, &p->addr);
	return wire_written(&w);
}

size_t elect_item_value(
	const struct elect *e, const struct node *n, const struct peer *p, uint8_t *out)
{
	struct wire_writer w = wire_write(out, sizeof(e->value_out));

	wire_put_u8(&w, ITEM_VERSION);
	wire_put_u8(&w, (uint8_t)(n ? n->voter : p->item));
	put_addr(&w, n ? &n->addr : &p->addr);
	wire_put_bytes(&w, span_str(n ? n->name : "new"));
	return wire_written(&w);
}

static void apply_node_item(
	struct elect *e, uint64_t id, enum elect_voter voter, struct wire_reader *r)
{
	struct elect_addr addr = get_addr(r);
	struct span name = wire_bytes(r, wire_left(r));
	struct node *n;

	if (r->failed || id == 0)
		return;
	n = elect_find_or_add(e, id);
	if (!n)
		return;
	n->voter = voter;
	n->item_due = false;
	if (n == elect_self(e)) {
		/* elect_join() corrects the item if it is wrong. */
		if (!e->has_moved && voter == ELECT_JOINED && !elect_addr_eq(&addr, &n->addr)) {
			e->has_moved = true;
			e->former_addr = addr;
		}
	} else if (!n->member) {
		struct elect_addr before = n->addr;

		n->addr = addr;
		elect_copy_name(n, name);
		elect_exclude_vacated(e, &before);
	} else {
		elect_exclude_vacated(e, &addr);
	}
}

bool elect_item_is_gone(struct span value)
{
	struct wire_reader r = wire_read(value);
	uint8_t version = wire_u8(&r), voter = wire_u8(&r);

	return !r.failed && version == ITEM_VERSION && voter > ELECT_JOINED &&
	       voter <= ELECT_NO_BALANCER;
}

bool elect_apply_item(struct elect *e, struct mono now, struct span key, struct span value)
{
	struct wire_reader k = wire_read(key), r = wire_read(value);
	uint8_t version = wire_u8(&r), voter = wire_u8(&r);

	/* A tombstone resets the node to unknown. */
	if (value.n == 0)
		voter = ELECT_NOT_A_VOTER;
	else if (r.failed || version != ITEM_VERSION || voter < ELECT_JOINED ||
		 voter > ELECT_NO_BALANCER)
		return false;
	if (key.n == KEY_ADDR) {
		struct elect_addr addr = get_addr(&k);

		/* Items replicate for good, so one without a name may remain. It requires no admission. */
		if (voter == ELECT_FORGOTTEN && wire_left(&r) <= KEY_ADDR)
			voter = ELECT_GONE;
		elect_apply_peer_item(e, now, &addr, (enum elect_voter)voter);
	} else if (key.n == KEY_ID && value.n > 0) {
		apply_node_item(e, wire_u64(&k), (enum elect_voter)voter, &r);
	} else if (key.n == KEY_ID) {
		struct node *n = elect_find(e, wire_u64(&k));

		if (n)
			n->voter = ELECT_NOT_A_VOTER;
	}
	return true;
}
