/* Lists the routes and rules of an HTTP listener in the form in which a node announces them. */
#ifndef CONFIG_ACCESS_LISTING_H
#define CONFIG_ACCESS_LISTING_H

#include "config/config.h"

struct certs;

struct route_listing {
	const struct config_listener *listener;
	const struct certs *certs;	  /* has the client certificate policies; may be NULL */
	const struct access_users *users; /* may be NULL */
	/* Gets each entry, without ANNOUNCED_USABLE. It is valid only during the call. `from` is NULL
	 * for ANNOUNCED_HOST_RULES. */
	void (*put)(void *arg, struct announced_route *entry, const struct config_route *from);
	void *arg;
};

/* The first leaves out the routes of absent containers, and the second lists only those. */
void route_listing_run(const struct route_listing *listing);
void route_listing_run_away(const struct route_listing *listing);

/* Describes a route without its pattern and rules. */
struct announced_route route_listing_entry(const struct config_listener *l, size_t route);

#endif
