/* Finds the files of a draft that would undo a change that was made elsewhere, as with `aegisctl edit`. */
#ifndef CTL_SHARED_STALE_H
#define CTL_SHARED_STALE_H

#include "base/arena.h"
#include "ctl/shared/session.h"

enum stale {
	STALE_NONE,
	STALE_UNDOES_CHANGE,
	STALE_RESTORES_USER, /* or an old password */
};

/* Warns about each such file, and returns the worst finding. Of the main file, it checks only `auth.entries`.
 * `dir` precedes the relative paths. It is NULL for a rollback, where only restored users count. */
enum stale stale_warn(struct arena *a, const struct session *s,
	const struct revision_content *active, const struct revision_content *draft,
	const char *dir);

#endif
