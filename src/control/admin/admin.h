/* The status socket, which follows HAProxy's Runtime API (doc/runtime-api.md). Clients, line
 * length and buffered output are bounded, so a slow client delays only itself. */
#ifndef CONTROL_ADMIN_ADMIN_H
#define CONTROL_ADMIN_ADMIN_H

#include "control/core/subsystems.h"
#include "runtime/message.h"
#include "runtime/sockets/sockets.h"

#include <stddef.h>

/* Listens on status.socket, replacing a stale socket file. Returns NULL if the path is another
 * kind of file or is in use. A missing directory only logs a warning. */
struct admin *admin_new(const struct subsystems *deps, char *why, size_t why_size);

/* Passes the listening socket to `give` and returns its result. */
int admin_each_socket(struct admin *a, sockets_give *give, void *arg);

/* Stops listening if the new process took the socket. Connected clients stay. */
void admin_hand_over(struct admin *a, sockets_is_taken *is_taken, const void *taken);

/* Closes all clients, and removes the socket file if this process still owns it. Accepts NULL. */
void admin_free(struct admin *a);

#endif
