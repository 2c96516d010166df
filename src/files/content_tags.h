/* Computes ETags from the content of files, and remembers them. It reads from storage, and may block. */
#ifndef FILES_CONTENT_TAGS_H
#define FILES_CONTENT_TAGS_H

#include <stdint.h>
#include <sys/stat.h>

enum {
	FILES_TAGGED_MAX = 2 << 20, /* bytes; hashing delays the folder's other requests */
	FILES_TAGS_SETS = 4096,
	FILES_TAGS_WAYS = 4,
};

/* A zeroed table is empty. */
struct files_tags {
	struct files_tag {
		struct files_version {
			uint64_t device, inode, size, changed_ns, modified_ns;
		} _of;
		char _text[24];
	} _sets[FILES_TAGS_SETS][FILES_TAGS_WAYS], _unsettled;
};

/* Returns the quoted tag of an open file, which is valid until the next call. Returns NULL and sets errno if the file
 * cannot be read. `now` is the wall clock. */
const char *files_content_tag(
	struct files_tags *tags, int fd, const struct stat *st, struct timespec now);

#endif
