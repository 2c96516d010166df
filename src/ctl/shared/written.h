/* The files of a revision as their author wrote them. A revision with @include has these in addition to
 * the joined text that the nodes load (doc/internals/protocol.md#included-files). */
#ifndef CTL_SHARED_WRITTEN_H
#define CTL_SHARED_WRITTEN_H

#include "revision/revision.h"

/* Returns the main file. `c` must have files. */
struct revision_file written_main(const struct revision_content *c);

/* Returns the path by which the author knows file i, or NULL for the main file in either form
 * and for the record of sources. */
const char *written_path(const struct revision_content *c, size_t i);

/* Tests whether a file is the main file or an included one. */
bool written_is_text(const struct revision_file *file);

/* Finds an included file, a users file or an error page by that path. Returns NULL if there is none. */
const struct revision_file *written_find(const struct revision_content *c, const char *path);

#endif
