/* Tells the operator what a shared configuration needs on each machine, because a revision cannot carry
 * it. */
#ifndef CTL_CLUSTER_NEEDS_H
#define CTL_CLUSTER_NEEDS_H

#include "base/span.h"
#include "ctl/cluster/effective.h"

/* Prints a list, or nothing. `shared` is the text of the revision, and `e` is what the node loads with
 * it. */
void needs_print(const struct effective *e, struct span shared);

#endif
