/* The new process's side of a hot upgrade. It inherits a socket, named by HANDOFF_ENV, and
 * exchanges JSON objects with a "type" over it. Unknown members are ignored, so either side may
 * be newer.
 *
 *   new: hello    protocol, version, cluster_format; node, workers, cluster (config/restart.h)
 *   old: hello    version
 *   old: socket   name, with descriptors; once per socket
 *   old: state    with a memfd (handoff_state.h)
 *   old: services1  with a memfd of the announcements (announcements_save()); only in a cluster
 *   old: end
 *   new: ready    taken: the socket names; from here on it must not fail
 *   old: state    the final counters
 *   old: go       with a memfd of the cluster state; it stops accepting
 *
 * Before "go", either side can abort by sending "failed" with "why", or by exiting. The calls
 * block, with a timeout, and are made before the loop runs. */
#ifndef CONTROL_LIFECYCLE_HANDOFF_CHANNEL_H
#define CONTROL_LIFECYCLE_HANDOFF_CHANNEL_H

#include "config/config.h"
#include "config/reader/units.h"
#include "runtime/sockets/inherited_sockets.h"
#include "sandbox/protocol.h"

#include <stdbool.h>
#include <stddef.h>

/* HANDOFF_ALERTS_ENV names the alert targets whose files the old process lacks, as in " one two ". The new
 * one may lack them too. It is no message, because the configuration is loaded before "hello". */
enum { HANDOFF_ALERTS_SIZE = CONFIG_ALERT_TARGETS_MAX * (CONFIG_NAME_MAX + 1) + 2 };

enum { HANDOFF_PROTOCOL = 1, HANDOFF_WAIT_MS = 10000 };

struct handoff_channel {
	int fd; /* -1 on a normal start */
	struct inherit inherited;
	char version[32];    /* of the old process, or "" */
	char *state;	     /* JSON, or NULL */
	char *membership;    /* the cluster state, or NULL */
	char *announcements; /* or NULL */
	size_t membership_n, announcements_n;
	char unusable_alerts[HANDOFF_ALERTS_SIZE]; /* "" if there are none */
};

/* Initializes the channel from the environment and removes the variables. Returns whether this
 * start is an upgrade. */
bool handoff_channel_open(struct handoff_channel *t);
void handoff_channel_release(struct handoff_channel *t);

/* Sends "hello", and receives the sockets and the state. Fails if an alert target would stop
 * working, or if the old process is too old. */
bool handoff_channel_receive(
	struct handoff_channel *t, const struct config *config, char *why, size_t why_size);

/* Sends "ready" and waits for "go". */
bool handoff_channel_ready(struct handoff_channel *t, char *why, size_t why_size);

/* Sends "failed". Does nothing on a normal start. */
void handoff_channel_fail(struct handoff_channel *t, const char *why);

#endif
