/* The state of one mirrored connection (doc/internals/mirroring.md). Slots are the elements of an
 * eBPF array that the daemon maps into its memory, so the kernel and all threads use them without
 * locks. Each member names its writer.
 *
 * A hot upgrade keeps the loaded programs, so a daemon may meet older or newer programs. Members
 * must therefore keep their offsets, and zero must be a valid value of a new one. */
#ifndef MIRROR_SLOT_H
#define MIRROR_SLOT_H

#include <stdbool.h>
#include <stdint.h>

#define MIRROR_LAYOUT "mirror1"

enum { MIRROR_CLIENT, MIRROR_SERVER, MIRROR_SIDES };

/* One of the two TCP connections. IPv4 addresses are mapped, and ports are in network order. */
struct mirror_tuple {
	uint32_t peer[4], local[4];
	uint16_t peer_port, local_port;
};

/* The client's or the server's side of a connection. Sequence numbers and timestamps are those on
 * the wire, which differ from the socket's behind a SYN proxy. */
struct mirror_end {
	/* Constant once the slot is joined. */
	struct mirror_tuple tuple;
	uint32_t seq_delta, ts_delta;	 /* added to the peer's values when they are forwarded */
	uint32_t ack_base;		 /* the peer's acknowledgment number minus `acked` */
	uint8_t peer_scale, local_scale; /* window scales that the peer and this host announced */

	/* Written by the eBPF program. An update from a second owner makes the control thread write
	 * all but has_reset, so a worker reads those with MIRROR_LOAD() once the slot is joined. */
	uint8_t has_closed; /* this peer's FIN is acknowledged: 1 if it was the first, else 2 */
	uint8_t has_reset;  /* this peer's RST was accepted by the other peer */
	uint32_t tsval;	    /* the peer's last timestamp */
	uint64_t acked;	    /* bytes that the peer has acknowledged, plus one for a FIN */
	uint32_t seq_end;   /* the highest sequence number that the peer has sent */
	union {
		uint32_t fin_end; /* the acknowledgment number that confirms the peer's FIN */
		uint32_t
			own_mark; /* during the switch: the firewall mark of the socket's packets */
	};
	uint16_t window;  /* the peer's last window, unscaled */
	uint8_t sent_fin; /* fin_end is valid */

	/* Meaningful on this host only. The eBPF program sets them, and a worker clears the flags. */
	uint8_t is_heard;   /* a packet arrived from the peer: MIRROR_HEARD_* */
	uint32_t ifindex;   /* the interface towards the peer, see `hop`; 0: unknown */
	uint8_t is_suspect; /* a RST or SYN arrived that only a probe can verify */
	uint8_t sent_rst;   /* its last packet was a RST: 1 if that was the first, else 2 */
	uint8_t is_reused;  /* after the end, a new connection has taken the tuple */

	/* The first member of each union is used during the switch. The worker writes `hold`, and
	 * clears both unions after the switch. The eBPF program writes the rest. */
	union {
		uint8_t hold;	 /* enum mirror_hold */
		uint8_t dropped; /* enum mirror_drop: why a packet from the peer was last dropped */
	};
	union {
		uint8_t own_seen; /* the socket has sent a packet without data: own_* are valid */
		uint8_t repeats;  /* the peer's retransmissions since its data was acknowledged */
	};

	/* The route to the peer. The daemon writes it together with `ifindex`. */
	uint8_t hop;  /* enum mirror_hop */
	uint16_t mtu; /* 0: unknown; or MIRROR_MTU_FRAGMENT */

	uint32_t own_seq, own_ack, own_tsval;
	uint32_t peer_ack; /* the peer's last acknowledgment number, not validated */
};

enum { MIRROR_HEARD = 1, MIRROR_HEARD_WITHOUT_DF = 2 }; /* the second only during the switch */

/* A server applies an ICMP error to all clients of the VIP, so no sender is told an MTU below
 * MIRROR_MTU_MIN. Packets to an IPv4 peer behind a smaller one lose their DF flag instead. */
enum { MIRROR_MTU_FRAGMENT = 1, MIRROR_MTU_MIN = 1200 };

enum { MIRROR_LOOPBACK = 1 }; /* its interface index, in every network namespace */

enum mirror_hop {
	MIRROR_HOP_UNKNOWN, /* the egress program learns `ifindex` from this host's packets */
	MIRROR_HOP_NONE,    /* there is no route that the packet path can use */
	MIRROR_HOP_LOOKUP,  /* the kernel looks up the gateway for each packet */
	MIRROR_HOP_LOCAL,   /* the peer is on this host */
	MIRROR_HOP_DIRECT,  /* the peer is on the link */
	MIRROR_HOP_GATEWAY, /* this and higher values select an address in MIRROR_WORD_GATEWAYS */
	MIRROR_HOPS = 256
};

enum mirror_drop {
	MIRROR_DROP_NONE,
	MIRROR_DROP_NO_ROUTE,
	MIRROR_DROP_TOO_BIG,
	MIRROR_DROP_FRAGMENT,
	MIRROR_DROP_CONGESTED, /* marked by ECN */
	MIRROR_DROP_SYN,
	MIRROR_DROP_ENDED,   /* the connection is being reset, or its tuple is in use again */
	MIRROR_DROP_REWRITE, /* the headers could not be replaced */
	MIRROR_DROPS
};

