/* Internals of lib/gossip.
 *
 * A member's status as this node sees it (suspicion.c, membership.c, vitals.c)
 *
 *	from          to            when
 *	unknown       as claimed    a handshake completes, or MEMBER arrives
 *	alive         dead          most of its eligible observers vote against it
 *	alive         dead          a reported death stays unrefuted for the failure timeout
 *	alive         dead locally  this node is isolated, or VITALS show no sighting
 *	dead locally  alive         it is heard or sighted, or no majority confirms the verdict
 *	dead locally  dead          votes or a claim confirm the verdict
 *	dead          alive         it raises its incarnation, and may_revive() agrees
 *	alive, dead   left          it announces its departure
 *	left          as claimed    a claim has a higher incarnation
 *	any           as claimed    a claim with details has a higher epoch (a restart), unless it
 *	                            has another address and the member is still heard (duplicate.c)
 *	any           unknown       FORGET arrives, or it has left and the table is full
 *
 * GOSSIP_SUSPECT is not stored. It is an alive member with at least one unexpired vote against it.
 *
 * The session with a member (handshake.c)
 *
 *	none          established   it echoes a fresh nonce in an addressed packet
 *	established   none          its epoch rises, or it is removed
 *
 * This node's own conditions (suspicion.c, self.c)
 *
 *	condition     cause                               effect
 *	isolated      no packet for the failure timeout   all members are dead locally
 *	unheard       most neighbours cannot hear it      it does not blame them for that
 *	lagging       its loop was two heartbeats late    it votes only after a long silence
 *	accused       a claim reports it dead or left     it raises its incarnation
 *	outdated      others know a later state of it     it raises its epoch
 *	yielded       another process has its id          it only sends unaddressed challenges
 *
 * Invariants:
 *  - `members` is sorted by id and always contains `self`.
 *  - Claims are ordered by epoch, incarnation and state. Only a node itself creates a higher epoch
 *    or incarnation.
 *  - Without a session, only CHALLENGE, ECHO and SELF are read. Within one, each sequence number is
 *    accepted once.
 *  - A local verdict never leaves this node: claims and hashes show the member as alive.
 *  - Observation is symmetric between nodes that agree on the live members.
 *  - A vote expires one failure timeout after its voter last sent it.
 *  - Records are accepted only from origins that are members.
 *
 * tests/sim/check.h lists the cluster-wide properties that the simulator checks. */
#ifndef GOSSIP_PRIVATE_H
#define GOSSIP_PRIVATE_H

#include "base/prng.h"
#include "gossip/gossip.h"
#include "gossip/message.h"
#include "gossip/session.h"

enum {
	RINGS = 4,	   /* each gives two observers */
	FEW_BALANCERS = 4, /* up to this many balancers always observe each other */
	OBSERVERS_MAX = 2 * RINGS + FEW_BALANCERS - 1,
	FULL_MESH = 9,	   /* up to this many nodes all observe each other */
	UPDATE_ROUNDS = 8, /* heartbeats that repeat a membership update */
	UPDATES_MAX = 8,   /* membership updates per heartbeat */
	DEATHS_MAX = 16,   /* per heartbeat; further ones rotate */
	FORGOTTEN_MAX = 256,
	VERDICT_ROUNDS = 3, /* urgent rounds per vote or death, to survive loss */
};

enum member_status { MEMBER_ALIVE, MEMBER_DEAD, MEMBER_LEFT };

struct vote {
	uint64_t voter;
	struct mono cast_at;
};

/* The retry schedule for one hash that differs between this node and a member. */
struct repair {
	struct mono differs_since; /* 0: equal */
	struct mono next;
	uint32_t wait_ms;
	unsigned int tries;
	uint64_t tried[2]; /* our hash and theirs; a change resets the backoff */
};

enum repair_kind { REPAIR_MEMBERS, REPAIR_RECORDS, REPAIR_ITEMS, REPAIRS };

/* Another process announces a member's id with a different address. */
struct contest {
	struct gossip_addr addr;
	struct mono first_at, last_at; /* 0: none */
};

/* The evidence behind struct gossip_symptoms. */
struct symptoms {
	struct gossip_addr source, own_source;
	uint64_t source_epoch;
	struct mono source_at, own_source_at;
	struct records_entry have; /* of the member's records, while a digest showed newer ones */
	struct mono behind_since, behind_at;
};

