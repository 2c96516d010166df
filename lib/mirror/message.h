/* The cluster messages that replicate mirrored connections (doc/internals/protocol.md#mirrored-connections).
 * Decoded spans point into the input. */
#ifndef MIRROR_MESSAGE_H
#define MIRROR_MESSAGE_H

#include "base/span.h"
#include "mirror/slot.h"

enum { MIRROR_MESSAGE_VERSION = 1, MIRROR_MESSAGE_MAX = 480, MIRROR_DETAILS_MAX = 300 };

enum mirror_message_type { MIRROR_UPDATE = 1, MIRROR_DELETE, MIRROR_CONFIRM, MIRROR_REFUSE };

/* Why a node cannot carry a connection. The values are sent to peers. */
enum mirror_refusal {
	MIRROR_REFUSAL_NONE, /* in a MIRROR_REFUSE: the node has no copy at all */
	MIRROR_REFUSAL_NO_FILTER,
	MIRROR_REFUSAL_QDISC,
	MIRROR_REFUSAL_EARLIER_FILTER,
	MIRROR_REFUSAL_ROUTE,
	MIRROR_REFUSAL_MTU,
	MIRROR_REFUSAL_NOT_ETHERNET,
	MIRROR_REFUSAL_NAT,
	MIRROR_REFUSAL_BEHIND_OWNER, /* the owner's own finding: other nodes may not reach a peer */
	MIRROR_REFUSALS
};

struct mirror_message {
	enum mirror_message_type type;
	uint64_t seq; /* grows with each request; a reply repeats it */
	uint64_t id;  /* mirror_id() of the connection */
	bool is_over; /* MIRROR_DELETE: the client and the server ended it, rather than a balancer */
	enum mirror_refusal refusal; /* MIRROR_REFUSE */
	/* The remaining members belong to MIRROR_UPDATE. */
	struct mirror_slot slot; /* without the members that are meaningful on one host only */
	bool is_released;	 /* the sender has stopped managing the connection */
	uint64_t age_ms, counted[MIRROR_SIDES];
	struct span details;
};

enum {
	MIRROR_NAME_LISTENER,
	MIRROR_NAME_BACKEND,
	MIRROR_NAME_SERVER,
	MIRROR_NAME_SNI,
	MIRROR_NAME_ALPN,
	MIRROR_NAMES
};

/* The constant facts that a node needs to manage and log a connection. */
struct mirror_details {
	uint8_t client_ip[16]; /* IPv4 is mapped */
	uint16_t client_port;
	uint32_t hello_us, connect_us, first_byte_us;
	uint8_t retries;
	struct span names[MIRROR_NAMES];
	uint16_t mss; /* as in the slot; 0 is not sent */
};

/* Identifies a connection on all nodes, by the constants of its joined slot. */
uint64_t mirror_id(const struct mirror_slot *s);

/* Encode, and return the length. A name that does not fit is left empty. */
size_t mirror_message_encode(const struct mirror_message *m, uint8_t ret[MIRROR_MESSAGE_MAX]);
size_t mirror_details_encode(const struct mirror_details *d, uint8_t ret[MIRROR_DETAILS_MAX]);

/* Decode, or return false for malformed input or an unknown version. */
bool mirror_message_decode(struct span bytes, struct mirror_message *ret);
bool mirror_details_decode(struct span bytes, struct mirror_details *ret);

#endif
