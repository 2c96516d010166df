/* Replicates per-node data that does not fit one record (doc/internals/protocol.md#documents).
 *
 * A document consists of pages, and only its origin writes them. Each page but the last is a
 * record. The last page, the body, has any size up to DOCUMENT_BLOB_MAX and takes only one record,
 * which announces its hash. The other nodes fetch the body from the origin, a few chunks at a
 * time. A body may name attachments by hash, which a node fetches only if it needs them. Bodies
 * and attachments are called blobs.
 *
 * A blob's hash is checked at the end, so a lost or replayed message can only delay a transfer.
 * No clock or I/O. Not thread-safe. */
#ifndef GOSSIP_DOCUMENT_H
#define GOSSIP_DOCUMENT_H

#include "gossip/gossip.h"

enum {
	DOCUMENT_BLOB_MAX = 2 << 20,
	DOCUMENT_HASH_BYTES = 16, /* BLAKE2b-128; all zero means none */
	DOCUMENT_KEYS_MAX = 16,
	DOCUMENT_KEY_BYTES = 32,
};

/* Describes one kind of document. Only `changed` is required. Hooks may publish and fetch. */
struct document_type {
	uint16_t first_key, n_records; /* page i is the record first_key + i */
	uint16_t body_key;	       /* announces the body, page n_records; 0: no body */
	uint8_t message;	       /* the message kind that carries blobs */
	bool is_secret;		       /* blobs are exchanged only under document_set_keys() */
	/* Nodes often have equal bodies, so a known one is copied instead of fetched. The origin then
	 * need not know the content, which is why a secret document must not set this. */
	bool copies_bodies;
	/* Another node's page changed. An empty value means that it is gone. */
	void (*changed)(void *arg, uint64_t origin, unsigned page, struct span value);
	/* Another node's announcement changed. */
	void (*announced)(void *arg);
	/* Returns one of this node's attachments, or an empty span. */
	struct span (*find)(void *arg, const uint8_t *hash);
	/* The attachment requested by document_fetch() arrived. */
	void (*fetched)(void *arg, uint64_t origin, struct span attachment);
};

/* The node that a document runs on. */
struct document_node {
	uint64_t id;
	struct gossip *gossip;
	void (*flush)(void *arg); /* sends the packets that `gossip` has queued */
	void *arg;
	void (*random)(void *buf, size_t n); /* for nonces */
};

struct document_keys {
	uint8_t all[DOCUMENT_KEYS_MAX][DOCUMENT_KEY_BYTES]; /* the first one encrypts */
	size_t n;
};

/* The state of this node's copy of another node's body. */
struct document_status {
	bool is_readable;	/* the announcement decrypts */
	bool is_current;	/* the announced body has arrived */
	struct mono progressed; /* when the transfer began or last advanced */
};

struct document;

/* Creates a document. Borrows `type`, and passes `arg` to its hooks. NULL: out of memory. */
struct document *document_new(const struct document_node *node, struct gossip_time t,
	const struct document_type *type, void *arg);
void document_free(struct document *d);

/* Sets the keys of a secret document, and returns whether they changed. Without keys, the body is
 * withdrawn. Do not call from a hook. */
bool document_set_keys(struct document *d, const struct document_keys *keys);

/* Sets a page of this node; an empty value withdraws it. A new body restarts all transfers of the
 * old one, so batch frequent changes. Returns false if it is too long or memory runs out. */
bool document_publish(struct document *d, unsigned page, struct span value);

/* Returns another node's page, or an empty span. A body stays until its successor is complete. */
struct span document_page(const struct document *d, uint64_t origin, unsigned page);

/* Adopts a previous process's copy of a body, until another is announced. Call before any event. */
void document_restore(struct document *d, uint64_t origin, struct span body);

/* Returns NULL if the origin announces no body. */
const struct document_status *document_status(const struct document *d, uint64_t origin);

/* Selects the one attachment to fetch from an origin, or none. A new body cancels the request. */
void document_fetch(struct document *d, uint64_t origin, const uint8_t *hash);

/* Handles an event of lib/gossip. Its value must stay valid while the hooks run. */
void document_on_event(struct document *d, struct gossip_time t, const struct gossip_event *e);

/* Repeats unanswered requests. Call it with every heartbeat. */
void document_tick(struct document *d, struct gossip_time t);

#endif