struct member {
	/* Fields that every heartbeat round reads, grouped for cache locality. */
	uint64_t id;
	enum member_status status;
	bool dead_locally;  /* dead for this node only; not gossiped */
	bool rumoured_dead; /* others report it dead; accepted if it stays silent */
	bool voted;	    /* this node votes against it */
	bool has_session;   /* for its current epoch */
	bool is_neighbour;
	bool heartbeat_due, notify_due;
	bool is_update; /* included in the current heartbeat round */
	unsigned int update_rounds;
	size_t n_votes;
	struct mono sighted_at; /* when any node last heard it */
	struct mono probe_at;

	/* Replicated description. */
	uint64_t epoch;
	uint32_t incarnation;
	struct mono since;
	struct gossip_addr addr;
	bool balancer;
	uint8_t protocol_min, protocol_max;
	char name[GOSSIP_NAME_MAX + 1], version[GOSSIP_VERSION_MAX + 1];
	uint64_t position[RINGS];
	struct mono addr_since; /* for this node: its start */
	struct contest contest;

	/* Incoming packets. */
	struct replay window;
	struct mono session_at, epoch_at;
	struct mono heard_at;	 /* 0: never */
	struct mono hears_us_at; /* like reached_at, but reset to grant a grace period */
	struct mono reached_at;	 /* when it reported last hearing this node; 0: never */
	uint32_t its_stamp;
	struct mono its_stamp_at; /* 0: none yet */
	uint32_t clock_lead;	  /* our clock minus its stamp, from an undelayed heartbeat */
	bool knows_clock;	  /* clock_lead is valid for this session */
	int64_t rtt_us;		  /* -1: none */
	uint64_t its_members;	  /* the membership hash in its last heartbeat */
	struct mono challenged_at, responses_since;
	uint32_t responses; /* packets, since responses_since */

	/* Neighbour status and the liveness connection. */
	struct mono neighbour_since;
	bool liveness_wanted, liveness_open;
	bool has_exited;	       /* see struct gossip_member */
	struct mono liveness_ended_at; /* 0: open, or the member outlived it */

	/* Observers' votes that this member is dead. */
	struct vote votes[MESSAGE_VOTERS_MAX];
	struct mono votes_listed_at; /* its last heartbeat, which listed all its own votes */
	struct mono contested_until; /* keep voting against the dead member until then */
	struct mono rumoured_at;
	uint32_t rumoured_incarnation;
	enum gossip_state reported; /* the state in the last event */

	/* Outgoing packets. */
	uint64_t sequence; /* last number sent */
	bool probe_due, heartbeat_may_wait;
	struct mono notified_at;
	struct repair repairs[REPAIRS];

	struct symptoms symptoms;
};

struct peer {
	struct gossip_addr addr;
	struct mono next;
	unsigned int tries;
};

struct forgotten {
	uint64_t id, epoch;
	unsigned int update_rounds;
};

/* A queued packet. Its TLVs are the `n` bytes at offset `at` in queue.bytes. */
struct outgoing {
	uint64_t to;
	struct gossip_addr addr;
	bool to_all;
	size_t at, n;
};

struct queued_event {
	enum gossip_event_kind event;
	uint64_t id, epoch;
	enum gossip_state state, was;
	uint16_t key;
	uint8_t kind;
	bool wanted;
	struct gossip_addr addr;
	size_t at, n; /* value of a message, key of an item */
};

/* Grows on demand and resets when drained. */
struct queue {
	void *entries;
	size_t n, room, next;
	uint8_t *bytes;
	size_t n_bytes, bytes_room;
};

struct gossip {
	/* This node. `self` is also in `members`. */
	struct member *self;
	uint64_t sequence; /* last number sent to a non-member */
	uint32_t heartbeat_us, failure_timeout_us;
	bool has_left;
	struct prng prng;
	struct nonces nonces;
	struct mono refute_full_at, epoch_full_at; /* token buckets, see self.c */
	bool has_yielded;			   /* see duplicate.c */
	struct mono yielded_at, yield_until, yield_probe_at, taken_full_at;

	/* Membership. */
	struct member *members[GOSSIP_MEMBERS_MAX]; /* sorted by id */
	size_t n_members;
	struct peer *peers;
	size_t n_peers;
	struct forgotten forgotten[FORGOTTEN_MAX];
	size_t n_forgotten, next_forgotten;
	struct member *neighbours[OBSERVERS_MAX]; /* mutual observers */
	size_t n_neighbours;
	bool neighbours_stale, hash_stale;
	uint64_t members_hash;
	size_t n_alive, n_known; /* live members; live and dead members */

