/*
 * Opens a path below a folder, one name at a time, so that the kernel follows no link and no "..".
 * openat2() would do most of this, but systemd's RestrictSUIDSGID= disables it, and it cannot test the mode
 * of each directory on the way.
 */
#ifndef FILES_LOOKUP_H
#define FILES_LOOKUP_H

#include "files/causes.h"
#include "files/protocol.h"

#include <sys/stat.h>

struct files_entry {
	enum files_cause
		cause; /* FILES_CAUSE_NONE: it is a regular file or a directory that everyone may use */
	int fd;	       /* owned, and -1 with any other cause; that of a directory has O_PATH */
	struct stat st;
};

static inline bool files_is_regular(const struct files_entry *e)
{
	return e->cause == FILES_CAUSE_NONE && S_ISREG(e->st.st_mode);
}

static inline bool files_is_directory(const struct files_entry *e)
{
	return e->cause == FILES_CAUSE_NONE && S_ISDIR(e->st.st_mode);
}

/* Returns why a file of this type and mode is not served, or a directory not entered, or FILES_CAUSE_NONE. */
enum files_cause files_cause_of_mode(mode_t mode);

/* Finds a decoded path. With `is_exact`, a name is missing unless its directory spells it the same. */
struct files_entry files_lookup(int root, const char *path, bool is_exact);

/* Returns the device of a directory if its file system normalizes Unicode only where it also ignores letter case, or
 * else 0. The system call filter forbids this. */
dev_t files_plain_device(int directory);

/* Closes the descriptor, if there is one. */
void files_entry_release(struct files_entry *e);

/* Keeps the last directory open, because a page's requests arrive together and mostly for one directory.
 * Clear it before serving a request that may have arrived after that directory was opened. */
struct files_cursor {
	int root;
	dev_t plain_device; /* may be set to files_plain_device(), which makes some exact lookups cheaper */
	int _directory; /* -1: none */
	bool _is_exact;
	char _path[FILES_PATH_SIZE]; /* of that directory, with a final slash */
};

void files_cursor_init(struct files_cursor *c, int root);
void files_cursor_clear(struct files_cursor *c);

/* Has the result of files_lookup(), for a path that starts with a slash. */
struct files_entry files_cursor_lookup(struct files_cursor *c, const char *path, bool is_exact);

#endif
