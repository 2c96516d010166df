/* Finds the ports of the Linux bridge that an interface receives its packets through. A bridge can pass
 * packets through the firewall before its own tc filters run, so the packet path takes them at the port. */
#ifndef CONTROL_FAILOVER_MIRROR_BRIDGES_H
#define CONTROL_FAILOVER_MIRROR_BRIDGES_H

#include <net/if.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* All Ethernet interfaces of this host. */
struct mirror_devices {
	struct mirror_device {
		unsigned ifindex;
		unsigned master; /* the bridge or bond that it is a port of, or 0 */
		unsigned lower;	 /* the interface below a VLAN, macvlan or ipvlan, or 0 */
		uint64_t mac;	 /* its first six bytes in memory are the address */
		bool is_bridge;
		bool calls_firewall; /* a bridge with its own br_netfilter option set */
		char name[IF_NAMESIZE];
	} * all;
	size_t n;
};

/* Reads the interfaces from the kernel. Returns false on failure, and then holds nothing. */
bool mirror_devices_init(struct mirror_devices *d);
void mirror_devices_release(struct mirror_devices *d);

/* Returns the interface with this index, or NULL. */
const struct mirror_device *mirror_devices_find(const struct mirror_devices *d, unsigned ifindex);

/* Returns the interface itself if it is a bridge, or else the bridge below it, or NULL. */
const struct mirror_device *mirror_devices_bridge_of(
	const struct mirror_devices *d, unsigned ifindex);

/* Tests whether br_netfilter is on for all bridges. */
bool mirror_bridges_call_firewall(void);

#endif
