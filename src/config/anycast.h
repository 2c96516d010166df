/* The settings of the `anycast` group (doc/scaling.md). */
#ifndef CONFIG_ANYCAST_H
#define CONFIG_ANYCAST_H

#include "net/addr.h"

enum { CONFIG_ANYCAST_MAX = 32, CONFIG_NEIGHBORS_MAX = 16 };

/* A BGP router. It gets the anycast addresses of its own address family. */
struct config_neighbor {
	struct addr address;
	struct addr local_address; /* AF_UNSPEC: BIRD chooses */
	uint32_t as;
	uint32_t multihop; /* the most hops to the router; 0: it is on a local network */
	bool bfd;
	const char *password, *password_file; /* NULL: no TCP MD5 signatures */
};

struct config_anycast {
	const struct addr *addresses; /* none: anycast is off, and the other members are unset */
	size_t n_addresses;
	const char *interface;
	uint64_t stop_delay_ms;

	/* Only --print-bird and --print-firewall use the rest. */
	uint32_t local_as;
	struct addr router_id; /* AF_UNSPEC: derived */
	uint64_t bfd_interval_ms;
	const struct config_neighbor *neighbors;
	size_t n_neighbors;
};

/* Tests whether `a`, without its port, is one of the anycast addresses. */
bool config_is_anycast(const struct config_anycast *anycast, const struct addr *a);

#endif
