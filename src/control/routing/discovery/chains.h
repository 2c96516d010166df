/* Turns middleware labels into named middleware. Internal to discovery. */
#ifndef CONTROL_ROUTING_DISCOVERY_CHAINS_H
#define CONTROL_ROUTING_DISCOVERY_CHAINS_H

#include "control/routing/discovery/scan.h"

/* The middleware of one router. The caller sets the first four members. */
struct chain {
	const struct container *container;
	const char *owner; /* identifies the router; replicas have the same */
	bool is_tcp, is_plain;
	const char *keys; /* for the route */
	struct traefik_retry retry;
	unsigned replaced;    /* see traefik_middleware.replaces */
	const char *hidden;   /* a middleware whose refusals an earlier one replaces, or NULL */
	const char *expected; /* set if a middleware is unusable */
	struct traefik_list names;
	unsigned steps;
	struct traefik_list needs; /* see containers_route.middleware_needs */
};

/* What a router's middleware may do. It is also known if the router or the middleware is unusable. */
struct chain_summary {
	/* One text for each middleware that may be a login or an allow list. Equal rules have equal texts. */
	struct traefik_list access_rules;
	enum traefik_redirect redirect;
	bool uses_file; /* middleware of the configuration file, whose settings are unknown here */
	unsigned steps;
};

/* Translates the middleware of all containers. Their services must have been read. */
void chains_read(struct scan *r);

/* Adds a router's middleware to the result. As in Traefik, each router gets its own instances. */
void chains_build(struct scan *r, struct traefik_list references, struct chain *chain);

/* Adds the middleware that a router of the container refers to. `summary` starts as {0}. */
void chains_summarize(struct scan *r, const struct container *c, bool is_tcp,
	struct traefik_list references, struct chain_summary *summary);

#endif
