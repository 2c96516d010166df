/* Relates an address to the listeners that a member has announced. Control thread. */
#ifndef CONTROL_ROUTING_ANNOUNCEMENTS_BINDS_H
#define CONTROL_ROUTING_ANNOUNCEMENTS_BINDS_H

#include "control/routing/announcements/announcements.h"

/* Tests whether a connection from this node to `a` reaches a listener of the member. */
bool announcements_listens_at(
	const struct announcements *s, const struct cluster_member *m, const struct addr *a);

#endif
