/* Remembers the hosts that each member protects, so that no discovered route takes them
 * (config/access/protected_routes.h). A member's protection outlasts its failure, and a restart of this
 * node: the announcements are saved in state_dir. Forwarding uses them too. */
#ifndef CONTROL_ROUTING_ANNOUNCEMENTS_PROTECTED_H
#define CONTROL_ROUTING_ANNOUNCEMENTS_PROTECTED_H

#include "config/access/protected_routes.h"
#include "hostmatch/announcement.h"

struct problems;
struct protected_hosts;
struct protected_members;
struct announcements;
struct snapshot;

/* Loads the saved announcements. Returns NULL if out of memory. protected_free() accepts NULL. */
struct protected_hosts *protected_new(struct announcements *s);
void protected_free(struct protected_hosts *p);

/* Reads the members' current announcements. Returns whether protection may have changed. */
bool protected_update(struct protected_hosts *p);

/* Saves the announcements on a node with discovery, or if another member's route takes requests from one of
 * this node's. Nodes with equal routes save none, so an edit while both are stopped has its full effect.
 * Saved announcements stay while a balancer is down. */
void protected_save(struct protected_hosts *p, bool is_contested);

/* Returns the last announcement of each member, which outlasts a restart of either node. */
const struct protected_members *protected_last(const struct protected_hosts *p);

/* Drops a member's last announcement. Returns whether there was one. */
bool protected_forget(struct protected_hosts *p, const char *node);

/* Returns the claims of all members, or NULL. They are valid until the next update. */
const struct protected_routes *protected_by_members(const struct protected_hosts *p);

/* Copies the claims for the workers. Returns NULL if they need none. */
const struct protected_routes *protected_copy(const struct protected_hosts *p, struct arena *a);

/* Returns a listener's hosts without those that a discovered route has taken from another node. The
 * node drops them itself, unless it has not heard of the other node yet. */
struct span protected_filter(const struct protected_hosts *p, struct arena *a, const char *node,
	const struct announced_listener *l);

/* Reports this node's discovered routes that are not served. */
void protected_report(
	const struct protected_hosts *p, const struct snapshot *v, struct problems *list);

#endif
