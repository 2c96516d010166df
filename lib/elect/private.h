/* What lib/elect is inside; for its own files only. */
#ifndef ELECT_PRIVATE_H
#define ELECT_PRIVATE_H

#include "base/bug.h"
#include "base/wire.h"
#include "elect/elect.h"

enum { PEERS_MAX = ELECT_NODES_MAX, PEER_SLOTS = 2 * PEERS_MAX };
enum { MOVE_MS = 3000, CANNOT_MS = 5000, BACKOFF_MAX_MS = 30000 };

/* Octets of a record of claims: what comes first, and each address. */
enum { RECORD_HEAD = 14, RECORD_ENTRY = 13 };

/* What a node says of one address in its record. */
struct claim {
	bool configured, hold, pinned, cannot;
	uint64_t term; /* of its last claim, held or not */
	uint16_t priority;
};

struct node {
	uint64_t id; /* 0: the place is free */
	char name[ELECT_NAME_SIZE];
	struct elect_addr addr;
	enum elect_voter voter; /* what its item says */
	bool item_due;
	bool known; /* it counts, or was struck off until it is taken in */
	bool is_old; /* it counted when this node started, or was quorate: it is no new one, whoever says so */
	bool kept_out;		 /* it came where somebody was struck off, and does not count yet */
	struct mono joint_since; /* taken in, but still kept out; us 0: not so */

	bool member, role_known, balancer, has_digest;
	enum elect_state state;
	uint64_t digest;

	/* Its record. */
	bool has_record, fit, leaving, healthy;
	uint32_t run, seq;
	uint16_t priority;
	struct claim claims[ELECT_VIPS_MAX]; /* by our own numbers */
	bool was_fit;			     /* and heard */
	bool reached;			     /* servers, and was fit */
	struct mono fit_since, reaches_since;

	/* Whether it answered our question, and its question that we have to answer. */
	bool was_asked, answered, ask_due, answer_due;
	uint32_t answer_nonce;
};

struct peer {
	struct elect_addr addr;
	const char *text;      /* "": not configured here, only an item names it */
	enum elect_voter item; /* FORGOTTEN: struck off; GONE: somebody came there since */
	bool item_due;	       /* it is to be set */
	bool is_told;	       /* an item says so, or is to */
	bool yields;	       /* by a guess: whoever else said something knows better */
	bool late;	       /* named by a reload of a node that is settled */
	bool awaited;	       /* struck off, and no member of that address is known since */
};

/* A claim that waits for the votes of others. */
struct ask {
	uint64_t term; /* 0: none */
	enum elect_cause cause;
	uint64_t from;	     /* who had it before */
	uint64_t offered_by; /* 0: it is free */
	bool pin;
	uint32_t wait_ms;
	unsigned voters; /* the most that anybody counts who gave his vote, with new ones */
	struct mono next, end;
};

enum vote { VOTE_NONE, VOTE_DUE /* to be asked for */, VOTE_GIVEN, VOTE_REFUSED };
enum vote_reply { REPLY_NONE, REPLY_GRANT, REPLY_DENY, REPLY_DENY_OWNED };

enum quorum_told { TOLD_NOTHING, TOLD_WON, TOLD_LOST };

enum phase { PHASE_NONE, PHASE_ADDING, PHASE_HOLDING };

/* An offer that we made. */
struct offer {
	uint64_t to; /* 0: none */
	uint64_t term;
	uint32_t wait_ms;
	struct mono next, end;
	bool due, pin;
};

struct refusal {
	uint64_t to; /* 0: none is due */
	uint64_t term;
	bool of_move;
	uint8_t reason; /* enum elect_order */
};

struct vip {
	struct elect_vip c;
	uint32_t key;

	/* Our own claim. `told`: the caller was told to hold it, and not yet to drop it. */
	enum phase phase;
	bool told, announce_due, pinned;
	uint64_t term;
	uint16_t priority;
	enum elect_cause cause;
	uint64_t cause_node;
	struct mono cannot_until;

	/* What is known: the highest term of all; the best claim of anybody. */
	uint64_t floor;
	uint64_t owner, owner_term, owner_was,
		owner_before; /* `before`: the last one that was not 0 */
	struct mono since, free_since, settle_until, retry_at;
	bool contested, owner_due;

	/* Asking for votes; voting: each term for one node. */
	struct ask ask;
	uint8_t votes[ELECT_NODES_MAX]; /* enum vote, by places of nodes */
	uint64_t voted_term, voted_for;
	uint64_t granted_to; /* 0: nobody yet; his claim may be on its way until then */
	struct mono granted_until;
	uint64_t asker, asker_term, asker_offered_by; /* asker 0: nobody */
	bool asker_denied;
	enum vote_reply reply;
	uint64_t reply_to, reply_term;