	/* Replicated data. */
	struct records *records;
	struct items *items;

	/* Timers and failure detection. */
	struct mono next_heartbeat, last_heartbeat, ticked_for;
	unsigned int rounds;	     /* routine heartbeat rounds so far */
	unsigned int urgent;	     /* urgent heartbeat rounds still to send */
	uint64_t late_us;	     /* decaying maximum of timer lateness */
	struct mono listening_since; /* startup, or the last event loop lag */
	struct mono running_since;   /* the same for lags of a failure timeout or more */
	struct mono lagged_until;
	struct mono heard_any_at, reconnected_at;
	struct mono no_vitals_at; /* when the cluster was last too small for VITALS */
	struct mono accused_at;
	bool unheard, isolated;			 /* set by suspicion_update() */
	bool recount_due;			 /* votes changed */
	struct mono hello_full_at, echo_full_at; /* token buckets, see handshake.c */

	/* Round-robin cursors for lists that do not fit in one heartbeat. */
	size_t votes_cursor, deaths_cursor, updates_cursor, vitals_cursor;

	struct queue out, events;
	size_t all_next; /* index of the next receiver of the current broadcast */
	size_t heartbeats_next;
	uint8_t packet[GOSSIP_PAYLOAD_MAX];
	struct gossip_stats stats;
};

/* A received packet. */
struct arrival {
	const struct gossip_addr *from;
	uint64_t sender;
	bool addressed;
	struct message_head head;
	struct wire_reader tlvs;
	struct member *in_session; /* NULL: no session, or not of this epoch */
};

/* A packet's TLVs being written. */
struct draft {
	struct wire_writer w;
	uint8_t bytes[MESSAGE_BODY_MAX];
};

static inline void draft_start(struct draft *d)
{
	d->w = wire_write(d->bytes, sizeof(d->bytes));
}

static inline struct span draft_span(const struct draft *d)
{
	return span_of(d->bytes, wire_written(&d->w));
}

static inline bool draft_is_empty(const struct draft *d)
{
	return wire_written(&d->w) == 0;
}

static inline struct mono later(struct mono a, struct mono b)
{
	return a.us > b.us ? a : b;
}

static inline struct mono mono_add_us(struct mono t, uint64_t us)
{
	return (struct mono){t.us + us};
}

static inline bool is_set(struct mono t)
{
	return t.us != 0;
}

static inline bool addr_is_unspecified(const struct gossip_addr *a)
{
	static const uint8_t none[16];
	static const uint8_t none4[16] = {[10] = 0xff, [11] = 0xff};

	return memcmp(a->ip, none, sizeof(none)) == 0 || memcmp(a->ip, none4, sizeof(none4)) == 0;
}

/* Tests whether at least `us` microseconds have passed since `a`. */
static inline bool passed(struct mono a, struct mono now, uint64_t us)
{
	return now.us >= a.us && now.us - a.us >= us;
}

/* Takes a token from a bucket that is stored as the time at which it is full again. */
static inline bool bucket_take(
	struct mono *full_at, struct mono now, uint64_t each_us, uint64_t burst)
{
	struct mono from = later(*full_at, now);

	if (from.us - now.us + each_us > each_us * burst)
		return false;
	*full_at = mono_add_us(from, each_us);
	return true;
}

/* Tests whether observers are chosen by hash rings instead of a full mesh. */
static inline bool is_large(const struct gossip *g)
{
	return g->n_alive > FULL_MESH;
}

/* Returns the i-th member after index `from`, wrapping around. Both must be below n_members. */
static inline struct member *member_after(const struct gossip *g, size_t from, size_t i)
{
	return g->members[from + i < g->n_members ? from + i : from + i - g->n_members];
}

/* Requests at least this many urgent heartbeat rounds. */
static inline void heartbeat_soon(struct gossip *g, unsigned int heartbeats)
{
	if (g->urgent < heartbeats)
		g->urgent = heartbeats;
}

/* The files follow from the lowest layer up. Each calls only those listed before it, and the
 * modules that have their own headers. gossip.c and handoff.c are on top. tests/sim/call-order.sh
 * rejects cycles. */

/* --- queue.c: pending output --- */

