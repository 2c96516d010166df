/* Internals of lib/elect. Each input records a fact and calls elect_decide(), which advances the
 * state machines below in the order shown. Flags named *_due ask output.c for an event.
 *
 * 1. Admission of a balancer's address (admission.c)
 *
 *	from      to        when
 *	-         counted   it is configured or appears before this node ever had quorum
 *	-         excluded  it is configured or appears later
 *	counted   excluded  its voter resigns, is removed or stops being a balancer
 *	excluded  joint     a node that has quorum without it admits the balancer
 *	joint     counted   quorum has held for four failure timeouts
 *
 *    Excluded is elect_needs_admission(), joint is elect_is_joining(), and counted is
 *    elect_is_voter(). An established voter skips admission.
 *
 * 2. A node's VOTER item (voters.c, enum elect_voter)
 *
 *	NOT_A_VOTER  JOINED       the node starts, or another node admits it
 *	JOINED       GONE         it stops permanently while another voter stays, or is renamed
 *	JOINED       NO_BALANCER  it appears without VIPs
 *	any          FORGOTTEN    an operator removes it while it is down
 *	last three   JOINED       it returns, and a majority of the other voters responds
 *
 * 3. This node's quorum and sync (quorum.c, sync.c)
 *
 *	no quorum  syncing    quorum is met
 *	syncing    synced     all live balancers respond to SYNC, or enough do before a timeout
 *	synced     syncing    the process was paused; a short pause keeps the VIPs (in_grace)
 *	any        no quorum  quorum is lost
 *
 * 4. This node's claim to each VIP (claims.c, voting.c, handover.c)
 *
 *	idle         campaigning  the VIP has no owner and it is this node's turn, or OFFER arrives
 *	campaigning  adding       a majority grants the term; ELECT_HOLD follows
 *	campaigning  idle         denied, timed out, no longer eligible, or another node wins
 *	adding       holding      elect_held() reports success
 *	adding       idle         elect_held() reports failure, or the node stops
 *	holding      offering     stop, move command, preemption, spreading, a fitter node, or its group moves
 *	offering     holding      the offer is refused or times out
 *	offering     idle         ACCEPT arrives; ELECT_DROP follows
 *	last three   idle         outbid, no quorum, unhealthy, paused, or stopping with no taker
 *
 *    The last three are adding, holding and offering. Idle and campaigning are PHASE_NONE, with
 *    campaign.term set for the latter. Offering is PHASE_HOLDING with offer.to set. It is no node's
 *    turn while a silent balancer answers for the VIP (probing.c), and the last owner's turn comes
 *    first (incumbent.c).
 *
 * Local invariants, checked by tests/unit/lib/elect/invariants.c:
 *  - A node with a claim sees itself as the owner, has quorum, is healthy, and is synced or in
 *    the grace period after a short pause.
 *  - A VIP in PHASE_HOLDING is on the interface. Only such a VIP is offered.
 *  - A node never campaigns for a VIP that it claims.
 *  - highest_term is at least this node's own term.
 *  - A synced node has quorum and is not syncing.
 *
 * Safety across nodes rests on one more rule: a voter's vote counts for one node per VIP and term.
 * tests/sim/check.h lists the cluster-wide properties that the simulator checks. */
#ifndef ELECT_PRIVATE_H
#define ELECT_PRIVATE_H

#include "base/bug.h"
#include "base/wire.h"
#include "elect/elect.h"

enum { PEERS_MAX = ELECT_NODES_MAX, PEER_SLOTS = 2 * PEERS_MAX };
enum { MOVE_MS = 3000, ADD_RETRY_MS = 5000, BACKOFF_MAX_MS = 30000 };
enum { IN_FLIGHT_MS = 15000 }; /* a notify program that has started is over by then */

/* Sizes in a CLAIMS record: the header, and the entry for each VIP. */
enum { RECORD_HEAD = 14, RECORD_ENTRY = 13 };

enum { CHECK_BITS = 8 }; /* of enum elect_check, in a record */

/* One VIP's entry in a node's CLAIMS record. */
struct claim {
	bool configured, hold, pinned, add_failed, notifies;
	uint64_t term; /* term of the last claim, even if released */
	uint16_t priority;
};

