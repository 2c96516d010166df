/* Elects one owner for each virtual IP (VIP): quorum, voting and planned handovers.
 * doc/internals/elections.md has the rules, and elect/private.h the states and invariants.
 *
 * The library has no clock, I/O or randomness, and is not thread-safe. Each input function updates
 * the state immediately. The caller then drains the events, handles each one before it fetches the
 * next, and sets its timer:
 *
 *	elect_member(e, now, &member);
 *	while (elect_next(e, now, &event))
 *		switch (event.kind) {
 *		case ELECT_HOLD: elect_held(e, now, event.vip, add_vip(event.vip)); break;
 *		case ELECT_DROP: delete_vip(event.vip); break;
 *		...
 *		}
 *	arm_timer(elect_deadline(e));
 *
 * The spans in an event are valid until the next call into the library.
 *
 * A claim to a VIP is a tuple (term, priority, node id). The highest claim wins, and an owner that
 * sees a higher claim releases the VIP. A voter is a balancer that has joined and has neither left
 * permanently nor been removed. The list of voters is kept in VOTER items, which the caller stores
 * on disk and replicates. */
#ifndef ELECT_ELECT_H
#define ELECT_ELECT_H

#include "base/mono.h"
#include "base/span.h"

enum {
	ELECT_VIPS_MAX = 24,
	ELECT_NODES_MAX = 128, /* voters and live balancers, including this node */
	ELECT_NAME_SIZE = 64,  /* includes the NUL; longer names are truncated */
	ELECT_VALUE_MAX = 480, /* bytes of a record, a message or an item's value */
	ELECT_TEXT_SIZE = 256,
	ELECT_PRIORITY_FULL = 100, /* the node reaches all servers; 0 means none */
};

struct elect_addr {
	uint8_t ip[16]; /* IPv4 mapped */
	uint16_t port;
};

/* --- Lifecycle --- */

enum elect_rule { ELECT_MAJORITY, ELECT_NONE };

#define ELECT_PREEMPT_OFF UINT32_MAX

struct elect_vip {
	uint8_t ip[16];	 /* IPv4 mapped; must be unique */
	uint64_t prefer; /* id of the preferred owner; 0: none */
	/* How long the preferred node must be ready and reach servers before it gets the VIP back,
	 * or ELECT_PREEMPT_OFF. */
	uint32_t preempt_ms;
	/* VIPs with the same nonzero value move together, and must agree on the two members above. */
	uint32_t group;
};

/* A configured peer. It counts as a voter until more is known about its address. */
struct elect_peer {
	struct elect_addr addr;
	const char *text; /* "10.10.10.11:7946"; must outlive the instance */
	bool late;	  /* for elect_new(): configured since this node last had quorum */
};

struct elect_config {
	uint64_t id; /* never 0 */
	const char *name;
	struct elect_addr addr;
	enum elect_rule rule;
	bool spread;	  /* even out the number of VIPs per balancer */
	bool has_gateway; /* a gateway can break the tie between two voters */
	/* The previous process served alone, and the machine has not rebooted since. With two
	 * voters, this node then need not wait for the other. */
	bool resumed;
	bool other_left;  /* with `resumed`: the last value of elect_quorum.other_left */
	bool was_quorate; /* an earlier run of this node had quorum */
	uint32_t run;	  /* unique for each start of this node */
	uint32_t heartbeat_ms;
	uint32_t failure_timeout_ms;
	uint32_t alone_ms; /* see elect_set_alone_delay() */
	const struct elect_peer *peers;
	size_t n_peers;
	const struct elect_vip *vips; /* other functions take an index into this array */
	size_t n_vips;
	/* The previous process served alone, even if the machine has rebooted since. It may have run
	 * the notify program unnoticed. */
	bool was_alone;
};

struct elect;

/* Creates an instance and copies the configuration. Returns NULL if memory runs out, if there are
 * more than ELECT_VIPS_MAX VIPs, or if elect_vips_clash() is true. */
struct elect *elect_new(const struct elect_config *config, struct mono now);
void elect_free(struct elect *e); /* NULL is allowed */

/* Starts the election. Pass every stored item to elect_item() first. */
void elect_start(struct elect *e, struct mono now);

/* Tests whether two VIPs have the same elect_vip_key(). */
bool elect_vips_clash(const struct elect_vip *vips, size_t n_vips);

/* --- Upgrade handoff --- */