	/* Handing over, as its owner; taking over. */
	struct offer offer;
	uint8_t tried[ELECT_NODES_MAX]; /* by places of nodes: asked while stopping */
	struct mono backoff_until;
	uint32_t backoff_ms;
	uint64_t taken_from, accept_to;
	struct refusal refusal;

	/* An operator's order: as its owner, and where it was given. */
	uint64_t move_to, move_asker;
	uint64_t ask_to;
	struct mono ask_next, ask_end;
	bool ask_due, moved_due, moved_ok;
	uint64_t moved_to;
	const char *moved_text;
};

struct elect {
	enum elect_rule rule;
	uint32_t beat_ms, silent_ms, run;
	struct mono started; /* or woken */
	struct mono deadline;
	struct node nodes[ELECT_NODES_MAX]; /* [0]: this one */
	size_t n_nodes;			    /* places in use so far */
	uint64_t left_out;		    /* the first one that found no place; 0: nobody */
	bool left_out_told;
	struct peer peers[PEERS_MAX];
	size_t n_peers;
	uint8_t peer_slots[PEER_SLOTS]; /* 1 + a place in `peers`; 0: free */
	struct vip vips[ELECT_VIPS_MAX];
	size_t n_vips;

	bool begun;	/* elect_start() */
	bool settled;	/* it had its quorum once, in this run or an earlier one */
	bool names_new; /* its file names some that it never met */
	bool healthy, alone, stopping, for_good, stopped_told;
	bool paused;   /* woken, and not in sync since */
	bool doubting; /* what is held is kept until `doubt_until`, but not for longer than it is */
	struct mono doubt_until;
	struct mono stop_until;
	struct mono back_at;	 /* it was alone until then */
	struct mono waits_since; /* a new voter; us 0: none does */
	bool taking_in;		 /* a new voter waits until others have answered this node */
	bool giving_up; /* `for_good`, and it is not decided yet whether its place as a voter goes */

	/* Quorum. */
	struct elect_quorum quorum;
	bool sure; /* it is met by something that was seen just now: enough to take something over */
	bool awaited, quorum_due;
	enum quorum_told quorum_told;
	bool other_alive, other_heard; /* of two voters */
	bool other_left; /* it said so to the process before this one, and was not heard since */
	struct mono other_doubted, other_lost; /* when that ceased */
	bool has_gateway, gateway_answered, gateway_due;
	struct mono gateway_at, gateway_next;
	struct mono gateway_asked; /* for the first time since there are two voters; 0: not yet */
	struct mono gateway_since; /* it has answered without a break since then */

	/* Syncing. */
	bool synced, syncing;
	struct mono synced_at;
	uint32_t nonce;
	struct mono sync_from, sync_next;
	size_t sync_turn; /* the place of the node that is asked again next */

	uint32_t seq;
	uint8_t record[ELECT_VALUE_MAX]; /* as it was published last */
	size_t record_n;
	uint8_t key_out[32], value_out[ELECT_VALUE_MAX];
};

static inline struct node *elect_self(struct elect *e)
{
	return &e->nodes[0];
}

static inline bool elect_addr_eq(const struct elect_addr *a, const struct elect_addr *b)
{
	return a->port == b->port && memcmp(a->ip, b->ip, sizeof(a->ip)) == 0;
}

/* Call again at that time. */
static inline void elect_wake_at(struct elect *e, struct mono t)
{
	if (t.us < e->deadline.us)
		e->deadline = t;
}

/* Whether `t` is still to come; then the deadline is no later. */
static inline bool elect_is_ahead(struct elect *e, struct mono now, struct mono t)
{
	if (mono_reached(now, t))
		return false;
	elect_wake_at(e, t);
	return true;
}

/* elect.c: decides everything anew. */
void elect_decide(struct elect *e, struct mono now);

/* voters.c */
struct node *elect_find(struct elect *e, uint64_t id);
struct node *elect_find_or_add(struct elect *e, uint64_t id); /* NULL: full */
void elect_copy_name(struct node *n, struct span name);
bool elect_is_heard(const struct elect *e, const struct node *n);
bool elect_is_voter(const struct node *n);
bool elect_is_joining(const struct node *n); /* taken in, and no voter yet */
bool elect_peer_counts(const struct elect *e, const struct peer *p);
void elect_count_voters(struct elect *e);
bool elect_holds_any(const struct elect *e);
void elect_join(struct elect *e, struct mono now);
void elect_give_up(struct elect *e, struct mono now);

