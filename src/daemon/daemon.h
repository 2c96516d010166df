/* Starts and stops the process: the control thread, the workers and the data they share. */
#ifndef DAEMON_DAEMON_H
#define DAEMON_DAEMON_H

#include "config/load.h"
#include "control/lifecycle/handoff_channel.h"

#include <stddef.h>

struct daemon_call {
	const char *program; /* path of the binary that an upgrade starts */
	char *const *argv;
	struct handoff_channel *handoff_channel; /* its fd is -1 unless this is an upgrade */
};

/* Serves until stopped. Takes ownership of `config` and logs `warnings`. Returns the exit
 * status: 0, or EX_OSERR after printing the cause to stderr. */
int daemon_run(struct config *config, const struct daemon_call *call, char *const *warnings,
	size_t n_warnings);

/* A connection needs two descriptors. Splicing uses four more when they are available. */
static inline size_t daemon_descriptors_for(uint32_t connections)
{
	return (size_t)connections * 2 + CONFIG_SPARE_DESCRIPTORS;
}

/* Returns the number of connections for which a lack of descriptors is reported. */
static inline uint32_t daemon_connections_needed(const struct config *c)
{
	return c->limits.has_default_connections && c->limits.connections > CONFIG_FEW_CONNECTIONS
		       ? CONFIG_FEW_CONNECTIONS
		       : c->limits.connections;
}

#endif