/* Serializes this node's claims, votes and quorum state for the process that replaces it, and
 * returns the length. Both processes must use the same format and monotonic clock. */
enum { ELECT_HANDOFF_FORMAT = 1, ELECT_HANDOFF_MAX = 2048 };
size_t elect_export(const struct elect *e, uint8_t ret[ELECT_HANDOFF_MAX]);

/* Restores the output of elect_export(). Call it after passing in items, members and records, and
 * before elect_start(). Restored VIPs (see elect_vip()) are assumed to be on the interface. Returns
 * false and changes nothing if the data is malformed. */
bool elect_import(struct elect *e, struct mono now, struct span exported);

/* --- Decoders for nodes that only observe the election --- */

struct elect_claim {
	uint32_t key; /* see elect_vip_key() */
	uint64_t term;
	uint16_t priority;
	bool hold, pinned;
};

/* Decodes claim `i` of a CLAIMS record. Returns false past the end or if it is malformed. */
bool elect_claim_at(struct span record, size_t i, struct elect_claim *ret);

/* Tests whether a VOTER item with an 8-byte key (a node id) marks a former voter. */
bool elect_item_is_gone(struct span value);

/* Returns the 32-bit hash that identifies a VIP on the wire. `ip` has 4 or 16 bytes. */
uint32_t elect_vip_key(const uint8_t *ip, bool v4);

/* --- Ranking --- */

/* The conditions by which balancers are ranked. The low eight bits are part of the wire format. */
enum elect_check {
	ELECT_CHECK_ROUTE = 0x01,	/* the node has a default route */
	ELECT_CHECK_GATEWAY = 0x02,	/* its gateway answers ARP or neighbour discovery */
	ELECT_CHECK_IP = 0x04,		/* pings pass as well; fails only on an isolated node */
	ELECT_CHECK_DESCRIPTORS = 0x08, /* it can open a file descriptor */
	ELECT_CHECK_PORTS = 0x10,	/* a listener with servers has its port */
	ELECT_CHECK_CURRENT = 0x20,	/* no other balancer runs a newer revision */
	ELECT_CHECK_STEADY = 0x40,	/* its process does not keep stalling */
	ELECT_CHECK_COMPLETE = 0x80, /* no other balancer has more of the ports and certificates */
	ELECT_CHECK_SERVERS = 0x100, /* its priority is above 0 */
	ELECT_CHECKS_ROUTED = 0x07,
	ELECT_CHECKS_REACHABLE = 0x1f,
};

/* The lines of the ranking, numbered as in doc/internals/elections.md#the-ranking. */
enum elect_line {
	ELECT_LINE_NONE, /* there is no other node to compare with */
	ELECT_LINE_OPEN,
	ELECT_LINE_CURRENT,
	ELECT_LINE_SERVING,
	ELECT_LINE_ROUTED,
	ELECT_LINE_STEADY,
	ELECT_LINE_COMPLETE,
	ELECT_LINE_PREFERENCE,
};

struct elect_comparison {
	enum elect_line line; /* the first on which two nodes differ */
	uint64_t loser;	      /* 0: they are equally fit */
	unsigned checks;      /* of that line, which the loser fails */
};

/* Compares two nodes that have these defects. */
struct elect_comparison elect_compare_defects(uint64_t a, unsigned of_a, uint64_t b, unsigned of_b);

/* Compares two live balancers, of which one may be this node. */
struct elect_comparison elect_compare(const struct elect *e, uint64_t a, uint64_t b);

/* Returns the checks that count against a live balancer. */
unsigned elect_defects(const struct elect *e, uint64_t id);

/* --- Input --- */

/* A member's state as this node sees it. An isolated node sees all others as dead. */
enum elect_state { ELECT_UNHEARD, ELECT_ALIVE, ELECT_SUSPECT, ELECT_DEAD, ELECT_LEFT };

struct elect_member {
	uint64_t id;
	const char *name;
	struct elect_addr addr;
	enum elect_state state;
	bool balancer; /* has VIPs; false until the role is known */
	bool role_known;
	bool has_digest;
	uint64_t digest; /* configuration digest */
	bool has_exited; /* dead because its process ended, so its kernel's replies mean nothing */
};

/* Reports a new or changed member. For this node itself, only the digest is used. */
void elect_member(struct elect *e, struct mono now, const struct elect_member *m);