/* peers.c */
struct peer *elect_peer_at(struct elect *e, const struct elect_addr *addr); /* NULL: none */
/* One that no file names, at an address that has none yet. NULL: full. */
struct peer *elect_add_peer(struct elect *e, const struct elect_addr *addr);
void elect_index_peers(struct elect *e, size_t n); /* the table was written anew, and has so many */

/* newcomers.c */
bool elect_is_new(struct elect *e, const struct node *n); /* and not taken in yet */
void elect_strike_peer(struct peer *p);
void elect_strike_off(struct peer *p); /* for all nodes */
void elect_strike_place(struct elect *e, const struct node *n);
void elect_take_peer_item(
	struct elect *e, struct mono now, const struct elect_addr *addr, enum elect_voter item);
void elect_settle(struct elect *e);
void elect_take_in(struct elect *e, struct mono now);

/* items.c */
size_t elect_item_key(
	const struct elect *e, const struct node *n, const struct peer *p, uint8_t *out);
size_t elect_item_value(
	const struct elect *e, const struct node *n, const struct peer *p, uint8_t *out);

/* quorum.c */
void elect_decide_quorum(struct elect *e, struct mono now);
/* While new ones are being taken in a majority of the voters has to be one of them all: `n`, `of` so many. */
bool elect_holds_jointly(const struct elect *e, unsigned n, unsigned of);
unsigned elect_count_jointly(const struct elect *e);
void elect_tell_quorum(struct elect *e, struct mono now);
void elect_decide_gateway(struct elect *e, struct mono now);
/* True also where the quorum does not hang on the gateway. Else it has answered since elect_ask_anew(). */
bool elect_gateway_knows(const struct elect *e);

/* sync.c */
void elect_ask_anew(struct elect *e, struct mono now);
unsigned elect_fit_answers(
	const struct elect *e); /* since then, of voters that have their quorum; and this node */
void elect_decide_sync(struct elect *e, struct mono now);
void elect_on_sync(struct elect *e, struct node *from, struct span value);
void elect_on_synced(struct elect *e, struct mono now, struct node *from, struct span value);
size_t elect_synced_value(struct elect *e, const struct node *to, uint8_t *out);

/* claims.c */
size_t elect_encode_record(struct elect *e, uint8_t *out);
bool elect_decode_record(struct elect *e, struct node *n, struct wire_reader *r);
void elect_drop_record(struct node *n);
struct vip *elect_vip_by_key(struct elect *e, uint32_t key);
void elect_decide_owner(struct elect *e, struct mono now, struct vip *v, struct node **ret_best);
bool elect_may_hold(const struct elect *e);
bool elect_may_keep(const struct elect *e);
bool elect_can_take(const struct elect *e, const struct vip *v, const struct node *n);
bool elect_is_better(const struct vip *v, const struct node *a, const struct node *b);
void elect_announce_all(struct elect *e);
void elect_consider_claim(struct elect *e, struct mono now, struct vip *v);
void elect_claim(struct elect *e, struct mono now, struct vip *v, const struct ask *ask);
void elect_release(struct elect *e, struct vip *v, enum elect_cause cause, uint64_t to);

/* grant.c */
unsigned elect_votes_needed(const struct elect *e);
void elect_begin_ask(struct elect *e, struct mono now, struct vip *v, const struct ask *ask);
void elect_decide_ask(struct elect *e, struct mono now, struct vip *v, const struct node *owner);
void elect_end_ask(struct vip *v);
void elect_vote(struct vip *v, uint64_t term, uint64_t to);
void elect_decide_vote(struct elect *e, struct mono now, struct vip *v);
void elect_on_claim(struct elect *e, struct node *from, struct span value);
void elect_on_grant(struct elect *e, struct node *from, struct span value);
void elect_on_deny(struct elect *e, struct mono now, struct node *from, struct span value);

/* handover.c */
void elect_decide_handover(struct elect *e, struct mono now, struct vip *v);
void elect_decide_asked(struct elect *e, struct mono now, struct vip *v);
void elect_end_offer(struct vip *v);
void elect_on_offer(struct elect *e, struct mono now, struct node *from, struct span value);
void elect_on_accept(struct elect *e, struct mono now, struct node *from, struct span value);
void elect_on_refuse(struct elect *e, struct mono now, struct node *from, struct span value);
void elect_on_move(struct elect *e, struct mono now, struct node *from, struct span value);

/* Terms take 48 bits on the wire. */
#define ELECT_TERM_MAX ((UINT64_C(1) << 48) - 2)

#endif
