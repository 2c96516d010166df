/* Evidence of faults that heartbeats survive: address translation, and replication that makes no
 * progress. The caller decides when such a fault has lasted long enough to report it. */
#ifndef GOSSIP_SYMPTOMS_H
#define GOSSIP_SYMPTOMS_H

#include "gossip/gossip.h"

/* This node's observations of one member within the last few failure timeouts. */
struct gossip_symptoms {
	bool is_translated; /* its datagrams come from `source`, not from the IP that it announces */
	struct gossip_addr source;
	bool sees_translated; /* the member gets this node's datagrams from `own_source` */
	struct gossip_addr own_source;
	uint64_t stalled_ms; /* for how long its newer records have failed to arrive */
};

/* Returns all zeros for an unknown member. */
struct gossip_symptoms gossip_symptoms(const struct gossip *g, struct mono now, uint64_t id);

/* Returns a hash of the live items of one kind. */
uint64_t gossip_items_hash(const struct gossip *g, uint8_t kind);

/* Dates back the items that other nodes would refuse (items_rewind()), and returns their number.
 * Each produces an event. */
size_t gossip_items_rewind(struct gossip *g, struct gossip_time t);

#endif
