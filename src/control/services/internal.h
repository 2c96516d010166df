/* What the files of control/services share. */
#ifndef CONTROL_SERVICES_INTERNAL_H
#define CONTROL_SERVICES_INTERNAL_H

#include "control/cluster/cluster.h"
#include "control/services/services.h"
#include "hostmatch/announcement.h"

struct services {
	struct services_deps deps;
	struct document *document;
	struct event *timer;
	struct mono not_before; /* the earliest time of the next update */
	uint8_t *own;		/* this node's announcement */
	size_t own_bytes;
	bool has_changed; /* an announcement or a member, since the last update */
	bool is_stale;	  /* the next update must rebuild the directory */
	bool omits_hosts, lacks_tags;
};

/* Encodes this node's announcement. Sets w->failed if it does not fit, or if out of memory. */
void services_describe(const struct services_deps *deps, bool with_hosts, struct wire_writer *w);

/* Returns a member's announcement, or an empty span. */
struct span services_announcement(const struct services *s, const struct cluster_member *m);

static inline bool services_terminates(const struct announced_listener *l)
{
	return l->flags & ANNOUNCED_TLS && l->flags & ANNOUNCED_HOSTS;
}

#endif
