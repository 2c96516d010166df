/* Generates nftables rules that protect the listeners from SYN floods. See doc/security.md. */
#ifndef DAEMON_NFT_H
#define DAEMON_NFT_H

#include "config/config.h"

#include <stdio.h>

/* Returns the host's TCP window scale, which synproxy must match. */
unsigned nft_window_scale(void);

/* Prints a file for `nft -f` that replaces any earlier rules. Thread-safe. */
void nft_print(const struct config *c, unsigned window_scale, FILE *out);

#endif
