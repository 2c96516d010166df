/* Notices that a file is overwritten while it is being sent, as `cp` does it. Appending, renaming and deleting do
 * not count. It reads from storage, and may block. */
#ifndef FILES_OVERWRITE_H
#define FILES_OVERWRITE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

struct files_overwrite {
	off_t _size;
	struct timespec _modified, _changed;
	uint64_t _ends; /* a hash of the first and the last bytes */
	bool _has_ends;
};

/* `st` describes the file as the response announces it. This reads nothing. */
struct files_overwrite files_overwrite_of(const struct stat *st);

/* Call it whenever the response has to wait, and before it goes on. The first call takes a sample, so a response
 * that never waits pays nothing. */
bool files_is_overwritten(struct files_overwrite *o, int fd);

#endif