void gossip_queue_free(struct queue *q);
void gossip_out_to(struct gossip *g, const struct member *m, struct span tlvs);
void gossip_out_to_address(
	struct gossip *g, uint64_t id, const struct gossip_addr *addr, struct span tlvs);
void gossip_out_to_all(struct gossip *g, struct span tlvs);
/* Fetches the next queued packet. Heartbeats are not queued. */
bool gossip_out_next(
	struct gossip *g, uint64_t *ret_to, struct gossip_addr *ret_addr, struct span *ret);
void gossip_event_add(struct gossip *g, const struct queued_event *e, struct span bytes);
void gossip_event_member(struct gossip *g, enum gossip_event_kind kind, const struct member *m);

/* --- member.c: the member table --- */

struct member *member_find(const struct gossip *g, uint64_t id);
/* Finds a member by the top 32 bits of its id. Returns NULL unless exactly one matches. */
struct member *member_find_prefix(const struct gossip *g, uint64_t id);
/* Tests whether a departed member would fit without being the next one evicted. */
bool member_has_room_for_departed(const struct gossip *g, uint64_t epoch, bool balancer);
/* Adds a member without an event. Returns NULL if memory or the table is exhausted. */
struct member *member_add(struct gossip *g, uint64_t id, struct mono now);
void member_remove(struct gossip *g, struct member *m);
void member_set_details(struct gossip *g, struct member *m, const struct message_self *s);
void member_self_of(const struct member *m, struct message_self *ret);
void member_claim_of(const struct member *m, struct message_claim *ret);
void member_set_status(struct gossip *g, struct mono now, struct member *m,
	enum member_status status, bool dead_locally);
/* Includes the member in the next heartbeats. */
void member_announce(struct gossip *g, struct member *m);
bool member_vote_is_fresh(const struct gossip *g, struct mono now, const struct vote *v);
/* Queues an event if the member's public state has changed. */
void member_report_state(struct gossip *g, struct mono now, struct member *m);
uint64_t member_table_hash(struct gossip *g);
/* Finds the live observers of `m` and returns their number. */
size_t member_observers(
	const struct gossip *g, const struct member *m, struct member *ret[OBSERVERS_MAX]);
void member_neighbours_refresh(struct gossip *g, struct mono now);
struct forgotten *member_forgotten_find(struct gossip *g, uint64_t id);

/* --- symptoms.c: faults that heartbeats survive --- */

/* Notes where a packet in the member's session came from. */
void symptoms_note_source(struct mono now, struct member *m, const struct gossip_addr *source);
/* Writes SOURCE if that is not the member's announced address. */
void symptoms_put_source(
	const struct gossip *g, struct mono now, struct wire_writer *w, const struct member *m);
void symptoms_on_source(struct gossip *g, struct mono now, struct member *from, struct span body);
/* Notes that another node has newer records of this origin. */
void symptoms_note_behind(const struct gossip *g, struct mono now, struct member *origin,
	const struct records_entry *have);

/* --- self.c: epoch and incarnation --- */

/* Moves this node to an epoch above both `epoch` and its current one, unless rate-limited. */
void self_raise_epoch(struct gossip *g, struct mono now, uint64_t epoch);
void self_apply_claim(struct gossip *g, struct mono now, const struct message_claim *c);

/* --- duplicate.c: two processes with one id --- */

void duplicate_put_origin(const struct gossip *g, struct wire_writer *w);
/* Tests whether a member keeps its place against a process that announces `addr`. */
bool duplicate_defend(
	struct gossip *g, struct mono now, struct member *m, const struct gossip_addr *addr);
/* Tests whether the member and its contest's process are both running. */
bool duplicate_is_known(const struct gossip *g, struct mono now, const struct member *m);
/* Handles ORIGIN and TAKEN. Returns true if the rest of the packet must be ignored. */
bool duplicate_input(struct gossip *g, struct mono now, const struct arrival *a);
void duplicate_tick(struct gossip *g, struct mono now);

/* --- vitals.c: indirect sightings --- */

void vitals_advance(struct gossip *g, struct mono now);
void vitals_put(struct gossip *g, struct mono now, struct wire_writer *w);
void vitals_input(struct gossip *g, struct mono now, const struct member *from, struct span body);
/* Tests whether a locally dead member is still unseen. */
bool vitals_keep_dead(const struct gossip *g, struct mono now, const struct member *m);
/* Tests whether a live member has been unseen for too long. */
bool vitals_expired(const struct gossip *g, struct mono now, const struct member *m);

