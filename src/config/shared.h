/* The `shared` key: loads a revision of a shared configuration together with the local file. */
#ifndef CONFIG_SHARED_H
#define CONFIG_SHARED_H

#include "config/config.h"
#include "config/reader/errors.h"
#include "revision/revision.h"

/* The file in state_dir from which a start loads the revision. It holds config_shared.saved. */
#define CONFIG_SHARED_FILE "shared.revision"

struct loss;

struct config_shared {
	const char *name;
	struct span saved;	       /* the loaded revision, from revision_save(); empty: none */
	struct span bytes;	       /* the part of `saved` that nodes exchange */
	struct revision_header header; /* zero without a revision, like the id */
	struct revision_id id;
	bool is_encrypted;
	const char *problem;   /* why the start left out the stored revision, or NULL */
	const char *unapplied; /* a file that was edited after the apply, or NULL */
	const struct loss
		*losses; /* of a new revision, compared with the running one: protection/losses.h */
	bool is_waiting; /* the local file needs a revision, so only the node's own settings apply */
};

/* Loads the local file for a reload like config_load_next(), but with `revision` in place of the
 * running one. That is a revision's bytes or saved form, or empty for none. Checks the signer and the
 * name, but not the revision's age. With `same_file`, uses the running text of the local file. */
struct config *config_load_revision(const struct config *running, struct span revision,
	bool same_file, struct certs *const *served, const char *discovered,
	struct config_report *report);

/* Does the same with `same_file`, for a revision that has passed an apply's check, perhaps without this node.
 * As at a start, an alert target whose files do not load is only a warning. */
struct config *config_load_accepted_revision(const struct config *running, struct span revision,
	struct certs *const *served, const char *discovered, struct config_report *report);

/* Loads `file` for a start like config_load(). If the errors come from the stored revision, they
 * become warnings and the node starts without it, so that it can receive another one. */
struct config *config_load_for_start(const char *file, struct config_report *report);

/* Loads `file` for a start without the stored revision, which loads but cannot run because of `problem`. Returns
 * NULL if that fails too. Otherwise it replaces the report. */
struct config *config_load_without_revision(
	const char *file, const char *problem, struct config_report *report);

/* Sets next->shared->losses if its revision is newer than the running one. Call this once the search for
 * unprotected routes has decided which routes apply. Returns false if out of memory. */
bool config_shared_find_losses(struct config *next, const struct config *running);

#endif
