/* The state of one mirrored connection (doc/internals/mirroring.md). Slots are the elements of an
 * eBPF array that the daemon maps into its memory, so the kernel and all threads use them without
 * locks. Each member names its writer. A change of this layout needs a new MIRROR_LAYOUT. */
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

	/* Written by the eBPF program. */
	uint8_t has_closed; /* this peer's FIN is acknowledged: 1 if it was the first, else 2 */
	uint8_t has_reset;  /* this peer's RST was accepted by the other peer */
	uint32_t tsval;	    /* the peer's last timestamp */
	uint64_t acked;	    /* bytes that the peer has acknowledged, plus one for a FIN */
	uint32_t seq_end;   /* the highest sequence number that the peer has sent */
	uint32_t fin_end;   /* the acknowledgment number that confirms the peer's FIN */
	uint16_t window;    /* the peer's last window, unscaled */
	uint8_t sent_fin;   /* fin_end is valid */

	/* Meaningful on this host only. The eBPF program sets them, and a worker clears the flags. */
	uint8_t is_heard;   /* a packet arrived from the peer */
	uint32_t ifindex;   /* the interface towards the peer; 0: no probe has been sent yet */
	uint8_t is_suspect; /* a RST or SYN arrived that only a probe can verify */
	uint8_t sent_rst;   /* its last packet was a RST: 1 if that was the first, else 2 */
	uint8_t is_reused;  /* after the end, a new connection has taken the tuple */

	/* During the switch. The worker writes `hold`, and the eBPF program the rest. */
	uint8_t hold;	  /* enum mirror_hold */
	uint8_t own_seen; /* the socket has sent a packet without data, which had these values: */
	uint32_t own_seq, own_ack, own_tsval;
	uint32_t peer_ack; /* the peer's last acknowledgment number, if is_heard */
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
};

/* The socket priority that tells the eBPF program which options to remove from a SYN. */
enum {
	MIRROR_SYN_PRIORITY = 0x4d520000,
	MIRROR_SYN_NO_TIMESTAMPS = 0x10,
	MIRROR_SYN_NO_SACK = 0x20,
};

/* Read and write the state. A write publishes the slot's other members. Not for the eBPF program. */
static inline enum mirror_state mirror_state_of(const struct mirror_slot *s)
{
	return (enum mirror_state)__atomic_load_n(&s->state, __ATOMIC_ACQUIRE);
}

static inline void mirror_set_state(struct mirror_slot *s, enum mirror_state state)
{
	__atomic_store_n(&s->state, state, __ATOMIC_SEQ_CST);
}

/* Returns the number of payload bytes from `side` that the other peer has acknowledged. */
static inline uint64_t mirror_bytes(const struct mirror_slot *s, unsigned side)
{
	uint64_t acked = s->end[!side].acked;

	return acked - (acked > 0 && s->end[side].has_closed);
}

/* Tests whether the peers have ended the connection. */
static inline bool mirror_is_over(const struct mirror_slot *s)
{
	const struct mirror_end *a = &s->end[0], *b = &s->end[1];

	return a->has_reset || b->has_reset || (a->has_closed && b->has_closed);
}

#endif
