/* Decides what the serving process may do with a path. The rules compare strings, so a path must be
 * spelled as the configuration's loader spelled it. */
#ifndef KEEPER_FILE_ACCESS_H
#define KEEPER_FILE_ACCESS_H

#include "keeper/requests.h"

enum file_class {
	FILE_DENIED,
	FILE_SYSTEM, /* read: what the C library, DNS, TLS and the statistics use */
	FILE_FOLDER, /* list */
	FILE_INPUT,  /* read, unless it is another name of a secret */
	FILE_LOG,    /* read, create and write */
	FILE_STATE,  /* read, write, rename, link and remove */
};

/* Returns the class that allows an open() with these flags. It does not touch the file. */
enum file_class file_access_open(struct keeper *k, const char *path, int flags);

bool file_access_is_state(const struct keeper *k, const char *path);

#endif