enum mirror_hold {
	MIRROR_OPEN,
	MIRROR_HELD,	  /* the socket's packets advertise a zero window */
	MIRROR_SEALED,	  /* the socket's packets are recorded and dropped */
	MIRROR_REOPENING, /* the socket's window probe becomes a window update */
};

enum mirror_state {
	MIRROR_FREE,
	MIRROR_SWITCHING, /* the sockets still carry the connection; only their worker uses the slot */
	MIRROR_JOINED,	  /* packets are forwarded */
	MIRROR_ENDED,	  /* still forwarded, for retransmitted FINs, until the slot is removed */
	MIRROR_RESET,	  /* nothing is forwarded, and probes leave as resets */
};

struct mirror_slot {
	struct mirror_end end[MIRROR_SIDES];
	uint32_t state; /* enum mirror_state; written by the daemon */
	uint8_t has_timestamps;
	uint8_t is_replicated; /* another balancer has confirmed the record; control thread */
	uint16_t mss;	       /* as offered to the client; 0: unknown. Only the worker uses it. */
};

_Static_assert(sizeof(struct mirror_slot) == 216, "a hot upgrade inherits the slots");

/* The indexes of a second shared array, of 64-bit words. */
enum {
	MIRROR_WORD_LEASE,   /* the monotonic time until which the programs are active, in ns */
	MIRROR_WORD_TESTED,  /* the interface on which the egress program last saw a test frame */
	MIRROR_WORD_TOO_BIG, /* when a server was last sent an ICMP error, in ns */
	MIRROR_WORD_READS_MACS, /* set to 1 when the programs are loaded; a hot upgrade requires it */
	MIRROR_WORD_DROPS = 8,	   /* a counter for each enum mirror_drop */
	MIRROR_WORD_MACS = 16,	   /* this host's addresses on bridges, up to the first zero */
	MIRROR_WORD_GATEWAYS = 32, /* two words for each enum mirror_hop; IPv4 is mapped */
	/* 16 bits for each local port: the largest MSS in a SYN-ACK, or 0 */
	MIRROR_WORD_OFFERS = MIRROR_WORD_GATEWAYS + 2 * MIRROR_HOPS,
	MIRROR_WORDS = MIRROR_WORD_OFFERS + 65536 / 4
};

enum { MIRROR_MACS = MIRROR_WORD_GATEWAYS - MIRROR_WORD_MACS };

/* Socket priorities that instruct the egress program. */
enum {
	/* Remove these options from a SYN. */
	MIRROR_SYN_PRIORITY = 0x4d520000,
	MIRROR_SYN_NO_TIMESTAMPS = 0x10,
	MIRROR_SYN_NO_SACK = 0x20,
	/* The same, and lower its MSS to the value in bits 8 to 23. */
	MIRROR_SYN_MSS_PRIORITY = 0x4e000000,
	/* Send this frame to the enum mirror_hop in the last byte of its destination. */
	MIRROR_SEND_PRIORITY = 0x4d530000,
};

/* Read and write a member that two threads use at once. Older eBPF has no atomic loads. */
#ifdef __bpf__
#define MIRROR_LOAD(member) (member)
#else
#define MIRROR_LOAD(member) __atomic_load_n(&(member), __ATOMIC_RELAXED)
#define MIRROR_STORE(member, value) __atomic_store_n(&(member), (value), __ATOMIC_RELAXED)
#endif

/* Read and write the state. A write publishes the slot's other members. Not for the eBPF program. */
static inline enum mirror_state mirror_state_of(const struct mirror_slot *s)
{
	return (enum mirror_state)__atomic_load_n(&s->state, __ATOMIC_ACQUIRE);
}

static inline void mirror_set_state(struct mirror_slot *s, enum mirror_state state)
{
	__atomic_store_n(&s->state, state, __ATOMIC_SEQ_CST);
}

/* Returns the peer's last valid acknowledgment number. */
static inline uint32_t mirror_last_ack(const struct mirror_end *e)
{
	return e->ack_base + (uint32_t)MIRROR_LOAD(e->acked);
}

/* Returns the highest sequence number that the peer has sent, as the other peer sees it. */
static inline uint32_t mirror_forwarded_end(const struct mirror_end *e)
{
	return MIRROR_LOAD(e->seq_end) + e->seq_delta;
}

/* Returns the number of payload bytes from `side` that the other peer has acknowledged. */
static inline uint64_t mirror_bytes(const struct mirror_slot *s, unsigned side)
{
	uint64_t acked = MIRROR_LOAD(s->end[!side].acked);

	return acked - (acked > 0 && MIRROR_LOAD(s->end[side].has_closed));
}

/* Tests whether both FINs are acknowledged. */
static inline bool mirror_is_closed(const struct mirror_slot *s)
{
	return MIRROR_LOAD(s->end[0].has_closed) && MIRROR_LOAD(s->end[1].has_closed);
}

/* Tests whether the peers have ended the connection. */
static inline bool mirror_is_over(const struct mirror_slot *s)
{
	return s->end[0].has_reset || s->end[1].has_reset || mirror_is_closed(s);
}

#endif
