#include "gossip/document.h"

#include "base/bug.h"
#include "base/list.h"

#include <sodium/crypto_aead_xchacha20poly1305.h>
#include <sodium/crypto_generichash.h>
#include <sodium/utils.h>
#include <stdlib.h>

enum {
	VERSION = 1,
	CHUNK = 400,
	WINDOW = 8 * CHUNK, /* bytes in response to one request */
	RESEND_MS = 150,
	NONCE = crypto_aead_xchacha20poly1305_ietf_NPUBBYTES,
	TAG = crypto_aead_xchacha20poly1305_ietf_ABYTES,
	HEADER = 1 + DOCUMENT_HASH_BYTES + 4 + 4,
	PLAIN_MAX = HEADER + CHUNK,
	CONTEXT = 1 + 8 + 8,
};

_Static_assert(1 + NONCE + PLAIN_MAX + TAG <= GOSSIP_MESSAGE_MAX, "a chunk fits a message");

struct transfer {
	enum { ANNOUNCE = 1, REQUEST, DATA } type;
	const uint8_t *hash;
	uint32_t offset, total;
	struct span data;
};

struct blob {
	uint8_t hash[DOCUMENT_HASH_BYTES];
	uint8_t *bytes;
	uint32_t size;
	uint32_t have;	/* during a transfer: the bytes before the first gap */
	uint32_t ahead; /* one bit for each chunk from `have` on that has arrived */
};

struct replica {
	struct list node;
	uint64_t origin;
	struct document_status status;
	struct blob body;
	struct blob incoming; /* the announced body, or an attachment if the body is current */
	uint32_t window_end;  /* of the last request */
	struct mono requested;
};

struct document {
	struct document_node node;
	const struct document_type *type;
	void *arg;
	struct gossip_time t; /* of the last tick or event */
	struct document_keys keys;
	struct blob body;
	struct list replicas;
};

/* --- Blobs --- */

static bool hash_eq(const uint8_t *a, const uint8_t *b)
{
	return memcmp(a, b, DOCUMENT_HASH_BYTES) == 0;
}

static bool is_set(const struct blob *b)
{
	return !sodium_is_zero(b->hash, sizeof(b->hash));
}

static size_t chunk_bytes(size_t at, size_t size)
{
	return size - at < CHUNK ? size - at : CHUNK;
}

/* Fills an empty blob. Returns false if the value is too long or memory runs out. */
static bool blob_copy(struct blob *b, struct span value)
{
	b->bytes = value.n <= DOCUMENT_BLOB_MAX ? malloc(value.n) : NULL;
	if (!b->bytes)
		return false;
	b->size = (uint32_t)value.n;
	memcpy(b->bytes, value.p, value.n);
	crypto_generichash(b->hash, sizeof(b->hash), value.p, value.n, NULL, 0);
	return true;
}

/* Wipes the bytes before freeing them, because they may be a private key. */
static void blob_clear(struct blob *b)
{
	if (b->bytes)
		sodium_memzero(b->bytes, b->size);
	free(b->bytes);
	*b = (struct blob){0};
}

/* --- Encryption --- */

/* Writes the additional data, which binds a message to its sender and receiver. */
static void write_context(uint8_t buf[CONTEXT], uint64_t from, uint64_t to)
{
	struct wire_writer w = wire_write(buf, CONTEXT);

	wire_put_u8(&w, VERSION);
	wire_put_u64(&w, from);
	wire_put_u64(&w, to);
}

/* Encrypts a message and sends it. An announcement goes to receiver 0, as a record. */
static void send_transfer(struct document *d, uint64_t to, const struct transfer *m)
{
	uint8_t context[CONTEXT], buf[GOSSIP_MESSAGE_MAX] = {VERSION}, *plain = buf + 1 + NONCE;
	struct wire_writer w = wire_write(plain, PLAIN_MAX);
	struct span sealed = span_of(buf, 1 + NONCE + HEADER + m->data.n + TAG);

	wire_put_u8(&w, (uint8_t)m->type);
	wire_put_bytes(&w, span_of(m->hash, DOCUMENT_HASH_BYTES));
	wire_put_u32(&w, m->offset);
	wire_put_u32(&w, m->total);
	wire_put_bytes(&w, m->data);
	write_context(context, d->node.id, to);
	d->node.random(buf + 1, NONCE);
	crypto_aead_xchacha20poly1305_ietf_encrypt(plain, NULL, plain, wire_written(&w), context,
		CONTEXT, NULL, buf + 1, d->keys.all[0]);
	if (to)
		gossip_send(d->node.gossip, d->t, to, d->type->message, sealed);
	else
		gossip_publish(d->node.gossip, d->t, d->type->body_key, sealed);
	d->node.flush(d->node.arg);
}

