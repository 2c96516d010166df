/* Finds, reads and watches the certificate files of one listener. Internal to src/tls.
 *
 * In a directory, NAME.pem files come first. NAME.crt files and per-site subdirectories follow.
 * If the directory has a NAME.pem certificate, those others may be leftovers: they only serve
 * additional names, and their errors are not fatal. */
#ifndef TLS_PEM_FILES_H
#define TLS_PEM_FILES_H

#include "tls/cert.h"
#include "tls/settings.h"

enum pem_file_source {
	PEM_FILE_NAMED,	 /* named in the settings */
	PEM_FILE_LISTED, /* DIRECTORY/NAME.pem */
	PEM_FILE_CRT,	 /* DIRECTORY/NAME.crt */
	PEM_FILE_SITE,	 /* DIRECTORY/SITE/fullchain.pem */
	PEM_FILE_KEPT,	 /* found earlier, in a directory that cannot be listed now */
};

/* `stamp` hashes the metadata of the file, its key and its OCSP response. It is taken before
 * they are read, so the next check notices a change during the read. */
struct pem_file {
	char *path;
	size_t entry; /* index in the settings' list of certificates */
	enum pem_file_source source;
	uint64_t stamp;
	struct cert *cert; /* NULL if the file has never loaded */
	bool is_broken;	   /* `cert` is from an earlier version of the file */
};

struct pem_files {
	struct pem_file *all;
	size_t n;
};

/* Receives each file or directory that cannot be used. On a reload, `kept` means that its
 * previous version stays in use. On a first load, it means that the problem is only a warning. */
typedef void pem_files_report_cb(void *arg, const char *path, const char *why, bool kept);

/* Reads the files that `conf` names into the zeroed `files`. Unchanged, broken and unlistable
 * files are taken from `previous`, but from `known` only unchanged, readable ones and broken
 * leftovers. At most one of the two is set. Returns false if memory or file descriptors ran out.
 * Release `files` in either case. */
bool pem_files_read(struct pem_files *files, const struct config_tls *conf,
	const struct pem_files *previous, const struct pem_files *known,
	pem_files_report_cb *report, void *arg);
void pem_files_release(struct pem_files *files);

/* Returns whether a file was added, removed or changed. It reads metadata only. */
bool pem_files_are_stale(const struct pem_files *files, const struct config_tls *conf);

/* Mixes a file's metadata into `hash`. A NULL path counts as a missing file. */
uint64_t pem_files_stamp(uint64_t hash, const char *path);

#endif
