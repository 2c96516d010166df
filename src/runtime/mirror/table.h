/* The eBPF packet path of mirrored connections: its programs, its table of slots, and the
 * sockets for probes (doc/internals/mirroring.md). Any thread may call these functions, unless
 * noted. In a build without libbpf, mirror_table_open() fails and nothing else may be called. */
#ifndef RUNTIME_MIRROR_TABLE_H
#define RUNTIME_MIRROR_TABLE_H

#include "base/mono.h"
#include "mirror/slot.h"
#include "net/addr.h"
#include "runtime/mirror/obstacle.h"

#include <stdatomic.h>
#include <stddef.h>

/* The descriptors that a hot upgrade passes on, under the name MIRROR_LAYOUT. */
enum {
	MIRROR_FD_INGRESS,
	MIRROR_FD_EGRESS,
	MIRROR_FD_TUPLES,
	MIRROR_FD_SLOTS,
	MIRROR_FD_WORDS,
	MIRROR_FD_RAW4,
	MIRROR_FD_RAW6, /* a copy of MIRROR_FD_RAW4 on a host without IPv6 */
	MIRROR_FDS
};

/* The name under which it passes on `link_fd`. */
#define MIRROR_LINK_NAME "mirror-link1"

struct mirror_table {
	int fds[MIRROR_FDS];
	int link_fd;	 /* a packet socket for probes; -1: they use the raw sockets */
	uint64_t *words; /* MIRROR_WORDS */
	struct mirror_routes *routes;
	struct mirror_stalls *stalls;
	struct mirror_slot *slots;
	uint32_t capacity;
	_Atomic uint32_t cursor; /* where the search for a free slot starts; 0: never used */
	_Atomic uint64_t server_mss[256]; /* see runtime/mirror/mss.h */
	/* The control thread sets these. While `hurry` is positive, workers ignore mirror_after.
	 * While `is_frozen` is set, they complete no switch. */
	_Atomic int hurry;
	_Atomic bool is_frozen;
};

/* Loads the programs and creates an empty table. Needs CAP_BPF, CAP_PERFMON, CAP_NET_ADMIN and
 * CAP_NET_RAW. Afterwards, attaching and the workers need CAP_NET_ADMIN, and before Linux 5.19 all
 * use of the table needs CAP_BPF. Returns NULL and explains on failure. */
struct mirror_table *mirror_table_open(uint32_t capacity, char *why, size_t why_size);

/* Continues with the table of a previous process. Takes ownership of the descriptors. `link_fd` may
 * be -1. Returns NULL and sets *ret_is_outdated if this program cannot work with those eBPF programs. */
struct mirror_table *mirror_table_inherit(
	const int fds[MIRROR_FDS], int link_fd, char *why, size_t why_size, bool *ret_is_outdated);

/* Closes the table and leaves the programs attached. Accepts NULL. Open and close the table while no
 * worker runs. */
void mirror_table_close(struct mirror_table *t);

/* Keeps the programs active for `ms` more. After that they forward a connection only while its
 * listener is open, so that a killed daemon leaves no working entry behind. */
void mirror_table_renew(struct mirror_table *t, uint32_t ms);

/* Copies `from` into a free slot and enters both tuples. Returns NULL with errno set: EEXIST if a
 * tuple is in use, ENOSPC if the table is full. */
struct mirror_slot *mirror_table_add(struct mirror_table *t, const struct mirror_slot *from);

/* Removes the tuples and frees the slot. */
void mirror_table_remove(struct mirror_table *t, struct mirror_slot *s);

/* Returns the slot that has this tuple on either side, or NULL. */
struct mirror_slot *mirror_table_find(
	const struct mirror_table *t, const struct mirror_tuple *tuple);

/* Updates the slot's routes, and sends a keepalive probe to both peers if the socket has room. If the
 * slot is MIRROR_RESET, also sends a RST. That has the last known sequence number, which the answer
 * to the probe corrects, so repeat the call a few times. Implemented in probe.c. */
void mirror_table_probe(const struct mirror_table *t, const struct mirror_slot *s);

/* Convert between tuples and addresses. */
struct mirror_tuple mirror_tuple_of(const struct addr *peer, const struct addr *local);
struct addr mirror_peer_addr(const struct mirror_tuple *tuple);
struct addr mirror_local_addr(const struct mirror_tuple *tuple);

#endif
