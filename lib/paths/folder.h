/* Opens the folder of a `files` route, and explains why that failed. Any thread; it waits for storage. */
#ifndef PATHS_FOLDER_H
#define PATHS_FOLDER_H

#include <errno.h>
#include <linux/limits.h>

/* Follows the links in an absolute, normalized path, and writes where they lead. Returns an O_PATH
 * descriptor or a negative errno.
 *
 * Whoever deploys can repoint a link at a directory that only its mode keeps private. So a directory on the
 * way that not everyone may enter must be named by `path` itself, and no link may end there.
 * Otherwise the result is -EXDEV. */
int paths_folder_open(const char *path, char ret_real[PATH_MAX]);

struct paths_folder_fault {
	const char *cause, *cure;
};

/* The faults of aegislb-files travel as errnos that no path causes. */
enum { PATHS_HELPER_MISSING = ENOEXEC, PATHS_HELPER_ENDS = ECHILD, PATHS_HELPER_HANGS = ETIME };

/* Describes one of those, or a positive errno of that function. ETIMEDOUT stands for storage that hangs. */
struct paths_folder_fault paths_folder_fault(int error);

#endif
