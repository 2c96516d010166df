/* The tc filters that run the packet path on one interface. Other programs may delete them, or put
 * their own filters first, so they are verified and repaired. */
#ifndef CONTROL_FAILOVER_MIRROR_FILTERS_H
#define CONTROL_FAILOVER_MIRROR_FILTERS_H

#include "mirror/message.h"
#include "runtime/mirror/table.h"

struct mirror_filters {
	uint32_t handle;	     /* tells this instance's filters from those of another */
	unsigned ifindex;	     /* the interface */
	bool is_port;		     /* of a bridge: it gets only the ingress program */
	enum mirror_refusal refusal; /* why packets may miss the programs */
	int error;		     /* the errno of MIRROR_REFUSAL_NO_FILTER */
};

/* Makes the programs the first filters of the interface, and sets `refusal` and `error`. With
 * `replaces`, a filter that exists gets this table's program too. Returns whether it changed one. */
bool mirror_filters_ensure(struct mirror_filters *f, const struct mirror_table *t, bool replaces);

/* Removes the filters, whichever process attached them. */
void mirror_filters_remove(const struct mirror_filters *f);

/* Opens a nonblocking socket that becomes readable when an interface, an address, a qdisc or a
 * filter changes. Returns -1 on failure. */
int mirror_filters_watch(void);

#endif