/* Decrypts a message with any key. The result borrows from `plain`. Its type is 0 on failure. */
static struct transfer open_transfer(const struct document *d, uint64_t from, uint64_t to,
	struct span sealed, uint8_t plain[PLAIN_MAX])
{
	uint8_t context[CONTEXT];
	size_t n = sealed.n - 1 - NONCE - TAG;
	struct transfer m = {0};
	struct wire_reader r;

	if (sealed.n < 1 + NONCE + HEADER + TAG || n > PLAIN_MAX || sealed.p[0] != VERSION)
		return m;
	write_context(context, from, to);
	for (size_t i = 0; i < d->keys.n && !m.hash; i++) {
		if (crypto_aead_xchacha20poly1305_ietf_decrypt(plain, NULL, NULL,
			    sealed.p + 1 + NONCE, n + TAG, context, CONTEXT, sealed.p + 1,
			    d->keys.all[i]) != 0)
			continue;
		r = wire_read(span_of(plain, n));
		m.type = wire_u8(&r);
		m.hash = wire_bytes(&r, DOCUMENT_HASH_BYTES).p;
		m.offset = wire_u32(&r);
		m.total = wire_u32(&r);
		m.data = wire_bytes(&r, wire_left(&r));
	}
	return m;
}

/* --- This node's pages --- */

static bool publish_record(struct document *d, unsigned key, struct span value)
{
	bool ok = gossip_publish(d->node.gossip, d->t, (uint16_t)key, value) >= 0;

	d->node.flush(d->node.arg);
	return ok;
}

static void announce(struct document *d)
{
	if (d->keys.n > 0 && is_set(&d->body))
		send_transfer(d, 0, &(struct transfer){.type = ANNOUNCE, .hash = d->body.hash});
	else
		publish_record(d, d->type->body_key, span_of(NULL, 0));
}

bool document_publish(struct document *d, unsigned page, struct span value)
{
	struct blob b = {0};

	if (page < d->type->n_records)
		return publish_record(d, d->type->first_key + page, value);
	BUG_ON(page > d->type->n_records || !d->type->body_key);
	if (span_eq(value, span_of(d->body.bytes, d->body.size)))
		return true;
	if (value.n > 0 && !blob_copy(&b, value))
		return false;
	blob_clear(&d->body);
	d->body = b;
	announce(d);
	return true;
}

static void on_request(struct document *d, uint64_t from, const struct transfer *m)
{
	struct span blob = span_of(d->body.bytes, d->body.size);

	if (!hash_eq(m->hash, d->body.hash))
		blob = d->type->find ? d->type->find(d->arg, m->hash) : span_of(NULL, 0);
	for (size_t at = m->offset; at < blob.n && at - m->offset < WINDOW; at += CHUNK)
		send_transfer(d, from,
			&(struct transfer){DATA, m->hash, (uint32_t)at, (uint32_t)blob.n,
				span_of(blob.p + at, chunk_bytes(at, blob.n))});
}

/* --- Other nodes' pages --- */

static struct replica *replica_find(const struct document *d, uint64_t origin)
{
	list_for_each (it, &d->replicas)
		if (container_of(it, struct replica, node)->origin == origin)
			return container_of(it, struct replica, node);
	return NULL;
}

static void replica_free(struct replica *r)
{
	list_del(&r->node);
	blob_clear(&r->body);
	blob_clear(&r->incoming);
	free(r);
}

/* Requests the next window. An origin that is down does not count as stalled when it returns. */
static void request(struct document *d, struct replica *r)
{
	struct gossip_member m;

	r->requested = d->t.now;
	r->window_end = r->incoming.have + WINDOW;
	if (gossip_find(d->node.gossip, r->origin, &m) && m.state <= GOSSIP_SUSPECT)
		send_transfer(d, r->origin,
			&(struct transfer){.type = REQUEST,
				.hash = r->incoming.hash,
				.offset = r->incoming.have});
	else
		r->status.progressed = d->t.now;
}

