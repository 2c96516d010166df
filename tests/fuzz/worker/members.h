/* The announcements of a cluster whose members share a VIP, and the forwarding table that results. */
#ifndef FUZZ_WORKER_MEMBERS_H
#define FUZZ_WORKER_MEMBERS_H

#include "snapshots.h"

extern const struct forwarding_key members_key;

/* Gives HOST_OLD_MEMBER the configuration of this snapshot. */
void members_start(const struct snapshot *first);

/* Returns one reference. */
struct snapshot_directory *members_directory(const struct snapshot *v, enum members state);

#endif
