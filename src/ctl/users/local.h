/* A user file on this machine. The functions print their errors. */
#ifndef CTL_USERS_LOCAL_H
#define CTL_USERS_LOCAL_H

#include "ctl/users/search.h"

/* Reads the file into the arena. */
bool users_local_read(struct arena *a, const char *path, struct span *ret);

/* Locks the file, and replaces its text with the result of `edit`. A new file is readable by the daemon's group. */
bool users_local_change(const struct users_place *place, bool may_create,
	bool (*edit)(void *arg, struct span old, struct span *ret), void *arg);

enum users_use { USERS_UNUSED, USERS_LOADED, USERS_NOT_LOADED };

/* Waits until the daemon has loaded the file as it is now. */
enum users_use users_local_await(const char *socket, const char *path);

#endif
