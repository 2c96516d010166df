/* Encodes and decodes the CLAIMS record. The format is in doc/internals/protocol.md. */
#include "elect/private.h"

#include "base/fnv.h"

enum {
	RECORD_VERSION = 1,
	FLAG_READY = 1, /* in sync, quorate, healthy and not stopping */
	FLAG_LEAVING = 2,
	FLAG_HEALTHY = 4,
	FLAG_REPORTS_NOTIFY = 16, /* the node sets CLAIM_NOTIFIES */
	FLAG_WAS_ALONE = 32,
	FITNESS_VERSION = 1,
	FITNESS_BYTES = 4,
	CLAIM_HOLD = 1,
	CLAIM_PINNED = 2,
	CLAIM_ADD_FAILED = 4,
	CLAIM_NOTIFIES = 8,
};

/* SYNCED has a nonce, a length, the record, and a term for each VIP. */
_Static_assert(
	6 + RECORD_HEAD + FITNESS_BYTES + ELECT_VIPS_MAX * (RECORD_ENTRY + 6) <= ELECT_VALUE_MAX,
	"the record must fit in a message");

static uint8_t record_flags(const struct elect *e)
{
	bool ready = elect_may_hold(e) && !e->stopping;

	return (uint8_t)((ready ? FLAG_READY : 0) | (e->stopping ? FLAG_LEAVING : 0) |
			 (e->healthy ? FLAG_HEALTHY : 0) | FLAG_REPORTS_NOTIFY |
			 (e->was_alone ? FLAG_WAS_ALONE : 0));
}

static uint8_t claim_flags(const struct vip *v)
{
	bool hold = v->phase == PHASE_HOLDING || (v->phase == PHASE_ADDING && v->on_interface);

	return (uint8_t)((hold ? CLAIM_HOLD : 0) | (hold && v->pinned ? CLAIM_PINNED : 0) |
			 (v->add_retry_at.us ? CLAIM_ADD_FAILED : 0) |
			 (v->repeat.is_notifying ? CLAIM_NOTIFIES : 0));
}

size_t elect_encode_record(struct elect *e, uint8_t *out)
{
	struct wire_writer w = wire_write(out, ELECT_VALUE_MAX);
	const struct node *self = elect_self(e);

	wire_put_u8(&w, RECORD_VERSION);
	wire_put_u8(&w, record_flags(e));
	wire_put_u16(&w, self->priority);
	wire_put_u32(&w, e->run);
	wire_put_u32(&w, e->seq);
	wire_put_u16(&w, (uint16_t)e->n_vips);
	for (size_t i = 0; i < e->n_vips; i++) {
		const struct vip *v = &e->vips[i];

		wire_put_u32(&w, v->key);
		wire_put_u48(&w, v->term);
		wire_put_u16(&w, v->priority);
		wire_put_u8(&w, claim_flags(v));
	}
	if (self->passed != 0 || self->defects != 0) {
		wire_put_u8(&w, FITNESS_VERSION);
		wire_put_u8(&w, self->passed);
		wire_put_u8(&w, self->defects);
		wire_put_u8(&w, (uint8_t)self->priority); /* 0.8.0 reads it here */
	}
	BUG_ON(w.failed);
	return wire_written(&w);
}

void elect_drop_record(struct node *n)
{
	n->has_record = n->ready = n->leaving = n->healthy = n->was_ready = n->was_fit = false;
	n->was_alone = n->reports_notify = false;
	n->passed = n->defects = 0;
	n->priority = ELECT_PRIORITY_FULL;
	memset(n->claims, 0, sizeof(n->claims));
}

static void decode_claims(struct elect *e, struct node *n, struct wire_reader *r, uint16_t count)
{
	memset(n->claims, 0, sizeof(n->claims));
	for (uint16_t i = 0; i < count && !r->failed; i++) {
		struct vip *v = elect_vip_by_key(e, wire_u32(r));
		struct claim c = {.configured = true, .term = wire_u48(r)};
		uint8_t flags;

		c.priority = wire_u16(r);
		flags = wire_u8(r);
		c.hold = (flags & CLAIM_HOLD) && c.term <= ELECT_TERM_MAX;
		c.pinned = flags & CLAIM_PINNED;
		c.add_failed = flags & CLAIM_ADD_FAILED;
		c.notifies = flags & CLAIM_NOTIFIES;
		if (v && !r->failed)
			n->claims[v - e->vips] = c;
	}
}

static void decode_fitness(struct node *n, struct wire_reader *r)
{
	if (r->failed || wire_left(r) < FITNESS_BYTES || wire_u8(r) != FITNESS_VERSION)
		return;
	n->passed = wire_u8(r);
	n->defects = wire_u8(r);
	wire_u8(r); /* repeats the header's priority */
}

/* Returns false if the record is malformed. An outdated record is skipped without error. */
bool elect_decode_record(struct elect *e, struct node *n, struct wire_reader *r)
{
	uint8_t version = wire_u8(r), flags = wire_u8(r);
	uint16_t priority = wire_u16(r);
	uint32_t run = wire_u32(r), seq = wire_u32(r);
	uint16_t count = wire_u16(r);

	if (r->failed || version != RECORD_VERSION)
		return false;
	if (n->has_record && n->run == run && (int32_t)(seq - n->seq) < 0)
		return true;
	n->has_record = true;
	n->run = run;
	n->seq = seq;
	n->priority = priority;
	n->ready = flags & FLAG_READY;
	n->leaving = flags & FLAG_LEAVING;
	n->healthy = flags & FLAG_HEALTHY;
	n->reports_notify = flags & FLAG_REPORTS_NOTIFY;
	n->was_alone = flags & FLAG_WAS_ALONE;
	n->passed = n->defects = 0;
	decode_claims(e, n, r, count);
	decode_fitness(n, r);
	return true;
}

uint32_t elect_vip_key(const uint8_t *ip, bool v4)
{
	uint8_t mapped[16] = {[10] = 0xff, [11] = 0xff};

	memcpy(v4 ? mapped + 12 : mapped, ip, v4 ? 4 : 16);
	/* FNV-1a is enough: only the operator chooses VIPs. */
	return fnv32(FNV32_START, span_of(mapped, sizeof(mapped)));
}

bool elect_claim_at(struct span record, size_t i, struct elect_claim *ret)
{
	struct wire_reader r = wire_read(record);
	struct elect_claim c;
	uint8_t flags;

	if (wire_u8(&r) != RECORD_VERSION)
		return false;
	wire_bytes(&r, RECORD_HEAD - 1 + i * RECORD_ENTRY);
	c.key = wire_u32(&r);
	c.term = wire_u48(&r);
	c.priority = wire_u16(&r);
	flags = wire_u8(&r);
	c.hold = flags & CLAIM_HOLD;
	c.pinned = flags & CLAIM_PINNED;
	if (r.failed)
		return false;
	*ret = c;
	return true;
}
