/* Tells the operator of a new pair which hosts it has, where their servers are, and about `nodes`. */
#ifndef CTL_CLUSTER_LOCAL_SITES_H
#define CTL_CLUSTER_LOCAL_SITES_H

#include "ctl/cluster/effective.h"
#include "ctl/cluster/token.h"

#include <stdio.h>

/* Tests whether a setting is the address of a server that an HTTP route uses. */
bool local_sites_has_server(const struct effective *e, const struct effective_setting *address);

/* Prints the sites that lack `nodes` and explains the choice, or prints nothing. */
void local_sites_print(const struct effective *e);

/* Prints what a public machine does with the sites of this one, which is not public. */
void local_sites_print_private(const struct effective *e, const struct token *t);

/* Adds the hosts of the listeners that visitors from the Internet can reach to TOKEN_HOSTS. Without
 * TOKEN_PUBLIC, it also fills TOKEN_PRIVATE_HOSTS. */
void local_sites_put_hosts(const struct effective *e, struct token *t);

#define LOCAL_SITES_PRIVATE_ADVICE                                                                 \
	"It would connect to the servers of these sites or listeners itself,\n"                    \
	"and so publish them. On the private machine, give each `nodes` or `allow` with\n"         \
	"\"aegisctl edit\", and then get a new token with \"aegisctl cluster token --admin\":"

/* Prints a token's list of hosts below the title, or nothing if it is empty. */
void local_sites_print_hosts(FILE *out, const char *title, const char *hosts);

#endif
