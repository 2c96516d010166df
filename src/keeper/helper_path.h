/* Finds the programs that are installed with the daemon. */
#ifndef KEEPER_HELPER_PATH_H
#define KEEPER_HELPER_PATH_H

#include <linux/limits.h>

/* Returns the path of `name` next to the daemon if it is there, as in a build directory, and
 * otherwise in the libexec directory. `daemon_path` may be NULL. */
const char *helper_path(const char *daemon_path, const char *name, char buf[PATH_MAX]);

#endif
