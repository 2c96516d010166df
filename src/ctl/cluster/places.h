/* A cluster whose machines are in different places: which addresses `init` and `join` write for this
 * machine, and what they tell the operator about them. */
#ifndef CTL_CLUSTER_PLACES_H
#define CTL_CLUSTER_PLACES_H

#include "ctl/cluster/token.h"

/* Adds the value of --public-address to TOKEN_PUBLIC. Returns an error message, or NULL. */
const char *places_add_public(struct token *t, const char *text);

/* Fills TOKEN_PUBLIC if it is empty, and this machine reaches the Internet from a public IPv4 address.
 * A global IPv6 address alone does not count, because most machines at home have one. */
void places_find_public(struct token *t);

/* Makes a public address this machine's cluster address, if its route to the Internet or to a public
 * peer starts at a private one. Returns whether it has changed TOKEN_PEERS or TOKEN_ADVERTISE. */
bool places_use_public(struct token *t);

/* Fills TOKEN_HOSTS from a configuration file, or returns false if that does not load. */
bool places_read_hosts(const char *file, struct token *t);

/* Refuses, with an error, to give a public or distant machine the sites that a private one serves from its
 * network. */
bool places_may_join(const struct token *t);

/* Print what this machine's addresses mean for its sites. `file` is the node's own. */
void places_print_init(const struct token *t, const char *dir);
void places_print_join(const struct token *t, const char *dir, const char *file);

#endif
