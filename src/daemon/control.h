/* The control thread: creates the subsystems of src/control, connects them and runs their event loop. It is the main
 * thread, and handles everything except client traffic. */
#ifndef DAEMON_CONTROL_H
#define DAEMON_CONTROL_H

#include "daemon/wiring/subsystem.h"

struct control;

/* Creates the loop, the mailbox and the first snapshot, which the workers need. `given` has the setup, the sockets, the
 * snapshots and the load counters. Returns NULL if out of memory. */
struct control *control_new(const struct subsystems *given, struct generation *first);
/* Starts the other subsystems. Call once each worker handle has its mailbox. On failure `why` has the reason. */
bool control_open(struct control *c, char *why, size_t why_size);
/* Runs the loop until this node or a peer has checked every server, for at most a second, so that the first clients
 * avoid dead servers. A node with `shared` also catches up in that time. Those two need peers. With or without them,
 * the node waits as long for the addresses of its containers, and for checks that may tell a primary from its
 * replicas. Call before the workers start. */
void control_await_health(struct control *c);
/* Completes a hot upgrade with the old process's cluster membership, final counters and mirrored connections. */
void control_join(struct control *c);
/* Runs the loop until the process stops. */
void control_run(struct control *c);
void control_free(struct control *c);

#endif