struct node {
	uint64_t id; /* 0: unused slot */
	char name[ELECT_NAME_SIZE];
	struct elect_addr addr;
	enum elect_voter voter; /* from its VOTER item */
	bool item_due;
	bool known;		 /* already classified as a voter or as a joining node */
	bool established;	 /* counted while this node had quorum; needs no admission */
	bool excluded;		 /* does not count until its admission completes */
	struct mono joint_since; /* start of its joint quorum phase; 0: not in it */

	bool member, role_known, balancer, has_digest, has_exited;
	enum elect_state state;
	uint64_t digest;

	/* From its CLAIMS record. */
	bool has_record, ready, leaving, healthy, was_alone, reports_notify;
	uint8_t passed, defects; /* enum elect_check */
	uint32_t run, seq;
	uint16_t priority;
	struct claim claims[ELECT_VIPS_MAX]; /* indexed like elect.vips */
	bool was_ready;			     /* ready and live at the last evaluation */
	bool was_fit;			     /* was_ready, and had no defect */
	struct mono ready_since, fit_since;

	/* Our SYNC request to it, and its request to us. */
	bool requested, responded, request_due, response_due;
	uint32_t response_nonce;
};

struct peer {
	struct elect_addr addr;
	const char *text;      /* "": not configured on this node */
	enum elect_voter item; /* FORGOTTEN: admission required; GONE: admitted */
	bool item_due;	       /* the item must be written */
	bool published;	       /* the item exists or is about to */
	bool provisional;      /* any other write of the item wins */
	bool late;	       /* configured after this node had quorum */
	bool awaited;	       /* no admission at this address has completed yet */
};

/* This node's attempt to collect votes for a claim. */
struct campaign {
	uint64_t term; /* 0: none */
	enum elect_cause cause;
	uint64_t from;	     /* previous owner */
	uint64_t offered_by; /* 0: the VIP has no owner */
	bool pin;
	uint32_t wait_ms;
	unsigned voters; /* largest joint voter count reported with a vote */
	struct mono next, end;
};

enum vote { VOTE_NONE, VOTE_DUE /* send a request */, VOTE_GIVEN, VOTE_REFUSED };
enum vote_reply { REPLY_NONE, REPLY_GRANT, REPLY_DENY, REPLY_DENY_OWNED };

enum quorum_reported { REPORTED_NOTHING, REPORTED_WON, REPORTED_LOST };

enum phase { PHASE_NONE, PHASE_ADDING, PHASE_HOLDING };

/* A handover that this node has offered. */
struct offer {
	uint64_t to; /* 0: none */
	uint64_t term;
	uint32_t wait_ms;
	struct mono drain_until; /* the first OFFER waits until then */
	struct mono next, end;	 /* `end` is MONO_NEVER before the first OFFER */
	bool due, pin;
};

struct refusal {
	uint64_t to; /* 0: nothing to send */
	uint64_t term;
	bool of_move;
	uint8_t reason; /* enum elect_result */
};

/* The probes for a VIP without an owner. */
struct probing {
	bool is_running, due;
	bool is_announced;    /* the holder's process runs */
	unsigned unanswered;  /* probes in a row, including the latest */
	uint64_t answered_by; /* 0: none */
	struct mono next;
	struct mono trusted_until; /* later replies are ignored; 0: there was no reply */
};

/* Packets of one kind that arrive without a long break. */
struct streak {
	struct mono since, last; /* 0: none has arrived */
};

/* What another balancer had done with a VIP at the last evaluation. */
struct rival {
	uint32_t mark; /* a hash of its run and its last claim; 0: it has made none */
	bool holds, notifies;
};

/* The repeats of the notify program for a VIP. */
struct repeat {
	bool is_notifying; /* see elect_set_notifying() */
	bool is_owed, due;
	struct mono late_at;   /* one is owed then; 0: none */
	struct mono since;     /* the start of the schedule */
	unsigned step;	       /* its next entry */
	bool is_newcomer;      /* this node took the VIP when a balancer was already missing */
	uint64_t highest_term; /* at the last evaluation */
	struct rival rivals[ELECT_NODES_MAX]; /* indexed like elect.nodes */
};

