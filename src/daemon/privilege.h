/* Drops privileges and prepares the files that the configured user must own. Call before
 * starting threads. */
#ifndef DAEMON_PRIVILEGE_H
#define DAEMON_PRIVILEGE_H

#include "config/config.h"

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* Creates `dir`, whose parent must exist, and changes its owner if permitted. Returns false if
 * it does not exist afterwards. */
bool privilege_make_dir(const struct config *c, const char *dir);

/* Gives the user a log file opened as root, so it can be reopened. Skips links, other users'
 * files and names without a slash. */
void privilege_give_log(const struct config *c, const char *path);

/* Gives the user the files that a run as root left in state_dir, if the user owns that
 * directory. */
void privilege_give_state(const struct config *c);

/* Returns the user that privilege_drop() switches to, or -1 if the user stays the same. */
uid_t privilege_next_user(const struct config *c);

/* Forbids core dumps and tracing, before any key is read. A change of user has that effect too, but
 * the exec() of a hot upgrade ends it. privilege_drop() allows them again if no user or group is set. */
void privilege_forbid_dumps(void);

/* Switches to the configured user and group, if any. Keeps CAP_NET_BIND_SERVICE and, with VIPs,
 * CAP_NET_ADMIN and CAP_NET_RAW. With `mirrors`, keeps CAP_NET_ADMIN, and CAP_BPF on kernels that need it.
 * Returns false and sets `why` on failure. */
bool privilege_drop(const struct config *c, bool mirrors, char *why, size_t why_size);

/* Raises the soft limit of descriptors to the hard one. Returns the limit in force. */
size_t privilege_raise_descriptors(void);

/* Grows the kernel's descriptor table to `n` entries. Call it before any thread starts. With
 * threads, each growth waits for an RCU grace period, and so does every thread that needs a
 * descriptor. On a busy machine that can exceed the cluster's failure timeout. */
void privilege_reserve_descriptors(size_t n);

#endif
