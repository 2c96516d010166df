/* The state that records.c (life of a record) and exchange.c (messages) share. */
#ifndef MIRROR_REPLICA_INTERNAL_H
#define MIRROR_REPLICA_INTERNAL_H

#include "base/list.h"
#include "mirror/replica.h"

enum record_role {
	RECORD_OWNED,	 /* a worker of this node manages the connection */
	RECORD_RELEASED, /* this node released it, and no other has claimed it yet */
	RECORD_COPY,	 /* a worker of `origin` manages it */
	RECORD_ORPHAN,	 /* `origin` has released it, or has restarted */
	RECORD_ENDED, /* kept until the slot is removed and the peers have deleted their copies */
};

/* A mask has one bit for each element of replica.peers. */
struct record {
	struct list in_all;
	struct list in_output; /* in replica.queued or replica.in_flight, or alone */
	struct record *next_in_bucket;
	struct mirror_slot *slot; /* NULL only in RECORD_ENDED */
	uint64_t id;
	uint64_t changed_seq; /* the first sequence number whose message has the latest change */
	uint64_t update_seq;  /* of the last update from `origin` */
	uint64_t counted[MIRROR_SIDES];
	int64_t began_ms; /* negative if the connection is older than this host's clock */
	struct mono changed_at, sent_at; /* sent_at is zero unless the record is in flight */
	uint32_t pending;		 /* peers that have not replied to the latest change */
	uint32_t confirmed;		 /* peers that have a copy */
	uint32_t presumed;		 /* peers that may have the former owner's copy */
	uint32_t holders;		 /* peers that may have one */
	uint32_t origin;		 /* the peer that sent the last update */
	uint32_t started;     /* peers that have started since this node got its own copy */
	uint8_t refusal;      /* enum mirror_refusal: the result of hooks.check */
	uint8_t peer_refusal; /* the last one that a peer sent */
	bool is_withdrawn;    /* this node has confirmed the last update, and now refuses */
	uint8_t role;	      /* enum record_role */
	uint8_t fins;	      /* the FIN flags at the latest change */
	uint8_t resets;	      /* RST rounds repeated so far */
	bool is_over;	      /* as in struct mirror_message */
	uint16_t n_details;
	uint8_t details[];
};

struct replica {
	const struct replica_hooks *hooks;
	void *arg;
	struct replica_peer peers[REPLICA_PEERS_MAX]; /* an epoch of 0 marks a free element */
	uint64_t deleted_seq[REPLICA_PEERS_MAX];      /* of each peer's latest deletion */
	uint32_t live, takers;			      /* masks: is_live and takes_copies */
	uint32_t tableless;			      /* mask: lacks_table */
	uint32_t outdated; /* peers whose released records another node may have ended */

	struct list all;
	struct record **buckets;
	uint32_t n_buckets;
	struct list *cursor; /* the next record of the pass in progress, or `all` */
	struct mono pass_at, taken_at;
	struct mono moved_at;	/* when a VIP last came or went */
	struct mono recheck_at; /* the earliest start of the next pass that checks copies */
	bool needs_recheck, is_rechecking;

	uint64_t seq; /* of the next request */
	struct list queued, in_flight;
	unsigned n_in_flight;
};

/* records.c */
struct record *record_find(const struct replica *r, uint64_t id);
struct record *record_new(struct replica *r, struct mono now, const struct mirror_message *m);
void record_free(struct replica *r, struct record *rec);
void record_remove_slot(struct replica *r, struct record *rec);

/* Runs the due steps of a record, and may free it. Returns whether it used the table. */
bool record_visit(struct replica *r, struct mono now, struct record *rec);

/* exchange.c: builds the record's update or deletion. */
struct mirror_message record_message(const struct record *rec, struct mono now);

/* Sets the peers that have confirmed the record, and the slot's is_replicated. */
void record_set_confirmed(struct replica *r, struct record *rec, uint32_t confirmed);

/* Starts sending the record's present state to the peers that need it. */
void record_changed(struct replica *r, struct mono now, struct record *rec);

/* Sets `pending`, and queues the record if a live peer is in it. */
void record_set_pending(struct replica *r, struct record *rec, uint32_t pending);

/* Tells the origin of a copy that this node cannot carry it any more. */
void record_withdraw(struct replica *r, const struct record *rec);

/* Sends and repeats requests. Returns the time of the next repetition. */
struct mono replica_send(struct replica *r, struct mono now);

#endif
