/* Generates a complete nftables input firewall. See doc/security.md. */
#ifndef DAEMON_FIREWALL_H
#define DAEMON_FIREWALL_H

#include "config/config.h"

#include <stdio.h>

/* Prints a file for `nft -f` that replaces any earlier version of itself. Prints only an error,
 * and returns false, if firewall_check() rejects the rules. */
bool firewall_print(const struct config *c, FILE *out);

#endif