/* The voters that this node does not hear. */
struct missing {
	unsigned all, lost; /* a lost one was not seen to end */
	bool has_silent;    /* a lost one is a member */
	bool is_in_doubt;   /* one was lost, and not all have been back for a while */
	struct mono doubt_until;
	uint64_t runs;		       /* a hash of the runs of all other balancers */
	bool has_grown, has_restarted; /* since the last evaluation; the latter only in doubt */
};

struct vip {
	struct elect_vip c;
	uint32_t key;
	size_t leader; /* index of its group's lowest address; its own index without a group */

	/* This node's claim. `on_interface`: the last event was ELECT_HOLD, not ELECT_DROP. */
	enum phase phase;
	bool on_interface, announce_due, pinned;
	uint64_t term;
	uint16_t priority;
	enum elect_cause cause;
	uint64_t cause_node;
	struct mono add_retry_at;

	/* The highest term seen, and the best claim. `last_owner` ignores ownerless periods. */
	uint64_t highest_term;
	uint64_t owner, owner_term, owner_was, last_owner;
	struct mono since, free_since, settle_until, retry_at;
	bool contested, owner_due;

	/* The node that held it last, and the highest term that was claimed. */
	uint64_t incumbent, incumbent_term;
	bool was_pinned;       /* when this node last held it */
	struct mono gap_until; /* reserved for that node until then; 0 once it has an owner again */

	/* probing.c: a candidate uses the first member, and an owner the others. */
	struct probing probing;
	struct streak probes, rival_announcements;
	struct mono defend_at;
	struct mono yielded_at; /* 0 once the prober has the VIP, or this node can serve */
	bool defend_due;

	struct repeat repeat;

	/* This node as a candidate and as a voter. */
	bool withheld; /* see elect_set_withheld() */
	struct campaign campaign;
	uint8_t votes[ELECT_NODES_MAX]; /* enum vote, indexed like elect.nodes */
	uint64_t voted_term, voted_for;
	uint64_t granted_to; /* its claim may be in flight until granted_until; 0: none */
	struct mono granted_until;
	uint64_t candidate, candidate_term, candidate_offered_by; /* 0: no request */
	bool candidate_denied;
	enum vote_reply reply;
	uint64_t reply_to, reply_term;

	/* Handovers, outgoing and incoming. */
	struct offer offer;
	uint8_t tried[ELECT_NODES_MAX]; /* by node index: an offer failed during the stop */
	struct mono backoff_until;
	uint32_t backoff_ms;
	uint64_t taken_from, accept_to;
	struct refusal refusal;

	/* An operator's move: move_* on the owner, the rest where the command was given. */
	uint64_t move_to, move_requester;
	uint64_t request_to;
	struct mono request_next, request_end;
	bool request_due, moved_due, moved_ok;
	uint64_t moved_to;
	const char *moved_text;
};

struct elect {
	enum elect_rule rule;
	bool spread;
	uint32_t heartbeat_ms, failure_timeout_ms, alone_ms, drain_ms, run;
	struct mono started; /* reset by a long pause */
	struct mono deadline;
	struct node nodes[ELECT_NODES_MAX]; /* [0] is this node */
	size_t n_nodes;
	uint64_t overflow_id; /* the first node that did not fit; 0: none */
	bool overflow_reported;
	struct peer peers[PEERS_MAX];
	size_t n_peers;
	uint8_t peer_slots[PEER_SLOTS]; /* hash index: 1 + index into `peers`; 0: free */
	struct vip vips[ELECT_VIPS_MAX];
	size_t n_vips;

