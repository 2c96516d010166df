/* The storage of the server table, and the steps that complete each change. */
#ifndef CONTROL_BACKENDS_SERVERS_TABLE_INTERNAL_H
#define CONTROL_BACKENDS_SERVERS_TABLE_INTERNAL_H

#include "control/backends/servers/servers.h"
#include "runtime/maintenance.h"

/* The id of a deleted server. */
struct retired_id {
	uint32_t id;
	uint64_t name; /* hash of the backend and server names */
	bool passed;   /* no snapshot refers to it any more */
};

struct servers {
	struct generation *generation;
	struct qsbr *snapshots;
	struct load *load;
	struct event_log *events;
	struct servers_hooks hooks;
	struct backend **backends; /* in configuration order */
	size_t n_backends;
	struct backend **by_slot;
	struct backend_route *http_routes; /* holds the lists of all backends */

	/* Arrays of load->max_servers entries. A returning name gets its old id. Other servers
	 * get an unused id, or else the one retired longest. */
	struct server **by_id;
	char **names; /* of each id's latest server */
	uint32_t ids_begun;
	struct retired_id *resting;
	size_t n_resting;
	uint8_t *closes; /* enum servers_close by id, due after the next snapshot */

	/* Parts of future snapshots. Each may be NULL. */
	struct snapshot_bans *bans;
	struct maintenance_set *maintenance;
	struct snapshot_tls *tls;
	struct sticky *sticky;
	struct snapshot_auth *auth;
	struct snapshot_directory *directory;
	struct snapshot_redis redis;
	struct proxy_trust *proxy_trust;
	uint64_t snapshot_number;
	struct event *publish_timer; /* NULL: changes are published at once */
	struct mono publish_not_before;
	bool is_pending;		/* a change waits for that timer */
	bool held;			/* a batch is open */
	bool publish_again;		/* a snapshot ran out of memory */
	bool is_stopping, was_replaced; /* see servers_stop_waiting() */
};

/* Hashes both names with FNV-1a. The result must not change between releases: it keeps a server in
 * its place in a `source` balance. */
uint64_t server_name_hash(const char *backend, const char *name);

/* Creates a table without backends. Returns NULL if out of memory. */
struct servers *server_table_new(struct generation *generation, struct qsbr *snapshots,
	struct load *load, struct event_log *events);

/* Give a server every setting of its definition, and the initial state of its backend's checks. */
void server_configure(struct server *srv, const struct config_server *conf);
void server_configure_health(struct server *srv, const struct config_health *h);

/* Restarts the checks and forgets the peers' results, which belong to one name and address. */
void servers_restart_checks(struct servers *s, struct server *srv);

/* Appends a ready server to its backend and assigns an id. */
enum servers_error server_table_add(struct servers *s, struct backend *b,
	const struct config_server *conf, struct server **ret);

/* Frees the server and retires its id. */
void server_table_remove(struct servers *s, struct server *srv);

/* Add a server in steps. Making and reserving can fail; then either attach or discard it. */
enum servers_error server_table_make(struct servers *s, struct backend *b,
	const struct config_server *conf, struct server **ret);
bool server_table_reserve(struct backend *b, size_t more);
void server_table_attach(struct servers *s, struct server *srv);
void server_table_discard(struct servers *s, struct server *srv);

/* Creates an empty backend for this index of the configuration. */
struct backend *server_table_backend(const struct generation *g, unsigned index);

/* Frees the backend and its servers. Accepts NULL. */
void server_table_backend_free(struct backend *b);

/* Allocates room for the backends' lists of HTTP routes. Returns NULL if out of memory. */
struct backend_route *server_table_reserve_routes(const struct config *c);

/* Rebuilds these lists for s->generation. Takes ownership of `room`. */
void server_table_link_routes(struct servers *s, struct backend_route *room);

/* Reclaims the ids that no snapshot or connection uses. */
void server_table_tick(struct servers *s);

/* Attach or remove a server, with the log line and the hooks. */
void servers_attach(struct servers *s, struct server *srv, const char *why);

/* Calls the all_added hook. Call it after attaching one or more servers. */
void servers_finish_adding(struct servers *s);
void servers_remove(
	struct servers *s, struct server *srv, enum config_on_gone on_removed, const char *why);

/* Sets srv->initial. A server that uses DNS borrows the strings of `conf` until the next reload. */
void server_set_initial(struct server *srv, const struct config_server *conf);

/* Gives a server that used DNS the name and fixed address of `conf`. */
void servers_stop_using_dns(
	struct servers *s, struct server *srv, const struct config_server *conf, const char *why);

/* Marks an unresolved server as down, and one with a new address as down until its first check. An
 * address that is known at the start, or is never checked, counts as up. */
void servers_reset_health(struct servers *s, struct server *srv);

/* Marks the backend as stale, updates its state and schedules a snapshot. */
void servers_update_and_publish(struct servers *s, struct backend *b, struct mono now);

/* Recomputes the backend's state and logs a change. */
void servers_update_backend(struct servers *s, struct backend *b, struct mono now);

/* Begin and end the wait for a server. The caller then updates the backend. */
void server_await(const struct servers *s, struct server *srv);
void server_end_wait(struct server *srv);

/* Begins that wait if the result shows that the server has gone away. Returns whether it did. */
bool server_await_after(const struct servers *s, struct server *srv, const struct check_result *r);

/* Recomputes b->restart. A change becomes an event. */
void servers_update_restart(struct servers *s, struct backend *b, struct mono now);

/* Publishes a snapshot now. Returns false if out of memory; servers_tick() then retries. */
bool servers_publish(struct servers *s, struct mono now);

/* Writes one line to the log and to the event log. */
void servers_announce(struct servers *s, enum config_log_level level, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

#endif
