/* Limits the files that a process can open, with Landlock (Linux 5.13 and later). */
#ifndef SANDBOX_LANDLOCK_H
#define SANDBOX_LANDLOCK_H

/* Tries it in a child process, because the filter of a systemd unit may kill for these system calls. Returns 0
 * or an errno. EOPNOTSUPP means that the kernel has Landlock, but was booted without it. */
int landlock_try(void);

/* Leaves the calling thread only the right to read files and directories below `directory`. It needs
 * PR_SET_NO_NEW_PRIVS. Returns 0 or an errno. */
int landlock_allow_only_reading(int directory);

#endif
