/* Finds the ways around the guards of a configuration (doc/reference/security.md#open-doors). It makes up
 * requests that a guard is meant for, and gives them to the workers' own route lookup. */
#ifndef EXPLAIN_DOORS_DOORS_H
#define EXPLAIN_DOORS_DOORS_H

#include "config/config.h"
#include "config/reader/errors.h"

struct open_door {
	const struct open_door *next;
	const char *place; /* "FILE:LINE" */
	const char *host;  /* of the example request; NULL if there is none */
	const char *text;  /* the example request, and the fix */
};

/* Sets c->open_doors of a configuration that has just been loaded, and adds a warning for each. It can
 * take a large part of a second, so the control thread must not call it. */
void doors_find(struct config *c, struct config_report *report);

#endif
