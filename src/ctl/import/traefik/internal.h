/* The state of one Traefik import, and its steps. Everything lives in the import's arena. */
#ifndef CTL_IMPORT_TRAEFIK_INTERNAL_H
#define CTL_IMPORT_TRAEFIK_INTERNAL_H

#include "ctl/import/traefik/section.h"
#include "hostmatch/precedence.h"

#include <string.h>
#include <strings.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

#define TOKEN_FILE "/etc/aegislb/cloudflare.token"
#define CREATE_TOKEN                                                                               \
	"create a Cloudflare API token with Zone:Read and DNS:Edit, and put it in " TOKEN_FILE

struct entrypoint {
	const char *name, *bind;
	struct import_place at;
	unsigned port;
	bool is_default; /* routers without entry points use it */
	struct traefik_tls tls;
	struct traefik_list middlewares, accept_proxy;
	struct conf *keys; /* of an HTTP listener */
	int64_t read_ms, write_ms, idle_ms;
	int64_t advertised_port; /* of HTTP/3; 0: its own */
	bool redirects, has_http3;
};

/* The addresses by which middleware and rules judge a client. */
enum {
	USES_PEER = 1,
	USES_FORWARDED = 2,  /* the last entry of X-Forwarded-For */
	NEEDS_FORWARDED = 4, /* a request without that entry is refused */
};

struct router {
	unsigned addresses; /* USES_* */
	const char *alpn;   /* the protocol that a TCP rule requires; NULL: any */
	struct traefik_router is;
	const char *name;
	struct import_place at;
	size_t order;
	struct conf *action; /* the route's keys after those that select; NULL: closed */
	const char *why;     /* the reason for closing the route */
	bool outranks_labels, is_served;
	bool has_query, negates_query, has_sni_wildcard; /* aegislb reads these differently */
};

/* A router's protocol on one entry point. */
enum kind { KIND_HTTP, KIND_HTTPS, KIND_TCP, KIND_TLS, KIND_PASSTHROUGH, KINDS };

struct tls_options {
	const char *name;
	struct conf *keys;   /* of listeners.tls, without client certificates */
	struct conf *client; /* client_ca and client_auth; empty if there are none */
	bool is_broken;
};

/* How to connect to servers. */
struct transport {
	const char *name;
	bool is_tcp, is_broken, has_tls, is_http1;
	struct conf *tls;
	int64_t dial_ms, response_ms, proxy_version;
};

struct traefik {
	struct import *im;
	struct arena *arena;
	struct node *root;
	struct entrypoint *entrypoints;
	struct router *routers;
	struct service *services;
	struct middleware *middleware;
	struct transport *transports;
	struct tls_options *options;
	size_t n_entrypoints, n_routers, n_services, n_middleware, n_transports, n_options;
	struct transport transport[2]; /* the defaults for HTTP and TCP */
	struct conf *certificates;
	struct conf *docker;	   /* discovery.docker; NULL without the provider */
	struct conf *acme;	   /* NULL without a usable resolver */
	const char *acme_file;	   /* the shell's word for its acme.json; NULL: not found */
	const char *default_names; /* of defaultGeneratedCert, as a quoted list; NULL: none */
	struct import_place default_names_at;
	bool uses_acme, has_api, lacks_dns;
	bool has_docker_socket;	       /* Traefik uses the socket itself, and no proxy */
	const struct node *prometheus; /* set if Traefik routes /metrics by itself */
	const char *metrics_entrypoint;
};

/* The steps, in their order. */
void static_read(struct traefik *t);
void own_labels_read(struct traefik *t);
void resolvers_read(struct traefik *t);
void tls_read(struct traefik *t);
void transports_read(struct traefik *t);
void entrypoints_read(struct traefik *t);
void services_translate(struct traefik *t);
void middleware_translate(struct traefik *t);
void routers_translate(struct traefik *t);
void listeners_write(struct traefik *t);
void commands_write(struct traefik *t);

/* Returns the shell's word for one of Traefik's files, or NULL if this machine lacks it. */
const char *commands_find_file(struct traefik *t, const char *path);

/* Tests whether a host name is a container's, or does not resolve on this machine although it may
 * in a container. */
bool names_fail_here(struct traefik *t, const char *name);
/* Returns the IP address that Docker gives to a name in Traefik's container, or NULL. */
const char *names_address(struct traefik *t, const char *name);

/* Tests whether clients outside Traefik's container, if it has one, can reach this port. */
bool listeners_is_published(const struct traefik *t, unsigned port);

/* Turns on the status server, which replaces Traefik's dashboard and metrics. */
void static_enable_status(struct traefik *t);

