/* Cluster membership, failure detection and replication. doc/internals/protocol.md defines the wire
 * format. gossip/private.h lists the states, transitions and invariants.
 *
 * Each node sends heartbeats to its observers: all other nodes in a cluster of up to nine,
 * otherwise eight neighbours on hash rings. A node is dead when most of its live observers have not
 * heard it for the failure timeout (Rapid: Suresh et al. 2018). Epochs and incarnations order
 * second-hand reports (SWIM: Das et al. 2002; Lifeguard: Dadgar et al. 2018).
 *
 * The library has no clock or I/O, and derives all randomness from one seed. The caller decrypts
 * and encrypts packets. After every input it drains both queues and sets its timer:
 *
 *	gossip_input(g, t, &from, sender, addressed, payload);
 *	while (gossip_output(g, t, &packet))
 *		encrypt_and_send(&packet);
 *	while (gossip_event(g, &event))
 *		handle(&event);
 *	arm_timer(gossip_deadline(g));
 *
 * Memory is bounded: about 1.5 KiB per member, the records (records.h), the items (items.h) and the
 * output of one call. A sender without a session gets only a rate-limited, stateless challenge.
 * Updates lost to a failed allocation are repaired later. Instances are independent of each other
 * and not thread-safe. */
#ifndef GOSSIP_GOSSIP_H
#define GOSSIP_GOSSIP_H

#include "base/mono.h"
#include "base/span.h"
#include "gossip/items.h"
#include "gossip/records.h"

enum {
	/* Accepted. A member before 0.3.0 sends that much, and its claims to the VIPs must arrive. */
	GOSSIP_PAYLOAD_MAX = 1336,
	GOSSIP_SEND_MAX = 1168,	  /* sent: an IPv6 packet of 1280 bytes minus all headers */
	GOSSIP_MEMBERS_MAX = 256, /* includes this node and dead or departed members */
	GOSSIP_PEERS_MAX = 256,	  /* configured addresses */
	GOSSIP_NAME_MAX = 63,	  /* bytes of a node's name */
	GOSSIP_VERSION_MAX = 31,  /* bytes of a program's version */
	GOSSIP_MESSAGE_MAX = 480, /* bytes of a message */
	GOSSIP_PROTOCOL_MIN = 1,
	GOSSIP_PROTOCOL_MAX = 1,
};

/* `now` drives all timers. `wall_ms` may jump: it only timestamps items and keeps nonces unique
 * after a VM snapshot is restored. */
struct gossip_time {
	struct mono now;
	uint64_t wall_ms;
};

/* A member's address. The library only compares and forwards it. IPv4 is ::ffff:a.b.c.d. */
struct gossip_addr {
	uint8_t ip[16];
	uint16_t port;
};

struct gossip_config {
	const char *node; /* name of this node, at most GOSSIP_NAME_MAX bytes */
	uint64_t id;	  /* hash of the cluster and node names; never 0 */
	/* The advertised address. A zero IP means the packet's source. */
	struct gossip_addr self;
	bool balancer;			 /* this node may hold VIPs */
	uint32_t heartbeat_ms;		 /* heartbeat interval */
	uint32_t failure_timeout_ms;	 /* at least 12 heartbeats; equal on all nodes */
	const struct gossip_addr *peers; /* retried forever; may include `self` */
	size_t n_peers;
	uint64_t epoch; /* higher than at any earlier start, and below 2^48 */
	uint64_t seed;	/* random */
	const char *version;
	uint8_t protocol_min, protocol_max; /* 0: this library's range */
	struct items_limits items;	    /* 0: the defaults of items.h */
};

enum gossip_state {
	GOSSIP_ALIVE,
	GOSSIP_SUSPECT, /* some observers, but no majority, vote against it */
	GOSSIP_DEAD,
	GOSSIP_LEFT, /* announced its departure */
};

struct gossip;

/* --- Lifecycle --- */

/* Creates an instance and copies the configuration. Returns NULL if memory runs out or the
 * configuration is outside the limits above. */
struct gossip *gossip_new(const struct gossip_config *config, struct gossip_time t);
void gossip_free(struct gossip *g); /* NULL is allowed */

/* Announces this node's departure. Keep the instance running for a few heartbeats afterwards. */
void gossip_leave(struct gossip *g, struct gossip_time t);

/* --- Input --- */

