/* admin.key, and the list cluster.admin_keys in cluster.conf. The functions print their errors. */
#ifndef CTL_CLUSTER_ADMIN_KEYS_H
#define CTL_CLUSTER_ADMIN_KEYS_H

#include "revision/admin_key.h"
#include "seal/ring.h"

#define ADMIN_KEY_FILE "admin.key"

/* Runs `aegisctl cluster admin-key VERB [KEY]`. `file` is the node's own file, and `key` may be NULL.
 * Returns the exit status. */
int admin_keys_command(const char *dir, const char *file, const char *verb, const char *key);

/* Generates a key that can encrypt for the active key of `tls_keys`, which may be NULL. */
void admin_key_generate_for(const struct seal_ring *tls_keys, struct admin_key *ret);

/* Loads a file that only its owner can access. The caller wipes the result. */
bool admin_key_load(const char *path, struct admin_key *ret);

/* Derives the revision keys of a tls.key, the active one first. Returns their number, or silently 0. */
size_t admin_load_revision_keys(const char *path, struct revision_key ret[SEAL_KEYS_MAX]);

/* Returns whether DIR/cluster.conf lists admin keys, but not this one. */
bool admin_keys_exclude(const char *dir, const struct admin_public *key);

#endif
