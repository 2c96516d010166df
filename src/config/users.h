/* The users of HTTP basic authentication, from a file of USER:HASH lines as htpasswd writes
 * them. Supported hashes are bcrypt, yescrypt, scrypt, SHA-512 crypt, SHA-256 crypt and, with a
 * warning, Apache's MD5 ($apr1$).
 *
 * A loaded file is immutable and reference-counted, and any thread may use it. Never log a hash. */
#ifndef CONFIG_USERS_H
#define CONFIG_USERS_H

#include "base/span.h"

enum {
	USERS_WHY_MAX = 256,
	USERS_HASH_MAX = 384, /* with its NUL */
};

struct users;

/* Loads the file and returns one reference, or NULL with the problem and its line in `why`. */
struct users *users_load(const char *path, char why[USERS_WHY_MAX]);
/* The same for the lines in `text`. The result has no path. */
struct users *users_parse(const char *text, char why[USERS_WHY_MAX]);
/* The same for the contents of a file, which may have no users. */
struct users *users_parse_file(struct span contents, char why[USERS_WHY_MAX]);
/* Loads a file that changed while in use, so that no mistake in it keeps a removed user valid.
 * Invalid lines are skipped, and a missing file has no users; users_problem() reports both. Returns
 * NULL if the file cannot be read. */
struct users *users_reload(const char *path, char why[USERS_WHY_MAX]);
const char *users_problem(const struct users *u); /* NULL: none */

struct users *users_use(struct users *u); /* NULL is allowed, here and below */
void users_drop(struct users *u);

const char *users_path(const struct users *u);
size_t users_count(const struct users *u);
bool users_file_is_empty(const struct users *u);   /* it has not even a comment */
uint64_t users_modified_ns(const struct users *u); /* the file's time when it was read */

/* Returns a digest of the names and hashes. It does not help to guess a password, because it hides
 * the salts. */
uint64_t users_digest(const struct users *u);

/* Returns a warning about weak hashes or a file without users, or NULL. */
const char *users_warning(const struct users *u);

/* Returns whether the file has changed since it was loaded. */
bool users_are_stale(const struct users *u);

/* Returns whether `u` is a later version of the file than `other`. */
bool users_supersede(const struct users *u, const struct users *other);

/* Returns the user's hash, or NULL for an unknown user. */
const char *users_hash(const struct users *u, struct span name);

/* Returns a hash to verify for unknown users, so that timing does not reveal which users exist. */
const char *users_any_hash(const struct users *u);

#endif
