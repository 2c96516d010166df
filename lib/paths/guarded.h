/* File access for root in directories that another user can write, such as the state and log directories.
 * A link that such a user could have planted gains that user nothing. Other callers get plain access.
 *
 * `user` is the daemon's user, or -1 for whichever user controls the path. Any thread. */
#ifndef PATHS_GUARDED_H
#define PATHS_GUARDED_H

#include "base/textfile.h"

/* Works like open() with mode 0640, but follows a symbolic or hard link of another user with the
 * permissions of `user`. A new file in another user's directory belongs to that user. */
int guarded_open(const char *path, int flags, uid_t user);

/* Reads a file of the state directory like textfile_read(). If `user` is NULL, the directory's owner
 * counts as the daemon's user. */
int guarded_read_state(const char *path, const char *user, size_t max, struct textfile *ret);

/* Returns an O_PATH descriptor of the directory that has `path`, or -1 with errno. Another user's link
 * may lead only to a directory of that user or of `user`. */
int guarded_open_parent(const char *path, uid_t user);

/* Creates a directory with exactly this mode, and gives it to `user` and `group` if that is permitted.
 * Returns false and sets errno on failure. */
bool guarded_make_dir(const char *path, mode_t mode, uid_t user, gid_t group);

/* Returns whether the absolute `path` exists, and only root, the caller, the caller of sudo and `trusted`
 * can change it or where it leads. */
bool guarded_is_protected(const char *path, uid_t trusted);

/* Does the same, but trusts everyone except `user` and its groups. For root, it trusts nobody more. */
bool guarded_is_protected_from(const char *path, uid_t user);

/* Makes guarded_open() and guarded_read_state() use a plain open(), because another process carries out
 * that call with these checks. Call it before threads start. */
void guarded_delegate(void);

#endif
