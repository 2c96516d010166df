/* VIP status for a node without VIPs, read from the balancers' records. An entry of
 * CLUSTER_RECORD_VIPS has the address length, the address, the time it was acquired (wall clock,
 * ms; 0 if not held) and the length-prefixed interface name. */
#ifndef CONTROL_CLUSTER_VIP_REMOTE_H
#define CONTROL_CLUSTER_VIP_REMOTE_H

#include "base/wire.h"
#include "control/cluster/cluster.h"

enum { VIP_REMOTE_MAX = 64, VIP_INTERFACE_SIZE = 16, VIP_RANK_TEXT_SIZE = 192 };

struct vip_status {
	const struct config_vip *conf;
	const char *address; /* without the prefix length */
	const char *owner;   /* a node name, or NULL */
	uint64_t term;
	uint64_t since_wall_us; /* when the owner last changed */
	bool mine, pinned, moving, contested;
	uint64_t taken, dropped; /* by this node since it started */
	uint64_t moves;		 /* owner changes seen by this node */
	const char *warning;	 /* may be NULL */
	/* The line of the ranking on which the owner and the next candidate differ; NULL and "": none. */
	const char *decided_by;
	char rank[VIP_RANK_TEXT_SIZE];
};

struct vip_remote {
	struct config_vip conf; /* only text, addr and interface are set */
	char text[ADDR_TEXT_MAX], interface[VIP_INTERFACE_SIZE];
	struct vip_status status;
	uint64_t owner; /* a node id, or 0 */
	uint16_t priority;
};

/* Lists the cluster's VIPs in no particular order. Returns their number. */
size_t vip_remote_list(struct cluster *cl, struct vip_remote ret[VIP_REMOTE_MAX]);

/* Merges one member's VIPs into the *n in `all`. Their strings stay unset. */
void vip_remote_add(
	struct cluster *cl, const struct cluster_member *m, struct vip_remote *all, size_t *n);

/* Encodes one entry of CLUSTER_RECORD_VIPS. */
void vip_remote_put(struct wire_writer *w, const struct config_vip *conf, uint64_t since_wall_us);

#endif
