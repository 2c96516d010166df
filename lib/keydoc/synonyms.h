/* Our keys for the names that users of other proxies try first. */
#ifndef KEYDOC_SYNONYMS_H
#define KEYDOC_SYNONYMS_H

#include "keydoc/keydoc.h"

struct keydoc_synonym {
	/* Where the row applies: the name or the path of a group, "" for the top level, or NULL for
	 * everywhere. "routes" includes sites and their paths. */
	const char *scope;
	const char *names; /* in lower case, without '-' and '_', each between spaces */
	const char *path;  /* of the key to use instead; NULL if there is none */
	const char *note;  /* a clause for the message; may be NULL if there is a key */
};

/* The last row has no names. */
extern const struct keydoc_synonym keydoc_synonyms[];

/* Returns the next row for a name that is unknown in a group, or NULL. `after` is NULL at first. */
const struct keydoc_synonym *keydoc_next_synonym(
	const struct keydoc_synonym *after, const struct keydoc *group, const char *name);

#endif
