/* Turns the resolver's answers into servers, Redis addresses and cluster peers. */
#ifndef CONTROL_BACKENDS_DNS_APPLY_H
#define CONTROL_BACKENDS_DNS_APPLY_H

#include "control/backends/dns/resolver.h"
#include "control/backends/servers/overrides.h"
#include "gossip/gossip.h"

/* Updates the servers and Redis. Call within a batch. `overrides` is NULL at startup. */
void dns_apply_servers(const struct resolver *r, const struct config *c, struct servers *servers,
	struct overrides *overrides);

/* Real addresses come first. A placeholder follows for each name that has never resolved, here or on
 * another member, so that the peer still counts as a voter and a DNS failure cannot give a minority
 * quorum. */
struct dns_peers {
	struct addr addrs[GOSSIP_PEERS_MAX];
	size_t n, n_real;
};

struct cluster;

/* Recomputes the peers, and publishes the addresses that this node has resolved. Returns whether the
 * peers changed. */
bool dns_update_peers(const struct resolver *r, const struct config_cluster *c, struct cluster *cl,
	struct dns_peers *peers);

/* Adds the addresses of one family that a member's PEER_NAMES record has for a name's placeholder. */
void dns_read_peer_names(
	struct span record, const struct addr *key, int family, struct dns_peers *found);

#endif
