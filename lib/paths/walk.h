/* Resolves a path one name at a time, to find out which users can change where it leads. Any thread. */
#ifndef PATHS_WALK_H
#define PATHS_WALK_H

#include <linux/limits.h>
#include <stdbool.h>
#include <sys/stat.h>

/* Sees each name's file, or link, and the directory that has it. `entry` is NULL if the name cannot be
 * opened. Returns false to end the walk with EACCES. */
typedef bool paths_visit_fn(void *arg, const struct stat *dir, const struct stat *entry);

/* Follows the links that `visit` accepts. Returns an O_PATH descriptor of the directory that has the last
 * name, which need not exist, or -1 with errno. Links in /proc count as their targets. The owner of "/" is
 * reported as root, which it is outside a user namespace. */
int paths_walk(const char *path, paths_visit_fn *visit, void *arg, char ret_name[NAME_MAX + 1]);

#endif
