/* Finds the hosts and paths that a route of this node would serve, but for the guards of an absent container.
 * Routes that do not name the host, such as an error page container's, do not count. */
#ifndef CONTROL_ROUTING_ANNOUNCEMENTS_BARRED_H
#define CONTROL_ROUTING_ANNOUNCEMENTS_BARRED_H

struct snapshot;

/* The strings belong to the snapshot. */
struct barred {
	const char *host, *path;
	const char *container,
		*node; /* a container of this node, or else the member that has one */
};

typedef void barred_cb(void *arg, const struct barred *b);

void barred_each(const struct snapshot *v, barred_cb *visit, void *arg);

#endif
