/* Starts a program on a temporary thread, because posix_spawn() returns only once the program has
 * been read from storage. Internal to child.c. */
#ifndef CONTROL_CORE_LAUNCH_H
#define CONTROL_CORE_LAUNCH_H

#include <stdbool.h>
#include <sys/types.h>

struct event_base;
struct launch;

/* Receives the process, or 0 and an errno. It may free or restart the launch. */
typedef void launch_done(void *arg, pid_t pid, int error);

/* Returns NULL if out of memory or descriptors. */
struct launch *launch_new(struct event_base *base, launch_done *done, void *arg);

/* Works as spawn_program(), with copies of the arguments. It takes ownership of `streams[0]`, and
 * borrows the others until `done` or launch_free(). Returns 0 or an errno. */
int launch_start(struct launch *l, char *const argv[], char *const env[], const int streams[3]);

/* Never waits, and accepts NULL. If a start is in progress, `must_kill` kills its process. The
 * descriptor `output`, or -1, is closed as soon as that start no longer needs it. */
void launch_free(struct launch *l, bool must_kill, int output);

/* Kills a process group, and reaps its leader from the loop. */
void launch_kill(struct event_base *base, pid_t pid);

#endif
