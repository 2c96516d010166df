/* Starts and stops the keeper: the child process that runs programs and uses the host for the serving
 * process. See doc/internals/keeper.md. */
#ifndef KEEPER_KEEPER_H
#define KEEPER_KEEPER_H

#include "config/config.h"

#include <sys/types.h>

/* Forks the keeper, and gives `c` its lease. Call it after the change of user, and before any thread
 * starts. A hot upgrade will run `program` with `argv`, which must be that of main(). Returns the keeper's
 * process ID, or a negative errno. */
pid_t keeper_start(struct config *c, const char *program, char *const *argv);

/* Makes the keeper exit, and waits up to 2 s for that. Programs that are still running continue. */
void keeper_stop(pid_t pid);

#endif