/* Processes a decrypted payload. `addressed` means that it was encrypted for this node's id. */
void gossip_input(struct gossip *g, struct gossip_time t, const struct gossip_addr *from,
	uint64_t sender, bool addressed, struct span payload);

/* Processes a payload that was sent with this node's own id, possibly by a clone. */
void gossip_input_own(struct gossip *g, struct gossip_time t, const struct gossip_addr *from,
	bool addressed, struct span payload);

/* Runs the timers. An early call is harmless, and a late call implies gossip_lagged(). */
void gossip_tick(struct gossip *g, struct gossip_time t);

/* Returns when to call gossip_tick(). */
struct mono gossip_deadline(const struct gossip *g);

/* Reports that a liveness connection (see GOSSIP_EVENT_LIVENESS) opened or closed. */
void gossip_liveness(struct gossip *g, struct gossip_time t, uint64_t id, bool open);

/* Reports event loop lag. After a lag of more than two heartbeats, this node casts no votes for one
 * failure timeout, except against a member that has been silent for three. */
void gossip_lagged(struct gossip *g, struct gossip_time t, uint64_t lag_us);

/* Replaces the configured peers (at most GOSSIP_PEERS_MAX). Members are not affected. */
void gossip_set_peers(
	struct gossip *g, struct gossip_time t, const struct gossip_addr *peers, size_t n);

/* Removes a dead or departed member from all nodes. It can rejoin with a higher epoch. Returns
 * false if the member is unknown, alive or this node. */
bool gossip_forget(struct gossip *g, struct gossip_time t, uint64_t id);

/* --- Upgrade handoff --- */

/* A hot upgrade transfers members, sessions, epoch, incarnation and records, so that other nodes
 * see no restart. Items are loaded from disk instead. Both processes must use the same format and
 * monotonic clock. */
enum { GOSSIP_HANDOFF_FORMAT = 1, GOSSIP_HANDOFF_MAX = 640 };

typedef bool gossip_export_cb(void *arg, struct span entry); /* return false to abort */

/* Calls `put` for each handoff entry. The instance must send no packets afterwards. */
bool gossip_export(const struct gossip *g, gossip_export_cb *put, void *arg);

/* Restores one entry into a new instance with the same id. Keep the exported order. Returns false
 * if the entry is malformed or does not fit; the instance is then unusable. */
bool gossip_import(struct gossip *g, struct gossip_time t, struct span entry);

/* --- Output --- */

struct gossip_packet {
	uint64_t to; /* 0: unaddressed, because only the address is known */
	struct gossip_addr addr;
	bool hears_us;	     /* the receiver recently confirmed that it hears this node */
	bool may_wait;	     /* routine heartbeat that need not wake the receiver */
	struct span payload; /* borrowed until the next call */
};

/* Fetches the next packet, or returns false. Each has a sequence number, so send it only once. */
bool gossip_output(struct gossip *g, struct gossip_time t, struct gossip_packet *ret);

enum gossip_event_kind {
	GOSSIP_EVENT_MEMBER,	/* id, state, was: state change, or new member if was == state */
	GOSSIP_EVENT_DETAILS,	/* id: it restarted or changed name, address, role or version */
	GOSSIP_EVENT_FORGOTTEN, /* id, value (its name): removed, after all its records */
	GOSSIP_EVENT_RECORD,	/* id, key, value: another node's record; empty if withdrawn */
	GOSSIP_EVENT_ITEM,	/* item: written on any node, or expired */
	GOSSIP_EVENT_MESSAGE,	/* id, kind, value */
	/* id, addr, wanted: keep a TCP connection to the member, or close it. The caller reconnects
	 * when it ends and reports both through gossip_liveness(). */
	GOSSIP_EVENT_LIVENESS,
	/* epoch: store this node's new epoch. It was raised because the node lost its state, was
	 * rolled back, or shares its name with another node. */
	GOSSIP_EVENT_EPOCH,
};

/* Events carry current values, so two events for one key may be equal. Spans are borrowed until the
 * next call. */
struct gossip_event {
	enum gossip_event_kind event;
	uint64_t id;
	enum gossip_state state, was;
	uint16_t key;
	uint8_t kind;
	struct span value;
	struct item item;
	struct gossip_addr addr;
	bool wanted;
	uint64_t epoch;
};