	bool begun;	       /* elect_start() was called, and no reload is in progress */
	bool ever_begun;       /* the same, regardless of reloads */
	bool has_decided;      /* an evaluation has completed */
	bool was_alone;	       /* see elect_config */
	bool had_quorum;       /* in this run or an earlier one */
	bool has_unseen_peers; /* peers were configured that this node has never seen */
	bool has_moved;	       /* its VOTER item had another address, which is `former_addr` */
	bool move_recorded;
	struct elect_addr former_addr;
	bool healthy, isolated, is_stranded, stopping, permanent, stop_reported;
	bool paused;   /* not in sync since a long pause */
	bool in_grace; /* after a short pause: VIPs are kept until grace_until */
	struct mono grace_until;
	struct mono stop_drain_until, stop_until;
	struct mono reconnected_at; /* when the last isolation ended */
	struct mono waits_since;    /* since when a node awaits admission; 0: none does */
	bool admitting;		    /* an admission is waiting for SYNC responses */
	bool resigning;		    /* a permanent stop is waiting for another voter's response */

	/* The checks that this node fails, whether or not they count. */
	unsigned failed;
	struct mono failed_since[CHECK_BITS];
	bool was_owner; /* when its defects were last decided */

	/* Quorum. */
	struct elect_quorum quorum;
	bool quorum_fresh;    /* the quorum rests on evidence recent enough for a takeover */
	bool may_serve_alone; /* two voters: no need to wait for first contact */
	bool quorum_due;
	enum quorum_reported quorum_reported;
	bool other_alive, other_heard; /* the other one of two voters */
	bool other_left;	       /* reported by the previous process; not seen since */
	struct mono other_suspected, other_lost; /* when other_alive and other_heard ended */
	bool has_gateway, gateway_responded, gateway_due;
	struct mono gateway_at, gateway_next;
	struct mono gateway_probed;  /* first probe since there are two voters; 0: none */
	struct mono gateway_since;   /* start of its current run of responses */
	struct mono gateway_late_at; /* its first response after other_lost, if that was late */
	struct mono vip_heard_at;    /* when another host last answered for a VIP; 0: never */
	struct mono vip_probe_next;
	bool vip_probe_due;

	struct missing missing;

	/* Syncing. */
	bool synced, syncing;
	struct mono synced_at;
	uint32_t nonce;
	struct mono sync_from, sync_next;
	size_t sync_cursor; /* index of the node that gets the next retry */

