/* Decides which user file a command means. */
#ifndef CTL_USERS_SEARCH_H
#define CTL_USERS_SEARCH_H

#include "base/arena.h"
#include "base/span.h"

#include <sys/types.h>

struct users_request {
	struct arena *arena;
	const char *socket;
	const char *file, *shared, *key_file; /* from the command line; each may be NULL */
	bool may_create;
};

struct users_place {
	const char *path;
	const char *shared; /* the configuration that has the file; NULL: this machine has it */
	bool is_own;	    /* the node runs that shared configuration */
	struct span text;   /* of a shared file */
	const char
		*others; /* if the configuration does not use `path`, a list of its files; or "" */
	bool is_running; /* the daemon responds */
	bool has_shared; /* the node has a shared configuration */
	gid_t group;	 /* the daemon's, or -1 */
};

/* Returns false after printing the error. The strings of the result are in the arena. */
bool users_search(const struct users_request *q, struct users_place *ret);

/* Tests whether two paths are equal, or lead to one file. */
bool users_is_same_file(const char *a, const char *b);

#endif