/* Reports that a member was removed. Only its VOTER item remains in effect. */
void elect_forgotten(struct elect *e, struct mono now, uint64_t id);

/* Reports a VOTER item, whether loaded, received or just written. Ignores malformed items. */
void elect_item(struct elect *e, struct mono now, struct span key, struct span value);

/* Reports a member's CLAIMS record. An empty value withdraws the record. */
void elect_record(struct elect *e, struct mono now, uint64_t from, struct span value);

/* Message kinds. The numbers are part of the wire format. */
enum elect_message {
	ELECT_OFFER = 1,  /* asks the receiver to take over a VIP in a given term */
	ELECT_ACCEPT = 2, /* confirms that the offered VIP is added and announced */
	ELECT_MOVE = 3,	  /* forwards an operator's move command to the owner */
	ELECT_REFUSE = 4, /* rejects OFFER or MOVE, with a reason */
	ELECT_SYNC = 5,	  /* requests the receiver's claims and highest terms */
	ELECT_SYNCED = 6, /* responds to SYNC */
	ELECT_CLAIM = 7,  /* requests a vote for a VIP and a term */
	ELECT_GRANT = 8,  /* grants the vote */
	ELECT_DENY = 9,	  /* denies the vote, with the highest term and the owner */
};

/* Processes a message. Ignores unknown senders, unknown kinds and malformed values. */
void elect_message(
	struct elect *e, struct mono now, uint64_t from, uint8_t kind, struct span value);

/* Reports a response to a gateway probe. */
void elect_gateway(struct elect *e, struct mono now);

/* Reports that another host announced a VIP or responded to ELECT_PROBE_VIPS. */
void elect_vip_heard(struct elect *e, struct mono now);

/* An ARP or neighbour discovery packet about a VIP. */
enum elect_packet { ELECT_PACKET_PROBE, ELECT_PACKET_REPLY, ELECT_PACKET_ANNOUNCEMENT };

/* Reports such a packet that has the MAC address of member `from`. That is 0 for an unknown address. */
void elect_link_packet(
	struct elect *e, struct mono now, size_t vip, uint64_t from, enum elect_packet kind);

/* Sets whether all servers are down for this node. Applies from the next input. */
void elect_set_stranded(struct elect *e, bool is_stranded);

/* Relaxes the rule for two voters. A node that has not seen the other one gains quorum once the
 * gateway responds and no other host has answered for a VIP for `ms`. A lone owner also keeps its
 * VIPs while the gateway is silent. 0 selects the strict rule. Applies from the next input. */
void elect_set_alone_delay(struct elect *e, uint32_t ms);

/* Sets how long a planned move or a stop waits for requests in flight. They cannot finish later,
 * because the new owner gets the clients' packets. 0, the default, also ends a wait in progress.
 * Applies from the next input. */
void elect_set_drain(struct elect *e, uint32_t ms);

/* Sets whether there is a gateway to probe. */
void elect_set_gateway(struct elect *e, struct mono now, bool has_gateway);

/* Sets whether the workers are making progress. An unhealthy node releases its VIPs. */
void elect_set_healthy(struct elect *e, struct mono now, bool healthy);

/* Sets whether this node is cut off in either direction. While it is, no other voter counts as
 * alive. */
void elect_set_isolated(struct elect *e, struct mono now, bool isolated);

/* Sets the share of servers that this node reaches, from 0 to ELECT_PRIORITY_FULL (default). */
void elect_set_priority(struct elect *e, struct mono now, uint16_t priority);

/* Sets which of ELECT_CHECK_CURRENT and ELECT_CHECK_COMPLETE fail. The caller has compared the nodes,
 * so they count at once. */
void elect_set_standing(struct elect *e, struct mono now, unsigned failed);

/* Sets the results of ELECT_CHECKS_REACHABLE and ELECT_CHECK_STEADY. A check without clear evidence
 * is in neither set. A failed one counts once another balancer has passed it for 2 s. */
void elect_set_checks(struct elect *e, struct mono now, unsigned passed, unsigned failed);

/* Reports a process pause longer than the VIP lease. The node releases all VIPs and syncs before it
 * claims again. Call this before delivering any queued input. */
void elect_long_pause(struct elect *e, struct mono now);

/* Reports a process pause longer than the failure timeout but shorter than the VIP lease. Another
 * node may have taken over. This node keeps its VIPs while it syncs. */
void elect_short_pause(struct elect *e, struct mono now);

