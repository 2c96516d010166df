/* Recognizes PHP source, which often has a database's password. It reads from storage, and may block. */
#ifndef FILES_PHP_H
#define FILES_PHP_H

#include <stdbool.h>

/* Tests the open file at `path`, which starts with a slash. Only a file with a name like a script's is read, and it
 * counts as source if that fails. */
bool files_is_php_source(const char *path, int fd);

#endif
