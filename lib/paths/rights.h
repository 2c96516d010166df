/* Lets a thread of root use files with another user's permissions for a moment. */
#ifndef PATHS_RIGHTS_H
#define PATHS_RIGHTS_H

#include <stdbool.h>
#include <sys/types.h>

enum { RIGHTS_GROUPS_MAX = 1024 };

struct rights {
	gid_t _groups[RIGHTS_GROUPS_MAX];
	int _n_groups;
};

/* Returns the ID of a user, or -1 for NULL or an unknown name. */
uid_t rights_find_user(const char *name);

/* Returns whether the user is a member of the group, or its groups are unknown. */
bool rights_may_have_group(uid_t uid, gid_t gid);

/* Takes on the user and its groups. `gid` is the group of new files, or -1 for the user's own. Returns
 * false if the process may not switch users. Call rights_restore() in either case. */
bool rights_assume(uid_t uid, gid_t gid, struct rights *ret_before);

/* Keeps errno. */
void rights_restore(const struct rights *before);

#endif