/* Replaces the running transfer, unless it is for the same blob. */
static void start_transfer(struct document *d, struct replica *r, const uint8_t *hash)
{
	if (hash_eq(hash, r->incoming.hash))
		return;
	if (!is_set(&r->incoming))
		r->status.progressed = d->t.now;
	blob_clear(&r->incoming);
	memcpy(r->incoming.hash, hash, DOCUMENT_HASH_BYTES);
	if (is_set(&r->incoming))
		request(d, r);
}

/* Makes `b` the origin's current body, and takes over its bytes. */
static void deliver_body(struct document *d, struct replica *r, struct blob b)
{
	struct blob old = r->body;

	r->body = b;
	r->status.is_current = true;
	d->type->changed(d->arg, r->origin, d->type->n_records, span_of(b.bytes, b.size));
	blob_clear(&old);
}

static const struct blob *find_body(const struct document *d, const uint8_t *hash)
{
	list_for_each (it, &d->replicas)
		if (hash_eq(container_of(it, struct replica, node)->body.hash, hash))
			return &container_of(it, struct replica, node)->body;
	return hash_eq(d->body.hash, hash) ? &d->body : NULL;
}

/* Ends the transfer of a body if this node holds an equal one. Returns whether it did. */
static bool copy_known_body(struct document *d, struct replica *r)
{
	const struct blob *known;
	struct blob b;

	if (!d->type->copies_bodies || r->status.is_current ||
		!(known = find_body(d, r->incoming.hash)))
		return false;
	b = *known;
	b.bytes = malloc(b.size);
	if (!b.bytes)
		return false;
	memcpy(b.bytes, known->bytes, b.size);
	blob_clear(&r->incoming);
	r->status.progressed = d->t.now;
	deliver_body(d, r, b);
	return true;
}

/* Delivers a complete blob. If its hash is wrong, the next tick requests it again. */
static void finish_transfer(struct document *d, struct replica *r)
{
	struct blob b = r->incoming;
	struct span value = span_of(b.bytes, b.size);
	uint8_t hash[DOCUMENT_HASH_BYTES];

	crypto_generichash(hash, sizeof(hash), b.bytes, b.size, NULL, 0);
	r->incoming = (struct blob){0};
	if (!hash_eq(hash, b.hash)) {
		memcpy(r->incoming.hash, b.hash, sizeof(hash));
	} else if (r->status.is_current) {
		d->type->fetched(d->arg, r->origin, value);
	} else {
		return deliver_body(d, r, b);
	}
	blob_clear(&b);
}

/* Stores a chunk. The last chunk of a window triggers the next request even after a gap, so most
 * losses cost a round trip instead of a timeout. */
static void on_data(struct document *d, struct replica *r, const struct transfer *m)
{
	struct blob *b = &r->incoming;
	size_t at = m->offset, end = at + m->data.n;

	if (!is_set(b) || !hash_eq(b->hash, m->hash) || (b->bytes && m->total != b->size))
		return;
	if (m->total > DOCUMENT_BLOB_MAX || at % CHUNK != 0 || at >= m->total ||
		m->data.n != chunk_bytes(at, m->total))
		return;
	if (copy_known_body(d, r))
		return;
	if (!b->bytes && !(b->bytes = malloc(m->total)))
		return;
	b->size = m->total;
	if (at >= b->have && at < b->have + WINDOW) {
		memcpy(b->bytes + at, m->data.p, m->data.n);
		b->ahead |= 1U << (at - b->have) / CHUNK;
	}
	for (; b->ahead & 1; b->ahead >>= 1) {
		b->have += CHUNK;
		r->status.progressed = d->t.now;
	}
	if (b->have >= b->size)
		finish_transfer(d, r);
	else if (end == r->window_end || end == b->size || b->have >= r->window_end)
		request(d, r);
}