/* Fetches the next event, or returns false. */
bool gossip_event(struct gossip *g, struct gossip_event *ret);

/* --- Members --- */

struct gossip_member {
	uint64_t id;
	const char *name;    /* borrowed until the next call */
	const char *version; /* program version */
	struct gossip_addr addr;
	enum gossip_state state;
	bool self;
	bool balancer;
	bool observed; /* this node and the member observe each other */
	/* For observed members: whether each direction worked within the failure timeout. */
	bool heard, hears_us;
	uint64_t epoch; /* identifies one start of the member */
	uint32_t incarnation;
	struct mono since;    /* when this node saw the state change */
	struct mono heard_at; /* when its last packet arrived; 0: never */
	int64_t rtt_us;	      /* -1: not measured */
	uint8_t protocol_min, protocol_max;
	bool has_duplicate; /* a second process has its id, at the address `duplicate` */
	struct gossip_addr duplicate;
	/* For a dead member: its liveness connection had closed. That is assumed in a large cluster
	 * if this node was no observer, and so had none. */
	bool has_exited;
};

/* Returns the number of members, including this node. */
size_t gossip_count(const struct gossip *g);

/* Looks up a member by index (sorted by id) or by id. Returns false if there is none. */
bool gossip_member_at(const struct gossip *g, size_t i, struct gossip_member *ret);
bool gossip_find(const struct gossip *g, uint64_t id, struct gossip_member *ret);

/* This node's own condition. */
struct gossip_self {
	uint64_t epoch;
	uint32_t incarnation;
	bool left;
	bool isolated;	  /* it has heard no member for the failure timeout */
	bool unheard;	  /* most observers that it hears report that they cannot hear it */
	bool accused;	  /* reported dead within the failure timeout plus 0.5 s */
	bool lagging;	  /* its event loop lagged recently, so it casts no votes */
	uint8_t protocol; /* highest version common to all live members; 0: none */
	bool yielded;	  /* another process with its id is the member, so it stays out */
};

void gossip_self(const struct gossip *g, struct gossip_self *ret);

/* --- Records: data that each member publishes about itself --- */

/* Publishes a record of this node to all members. An empty value withdraws it. */
enum records_status gossip_publish(
	struct gossip *g, struct gossip_time t, uint16_t key, struct span value);

/* Returns a record's value, or an empty span. */
struct span gossip_record(const struct gossip *g, uint64_t origin, uint16_t key);

/* Finds the origin's record with the lowest key at or above `key`. */
bool gossip_record_next(const struct gossip *g, uint64_t origin, uint32_t key, struct record *ret);

/* Sends a message with at-most-once delivery. Returns false if it is too long or the member is
 * unknown. */
bool gossip_send(
	struct gossip *g, struct gossip_time t, uint64_t to, uint8_t kind, struct span value);

/* --- Items: a replicated last-writer-wins map --- */

/* Writes an item and sends it to all members. Fills in stamp and node. An empty value deletes. */
enum items_status gossip_item_set(struct gossip *g, struct gossip_time t, const struct item *write);
/* Loads a stored item at startup, keeping its stamp and node. Produces no event. */
enum items_status gossip_item_load(struct gossip *g, struct gossip_time t, const struct item *item);

/* Finds an item or its tombstone. */
bool gossip_item(const struct gossip *g, uint8_t kind, struct span key, struct item *ret);
/* Enumerates all items, including tombstones. Indexes are stable until an item changes. */
size_t gossip_items(const struct gossip *g);
void gossip_item_at(const struct gossip *g, size_t i, struct item *ret);

/* --- Counters --- */

enum gossip_refusal {
	GOSSIP_REFUSED_MALFORMED, /* also an unknown critical TLV */
	GOSSIP_REFUSED_REPLAY,	  /* seen before, or older than the window of 1024 */
	GOSSIP_REFUSED_SESSION,	  /* the sender's epoch has no session */
	GOSSIP_REFUSED_VERSION,	  /* no protocol version in common */
	GOSSIP_REFUSED_FULL,	  /* a member, record or item exceeded a limit */
	GOSSIP_REFUSALS
};

struct gossip_stats {
	uint64_t packets_in, packets_out;
	uint64_t refused[GOSSIP_REFUSALS];
	uint64_t votes_cast, deaths, refutations; /* all by this node */
};

void gossip_stats(const struct gossip *g, struct gossip_stats *ret);

#endif
