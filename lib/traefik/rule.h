/* Translates a Traefik router rule, in v2 or v3 syntax, to route keys. Rules are untrusted, so
 * their size and depth are bounded. No I/O; any thread. */
#ifndef TRAEFIK_RULE_H
#define TRAEFIK_RULE_H

#include "base/arena.h"

#include <stdint.h>

enum { TRAEFIK_RULE_MAX = 8192, TRAEFIK_PLACES_MAX = 64, TRAEFIK_DEPTH_MAX = 16 };

/* TRAEFIK_HTTP accepts v2 and v3, and reads a rule that is valid in both as v3. */
enum traefik_syntax { TRAEFIK_HTTP, TRAEFIK_TCP, TRAEFIK_HTTP_V2, TRAEFIK_HTTP_V3 };

/* A "place" is a host and a path, not yet validated. "" matches everything. */
struct traefik_place {
	const char *host, *path;
	bool exact; /* Path rather than PathPrefix */
};

/* A request matches if it is in one of the places and satisfies `match`. */
struct traefik_rule {
	struct traefik_place *places;
	size_t n;
	const char *match; /* a `match` group; NULL if the places are the whole condition */
	/* Set if the rule is invalid or unsupported. The places then cover all that it might match,
	 * and there are none after a syntax error. */
	const char *expected;
	/* The default priority. The stars of "**." do not count, so that such a host ranks below the
	 * "*." and the names that it covers. */
	int64_t length;
};

void traefik_rule_parse(
	struct arena *a, const char *text, enum traefik_syntax syntax, struct traefik_rule *ret);

bool traefik_rule_has_host(const struct traefik_rule *rule, const char *host);

/* Returns the keys that select place i in an HTTP route: host, path and match. */
const char *traefik_rule_keys(struct arena *a, const struct traefik_rule *rule, size_t i);

#endif
