/* The settings of a route: its conditions and its action. */
#ifndef CONFIG_ROUTE_H
#define CONFIG_ROUTE_H

#include "balance/balance.h"
#include "config/access/access.h"
#include "config/discovered/state.h"
#include "config/middleware.h"
#include "config/routing/action.h"
#include "tls/settings.h"

struct config_redirect {
	const char *scheme; /* NULL: unchanged */
	const char *host;   /* may include a port; NULL: unchanged */
	const char *path;   /* the query is kept; NULL: unchanged */
	uint16_t status;
};

struct config_respond {
	uint16_t status;
	const char *type;
	const char *body;
	size_t body_len;
	const unsigned *healthy_if; /* indexes into config.backends */
	size_t n_healthy_if;
	bool status_page;
};

struct config_files {
	const char *root;     /* absolute, without a final slash unless it is "/" */
	const char *fallback; /* a decoded path within the folder; NULL: none */
	bool listing;
	uint64_t max_age_ms;
	const char *file; /* where it is written */
	unsigned line;
};

enum { CONFIG_NO_BACKEND = -1 };

/* hello and half_close apply to passthrough; request, response, silence and tunnel apply to HTTP. */
struct config_listener_timeouts {
	uint64_t hello_ms, connect_ms, idle_ms, half_close_ms;
	uint64_t request_ms, response_ms, silence_ms, tunnel_ms;
	bool silence_is_idle; /* silence_ms comes from the key `idle` */
	bool has_connect;     /* the file sets `connect`, which then includes the TLS handshake */
};

enum { CONFIG_SHARES_MAX = 16 };

/* Bounds of a stream route's `alpn`. */
enum { CONFIG_ALPN_MAX = 16, CONFIG_ALPN_NAME_MAX = 32 };

struct config_share {
	int backend; /* index into config.backends */
	uint32_t weight;
};

/* A weighted split between backends. */
struct config_split {
	_Atomic uint64_t next_ticket; /* written by workers, unlike the rest of a configuration */
	size_t n_shares;
	struct config_share shares[];
};

/* A route's own balancing algorithm, which overrides that of its backends. */
struct config_balance {
	bool is_set;
	uint8_t algo; /* enum balance_algo */
};

struct config_condition;

enum config_closed_by {
	CLOSED_BY_OTHER,      /* also for a route that is not closed */
	CLOSED_BY_MIDDLEWARE, /* it names one that is unsupported, undefined or invalid */
	CLOSED_BY_ENTRYPOINT, /* it is not published, and only keeps others from skipping its rules */
};

struct config_route {
	const char **names; /* normalised; "*.x" are wildcards; none: any name */
	size_t n_names;
	const char **alpn; /* stream routes only; none: any protocol */
	size_t n_alpn;
	int backend; /* index into config.backends, or CONFIG_NO_BACKEND */
	struct config_balance balance;
	const struct config_template *hash_key; /* set if its own algorithm is BALANCE_HASH */
	int line;
	const char *file;    /* of an HTTP route that is not discovered */
	const char *of_file; /* follows `line` in messages: config_of_file() */
	bool is_shared;	     /* it comes from a revision of a shared configuration */
	/* mode = "http" */
	enum config_action action;
	const char *path;	 /* normalised (lib/http/path.h); "": any */
	bool exact;		 /* the path is not a prefix */
	bool all_endings;	 /* "/admin" also matches "/adminer" */
	bool forward;		 /* its requests may go to and come from other nodes */
	bool spread;		 /* its requests are balanced over the copies of all nodes */
	bool any_case;		 /* the path also matches in other letter cases */
	bool is_public;		 /* being open is intended */
	bool is_starred;	 /* `path` was written with a final slash and star */
	bool inherits_from_star; /* an entry of `paths` with an access rule from a starred one */
	bool inherits_files;	 /* an entry of `paths` that serves its site's folder */
	bool has_private_status; /* it leads to this node's status server, and is not public */
	bool has_tls;		 /* its listener terminates TLS */
	unsigned nesting; /* for an entry of `paths`, its distance from its site's route; else 0 */
	int above; /* for such an entry, the offset of the nearest route whose access rules it has */
	const char **nodes; /* the only nodes that use its servers; none: every node */
	size_t n_nodes;
	int32_t priority; /* the highest wins, before host and path are compared */
	const struct config_condition *match; /* NULL: none */
	const char *match_text;
	uint64_t match_digest;	/* of match_text, so it reveals no secret */
	bool has_private_match; /* another node with the same digest can get another result */
	uint64_t private_path;	/* a digest of the name of the variable in `path`; 0: none */
	/* Tells apart routes with the same host, path and `exact`, across reloads and nodes. NULL
	 * for a route with neither match nor path_prefix. */
	const char *selector;
	struct config_split *split; /* NULL: none; otherwise `backend` is its first backend */
	struct config_redirect redirect;
	struct config_respond respond;
	const struct config_files *files;	/* that of its backend; NULL for other actions */
	const struct addr_prefix *allow, *deny; /* stream routes only; HTTP uses middleware */
	size_t n_allow, n_deny;
	const struct addr_set *allow_set, *deny_set; /* the same networks, for lookups */
	struct config_listener_timeouts timeouts;   /* the listener's, with the route's overrides */
	const struct config_middleware *middleware; /* NULL: none */
	struct access_list rules; /* of the middleware, the lists above and a refusal */
	bool may_get_rules;	  /* of other routes, for some requests (runtime/access/added.h) */
	bool may_inherit;	  /* from routes of its own kind (config/access/inheritance.h) */
	bool may_keep_routers;	  /* it is configured, and may inherit from discovered routes */
	const char **other_names; /* whose rules apply under all of its exact names */
	size_t n_other_names;
	const struct identity_header
		*unverified; /* the client's are removed (config/access/identity.h) */
	const char *closed;  /* why a discovered route refuses its clients; may be NULL */
	enum config_closed_by closed_by; /* the same as a value */
	bool has_unknown_rules; /* it is closed without its middleware, which may have an access rule */
	/* What discovered.conf says about a route's containers: STOPPING until a list confirms that none
	 * is ready, and then STOPPED, whatever the reason. All other routes are SERVING. */
	enum container_state state;
	/* These two are set only if config_route_lacks_container(). */
	bool has_middleware_loaded; /* otherwise its access rules are unknown */
	/* 1 + the index of the backend for whose restart requests wait; 0: none. */
	unsigned awaited_backend;
	struct config_acme_use acme;
	const char *hsts;      /* the value of Strict-Transport-Security; "": off; NULL: not set */
	const char *container; /* whose labels define a discovered route; NULL if unknown */
};

