/* The files of a revision that is being prepared. The functions print their errors. */
#ifndef CTL_SHARED_DRAFT_H
#define CTL_SHARED_DRAFT_H

#include "base/arena.h"
#include "ctl/conf_tokens.h"
#include "revision/revision.h"

/* Where the included files, users files and error pages come from. */
struct draft_sources {
	const char *dir; /* for relative paths; "" or with a final slash */
	const struct revision_content
		*base; /* supplies the files that are missing here; may be NULL */
	/* If not 0, `base` wins over a relative path and over a file that is older than this time. */
	uint64_t base_time_ms;
	/* If not 0, only the files that were changed after this time replace those of `base`, or join them. */
	uint64_t since_ms;
	bool is_main_unsaved; /* the main file is not in `dir`, even if a file there has its name */
	struct revision_file edited; /* replaces the file with this path, unless that is NULL */
	/* If set, returns the text to use for a file that is included at the top level. */
	struct span (*filter)(void *arg, struct span text);
	void *arg;
};

/* Reads a file of a draft into the arena. `path` may be "-" or a pipe. */
bool draft_read(struct arena *a, const char *path, struct span *ret);

/* Tests whether a regular file was changed after a time, in milliseconds since 1970. */
bool draft_is_newer(const char *path, uint64_t time_ms);

/* Collects a configuration and the files that it includes or names, in the arena. files[0] of the result
 * has the included text too; see written.h. Do not release the result. */
bool draft_collect(struct arena *a, struct revision_file configuration,
	const struct draft_sources *sources, struct revision_content *ret);

/* Refuses a file that has a private key. */
bool draft_check_file(const struct revision_file *file);

/* Tests whether a token is the path of a users file. */
bool draft_names_users(const struct conf_token *t);

/* Returns whether the configuration names this path as a users file. */
bool draft_is_users_file(struct span configuration, const char *path);

/* Returns whether the configuration has `shared`, and no site, listener or discovery. */
bool draft_is_own_file(struct span configuration);

/* Sets the time to now, and the author to the calling user and this machine. */
void draft_stamp(struct revision_header *header);

enum draft_audience {
	DRAFT_FOR_ANY_NODE,
	DRAFT_FOR_BALANCERS, /* it passes connections through, and has no passwords of users */
	DRAFT_FOR_TERMINATING_NODES, /* it terminates TLS or has such passwords */
};

enum draft_audience draft_audience(struct span configuration);

#endif
