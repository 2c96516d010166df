/* The check of a TCP backend may tell a primary from its replicas, which accept connections all the same.
 * So a server that does not pass is skipped for as long as another is known to be better. This applies to
 * a backend that a TCP listener uses and no HTTP route does, if its check does more than connect.
 * doc/internals/life-of-a-check.md has the rules. */
#ifndef CONTROL_BACKENDS_SERVERS_SKIPPING_H
#define CONTROL_BACKENDS_SERVERS_SKIPPING_H

#include "control/backends/servers/servers.h"

/* Recomputes is_skipped and was_tried of the backend's servers. Returns whether the former has changed. */
bool backend_update_skipping(struct backend *b, struct mono now);

bool backend_skips_servers(const struct backend *b);

/* Closes the connections that a server got without passing, if the check that has just ended shows that
 * another server is better. */
void servers_close_tried(struct servers *s, struct server *srv, struct mono now);

/* Tests whether a start should wait before it accepts clients, because first checks will soon decide
 * where they belong. */
bool servers_await_first_checks(const struct servers *s, struct mono now);

#endif
