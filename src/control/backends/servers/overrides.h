/* Runtime overrides of servers: admin state, weight, connection limit, address, additions and
 * deletions. An override made on any node is replicated to all, and the last one wins. A `local`
 * override applies to this node until the attribute is set again anywhere.
 *
 * When the configured value changes, the file wins and the override is discarded. See
 * override_item.h for the rules. */
#ifndef CONTROL_BACKENDS_SERVERS_OVERRIDES_H
#define CONTROL_BACKENDS_SERVERS_OVERRIDES_H

#include "control/backends/servers/override_item.h"
#include "control/backends/servers/servers.h"
#include "control/core/process.h"

#include <stdbool.h>
#include <stddef.h>

struct overrides;

struct overrides_deps {
	const struct process *process;
	struct load *load;
	struct servers *servers;
	struct cluster *cluster;
};

/* Subscribes to the cluster. Applies nothing yet. */
struct overrides *overrides_new(const struct overrides_deps *deps);

/* Accepts NULL. */
void overrides_free(struct overrides *t);

/* Returns the text that gets a line for each override that the file discards. */
struct textbuf *overrides_discarded(struct overrides *t);

/* Applies all overrides. Call after loading the saved state and after each reload. */
void overrides_apply_all(struct overrides *t);

/* Marks the configuration as one that may be rolled back. Meanwhile, a change to a server suspends its
 * overrides without discarding them. */
void overrides_set_provisional(struct overrides *t, bool on);

/* Retries deletions that wait for connections, and drops superseded overrides. Call once a
 * second. */
void overrides_tick(struct overrides *t);

struct override_author {
	const char *who; /* for the log: "by uid 0 pid 77" */
	bool local;	 /* do not replicate */
};

/* Set an attribute, add a server, delete a server. Each returns NULL, or an error message if
 * nothing changed. Call state_save() afterwards. */
const char *overrides_set(struct overrides *t, struct server *s, enum server_attr attr,
	const char *value, const struct override_author *by);
const char *overrides_add_server(struct overrides *t, struct backend *b,
	const struct config_server *conf, const struct override_author *by);
const char *overrides_delete_server(
	struct overrides *t, struct server *s, const struct override_author *by);

/* Like overrides_set(), for a server that uses DNS. If `name` is its address name, this sets that
 * address alone. If it is the configured name, this sets all present and future addresses, and
 * clears their own overrides. */
const char *overrides_set_resolved(struct overrides *t, struct server *s, const char *name,
	enum server_attr attr, const char *value, const struct override_author *by);

/* Applies the overrides to the servers of this configured name, after its addresses changed. */
void overrides_apply_resolved(struct overrides *t, struct backend *b, const char *name);

/* This node's record for one key, which the state file persists. */
struct override_record {
	const char *key;
	struct override_applied here;
};

/* Iterates over the records in key order. Start with *cursor = 0. */
bool overrides_next_record(const struct overrides *t, size_t *cursor, struct override_record *ret);

/* Restores a copy of a record. Returns false if out of memory. */
bool overrides_load_record(struct overrides *t, const struct override_record *here);
void overrides_remove_record(struct overrides *t, const char *key);

struct overrides_observer {
	void (*changed)(void *arg, const struct override_record *here);
	void (*gone)(void *arg, const char *key);
	void *arg;
};

/* Reports each changed or removed record. A zeroed observer turns that off. */
void overrides_set_observer(struct overrides *t, struct overrides_observer observer);

#endif