/* Tests whether the caller may renew its VIP leases, which requires being in sync. */
bool elect_may_renew(const struct elect *e);

/* Reports the result of ELECT_HOLD. After a failure the node backs off and lets others claim. */
void elect_held(struct elect *e, struct mono now, size_t vip, bool ok);

/* Sets whether this node must not campaign for a VIP that has no owner. It still votes, keeps the
 * VIP and accepts a handover. */
void elect_set_withheld(struct elect *e, struct mono now, size_t vip, bool withheld);

/* Sets whether a notify program that tells a provider of this node's ownership is running, or waits
 * to run. That can outlast the ownership. Set it while handling ELECT_HOLD or ELECT_REPEAT. */
void elect_set_notifying(struct elect *e, struct mono now, size_t vip, bool is_notifying);

/* Ends the backoff after a failed ELECT_HOLD, because the cause is gone. */
void elect_retry_hold(struct elect *e, struct mono now, size_t vip);

/* Runs the timers. Call it at elect_deadline(); an early call is harmless. */
void elect_tick(struct elect *e, struct mono now);

/* --- Operator commands --- */

/* The numbers are sent in ELECT_REFUSE, so the order must not change. */
enum elect_result {
	ELECT_STARTED,	     /* ELECT_MOVED will report the outcome */
	ELECT_ALREADY_OWNER, /* the target already owns the VIP */
	ELECT_NO_OWNER,	     /* the VIP has no owner */
	ELECT_NO_NODE,	     /* the target is not a live balancer */
	ELECT_NOT_READY,     /* the target lacks quorum, sync, health or its interface */
	ELECT_BUSY,	     /* another move is in progress */
	ELECT_TIMED_OUT,     /* the move timed out */
	ELECT_STILL_ALIVE,   /* a live member cannot be removed */
	ELECT_REMOVED,	     /* the voter was removed */
};

/* Starts a handover of a VIP to node `to`. The VIP is then pinned: `prefer` does not apply until
 * the VIP is moved again or that node loses it. The rest of its group follows. */
enum elect_result elect_move(struct elect *e, struct mono now, size_t vip, uint64_t to);

/* Describes a result for operators. */
const char *elect_result_string(enum elect_result order);

/* Replaces the configured peers and keeps the state of those that remain. A new peer counts only
 * after its admission, so it cannot cost this node its quorum. It counts immediately if this node
 * never had quorum.
 *
 * The election is suspended until the next elect_start(). Pass the VOTER items to elect_item()
 * first, because one of them may mark a new peer as removed. */
void elect_set_peers(struct elect *e, const struct elect_peer *peers, size_t n_peers);

/* Replaces the VIPs and keeps the state of those that remain. Returns false and changes nothing if
 * elect_new() would refuse them. There is no ELECT_DROP for a removed VIP. The election is suspended
 * until the next elect_start(). Pass the CLAIMS records to elect_record() again first. */
bool elect_set_vips(struct elect *e, struct mono now, const struct elect_vip *vips, size_t n_vips);

/* Removes a voter by id, or by its configured address if it was never seen. */
enum elect_result elect_forget(struct elect *e, struct mono now, uint64_t id);
enum elect_result elect_forget_peer(struct elect *e, struct mono now, const char *text);

/* Hands over all VIPs. ELECT_STOPPED follows within the drain time plus two failure timeouts. With
 * `permanent`, the node also resigns as a voter, if another voter confirms that it stays. */
void elect_stop(struct elect *e, struct mono now, bool permanent);

/* Tests whether this node is still a voter, for example after a permanent stop. */
bool elect_remains_voter(const struct elect *e);

/* --- Output --- */

enum elect_cause {
	ELECT_CAUSE_NONE,
	/* Causes of ELECT_HOLD. */
	ELECT_WAS_FREE,
	ELECT_OWNER_DEAD,
	ELECT_OWNER_LEFT,
	ELECT_OWNER_RELEASED,
	ELECT_HANDED_OVER, /* also a cause of ELECT_DROP */
	/* Causes of ELECT_DROP. */
	ELECT_OUTBID, /* another node has a higher claim */
	ELECT_NO_QUORUM,
	ELECT_WORKERS_STUCK,
	ELECT_PAUSED,	  /* this process was paused for too long */
	ELECT_STOPPING,	  /* no other node accepted the VIP */
	ELECT_ADD_FAILED, /* the VIP could not be added to the interface */
	ELECT_REPEATED,	  /* the cause of ELECT_REPEAT */
};

