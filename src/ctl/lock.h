/* Makes two commands that change the same files take turns. */
#ifndef CTL_LOCK_H
#define CTL_LOCK_H

#include <stdbool.h>

/* Locks an open file until it is closed. After 30 s, it prints an error about `path` and returns false. */
bool lock_file(int fd, const char *path);

#endif
