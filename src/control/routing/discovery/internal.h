/* The state that discovery.c keeps and status.c reports. */
#ifndef CONTROL_ROUTING_DISCOVERY_INTERNAL_H
#define CONTROL_ROUTING_DISCOVERY_INTERNAL_H

#include "base/mono.h"
#include "control/core/thread.h"
#include "control/routing/discovery/containers.h"
#include "control/routing/discovery/discovery.h"
#include "control/routing/discovery/engine/docker.h"
#include "control/routing/discovery/engine/docker_events.h"

#include <stdatomic.h>

/* The input and the result of parsing one container list. */
struct listing {
	struct textbuf text;
	struct config_docker settings;
	struct docker_engine engine;
	atomic_bool cancel;
	json_t *labelled;	   /* borrowed */
	struct containers *result; /* NULL: see `why` */
	const char *why;
};

struct discovery {
	struct discovery_deps deps;
	const struct config *config;
	bool stopped;
	struct containers *known; /* NULL before the first list */
	json_t *labelled; /* the record of removed.h; replaced only by a list; may be NULL */

	/* The connection to Docker. */
	char *socket;	     /* NULL if discovery is not configured */
	char why[160];	     /* the last error; "" while connected */
	int connect_error;   /* its errno if the socket could not be reached, or else 0 */
	struct event *timer; /* for the next request */
	struct event *relist_timer;
	bool is_routine; /* no event has asked for the pending list */
	struct docker_request *events, *list, *info;
	struct docker_engine engine;
	struct docker_events parser;
	struct textbuf list_body, info_body;
	struct thread_job reader;
	struct listing listing; /* belongs to `reader` while it runs */
	json_t *released;	/* [id, network] pairs that the pending list may predate */
	json_t *ends;		/* see outages_record() */

	/* Rolling updates. */
	bool has_start; /* a container has started or recovered since the last list was requested */
	bool is_hurried;     /* the next list is requested without a delay */
	bool expects_server; /* the pending list may bring a server */

	/* restart_wait. */
	json_t *stops;	   /* see stops.h */
	json_t *restarted; /* its keys are the IDs whose entries in `released` the next list outdates */

	/* Docker restarts. */
	bool stream_lost;  /* no list has arrived since the event stream ended */
	bool live_restore; /* containers keep running when Docker restarts */
	struct event *restart_timer;

	/* Reloads. Only one is requested at a time. */
	struct event *apply;
	bool dirty;	   /* `known` changed after the last request */
	bool has_disabled; /* servers were disabled after the last list */
	bool reloading;
	bool refused;
	bool is_unapplied; /* like `refused`, but until a reload succeeds */
	struct mono reloaded_at;
};

/* Tests whether the running configuration differs from d->known, which must be set. */
bool discovery_needs_reload(const struct discovery *d);

#endif
