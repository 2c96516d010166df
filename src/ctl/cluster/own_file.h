/* A node's own configuration file, as `cluster init --shared` and `cluster join` write it. The functions
 * print their errors. */
#ifndef CTL_CLUSTER_OWN_FILE_H
#define CTL_CLUSTER_OWN_FILE_H

#include "revision/revision.h"
#include "textbuf/textbuf.h"

#include <limits.h>

/* Returns the file that belongs to the cluster's directory: DIR.conf, or DIR/aegislb.conf if only that
 * exists, as in the container image. */
const char *own_file_default(const char *dir, char buf[PATH_MAX]);

/* Finds the value of `shared`. Silently returns false if the file cannot be read or has none. */
bool own_file_shared_name(const char *file, char ret[REVISION_NAME_SIZE]);

/* Appends the lines that name the shared configuration and include DIR/cluster.conf, which must exist. */
void own_file_put_head(struct textbuf *out, const char *dir, const char *name);

/* Replaces a file that is missing or is the package's, and otherwise says what to add to it. */
bool own_file_use_shared(const char *file, const char *dir, const char *name);

#endif
