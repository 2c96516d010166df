/* The control thread: creates the subsystems of src/control, connects them and runs their event loop. It is the main
 * thread, and handles everything except client traffic. */
#ifndef DAEMON_CONTROL_H
#define DAEMON_CONTROL_H

#include "control/cluster/cluster.h"

struct control;
struct handoff_channel;

/* Borrowed until control_free(). */
struct control_setup {
	struct generations *generations;
	struct generation *generation; /* the first */
	struct qsbr *snapshots;
	struct load *load;
	struct verifier *verifier; /* must stop before control_free() */
	struct worker_handle *workers;
	size_t n_workers;
	struct cluster_ports *ports; /* control_new() takes ownership of the sockets */
	struct sockets *sockets;
	int *anycast_device;	   /* control_open() takes ownership and leaves -1 */
	const char *why_no_mirror; /* explains a NULL load->mirror */
	const char *program;	   /* executed by a hot upgrade */
	char *const *argv;
	bool is_upgrade; /* this process replaces another, and is silent in the cluster until control_join() */
	const char
		*saved; /* the old process's state (control/lifecycle/handoff_state.h), or NULL */
	struct span services; /* its announcements (services_save()), or empty */
};

/* Creates the loop, the mailbox and the first snapshot, which the workers need. Returns NULL if out of memory. */
struct control *control_new(const struct control_setup *setup);
/* Starts the other subsystems. Call once each worker handle has its mailbox. On failure `why` has the reason. */
bool control_open(struct control *c, char *why, size_t why_size);
/* Runs the loop until this node or a peer has checked every server, for at most a second, so that the first clients
 * avoid dead servers. Does nothing without peers. Call before the workers start. */
void control_await_health(struct control *c);
/* Completes a hot upgrade with the old process's cluster membership, final counters and mirrored connections. */
void control_join(struct control *c, struct handoff_channel *from);
/* Runs the loop until the process stops. */
void control_run(struct control *c);
void control_free(struct control *c);

#endif
