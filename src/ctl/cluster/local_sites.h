/* Tells the operator of a new pair which sites have their servers on this machine, and about `nodes`. */
#ifndef CTL_CLUSTER_LOCAL_SITES_H
#define CTL_CLUSTER_LOCAL_SITES_H

#include "ctl/cluster/effective.h"

/* Tests whether a setting is the address of a server that an HTTP route uses. */
bool local_sites_has_server(const struct effective *e, const struct effective_setting *address);

/* Prints the sites that lack `nodes` and explains the choice, or prints nothing. */
void local_sites_print(const struct effective *e);

#endif
