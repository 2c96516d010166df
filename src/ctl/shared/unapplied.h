/* Tells the operator that an edited file needs `apply`. aegisctl looks at the files too, because the
 * daemon's unit hides /root, /home and /tmp. */
#ifndef CTL_SHARED_UNAPPLIED_H
#define CTL_SHARED_UNAPPLIED_H

#include "base/arena.h"
#include "revision/revision.h"

/* Returns the files of `draft` with their final record of sources, in the arena. The record keeps the places
 * that `active` was applied from. `active` may be NULL, and its content then has no files. */
struct revision_content unapplied_record(struct arena *a, const struct revision_content *draft,
	const struct revision *active, const struct revision_content *active_content);

/* Warns of a changed file after a reload, and has the daemon list it. Prints nothing else, not even errors. */
void unapplied_warn(const char *socket);

#endif
