/* The eBPF packet path of mirrored connections: its programs, its table of slots, and the raw
 * sockets for probes (doc/internals/mirroring.md). Any thread may call these functions, unless
 * noted. In a build without libbpf, mirror_table_open() fails and nothing else may be called. */
#ifndef RUNTIME_MIRROR_TABLE_H
#define RUNTIME_MIRROR_TABLE_H

#include "base/mono.h"
#include "mirror/slot.h"
#include "net/addr.h"

#include <stdatomic.h>
#include <stddef.h>

/* Why a connection of a mirroring listener is still on sockets. */
enum mirror_obstacle {
	MIRROR_NO_OBSTACLE,
	MIRROR_PENDING,	    /* younger than mirror_after, or the switch is under way */
	MIRROR_UNAVAILABLE, /* there is no table: load->mirror is NULL */
	MIRROR_TABLE_FULL,
	MIRROR_BUSY,	    /* a peer does not take its data, or does not answer probes */
	MIRROR_HALF_CLOSED, /* before the switch */
	MIRROR_OPTIONS,	    /* the server lacks the client's timestamps or has a smaller MSS */
	MIRROR_PATH,	    /* a peer is local, or not reached through an Ethernet interface */
	MIRROR_NO_VIP,	    /* the server refuses connections from the VIP */
	MIRROR_SERVER_TLS,  /* the backend encrypts the connection to the server */
	MIRROR_OBSTACLES
};

/* The descriptors that a hot upgrade passes on, under the name MIRROR_LAYOUT. */
enum {
	MIRROR_FD_INGRESS,
	MIRROR_FD_EGRESS,
	MIRROR_FD_TUPLES,
	MIRROR_FD_SLOTS,
	MIRROR_FD_LEASE,
	MIRROR_FD_RAW4,
	MIRROR_FD_RAW6, /* a copy of MIRROR_FD_RAW4 on a host without IPv6 */
	MIRROR_FDS
};

struct mirror_table {
	int fds[MIRROR_FDS];
	struct mirror_slot *slots;
	uint32_t capacity;
	_Atomic uint32_t cursor; /* where the search for a free slot starts; 0: never used */
	_Atomic uint64_t server_mss[256]; /* see mirror_table_server_mss() */
	/* The control thread sets these. While `hurry` is positive, workers ignore mirror_after.
	 * While `is_frozen` is set, they complete no switch. */
	_Atomic int hurry;
	_Atomic bool is_frozen;
};

/* Loads the programs and creates an empty table. Needs CAP_BPF, CAP_PERFMON, CAP_NET_ADMIN and
 * CAP_NET_RAW. Afterwards, attaching and the workers need CAP_NET_ADMIN, and before Linux 5.19 all
 * use of the table needs CAP_BPF. Returns NULL and explains on failure. */
struct mirror_table *mirror_table_open(uint32_t capacity, char *why, size_t why_size);

/* Continues with the table of a previous process. Takes ownership of the descriptors. */
struct mirror_table *mirror_table_inherit(const int fds[MIRROR_FDS], char *why, size_t why_size);

/* Closes the table and leaves the programs attached. Accepts NULL. Open and close the table while no
 * worker runs. */
void mirror_table_close(struct mirror_table *t);

/* Attaches both programs to an Ethernet interface, and replaces those with the same nonzero
 * `handle`. With NULL for `t`, only removes those. Returns 0 or a negative errno. */
int mirror_table_attach(const struct mirror_table *t, unsigned ifindex, uint32_t handle);

/* Keeps the programs active for `ms` more. After that they leave all packets alone, so that a
 * killed daemon leaves no working entry behind. */
void mirror_table_renew(struct mirror_table *t, uint32_t ms);

/* Copies `from` into a free slot and enters both tuples. Returns NULL with errno set: EEXIST if a
 * tuple is in use, ENOSPC if the table is full. */
struct mirror_slot *mirror_table_add(struct mirror_table *t, const struct mirror_slot *from);

/* Removes the tuples and frees the slot. */
void mirror_table_remove(struct mirror_table *t, struct mirror_slot *s);

/* Returns the slot that has this tuple on either side, or NULL. */
struct mirror_slot *mirror_table_find(
	const struct mirror_table *t, const struct mirror_tuple *tuple);

/* Sends a packet to both peers, if the socket has room: a RST if the slot is MIRROR_RESET, and
 * otherwise a keepalive probe. A RST has the last known sequence number, so repeat it a few times
 * if data may be in flight. */
void mirror_table_probe(const struct mirror_table *t, const struct mirror_slot *s);

/* Notes a server's MSS, and returns the largest that it has announced within a day. A server lowers
 * its MSS for some minutes after a forwarded ICMP error, but still accepts the larger segments. */
uint32_t mirror_table_server_mss(
	struct mirror_table *t, const struct mirror_tuple *server, uint32_t mss, struct mono now);

/* Convert between tuples and addresses. */
struct mirror_tuple mirror_tuple_of(const struct addr *peer, const struct addr *local);
struct addr mirror_peer_addr(const struct mirror_tuple *tuple);
struct addr mirror_local_addr(const struct mirror_tuple *tuple);

#endif
