/* Docker service discovery. Lists the containers after each burst of Docker events, turns their labels into
 * configuration text (config/discovered/discovery.h) and requests a reload if that text changed. The text is saved in state_dir.
 * A hot upgrade serves it as it is. A restart keeps its routes and access rules, but waits for Docker to name the addresses.
 *
 * table.h explains the life of a container. This module talks to the engine, and decides when to list and to reload. */
#ifndef CONTROL_ROUTING_DISCOVERY_DISCOVERY_H
#define CONTROL_ROUTING_DISCOVERY_DISCOVERY_H

#include "config/config.h"
#include "control/core/problems/problems.h"
#include "runtime/failure.h"
#include "textbuf/textbuf.h"

#include <jansson.h>

struct backend;
struct discovery;
struct servers;

struct discovery_deps {
	struct event_base *base;
	struct store *store;
	/* Requests a reload with discovery_known(). The owner must respond with discovery_reload_done(). */
	void (*request_reload)(void *arg);
	void *arg;
};

/* Creates an idle instance; discovery_configure() starts it. `state` is that of discovery_save(), or NULL.
 * Returns NULL if out of memory. */
struct discovery *discovery_new(
	const struct discovery_deps *deps, const struct config *config, const json_t *state);
/* Cancels pending requests. Accepts NULL. */
void discovery_free(struct discovery *d);

/* Applies `config` and borrows it until the next call. Call at the start, and after each reload. */
void discovery_configure(struct discovery *d, const struct config *config);
/* Reports the result of the requested reload. A rejected change is retried later. */
void discovery_reload_done(struct discovery *d, bool ok);
/* Stops querying Docker, because the process is shutting down. */
void discovery_stop(struct discovery *d);

/* Adds to the state for a hot upgrade. */
void discovery_save(const struct discovery *d, json_t *state);
/* Tests whether the previous process served the addresses in the saved text. `state` is NULL without one. */
bool discovery_inherits_addresses(const json_t *state);

/* Returns the discovered services as text for config_load_next(), or NULL before Docker's first response. */
const char *discovery_known(const struct discovery *d);

/* Returns false while the running configuration still has the routes that were made for other settings or
 * containers, and the engine is about to correct that. Accepts NULL. */
bool discovery_is_settled(const struct discovery *d);

/* Tests whether the container with this name is known to be stopped, unhealthy, removed or no longer enabled.
 * Accepts NULL for `d`. */
bool discovery_is_down(const struct discovery *d, const char *container);

/* Returns the likely mistake if a discovered server refuses connections. Accepts NULL for `d`. */
struct failure_clue discovery_port_clue(
	const struct discovery *d, const char *backend, const char *server);

/* Calls `visit` for each skipped label or item. `affects` has its container's hosts and backends, as in a problem.
 * Accepts NULL for `d`. */
void discovery_each_note(const struct discovery *d,
	void (*visit)(void *arg, const char *affects, const char *note), void *arg);

/* Writes `show discovery`: the connection state, the routes served, and the labels skipped with the reason. */
void discovery_show(const struct discovery *d, struct textbuf *out);
/* Returns the same as JSON, or NULL if out of memory. */
json_t *discovery_json(const struct discovery *d);

/* Tests whether the backend has no servers because the engine has not listed its containers yet. */
bool discovery_is_awaited_by(const struct discovery *d, const struct backend *b);

/* Reports an unreachable engine, containers that are down, and closed routes. Accepts NULL. */
void discovery_report_problems(
	const struct discovery *d, const struct servers *servers, struct problems *list);

#endif
