/* Works out who may enter a host, from this node's listeners and routes. Where the route of a request
 * is uncertain, only the rules that all of its possible routes have count. Control thread. */
#ifndef CONTROL_MONITORING_STATS_HOST_ACCESS_H
#define CONTROL_MONITORING_STATS_HOST_ACCESS_H

#include "config/config.h"

struct snapshot;

enum { NEEDS_LOGIN = 1, NEEDS_ADDRESS = 2, NEEDS_CERTIFICATE = 4, NEEDS_OTHER = 8 };

/* What a client gets after it has passed the rules. */
enum host_outcome { HOST_REFUSES, HOST_REDIRECTS, HOST_SERVES };

struct host_rule {
	struct host_rule *next;
	const struct config_listener *listener;
	const struct config_route *route; /* NULL: the listener's other requests */
	size_t n_merged; /* if not 0, it stands for this many routes, and has their common rules */
	enum host_outcome outcome;
	unsigned needs; /* NEEDS_ flags */
	struct access_set rules;
	bool is_mixed; /* its requests can meet other `rules` */
	const char *
		container; /* with HOST_REFUSES: the absent container whose router responds, or NULL */
};

/* Tests whether two rules have other users or networks. */
bool host_rules_differ(const struct host_rule *a, const struct host_rule *b);

/* Returns the general rule of a host, followed by its exceptions, or NULL if no listener has a route
 * for it. Of a listener's exceptions, the first that matches applies. `host` is a normalized name or
 * wildcard, or "" for the names that no route lists. `only` selects one listener. It and `v` may be
 * NULL. The arena owns the rules. The routes of other hosts cost no time. */
const struct host_rule *host_access(struct arena *a, const struct config *c,
	const struct snapshot *v, const char *host, const struct config_listener *only);

#endif
