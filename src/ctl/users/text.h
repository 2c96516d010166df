/* Reads and changes the text of a user file. It finds the same names as the daemon does, and leaves the
 * other lines as they are. */
#ifndef CTL_USERS_TEXT_H
#define CTL_USERS_TEXT_H

#include "base/arena.h"
#include "base/span.h"

enum { USERS_TEXT_MAX = 1 << 20 }; /* as in the daemon */

struct users_line {
	struct span text, ending;
	const char *name;   /* NULL: the line has no user */
	const char *fields; /* what follows the name and its colon, or else the whole line */
};

/* Takes the next line from `rest`. Returns false at its end. */
bool users_text_next(struct arena *a, struct span *rest, struct users_line *ret);

struct users_change {
	const char *name;
	const char *hash; /* NULL removes the user */
	bool was_listed;  /* this and the next are results */
	size_t n_users;
};

/* Makes the new text in the arena. Returns NULL, or an error that follows the file's name. */
const char *users_text_change(
	struct arena *a, struct span old, struct users_change *c, struct span *ret);

/* Returns why the daemon would not find a user of this name, or NULL. */
const char *users_text_check_name(const char *name);

#endif
