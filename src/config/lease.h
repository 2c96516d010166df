/* A lease is the keeper's permission to use what one configuration names. The keeper reads that
 * configuration itself. The permission ends shortly after the last reference is dropped. Any thread. */
#ifndef CONFIG_LEASE_H
#define CONFIG_LEASE_H

#include "base/textfile.h"

#include <stdatomic.h>

struct config_text;

struct config_lease {
	int id;
	const char *unapplied; /* as in struct config_shared, or "" */
	struct span variables; /* as in struct config_needs */

	/* The keeper's reply has NUL-terminated strings: the ID of its text, and the two members above. */
	struct textfile _reply;
	int _call;
	atomic_uint _references;
};

/* Requests a lease, and waits while the keeper reads files. `source` is the number of a KEEPER_LEASE,
 * and `revision` may be empty. Returns NULL and sets errno on failure. */
struct config_lease *config_lease_new(int source, struct span revision);

/* Tests whether the keeper has read this same text. NULL stands for a text that cannot be read. */
bool config_lease_is_for(const struct config_lease *lease, const struct config_text *text);

/* Add and drop a reference. Both accept NULL. */
struct config_lease *config_lease_use(struct config_lease *lease);
void config_lease_drop(struct config_lease *lease);

#endif
