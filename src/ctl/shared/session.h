/* Reads and applies revisions through the daemon's `shared` commands. The functions print their errors. */
#ifndef CTL_SHARED_SESSION_H
#define CTL_SHARED_SESSION_H

#include "ctl/shared/trust.h"
#include "revision/revision.h"
#include "seal/ring.h"

struct session {
	const char *socket;
	struct revision_header next; /* the name, number and history of a new revision */
	struct trust trust;
	struct admin_key admin;
	struct revision_key keys[SEAL_KEYS_MAX + 1]; /* the first one encrypts */
	size_t n_keys;
	bool is_quiet; /* the daemon's refusals are not printed */
};

/* Asks the daemon about a shared configuration, and loads the keys. `name` and `key_file` may be NULL
 * for the defaults. The caller wipes the result. */
bool session_open(const char *socket, const char *name, const char *key_file, struct session *ret);

/* Works like session_open(), but needs no admin key. The session cannot apply. */
bool session_open_to_read(
	const char *socket, const char *name, const char *key_file, struct session *ret);

/* Likewise, for a quiet session. */
bool session_open_quietly(const char *socket, const char *name, struct session *ret);

/* Returns whether the cluster has a shared configuration of this name. */
bool session_name_exists(const char *socket, const char *name);

/* Returns whether the session's own key or one of this node's admin keys has signed the revision. */
bool session_trusts(const struct session *s, const struct revision *r);

/* Returns whether the session's own key has signed this revision, or an ancestor that the nodes still keep. */
bool session_key_has_signed(const struct session *s, const struct revision *newest);

/* Returns whether the shared configuration has a revision. */
bool session_has_parent(const struct session *s);

/* Fetches a revision by its number, the start of its id, or "previous". NULL means the active one.
 * The caller frees the result. */
struct revision *session_fetch(const struct session *s, const char *which);

/* Returns whether every live node runs the active revision, and no edit is reported as lost. */
bool session_is_settled(const struct session *s);

/* A loss is a host that goes or loses a guard. */
enum session_mode {
	SESSION_APPLY,
	SESSION_DRY_RUN,
	SESSION_PREVIEW,   /* a dry run that prints only errors and losses */
	SESSION_CONFIRMED, /* an apply that does not repeat the losses of its preview */
};

/* Only a valid preview ends with one of the last two. A lost guard takes precedence. */
enum session_result {
	SESSION_DONE,
	SESSION_REFUSED,
	SESSION_FAILED,
	SESSION_CONFLICT, /* another apply came first */
	SESSION_LOSES_HOST,
	SESSION_LOSES_GUARD
};

/* Runs the transaction to its end, signs the permits that it needs, and prints its progress. */
enum session_result session_apply(
	const struct session *s, const struct revision *r, enum session_mode mode);

/* Prints text from other machines with its control characters escaped. */
void session_print(struct span text, bool is_error);

#endif
