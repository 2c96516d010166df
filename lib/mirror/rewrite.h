/* Decides what happens to a packet of a mirrored connection, updates the slot and rewrites the
 * headers (doc/internals/mirroring.md). Like packet.h, this code runs in the kernel and in tests.
 * Each function takes a packet that mirror_parse() accepted. */
#ifndef MIRROR_REWRITE_H
#define MIRROR_REWRITE_H

#include "mirror/packet.h"

enum mirror_verdict {
	MIRROR_PASS, /* unchanged */
	MIRROR_DROP,
	MIRROR_REWRITTEN, /* an incoming packet leaves through p->ifindex; an outgoing one continues */
};

/* Handle a packet from the peer of `side`, and one that this host sends to that peer. */
MIRROR_API enum mirror_verdict mirror_ingress(
	struct mirror_slot *s, unsigned side, struct mirror_packet *p);
MIRROR_API enum mirror_verdict mirror_egress(
	struct mirror_slot *s, unsigned side, struct mirror_packet *p);

/* Removes from an outgoing SYN the options that the socket's priority names. */
MIRROR_API enum mirror_verdict mirror_strip_syn(struct mirror_packet *p, uint32_t priority);

/* Computes the offsets of a sealed slot from the sockets' window probes. All data that the sockets
 * have received must have been delivered: `bytes` from each side. Returns false if a peer's last
 * acknowledgment does not confirm the probe. The caller then sets MIRROR_JOINED. */
MIRROR_API bool mirror_calibrate(struct mirror_slot *s, const uint64_t bytes[MIRROR_SIDES]);

#endif
