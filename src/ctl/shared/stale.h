/* Finds the files of a draft that would undo a change that was made elsewhere, as with `aegisctl edit`. */
#ifndef CTL_SHARED_STALE_H
#define CTL_SHARED_STALE_H

#include "base/arena.h"
#include "ctl/shared/session.h"

/* Warns about each such file except the main one, and returns whether there is one. `dir` precedes the
 * relative paths. */
bool stale_warn(struct arena *a, const struct session *s, const struct revision_content *active,
	const struct revision_content *draft, const char *dir);

#endif
