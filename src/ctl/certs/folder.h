/* The folder that a certificate is exported to (doc/internals/certificates.md#exported-certificates). The
 * functions print their errors. */
#ifndef CTL_CERTS_FOLDER_H
#define CTL_CERTS_FOLDER_H

#include "ctl/certs/pair.h"

struct certs_folder {
	const char *path;
	int _dir, _own, _lock;
};

/* Creates the folder if it is missing, and locks it. Call certs_folder_close() in either case. */
bool certs_folder_open(struct arena *a, const char *path, struct certs_folder *ret);
void certs_folder_close(struct certs_folder *f);

/* Tests whether the folder has exactly this pair. */
bool certs_folder_has(const struct certs_folder *f, const struct certs_pair *pair);

/* Replaces both files in one step, and renames those of another origin. The change is then pending. */
bool certs_folder_write(const struct certs_folder *f, const struct certs_pair *pair);

/* A change is pending until the command of --then has succeeded. */
bool certs_folder_is_pending(const struct certs_folder *f);
void certs_folder_end_pending(const struct certs_folder *f);

#endif