static void read_announcement(struct document *d, uint64_t origin)
{
	static const uint8_t none[DOCUMENT_HASH_BYTES];
	struct span record = gossip_record(d->node.gossip, origin, d->type->body_key);
	struct replica *r = replica_find(d, origin);
	uint8_t plain[PLAIN_MAX];
	struct transfer m = open_transfer(d, origin, 0, record, plain);
	bool had_body = r && is_set(&r->body);

	if (!r) {
		r = calloc(1, sizeof(*r));
		if (!r)
			return;
		r->origin = origin;
		list_add_tail(&d->replicas, &r->node);
	}
	r->status.is_readable = m.type == ANNOUNCE;
	r->status.is_current = r->status.is_readable && had_body && hash_eq(m.hash, r->body.hash);
	start_transfer(d, r, r->status.is_readable && !r->status.is_current ? m.hash : none);
	if (had_body && !r->status.is_readable) {
		blob_clear(&r->body);
		d->type->changed(d->arg, origin, d->type->n_records, span_of(NULL, 0));
	}
	if (record.n == 0)
		replica_free(r);
	if (d->type->announced)
		d->type->announced(d->arg);
}

static void on_message(struct document *d, uint64_t from, struct span sealed)
{
	uint8_t plain[PLAIN_MAX];
	struct transfer m = open_transfer(d, from, d->node.id, sealed, plain);
	struct replica *r = replica_find(d, from);

	if (m.type == REQUEST)
		on_request(d, from, &m);
	else if (m.type == DATA && r)
		on_data(d, r, &m);
	sodium_memzero(plain, sizeof(plain));
}

void document_on_event(struct document *d, struct gossip_time t, const struct gossip_event *e)
{
	const struct document_type *type = d->type;
	unsigned page = (unsigned)e->key - type->first_key;

	d->t = t;
	if (e->event == GOSSIP_EVENT_RECORD && page < type->n_records)
		type->changed(d->arg, e->id, page, e->value);
	else if (e->event == GOSSIP_EVENT_RECORD && type->body_key && e->key == type->body_key)
		read_announcement(d, e->id);
	else if (e->event == GOSSIP_EVENT_MESSAGE && type->body_key && e->kind == type->message)
		on_message(d, e->id, e->value);
}

void document_tick(struct document *d, struct gossip_time t)
{
	d->t = t;
	list_for_each (it, &d->replicas) {
		struct replica *r = container_of(it, struct replica, node);

		if (is_set(&r->incoming) &&
			mono_reached(t.now, mono_add_ms(r->requested, RESEND_MS)))
			request(d, r);
	}
}

void document_fetch(struct document *d, uint64_t origin, const uint8_t *hash)
{
	struct replica *r = replica_find(d, origin);

	if (r && r->status.is_current)
		start_transfer(d, r, hash);
}

struct span document_page(const struct document *d, uint64_t origin, unsigned page)
{
	const struct replica *r;

	if (page < d->type->n_records)
		return gossip_record(d->node.gossip, origin, (uint16_t)(d->type->first_key + page));
	r = replica_find(d, origin);
	return r ? span_of(r->body.bytes, r->body.size) : span_of(NULL, 0);
}

void document_restore(struct document *d, uint64_t origin, struct span body)
{
	struct replica *r = calloc(1, sizeof(*r));

	if (!r || !blob_copy(&r->body, body))
		return free(r);
	r->origin = origin;
	list_add_tail(&d->replicas, &r->node);
}

const struct document_status *document_status(const struct document *d, uint64_t origin)
{
	const struct replica *r = replica_find(d, origin);

	return r ? &r->status : NULL;
}

/* --- Lifecycle --- */

struct document *document_new(const struct document_node *node, struct gossip_time t,
	const struct document_type *type, void *arg)
{
	struct document *d = malloc(sizeof(*d));

	if (!d)
		return NULL;
	*d = (struct document){.node = *node, .type = type, .arg = arg, .t = t};
	/* Other documents use one key of zeros: the datagrams are already encrypted. */
	d->keys.n = !type->is_secret;
	list_init(&d->replicas);
	return d;
}

bool document_set_keys(struct document *d, const struct document_keys *keys)
{
	struct gossip_member m;

	if (sodium_memcmp(keys, &d->keys, sizeof(*keys)) == 0)
		return false;
	d->keys = *keys;
	announce(d);
	for (size_t i = 0; gossip_member_at(d->node.gossip, i, &m); i++)
		if (!m.self)
			read_announcement(d, m.id);
	return true;
}

void document_free(struct document *d)
{
	list_for_each_safe (it, &d->replicas)
		replica_free(container_of(it, struct replica, node));
	blob_clear(&d->body);
	sodium_memzero(&d->keys, sizeof(d->keys));
	free(d);
}
