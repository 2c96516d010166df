/* Turns the engine's list into the rows of table.h, and their Traefik labels into backends and routes.
 *
 * Labels are untrusted, because an image can set them. Counts are bounded, and values are
 * escaped. An unsupported router is skipped with a note, and its hosts and paths
 * are "closed": they return 503, so that a wider route cannot serve /admin without its password.
 * If they are unknown, the routers of its service that lack the password are closed instead.
 * No I/O; any thread. */
#ifndef CONTROL_ROUTING_DISCOVERY_CONTAINERS_H
#define CONTROL_ROUTING_DISCOVERY_CONTAINERS_H

#include "base/arena.h"
#include "config/discovered/discovery.h"
#include "config/reader/index.h"
#include "control/routing/discovery/table.h"
#include "runtime/failure.h"

struct containers_backend {
	const char *name, *keys;
	struct traefik_retry retry; /* of all its routers */
	const char *retry_keys;	    /* NULL: the defaults */
	bool pass_host;
};

/* One host and path of a router, on one listener. */
struct containers_route {
	const struct config_entrypoint *entrypoint;
	const struct container *container;
	const char *router;			  /* its printable name */
	const char *when, *then;		  /* keys; see config/discovered/internal.h */
	const char *acme;			  /* a key for `when` that selects nothing */
	const struct containers_backend *backend; /* NULL unless it is a discovered one */
	const char *why; /* the quoted reason for closing the route; NULL if it is open */
	bool protects;	 /* its middleware has an access rule, or may have one */
	const char *
		keeps; /* the quoted hosts under which it keeps the rules of other routers, or NULL */
	int line;      /* in the text */
	const char *middleware; /* that part of `then` for an HTTP router, or NULL */
	const char *
		away; /* why it keeps only its middleware (config/discovered/discovery.h), or NULL */
	/* The backends whose restart would interrupt the route, and its middleware. */
	struct traefik_list needs, middleware_needs;
	const char *nodes; /* with either: the quoted list of aegislb.nodes, or NULL */
};

struct containers_server {
	const struct containers_backend *backend;
	/* The container that the server is named after, and the one whose address it has. They differ if a
	 * label has a URL. Either may be a container that is not enabled, and so not a row. */
	const struct container *container, *target;
	const char *address;
	const char *host; /* the Host header with passHostHeader=false */
	int64_t weight;
	struct failure_clue clue; /* in case it refuses connections; not part of `text` */
	const char *bypass; /* advice if its port is published to everyone, or NULL; see bypass.h */
	bool can_wait;	    /* an HTTP server of a container with restart_wait */
	bool disabled;
};

/* A backend with restart_wait; see table.h and waits.h. */
struct containers_wait {
	const char *backend;
	uint64_t ms;
	bool is_active;	 /* one of its containers is ready or starting */
	struct mono end; /* otherwise it is dropped at this time */
	unsigned exits;
	struct mono exits_end; /* without another exit, the count ends at this time */
};

struct containers {
	struct arena *arena; /* owns everything but `text` and the JSON */
	struct config_docker settings;
	struct traefik_list middleware; /* named groups */
	struct container *all; /* the ready ones, the others, and then the outdated, each by name */
	size_t n, n_active;    /* the latter leaves out the idle ones */
	struct config_index by_id;
	struct containers_route *routes; /* by falling priority */
	size_t n_routes;
	struct containers_server *servers; /* sorted by backend */
	size_t n_servers;
	struct containers_wait *waits;
	size_t n_waits;
	/* One line for each skipped item, and the name of its container. A last line may count the rest. */
	struct traefik_list notes, noted_containers;
	const char *limit; /* the first note about a limit for all containers together, or NULL */
	struct containers_hint *hints; /* see hints.h */
	json_t *saved;		       /* see removed.h */
	json_t *empty_backends; /* the set of those that containers have left without a server */
	bool is_uninspected;	/* a socket proxy withheld what Podman's list lacks */
	char *text; /* for config/discovered/discovery.h; the same services give the same text */
};

/* Reads the response to GET /containers/json. Returns NULL if `list` is not an array or memory is short.
 * `host` is the result of host_address_find(). */
struct containers *containers_read(const json_t *list, const struct config_docker *settings,
	const char *host, struct mono now);
void containers_free(struct containers *c); /* accepts NULL */

/* Replaces c->text (containers_text.c). Disabled servers are left out, and a route without a server returns 503.
 * Returns false, and keeps the old text, if out of memory. */
bool containers_write(struct containers *c);

/* These return NULL if there is none, and accept NULL for `c`. */
struct container *containers_find(const struct containers *c, const char *id);
struct containers_wait *containers_find_wait(const struct containers *c, const char *backend);

bool containers_list_has(struct traefik_list list, const char *text);

/* Tests whether the backend has a server that is not disabled. */
bool containers_has_server(const struct containers *c, const char *backend);

#endif
