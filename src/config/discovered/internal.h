/* The discovered text has two formats:
 *
 * 1: `entrypoint`, `backends`, and `routes` with host, path, exact and a backend or status.
 * 2: `format = 2`, `backends`, `middleware` and `routers`, by falling priority. A router has a
 *    `listener` and its `mode`, a route `when` that selects and refuses requests, and either a route `then` that
 *    serves them or the reason why it is `closed`. If `then` is invalid, the router stays closed.
 *    Its optional `container` tells which routers have the same author.
 *    If its containers are away, it is closed, and may have a route `away` with its middleware.
 *    Once a list has confirmed that, its `mode` is CONFIG_MODE_AWAY.
 *    The optional `empty_backends` names the backends of services whose containers are down.
 *    The optional `restart_waits` gives each `backend` its restart_wait in `ms`, and creates it if necessary.
 *    A router that is away names one of them in `awaits`, and then keeps its `nodes`.
 *    The optional `protects` marks a router whose middleware has an access rule, or may have one.
 *    The optional `keeps` lists the hosts on which a router keeps the access rules of its service's other routers. */
#ifndef CONFIG_DISCOVERED_INTERNAL_H
#define CONFIG_DISCOVERED_INTERNAL_H

#include "config/discovered/discovery.h"

/* The state of merging the discovered text, which `own` reads, into a configuration. */
struct adding {
	struct config_reader own;
	const config_setting_t *root, *known; /* of the file, and of the discovered text */
	bool is_format_1;
	struct config_backend *backends;
	struct config_errors trial;		/* errors of the entry that is being read */
	const config_setting_t *first_error_at; /* in the entry that was read last; may be NULL */
	struct config_errors *errors;
	bool is_quiet; /* the entry's messages are dropped */
	/* Why a backend or middleware was rejected, by its name. */
	struct config_index rejected;
	const char **reasons;
	size_t n_reasons;

	struct config_listener *listener;
	struct config_route *routes;
	struct config_index routed; /* "HOST PATH" of each route; the scope is its reach */
};

/* Starts to read an entry. Returns false, with an error, if it is not a group. */
bool discovered_begin(struct adding *a, const config_setting_t *s);
/* Returns the entry's first error, or NULL. Its messages become warnings of the load. */
const char *discovered_end(struct adding *a, const config_setting_t *s);

/* Removes the servers of the placeholders that config_declare_discovered() added. */
void discovered_clear_placeholders(struct config *c);
void discovered_add_backends(struct adding *a);
/* Tests whether a backend may be added to n_backends others. If not, sets config_discovery.limit. */
bool discovered_has_room(struct adding *a, size_t n_backends);
/* Returns the index of a backend without servers. */
int discovered_empty_backend(struct adding *a);
/* Adds the routes of a->listener. */
void discovered_add_routes(struct adding *a);

static inline const char *string_of(const config_setting_t *s)
{
	return s && config_setting_get_string(s) ? config_setting_get_string(s) : "";
}

static inline unsigned length_of(const config_setting_t *list)
{
	return list ? (unsigned)config_setting_length(list) : 0;
}

#endif
