/* Starts the operator's programs. */
#ifndef CONTROL_CORE_SPAWN_H
#define CONTROL_CORE_SPAWN_H

#include <sys/types.h>

/* Starts argv[0] in its own process group, with default signal handling and /dev/null as its
 * standard streams. Returns 0 or an errno. The caller reaps the process. */
int spawn_detached(char *const argv[], char *const env[], pid_t *ret_pid);

/* Like spawn_detached(), with these descriptors as standard input and output; -1 is /dev/null. */
int spawn_with_streams(char *const argv[], char *const env[], int in, int out, pid_t *ret_pid);

/* Like spawn_detached(), with this descriptor as standard output and standard error. */
int spawn_with_output(char *const argv[], char *const env[], int out, pid_t *ret_pid);

/* Opens a descriptor that becomes readable when the process ends. Returns -1 and sets errno on
 * failure. This is pidfd_open(2), which glibc wraps only from version 2.36. */
int spawn_pidfd(pid_t pid);

#endif
