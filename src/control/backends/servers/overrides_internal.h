/* The table of override records. Changes to it are reported to the observer. */
#ifndef CONTROL_BACKENDS_SERVERS_OVERRIDES_INTERNAL_H
#define CONTROL_BACKENDS_SERVERS_OVERRIDES_INTERNAL_H

#include "control/backends/servers/overrides.h"
#include "control/cluster/cluster.h"
#include "textbuf/textbuf.h"

/* A struct override_applied that owns its strings. */
struct override_entry {
	char *key, *file, *local;
	uint64_t stamp, origin;
	bool overruled, kept;
};

struct overrides {
	struct overrides_deps deps;
	struct cluster_subscriber subscriber;
	struct overrides_observer observer;
	struct override_entry *entries; /* sorted by key */
	size_t n, room;
	struct textbuf discarded;
	bool is_provisional; /* see overrides_set_provisional() */
	bool unsettled;	     /* a deletion waits for connections to end */
	unsigned calm_s;     /* since a replaced override was last kept */
};

/* Returns the entry, valid until the table changes, or NULL. */
struct override_entry *override_entry_find(const struct overrides *t, const char *key);
void override_entry_release(struct override_entry *e);
void override_entry_remove(struct overrides *t, struct override_entry *e);
struct override_applied override_entry_applied(const struct override_entry *e);
void override_entry_changed(const struct overrides *t, const struct override_entry *e);

/* Inserts or replaces an entry. Returns false if out of memory. */
bool override_entry_put(struct overrides *t, const char *key, const struct override_applied *here);
void override_entry_overrule(struct overrides *t, struct override_entry *e);

#endif
