/* `aegisctl apply`, `edit` and `rollback`: change a shared configuration. */
#ifndef CTL_SHARED_COMMAND_H
#define CTL_SHARED_COMMAND_H

#include "base/span.h"

/* Returns whether `word` names one of these commands. */
bool shared_is_command(const char *word);

/* Runs such a command, or with --help explains it. Returns the exit status. */
int shared_command(const char *socket, char *const *words, int n);

struct shared_change {
	const char *socket, *name, *key_file; /* as for session_open() */
	const char *path;		      /* of a users file in the revision */
	bool (*edit)(void *arg, struct span old, struct span *ret); /* prints its errors */
	void *arg;
};

/* Applies the active revision with that one file changed, and starts again if another apply comes first.
 * Prints the progress and the errors. */
bool shared_change_users(const struct shared_change *c);

#endif
