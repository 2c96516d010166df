/* Turns the text of several configuration files into one file that means the same, because the daemon
 * refuses @include in a revision (doc/internals/protocol.md#included-files). */
#ifndef CTL_SHARED_JOINED_H
#define CTL_SHARED_JOINED_H

#include "textbuf/textbuf.h"

/* Appends the comment that gives the origin of the next line. `file` is "" for the main file. */
void joined_mark(struct textbuf *out, const char *file, unsigned line);

/* Appends `text`, which has such marks and is followed by a NUL, with a comma between list elements from different files, and
 * with each top-level list that several files set as one list. */
void joined_finish(struct span text, struct textbuf *out);

#endif
