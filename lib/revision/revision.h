/* A revision of a shared configuration: a header, the compressed and possibly encrypted files, and an
 * admin key's signature over both (doc/internals/protocol.md#revision-format). Any node can verify
 * and relay a revision without being able to read it.
 *
 * No I/O. A revision is immutable, and any thread may read it. Errors are static strings that
 * continue "the revision ...". Call sodium_init() first. */
#ifndef REVISION_REVISION_H
#define REVISION_REVISION_H

#include "revision/admin_key.h"

enum {
	REVISION_FORMAT = 1,
	REVISION_BYTES_MAX = 1 << 20,	/* as it is sent */
	REVISION_CONTENT_MAX = 4 << 20, /* all files together, uncompressed */
	REVISION_SAVED_MAX = REVISION_BYTES_MAX + 4 + REVISION_KEY_BYTES,
	REVISION_FILES_MAX = 2048,
	REVISION_PATH_MAX = 1024,
	REVISION_NAME_SIZE = 33,
	REVISION_AUTHOR_SIZE = 65,
	REVISION_KNOWN_MAX = 64,
	REVISION_ID_BYTES = 16,
};

/* The hash of a revision's bytes. All zero means none. */
struct revision_id {
	uint8_t bytes[REVISION_ID_BYTES];
};

struct revision_header {
	char name[REVISION_NAME_SIZE];	   /* of the shared configuration */
	uint32_t number;		   /* from 1 */
	uint32_t restores;		   /* the number that a rollback copied, or 0 */
	uint64_t time_ms;		   /* since 1970, by the signer's clock */
	char author[REVISION_AUTHOR_SIZE]; /* "USER@HOST", in printable ASCII */
	bool is_forced;			   /* a host that stops working causes no rollback */
	struct revision_id parent;	   /* the revision that this one replaces */
	struct revision_id
		known[REVISION_KNOWN_MAX]; /* earlier revisions that the signer knew of */
	size_t n_known;
};

struct revision {
	struct revision_header header;
	struct revision_id id;
	struct admin_public signer;
	bool is_encrypted;
	struct span bytes; /* what nodes exchange */

	struct span _body; /* private from here on */
	const uint8_t *_salt;
	uint32_t _content_size;
	bool _has_content_key;
	uint8_t _content_key[REVISION_KEY_BYTES];
};

struct revision_file {
	const char *path; /* as the configuration writes it */
	struct span data; /* followed by a NUL */
};

/* Starts a line of files[0] that gives the origin of the next one: its number, a space, and the path of
 * an included file or nothing. */
#define REVISION_ORIGIN_MARK "#@origin-1 "

/* Precedes the path of an included file as it was written. By itself, it is the path of the main file. */
#define REVISION_WRITTEN_PREFIX "@written:"

/* files[0] is the configuration. The others are the users files and error pages that it names, and
 * files that are no part of the settings. */
struct revision_content {
	struct revision_file *files;
	size_t n_files;

	uint8_t *_bytes; /* private from here on */
	size_t _size;
	uint8_t _key[REVISION_KEY_BYTES];
};

/* Returns whether a shared configuration may have this name. */
bool revision_is_name(const char *name);

/* Returns whether the data has a PEM private key, an admin key or a line of a cluster key file. */
bool revision_has_private_key(struct span data);

/* Makes and signs a revision, which is encrypted unless `key` is NULL. Returns NULL or an error. */
const char *revision_make(const struct revision_header *header, const struct revision_file *files,
	size_t n_files, const struct admin_key *signer, const struct revision_key *key,
	struct revision **ret);

/* Copies and parses a revision, and checks that its `signer` signed it. Returns NULL or an error. The
 * caller must still check the signer with admin_public_is_in(), and the header. */
const char *revision_decode(struct span bytes, struct revision **ret);

/* Frees a revision. Accepts NULL. */
void revision_free(struct revision *r);

/* Unpacks the files with whichever of the keys fits. Returns NULL or an error, which is
 * revision_no_key if none fits. The caller releases the content after a success. */
extern const char revision_no_key[];
const char *revision_open(const struct revision *r, const struct revision_key *keys, size_t n_keys,
	struct revision_content *ret);
void revision_content_release(struct revision_content *c);

/* Returns the named file with this path, or NULL. */
const struct revision_file *revision_find_file(const struct revision_content *c, const char *path);

/* Writes the revision for this machine's disk into `ret`, which has room for revision_saved_size().
 * The saved form includes the key of this one revision from its opened `content`, so it stays readable
 * after cluster.tls_keys has changed. It is a secret, and must not leave the machine. */
size_t revision_saved_size(const struct revision *r);
struct span revision_save(
	const struct revision *r, const struct revision_content *content, void *ret);

/* Works like revision_decode(), but also accepts the saved form. */
const char *revision_decode_saved(struct span bytes, struct revision **ret);

#endif
