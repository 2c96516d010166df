/* Translates Traefik's routers, services and middleware to aegislb's configuration syntax.
 * "Keys" are text such as `a = 1; b = "x"; `. Values are escaped but not fully validated; the
 * configuration reader does that. If a function sets o->why, the router must be closed. */
#ifndef TRAEFIK_TRANSLATE_H
#define TRAEFIK_TRANSLATE_H

#include "traefik/pairs.h"
#include "traefik/rule.h"

struct traefik_tls {
	bool on;
	const char *resolver, *options; /* "" if unset or the default */
	struct traefik_list domains;	/* for each certificate, a quoted list of its names */
};

/* Reads `main` and `sans` in the section `key`. Returns a quoted list, or NULL without a valid name. */
const char *traefik_certificate_names(struct traefik_object *o, const char *key);

/* Reads the section `key` of a router or an entry point. */
void traefik_tls(struct traefik_object *o, const char *key, struct traefik_tls *ret);

/* Returns the `acme` key for a route or a listener, or "" without a resolver. */
const char *traefik_acme_keys(struct arena *a, const struct traefik_tls *tls);

struct traefik_router {
	struct traefik_rule rule;
	int64_t priority; /* as set, or the length of the rule */
	struct traefik_list entrypoints, middlewares;
	const char *service; /* "" if unset */
	struct traefik_tls tls;
	bool is_tcp, passthrough, has_priority;
};

/* Reads an HTTP or TCP router. `default_rule` may be "". */
void traefik_router(struct traefik_object *o, const char *default_rule, struct traefik_router *ret);

/* Tests for an HTTP router with nothing but hosts in its rule, and without a priority. Labels cannot say `public`, so
 * any other router may be a deliberate exception to a login. */
bool traefik_is_for_whole_hosts(const struct traefik_router *router);

struct traefik_service {
	const char *keys; /* of a backend, except name, servers and tls */
	bool pass_host;
};

/* Reads an HTTP or TCP loadBalancer. The caller must have read the keys of its servers, and passes
 * their scheme or "". */
void traefik_service(struct traefik_object *o, const char *scheme, struct traefik_service *ret);

/* Returns the route keys for the service NAME@internal, or NULL if it has no equivalent. */
const char *traefik_internal_service(const char *name);

struct traefik_url {
	const char *scheme, *path;
	const char *authority, *address; /* as written, and always with a port */
};

/* Reads the URL of a server. Returns false if it is unset or invalid. */
bool traefik_url(struct traefik_object *o, const char *key, struct traefik_url *ret);

/* Reads the section `tls` of a client, and returns keys of `backends.tls`. */
const char *traefik_client_tls(struct traefik_object *o, bool allows_files);

enum { TRAEFIK_FIRST_ERROR = 400, TRAEFIK_ERRORS = 200 };

struct traefik_statuses {
	uint8_t bits[TRAEFIK_ERRORS / 8]; /* from TRAEFIK_FIRST_ERROR on */
};

/* Lists the statuses as "404", "502-504" and so on. */
struct traefik_list traefik_status_ranges(struct arena *a, const struct traefik_statuses *set);

/* The `retry` middleware, whose settings belong to the backend. */
struct traefik_retry {
	int64_t attempts; /* 0: unset */
	struct traefik_statuses statuses;
};

/* Makes `into` retry wherever either of the two does. */
void traefik_retry_merge(struct traefik_retry *into, const struct traefik_retry *from);

enum { TRAEFIK_401 = 1, TRAEFIK_403 = 2 };

/* Ordered by the requests that may be redirected: none, those with the other scheme, or any. */
enum traefik_redirect { TRAEFIK_NO_REDIRECT, TRAEFIK_REDIRECT_SCHEME, TRAEFIK_REDIRECT_REGEX };

struct traefik_middleware {
	const char *keys;	   /* of a named middleware or a TCP route; may be "" */
	struct traefik_list chain; /* the middleware that a chain consists of */
	struct traefik_retry retry;
	/* TRAEFIK_401 and TRAEFIK_403. authSigninURL and rejectStatusCode become error pages, so they
	 * also replace the status with which a later middleware refuses. The caller must report that. */
	unsigned refuses_with, replaces;
	enum traefik_redirect redirect;
};

struct traefik_context {
	/* Returns the name of the backend for a service, or NULL. */
	const char *(*backend_of)(void *arg, const char *service);
	/* Returns the backend that replaces the host of the URL in `key`, or NULL. `tls` holds the keys
	 * for an https URL, and is NULL otherwise. The function may be NULL. */
	const char *(*backend_for_url)(
		void *arg, struct traefik_object *o, const char *key, const char *tls);
	void *arg;
	bool allows_files; /* settings may name files on this machine */
	bool is_plain;	   /* no request arrives over TLS */
};

/* Returns the keys of a redirectScheme middleware. */
const char *traefik_redirect_scheme(struct arena *a, bool is_https, int port, bool is_permanent);

void traefik_middleware(struct traefik_object *o, const struct traefik_context *context,
	struct traefik_middleware *ret);

#endif
