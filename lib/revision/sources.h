/* The record of where a revision's files came from, with which a reload finds the edits that nobody has
 * applied (doc/internals/protocol.md#sources). Any thread. */
#ifndef REVISION_SOURCES_H
#define REVISION_SOURCES_H

#include "revision/revision.h"

/* The path of the record among the revision's files. It is the last one. */
#define SOURCES_FILE "@sources-1"

enum { SOURCES_PATH_SIZE = 4096 };

enum sources_line_kind { SOURCES_SINCE = 'T', SOURCES_MAIN = 'F', SOURCES_PATTERN = 'P' };

struct sources_line {
	enum sources_line_kind kind;
	char value[SOURCES_PATH_SIZE];
};

/* Returns the record, which is empty if the revision has none. */
struct span sources_record(const struct revision_content *c);

/* Returns the number of files before the record. */
size_t sources_count_others(const struct revision_content *c);

/* Takes the next line from a record. Returns false at its end. */
bool sources_next(struct span *record, struct sources_line *ret);

/* Returns the time after which a change of a file counts, in milliseconds since 1970. */
uint64_t sources_since_ms(const struct revision *r, const struct revision_content *c);

/* Reads this machine's files, and finds one that was changed after that time and differs from the
 * revision's copy. Files that are missing or hidden do not count. */
bool sources_find_changed(const struct revision *r, const struct revision_content *c,
	char ret_path[SOURCES_PATH_SIZE]);

/* Does the same, but gives the path of the applied file that the change belongs to. That is a directory with
 * a final slash if the main file had no path, and empty if the revision has no record. */
bool sources_find_changed_main(
	const struct revision *r, const struct revision_content *c, char ret[SOURCES_PATH_SIZE]);

#define SOURCES_CHANGED_TEXT                                                                       \
	"has changed, but a reload keeps the copy in the shared configuration; run \"aegisctl "    \
	"apply --edited\""

#endif