	uint32_t seq;
	uint8_t record[ELECT_VALUE_MAX]; /* as last published */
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

/* Schedules an evaluation no later than `t`. */
static inline void elect_wake_at(struct elect *e, struct mono t)
{
	if (t.us < e->deadline.us)
		e->deadline = t;
}

/* Tests whether `t` is in the future, and if so schedules an evaluation for it. Because of that
 * side effect, its position in a condition matters. */
static inline bool elect_is_future(struct elect *e, struct mono now, struct mono t)
{
	if (mono_reached(now, t))
		return false;
	elect_wake_at(e, t);
	return true;
}

/* The files follow from the lowest layer up. Each calls only those listed before it. text.c is
 * below them all, and the entry points in input.c, output.c, handoff.c and elect.c are on top.
 * tests/sim/call-order.sh rejects cycles. */

/* --- peers.c: addresses --- */

struct peer *elect_peer_at(struct elect *e, const struct elect_addr *addr);
/* Adds an unconfigured address that is not in the table yet. Returns NULL if it is full. */
struct peer *elect_add_peer(struct elect *e, const struct elect_addr *addr);
/* Rebuilds the index after the table was rewritten with `n` entries. */
void elect_index_peers(struct elect *e, size_t n);

/* --- nodes.c: nodes and voters --- */

struct node *elect_find(struct elect *e, uint64_t id);
bool elect_peer_counts(const struct elect *e, const struct peer *p);
bool elect_is_down(enum elect_state state);
/* Returns NULL if the table is full. */
struct node *elect_find_or_add(struct elect *e, uint64_t id);
void elect_copy_name(struct node *n, struct span name);
bool elect_is_heard(const struct elect *e, const struct node *n);
bool elect_is_voter(const struct node *n);
/* Tests whether a node is admitted but still in its joint quorum phase. */
bool elect_is_joining(const struct node *n);
bool elect_needs_admission(struct elect *e, const struct node *n);
void elect_count_voters(struct elect *e);

/* --- quorum.c: quorum rules --- */

/* A dead node whose record said "stopping" has left, even if its announcement was lost. */
bool elect_has_left(const struct elect *e, const struct node *n);
bool elect_majority_decides(const struct elect *e);
/* Tests whether the gateway responded during this sync round, or is not needed for quorum. */
bool elect_gateway_confirms(const struct elect *e);
/* Counts the voters and the nodes in their joint quorum phase. */
unsigned elect_joint_voters(const struct elect *e);
bool elect_is_joint_majority(const struct elect *e, unsigned n, unsigned of);
void elect_decide_quorum(struct elect *e, struct mono now);
void elect_report_quorum(struct elect *e, struct mono now);
unsigned elect_votes_needed(const struct elect *e);
void elect_note_gateway_response(struct elect *e, struct mono now);

/* --- claims.c: ownership --- */

struct vip *elect_vip_by_key(struct elect *e, uint32_t key);
bool elect_may_hold(const struct elect *e);
bool elect_may_keep(const struct elect *e);
/* Updates v->owner, and releases this node's claim if another one is higher. Returns the live node
 * with the best claim apart from this node's, or NULL. */
const struct node *elect_decide_owner(struct elect *e, struct mono now, struct vip *v);
void elect_vote(struct vip *v, uint64_t term, uint64_t to);
void elect_end_campaign(struct vip *v);
void elect_end_offer(struct vip *v);
void elect_claim(struct elect *e, struct mono now, struct vip *v, const struct campaign *campaign);
void elect_release(struct vip *v, enum elect_cause cause, uint64_t to);
void elect_announce_all(struct elect *e);
void elect_finish_adding(struct mono now, struct vip *v, bool ok);
bool elect_holds_any(const struct elect *e);

/* --- group.c: VIPs that move together --- */

void elect_link_groups(struct elect *e);
/* Tests whether this node failed to add a VIP of the group, and so may hold none of them. */
bool elect_group_failed(const struct elect *e, const struct vip *v);
/* The same for another node. */
bool elect_group_failed_on(const struct elect *e, const struct vip *v, const struct node *n);
/* Tests whether this node owns part of the group. */
bool elect_group_is_here(const struct elect *e, const struct vip *v);
/* Tests whether another node owns part of the group, this node none, and that node may add `v`. */
bool elect_group_is_elsewhere(struct elect *e, const struct vip *v);

/* --- record.c: the CLAIMS record --- */

size_t elect_encode_record(struct elect *e, uint8_t *out);
void elect_drop_record(struct node *n);
bool elect_decode_record(struct elect *e, struct node *n, struct wire_reader *r);

/* --- ranking.c: fitness --- */

unsigned elect_defects_of(const struct node *n);
struct elect_comparison elect_compare_nodes(const struct node *a, const struct node *b);
bool elect_is_fitter(const struct node *a, const struct node *b);
/* Like elect_is_fitter(), but also orders nodes that are equally fit. */
bool elect_is_better(
	const struct elect *e, const struct vip *v, const struct node *a, const struct node *b);
struct elect_comparison elect_compare_owner(const struct elect *e, const struct vip *v);
void elect_decide_defects(struct elect *e, struct mono now);
void elect_note_standing(struct elect *e, unsigned failed);
/* Tests whether this node serves no visitor, as far as it can tell without a comparison. */
bool elect_cannot_serve(const struct elect *e);

/* --- candidates.c: eligible nodes --- */

void elect_track_readiness(struct elect *e, struct mono now);
bool elect_can_take(const struct elect *e, const struct vip *v, const struct node *n);

/* --- incumbent.c: the last owner --- */

void elect_track_incumbent(struct elect *e, struct mono now, struct vip *v);
/* Notes that this node is back after a pause, a lost link or a lost quorum. The same fault may have
 * hit the incumbent, so the VIP stays reserved for it for a while, even if it is unreachable. */
void elect_note_gap_end(const struct elect *e, struct mono now, struct vip *v);
/* Tests whether this node held the VIP last, and should take it again. */
bool elect_is_incumbent(const struct elect *e, const struct vip *v);
/* Returns when the best of the other candidates may campaign for a VIP without an owner. */
struct mono elect_reserved_until(struct elect *e, const struct vip *v);

/* --- probing.c: silent owners --- */

void elect_decide_probing(struct elect *e, struct mono now, struct vip *v);
/* Tests whether a silent balancer may still hold a VIP of the group. */
bool elect_group_is_probed(const struct elect *e, const struct vip *v);
/* `from` is NULL for an unknown MAC address. */
void elect_on_link_packet(
	struct elect *e, struct mono now, struct vip *v, struct node *from, enum elect_packet kind);

/* --- voting.c: campaigns and votes --- */

void elect_begin_campaign(
	struct elect *e, struct mono now, struct vip *v, const struct campaign *campaign);
void elect_decide_campaign(
	struct elect *e, struct mono now, struct vip *v, const struct node *owner);
void elect_consider_claim(struct elect *e, struct mono now, struct vip *v);
void elect_on_grant(struct elect *e, struct node *from, struct span value);
void elect_on_deny(struct elect *e, struct mono now, struct node *from, struct span value);
void elect_decide_vote(struct elect *e, struct mono now, struct vip *v);
void elect_on_claim(struct elect *e, struct node *from, struct span value);

/* --- repeat.c: repeats of the notify program --- */

void elect_track_missing(struct elect *e, struct mono now);
void elect_decide_repeat(struct elect *e, struct mono now, struct vip *v);

/* --- spread.c: even distribution --- */

/* Returns a VIP that this node should offer to *ret_to now, or NULL. */
struct vip *elect_next_to_spread(struct elect *e, struct mono now, struct node **ret_to);

/* --- handover.c: planned moves --- */

void elect_decide_handover(struct elect *e, struct mono now, struct vip *v);
void elect_decide_spread(struct elect *e, struct mono now);
void elect_on_offer(struct elect *e, struct mono now, struct node *from, struct span value);
void elect_on_accept(struct elect *e, struct node *from, struct span value);
void elect_on_refuse(struct elect *e, struct mono now, struct node *from, struct span value);
void elect_on_move(struct elect *e, struct node *from, struct span value);
enum elect_result elect_begin_move(struct elect *e, struct mono now, size_t vip, uint64_t to);
void elect_decide_move(struct elect *e, struct mono now, struct vip *v);

/* --- sync.c: SYNC rounds --- */

/* Counts the ready voters that responded in this round, plus this node. */
unsigned elect_ready_responses(const struct elect *e);
void elect_begin_sync_round(struct elect *e, struct mono now);
void elect_decide_sync(struct elect *e, struct mono now);
void elect_on_sync(struct node *from, struct span value);
size_t elect_synced_value(struct elect *e, const struct node *to, uint8_t *out);
void elect_on_synced(struct elect *e, struct node *from, struct span value);

/* --- admission.c: joining nodes --- */

void elect_exclude_locally(struct peer *p);
/* Excludes an address on all nodes. */
void elect_exclude_vacated(struct elect *e, const struct elect_addr *addr);
void elect_exclude(struct peer *p);
void elect_exclude_address_of(struct elect *e, const struct node *n);
void elect_apply_peer_item(
	struct elect *e, struct mono now, const struct elect_addr *addr, enum elect_voter item);
void elect_classify_voters(struct elect *e);
void elect_decide_admissions(struct elect *e, struct mono now);

/* --- voters.c: changes to the voter set --- */

void elect_resign(struct elect *e, struct mono now);
void elect_join(struct elect *e, struct mono now);
/* Returns false if the member is ignored. */
bool elect_update_member(struct elect *e, const struct elect_member *m);

/* --- items.c: VOTER items --- */

size_t elect_item_key(
	const struct elect *e, const struct node *n, const struct peer *p, uint8_t *out);
size_t elect_item_value(
	const struct elect *e, const struct node *n, const struct peer *p, uint8_t *out);
/* Returns false if the item's version or state is invalid. */
bool elect_apply_item(struct elect *e, struct mono now, struct span key, struct span value);

/* --- decide.c: evaluation --- */

void elect_decide(struct elect *e, struct mono now);

/* Terms take 48 bits on the wire. */
#define ELECT_TERM_MAX ((UINT64_C(1) << 48) - 2)

#endif
