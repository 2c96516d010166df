/* Finds the ways around the rules of a configuration
 * (doc/internals/access-rules.md#the-check-for-unprotected-routes). It makes up requests that a rule is
 * meant for, and gives them to the workers' own route lookup. */
#ifndef EXPLAIN_ACCESS_AUDIT_H
#define EXPLAIN_ACCESS_AUDIT_H

#include "config/config.h"
#include "config/reader/errors.h"

enum finding_kind {
	FINDING_UNPROTECTED,
	FINDING_OVERRIDE, /* the route replaces a container's router for `host`; there is no example */
	FINDING_INHERITED, /* no fault: the route keeps a rule of another, which `aegislb -c` mentions */
};

struct audit_finding {
	const struct audit_finding *next;
	const char *place; /* "FILE:LINE" */
	const char *host;  /* of the example request; NULL if there is none */
	const char *text;  /* the example request, and the fix */
	enum finding_kind kind;
};

/* Searches a configuration that has just been loaded, or does nothing if `c` is NULL. A way into a site with
 * `paths` is an error: this then frees `c` and returns NULL. Other findings become warnings and c->findings.
 * A finding that involves a container's labels is never an error.
 * The search can take a large part of a second, so the control thread must not call it. */
struct config *audit_check(struct config *c, struct config_report *report);

/* Does the same for a file that runs already, whose findings are never errors. Refusing it would close none. */
struct config *audit_running(struct config *c, struct config_report *report);

#endif
