/* Signs and commits the first revision of a new cluster, which has no running node to apply it. */
#ifndef CTL_CLUSTER_FIRST_REVISION_H
#define CTL_CLUSTER_FIRST_REVISION_H

#include "base/arena.h"
#include "ctl/cluster/token.h"
#include "revision/revision.h"

/* The contents of the files in state_dir (doc/internals/shared-configuration.md#files). */
struct first_revision {
	struct span saved, history;
};

/* Takes the name and the keys from `own`. The result is in the arena. Prints its errors. */
bool first_revision_make(struct arena *a, const struct token *own,
	const struct revision_content *content, struct first_revision *ret);

#endif
