/* Builds the workers' immutable snapshot from the server table. */
#ifndef CONTROL_BACKENDS_SERVERS_SNAPSHOT_BUILD_INTERNAL_H
#define CONTROL_BACKENDS_SERVERS_SNAPSHOT_BUILD_INTERNAL_H

#include "control/backends/servers/servers.h"
#include "runtime/snapshot.h"

/* The sets of servers that may get new connections, in order of preference. */
enum backend_choice {
	CHOICE_ACTIVE,	  /* usable servers other than backups */
	CHOICE_BACKUP,	  /* all usable backups, or the first one */
	CHOICE_ELSEWHERE, /* ready servers that peers report as up */
	CHOICE_DOWN,	  /* all ready servers (fail open) */
	CHOICE_NONE,
};
enum backend_choice snapshot_choice(const struct backend *b);

/* Returns the next snapshot with its backends and directory, or NULL if out of memory. It shares the
 * backends that are not stale with the current one. */
struct snapshot *snapshot_build(const struct servers *s, struct mono now);

#endif
