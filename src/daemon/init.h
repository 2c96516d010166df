/* Acts as process 1 of a container, which ends when that process exits. The daemon runs as its
 * child, so that a hot upgrade can replace it. */
#ifndef DAEMON_INIT_H
#define DAEMON_INIT_H

/* Does nothing unless this is process 1. Otherwise forks and returns in the child. The parent
 * forwards signals to the serving process, reaps orphans and exits with the daemon's status.
 * Call this before starting any thread. */
void init_supervise_if_first(void);

#endif
