/* Starts a program in a clean state. The daemon supervises its children with control/core/child.h. */
#ifndef BASE_SPAWN_H
#define BASE_SPAWN_H

#include <spawn.h>
#include <sys/types.h>

/* Starts argv[0] in its own process group, with default signal handling. `streams` become its
 * standard input, output and error, with -1 for /dev/null; it inherits no other descriptor.
 * Returns 0 or an errno. The caller reaps the process. */
int spawn_program(char *const argv[], char *const env[], const int streams[3], pid_t *ret_pid);

/* Makes the child close descriptor `first` and all higher ones. Returns 0 or an errno. */
int spawn_close_from(posix_spawn_file_actions_t *files, int first);

/* Opens a descriptor that becomes readable when the process ends. Returns -1 and sets errno on
 * failure. This is pidfd_open(2), which glibc wraps only from version 2.36. */
int spawn_pidfd(pid_t pid);

/* Closes each descriptor with these flags, FD_CLOEXEC or 0, except the standard streams and `kept`. No
 * other thread may be running. */
void spawn_close_with_flags(int flags, int kept);

#endif