/* Names a cause. Notify scripts receive these strings, so they must not change. */
const char *elect_cause_string(enum elect_cause cause);

enum elect_event_kind {
	/* vip, cause, node (new owner or 0): remove the VIP from the interface now. */
	ELECT_DROP,
	/* vip, cause, node (old owner or 0), term: add and announce it, then call elect_held(). */
	ELECT_HOLD,
	ELECT_ANNOUNCE,	     /* vip: announce it again, because another node may have done so */
	ELECT_PUBLISH,	     /* value: publish this node's CLAIMS record */
	ELECT_VOTER,	     /* key, value, provisional: write this VOTER item */
	ELECT_SEND,	     /* node, message, value: send this message */
	ELECT_PROBE_GATEWAY, /* probe the gateway; see elect_gateway() */
	ELECT_PROBE_VIPS,    /* ask whether another host has a VIP; see elect_vip_heard() */
	ELECT_OWNER,	     /* vip, node (or 0), was, term: the owner changed */
	ELECT_QUORUM,	     /* ok, text: the node has quorum and is in sync, or lacks quorum */
	ELECT_MOVED,	     /* vip, node, ok, text: the outcome of elect_move() */
	ELECT_STOPPED,	     /* elect_stop() has finished */
	ELECT_FULL,	     /* node: the first node ignored because of ELECT_NODES_MAX */
	ELECT_PROBE_OWNER,   /* vip: ask whether a silent node has it; see elect_link_packet() */
	ELECT_DEFEND,	     /* vip: announce it once, to show the prober that this process runs */
	ELECT_REPEAT, /* vip, cause: run the notify program again, because another node may have */
};

struct elect_event {
	enum elect_event_kind kind;
	size_t vip;
	uint64_t node, was;
	uint64_t term;
	enum elect_cause cause;
	uint8_t message;
	struct span key, value;
	bool provisional; /* any other write to this key wins, even an earlier one */
	bool ok;
	const char *text;
};

/* Fetches the next event, or returns false. */
bool elect_next(struct elect *e, struct mono now, struct elect_event *ret);

/* Returns when to call elect_tick(). */
struct mono elect_deadline(const struct elect *e);

/* --- Status --- */

struct elect_quorum {
	enum elect_rule rule;
	unsigned voters, alive, needed; /* these exclude this node while it is returning */
	bool met;
	bool returning;		    /* this former voter has yet to hear a majority of the others */
	bool in_sync;		    /* required for claiming a VIP */
	bool gateway_silent;	    /* two voters: the gateway has not responded for seconds */
	bool other_left;	    /* two voters: the other one announced that it left */
	char text[ELECT_TEXT_SIZE]; /* the reason, for operators */
	bool text_has_count;	    /* it says how many voters are alive */
};

struct elect_vip_status {
	uint64_t owner; /* 0: none */
	uint64_t term;
	bool mine;   /* the VIP is on this node's interface */
	bool pinned; /* moved by an operator, so `prefer` does not apply */
	bool moving;
	bool contested;	      /* more than one node claims it */
	uint64_t missing_on;  /* a live balancer that does not have the VIP configured; 0: none */
	bool offered;	      /* the target of a move may have taken the VIP already */
	bool is_probed;	      /* a silent balancer may still hold it */
	uint64_t answered_by; /* the silent balancer that does; 0: none */
	struct elect_comparison rank; /* the owner against the fittest other candidate */
};

/* Returns the status of the quorum, or of one VIP. */
void elect_quorum(const struct elect *e, struct elect_quorum *ret);
void elect_vip(const struct elect *e, size_t vip, struct elect_vip_status *ret);

/* The state in a VOTER item. The numbers are stored and sent. */
enum elect_voter {
	ELECT_NOT_A_VOTER,
	ELECT_JOINED,
	ELECT_GONE,
	ELECT_FORGOTTEN,
	ELECT_NO_BALANCER
};

struct elect_voter_status {
	uint64_t id;	  /* 0: a configured peer that was never seen */
	const char *name; /* the address, if id is 0 */
	enum elect_state state;
};

/* Returns voter `i`, or false past the end. This node comes first if it is a voter. */
bool elect_voter_at(const struct elect *e, size_t i, struct elect_voter_status *ret);

#endif
