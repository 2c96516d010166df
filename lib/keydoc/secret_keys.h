/* The configuration keys that can hold a secret. A key is marked in its row of struct config_key, and the
 * build collects the marks with secret_keys.awk. They are found by name, because text is also masked where
 * no table is at hand: before a file is read, and in aegisctl. */
#ifndef KEYDOC_SECRET_KEYS_H
#define KEYDOC_SECRET_KEYS_H

#include "base/span.h"

enum {
	SECRET_ALWAYS = 1 << 0,
	/* If the `name` in the same group is that of a credential, such as "Authorization". */
	SECRET_BY_NAME = 1 << 1,
	/* The same, and aegisctl also masks it if it has not seen the name. */
	SECRET_NAMED_VALUE = 1 << 2,
	/* Makes an exception from those two for --print-config: `name` does not describe this key. */
	SECRET_NOT_BY_NAME = 1 << 3,
	SECRET_BY_CONTENT = 1 << 4, /* if it contains a word such as "auth" */
	SECRET_ARGUMENTS = 1 << 5,  /* of a command */
	SECRET_HASH = 1 << 6,	    /* in USER:HASH */
	SECRET_URL_TOKENS = 1 << 7, /* the long words of a URL's path */
	SECRET_URL_PATH = 1 << 8,   /* all of the path */

	/* These give the syntax, in which a mask must be valid too. */
	SECRET_IS_REGEX = 1 << 9, /* so "?" starts no query */
	SECRET_IS_HEX = 1 << 10,

	SECRET_NAMED = SECRET_BY_NAME | SECRET_NAMED_VALUE,
};

struct secret_key {
	const char *name;
	const char *group; /* NULL: any */
	unsigned flags;
};

/* The last row has no name. */
extern const struct secret_key secret_keys[];

/* Returns the flags of a key in the group that has the key `group`, which is empty at the top level. */
unsigned secret_key_flags(struct span key, struct span group);

/* Returns the flags that the key has only in certain groups. */
unsigned secret_key_group_flags(struct span key);

#endif