/* Tests whether the name of a definition in the tree comes from a label of Traefik's container. */
bool own_labels_define(const char *name);
/* Returns the reference to a router's service, or NULL if the router leads to that container. */
const char *own_labels_service(const struct traefik *t, const struct router *r);

/* Returns the entry point, or NULL. */
struct entrypoint *entrypoint_find(struct traefik *t, const char *name);
/* Adds one that no file defines. There is room for each that Traefik or a router can imply. */
struct entrypoint *entrypoint_add(
	struct traefik *t, const char *name, const char *bind, struct import_place at);

/* Return the definition that a reference names, or NULL. "" names the default. */
const struct transport *transport_find(struct traefik *t, const char *reference, bool is_tcp);
const struct tls_options *tls_options_find(struct traefik *t, const char *reference);

/* Returns the route keys that send requests to a service, or NULL if it is unusable. */
const struct conf *service_action(struct traefik *t, const char *reference, bool is_tcp);
/* Raises the retries of the backends in an action. Returns false if no backend of the file can take the
 * statuses to retry. */
bool service_retry(struct traefik *t, const struct conf *action, const struct traefik_retry *retry);
/* Adds a backend with a unique name like `name`, and one server if `address` is not NULL. */
struct conf *service_add_backend(struct traefik *t, const char *name, const char *address);

/* Adds middleware to a route or listener. `owner` names copies. Returns NULL, or the first
 * reference that cannot be used. */
const char *middleware_apply(struct traefik *t, struct traefik_list references, bool is_tcp,
	const char *owner, struct conf *to);
/* Returns a message for a reference that middleware_apply() refused. */
const char *middleware_why_refused(struct traefik *t, const char *reference, bool is_tcp);

/* Reads rateLimit.redis of a middleware into the `redis` group. Returns whether it is set. */
bool redis_translate(struct traefik *t, struct section *s);

/* Returns the translation behind an entry of the output's `middleware`, or NULL for a copy of a limit. */
const struct traefik_middleware *middleware_named(const struct traefik *t, const char *name);
/* Tests whether the middleware includes a redirectScheme to HTTPS. */
bool middleware_redirects_to_https(struct traefik *t, struct traefik_list references);
/* Returns the USES_* flags of usable HTTP middleware. */
unsigned middleware_addresses(struct traefik *t, struct traefik_list references);
/* Reports each middleware that would not see what an earlier one has changed. */
void order_check(struct traefik *t, const struct router *r, const struct conf *listener);

/* Sets client_address if routers use ipStrategy.depth, and closes them if that cannot work. */
void forwarded_write(
	struct traefik *t, const struct entrypoint *e, enum kind kind, struct conf *listener);
/* Adds the router that refuses the requests of `r` that have no trusted X-Forwarded-For. */
void forwarded_add_refusal(struct traefik *t, const struct router *r);

/* Adds a router that Traefik derives from its static configuration. */
struct router *router_add_internal(struct traefik *t, const struct entrypoint *e, const char *name,
	const char *rule, struct import_place at);
/* Tests whether the router applies to the entry point, and returns its protocol there. */
bool router_uses(const struct router *r, const struct entrypoint *e, enum kind *ret);

/* Adds the `tls` group of a listener that serves the routers of one kind. Returns false if clients
 * cannot be verified as the options demand. */
bool tls_write(
	struct traefik *t, const struct entrypoint *e, enum kind kind, struct conf *listener);
/* Adds what a router needs to its listener's `tls`. Returns false if the router must be closed. */
bool tls_admit(struct traefik *t, const struct entrypoint *e, const struct router *r,
	struct conf *listener);
/* Sets `acme` in a listener's `tls` group. */
void resolvers_write(
	struct traefik *t, const struct entrypoint *e, enum kind kind, struct conf *tls);
/* Sets `acme` in a route, if it differs from the listener's. */
void resolvers_write_route(
	struct traefik *t, const struct router *r, const struct conf *listener, struct conf *route);

/* Tests whether a route's keys, or its middleware, can refuse a request. */
bool routes_have_guard(struct traefik *t, const struct conf *step, bool counts_limits);
/* Closes each router whose rule aegislb reads differently, if that can admit a refused client. */
void routes_close_inexact(struct traefik *t);

void routes_write_http(
	struct traefik *t, const struct entrypoint *e, enum kind kind, struct conf *listener);

/* The backends through which a passthrough listener reaches the entry point's other listeners. */
struct inner {
	const char *https, *tls;
};

/* Adds the routes of a TLS-terminating TCP listener or, with `inner`, of a passthrough listener. */
void routes_write_sni(struct traefik *t, const struct entrypoint *e, const struct inner *inner,
	struct conf *listener);
/* Makes a TCP route or listener refuse every client. `key` names its backend. */
void routes_close_stream(struct traefik *t, struct conf *to, const char *key);

#endif