/* In mode = "http" the routes for one pattern of host names, in order of precedence. */
struct config_host {
	const uint16_t *routes;	       /* indexes into config_listener.routes */
	size_t n_routes, n_discovered; /* discovered routes come last */
	bool has_away;		       /* one of them lacks its container */
	const struct prefix_index
		*index[2]; /* of the configured and the discovered routes; may be NULL */
	int next;	   /* the next less specific host that matches the same names; -1: none */
	int32_t next_priority; /* the highest among the routes of all less specific hosts */
	const char *hsts; /* that of its widest route, for the requests whose route sets none */
};

/* --- the action; config/routing/action.h explains each property --- */

static inline const struct config_action_type *config_route_action(const struct config_route *r)
{
	return &config_action_types[r->action];
}

static inline bool config_route_has_backends(const struct config_route *r)
{
	return config_route_action(r)->has_backends;
}

static inline bool config_route_has_application(const struct config_route *r)
{
	return config_route_action(r)->has_application;
}

static inline bool config_route_can_be_forwarded(const struct config_route *r)
{
	return config_route_action(r)->can_be_forwarded;
}

static inline bool config_route_serves_content(const struct config_route *r)
{
	return config_route_action(r)->serves_content;
}

static inline bool config_route_describes_node(const struct config_route *r)
{
	return config_route_action(r)->describes_node;
}

/* Tests whether r->redirect applies. Middleware can redirect on any route. */
static inline bool config_route_is_redirect(const struct config_route *r)
{
	return r->action == ACTION_REDIRECT;
}

/* Tests whether the status and the body in r->respond apply. */
static inline bool config_route_is_fixed(const struct config_route *r)
{
	return r->action == ACTION_RESPOND;
}

/* Tests whether r->respond.healthy_if applies. */
static inline bool config_route_is_health_endpoint(const struct config_route *r)
{
	return r->action == ACTION_HEALTH;
}

/* Tests whether the status server gets the requests. */
static inline bool config_route_is_status_page(const struct config_route *r)
{
	return r->action == ACTION_STATUS;
}

static inline bool config_route_refuses(const struct config_route *r)
{
	return config_route_is_fixed(r) && r->respond.status >= 400;
}

/* --- containers, sites and backends --- */

/* Tests for an HTTP route that is closed because none of its containers is ready. It still applies its
 * middleware. A stream route has an empty backend instead. */
static inline bool config_route_lacks_container(const struct config_route *r)
{
	return r->state != CONTAINER_SERVING && !config_route_has_backends(r);
}

/* Tests whether another route with the same access rules takes its requests (runtime/access/stand_in.h). */
static inline bool config_route_gives_way(const struct config_route *r)
{
	return r->state == CONTAINER_STOPPED && r->has_middleware_loaded;
}

/* Returns the route that has `r` in its `paths`, or else `r`. */
static inline const struct config_route *config_route_site(const struct config_route *r)
{
	return r - r->nesting;
}

/* Returns the path that stands for the folder of a route with `files`, without a final slash. */
static inline struct span config_route_mount(const struct config_route *r)
{
	const struct config_route *owner = r->inherits_files ? config_route_site(r) : r;

	return span_of(owner->path, strlen(owner->path) - text_ends(owner->path, "/"));
}

/* Returns the route that identifies the counters of one of r's unnamed limits. */
static inline const struct config_route *config_route_counting(
	const struct config_route *r, const struct config_rate_limit *limit)
{
	return limit->is_inherited ? config_route_site(r) : r;
}

static inline size_t config_route_n_backends(const struct config_route *r)
{
	return r->split ? r->split->n_shares : r->backend != CONFIG_NO_BACKEND;
}

/* Returns an index into config.backends, for i below config_route_n_backends(). */
static inline int config_route_backend(const struct config_route *r, size_t i)
{
	return r->split ? r->split->shares[i].backend : r->backend;
}

/* Returns the algorithm that a route uses for a backend whose own is `fallback`. `r` may be NULL. */
static inline enum balance_algo config_route_balance(
	const struct config_route *r, enum balance_algo fallback)
{
	return r && r->balance.is_set ? (enum balance_algo)r->balance.algo : fallback;
}

#endif