/* --- suspicion.c: the failure detector --- */

bool suspicion_is_lagging(const struct gossip *g, struct mono now);
bool suspicion_is_heard(const struct gossip *g, struct mono now, const struct member *m);
/* Tests whether most of a member's eligible observers vote against it. */
bool suspicion_has_majority(const struct gossip *g, struct mono now, const struct member *m);
void suspicion_recount(struct gossip *g, struct mono now);
void suspicion_vote(struct gossip *g, struct mono now, const struct message_votes *v,
	const struct member *from);
/* Drops the votes that the voter's latest heartbeat did not repeat. */
void suspicion_drop_withdrawn(struct gossip *g, struct mono now, struct member *voter);
/* Casts and withdraws this node's votes, expires other votes, and declares deaths. */
void suspicion_update(struct gossip *g, struct mono now);
/* Notes a packet in the member's session. */
void suspicion_heard(struct gossip *g, struct mono now, struct mono arrived, struct member *m);
/* Notes when the member last heard this node, according to its heartbeat. */
void suspicion_hears_us(
	struct gossip *g, struct mono now, struct member *m, const struct message_heartbeat *b);
void suspicion_lagged(struct gossip *g, struct mono now, uint64_t lag_us);
struct mono suspicion_deadline(const struct gossip *g);

/* --- membership.c: claims and updates --- */

/* Applies a claim. `direct`: it comes from the member itself. Without `details`, claims about an
 * unknown member or epoch are ignored. */
void membership_apply_claim(struct gossip *g, struct gossip_time t, const struct message_claim *c,
	const struct message_self *details, bool direct);
void membership_on_deaths(struct gossip *g, struct gossip_time t, struct span body);
void membership_forget(struct gossip *g, struct gossip_time t, uint64_t id, uint64_t epoch);
void membership_choose_updates(struct gossip *g);
bool membership_put_member(struct wire_writer *w, const struct member *m);
void membership_put_updates(struct gossip *g, struct wire_writer *w);

/* --- replication.c: records and items --- */

/* Counts one repair response against the member's rate limit. Returns false if over it. */
bool replication_may_respond(struct mono now, struct member *m);
bool replication_new(struct gossip *g, const struct gossip_config *config);
void replication_free(struct gossip *g);
void replication_on_record(struct gossip *g, struct gossip_time t, struct span body);
void replication_send_digest(struct gossip *g, struct member *to);
void replication_on_digest(
	struct gossip *g, struct gossip_time t, struct member *from, struct span body);
void replication_on_want(
	struct gossip *g, struct gossip_time t, struct member *from, struct span body);
void replication_on_item(struct gossip *g, struct gossip_time t, struct span body);
void replication_send_buckets(struct gossip *g, struct member *to);
void replication_on_buckets(
	struct gossip *g, struct gossip_time t, struct member *from, struct span body);
void replication_on_list(
	struct gossip *g, struct gossip_time t, struct member *from, struct span body);
void replication_expire(struct gossip *g, struct mono now);

/* --- summary.c: member table repair --- */

void summary_send(struct gossip *g, struct member *to);
void summary_input(struct gossip *g, struct gossip_time t, struct member *from, struct span body);

/* --- handshake.c: sessions --- */

void handshake_put_challenge(struct gossip *g, struct gossip_time t, struct wire_writer *w,
	const struct member *m, uint64_t to_epoch);
void handshake_input(struct gossip *g, struct gossip_time t, const struct arrival *a);
void handshake_replayed(struct gossip *g, struct gossip_time t, const struct arrival *a);
void handshake_tick(struct gossip *g, struct gossip_time t);

/* --- heartbeat.c: heartbeats --- */

bool heartbeat_next(
	struct gossip *g, struct gossip_time t, struct draft *d, struct member **ret_to);
struct mono heartbeat_urgent_at(const struct gossip *g);
void heartbeat_late(struct gossip *g, uint64_t late_us);
void heartbeat_tick(struct gossip *g, struct gossip_time t);
struct mono heartbeat_arrival(
	const struct gossip *g, struct mono now, struct member *from, struct wire_reader tlvs);
void heartbeat_input(struct gossip *g, struct gossip_time t, struct member *from, struct span body);
void heartbeat_votes(struct gossip *g, struct gossip_time t, struct member *from, struct span body);

#endif
