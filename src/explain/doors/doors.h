/* Finds the ways around the guards of a configuration
 * (doc/internals/access-rules.md#the-check-for-unprotected-routes). It makes up requests that a guard is
 * meant for, and gives them to the workers' own route lookup. */
#ifndef EXPLAIN_DOORS_DOORS_H
#define EXPLAIN_DOORS_DOORS_H

#include "config/config.h"
#include "config/reader/errors.h"

enum door_kind {
	DOOR_OPEN,
	DOOR_OVERRIDE, /* the route replaces a container's router for `host`; there is no example */
	DOOR_LEFT_OUT, /* the route has a starred path, and gets no requests because of the door */
};

struct open_door {
	const struct open_door *next;
	const char *place; /* "FILE:LINE" */
	const char *host;  /* of the example request; NULL if there is none */
	const char *text;  /* the example request, and the fix */
	enum door_kind kind;
};

/* Searches a configuration that has just been loaded, or does nothing if `c` is NULL. A door into a site with
 * `paths` is an error: this then frees `c` and returns NULL. Other doors become warnings and c->open_doors.
 * A starred route may be left out instead (stars.c), so no configuration may serve without this search.
 * A door that involves a container's labels is never an error.
 * The search can take a large part of a second, so the control thread must not call it. */
struct config *doors_check(struct config *c, struct config_report *report);

/* Does the same for a file that runs already, whose doors are never errors. Refusing it would close none. */
struct config *doors_find(struct config *c, struct config_report *report);

#endif
