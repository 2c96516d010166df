/* Derives from a configuration the ports that the firewall opens, and to whom. */
#ifndef DAEMON_FIREWALL_RULES_H
#define DAEMON_FIREWALL_RULES_H

#include "config/config.h"

struct firewall_networks {
	const struct addr_prefix *all;
	size_t n;
};

struct firewall_rule {
	struct firewall_rule *next;
	const char *comment; /* has no quotes */
	enum firewall_protocols protocols;
	struct addr to; /* a bind address; unset for any. Its port is ignored. */
	struct config_port_range ports;
	struct firewall_networks from; /* none: any source */
};

/* Returns the list of rules, which lives in `arena` and borrows from `c`. */
const struct firewall_rule *firewall_rules(const struct config *c, struct arena *arena);

/* Returns the networks from which SSH is allowed. */
struct firewall_networks firewall_admin(const struct config *c);

/* Tests whether the cluster port is open to the known members alone, because a member has public addresses
 * and firewall.members has no network. */
bool firewall_admits_known_members(const struct config *c);

/* Tests whether a rule opens this TCP port to `source`, or to anyone if that is NULL. */
bool firewall_allows(const struct firewall_rule *rules, uint16_t port, const struct addr *source);

/* Tests whether state_dir records a member with public addresses, which may be this node. */
bool firewall_has_public_member(const struct config *c);

#endif
