/* The table of containers. It has one row for each container that traefik.enable or exposed_by_default enables,
 * and each row has one state (config/discovered/state.h). Routes, waits, problems and commands all read it.
 *
 *   State       A row enters it when
 *   STARTING    a list has the container running, before its first health check has passed
 *   SERVING     a list has it running, and healthy if it has a check. Only this state has servers.
 *   STOPPING    it is SERVING and exits, or gets its stop signal and has restart_wait
 *   RESTARTING  a list has it between an exit and the engine's restart
 *   UNHEALTHY   a list has its health check failing
 *   PAUSED      a list has it paused, or in a state that we do not know
 *   STOPPED     a list has it created or exited
 *   REMOVED     a list no longer has it
 *   ONE_OFF     a list has it as a job from `docker compose run` that has not ended, without a published port
 *
 * Only a list can make a container serve. Events take servers out at once, and tell how soon the next list is
 * needed. STOPPING lasts until that list. If the container has got a signal and is still listed as running, it
 * lasts for 15 s or half of restart_wait, and then the container serves again.
 *
 * Docker reports "unhealthy" from a pause until a check passes. A container that was SERVING when its pause began
 * therefore serves again until as many checks have failed as Docker allows. There is no event for that failure,
 * so such a container is listed every 5 s.
 *
 * Three things have lifetimes of their own. The grace period is a minute, or restart_wait and 2 s if that is longer.
 *
 * - An address is used until the container exits or leaves the network, because the engine may then give it to
 *   another container. A list that may predate such an event does not bring it back.
 * - HTTP routers and their middleware count in every state, so that a wider route cannot serve /admin without its
 *   login. They are outdated while another container with the same name or Compose service serves in this one's
 *   place, and a grace period after the removal. A row that is REMOVED and outdated then leaves the table.
 * - With restart_wait, a service's requests may wait while one of its containers is STARTING, SERVING, STOPPING or
 *   RESTARTING, and for a grace period after that. The backend limits the wait of each request.
 *
 * A service that has lost its last server keeps an empty backend, which raises the alert, until its container is
 * removed. If the engine removes a crashed container by itself (--rm), the row stays until the service is back,
 * another row reports it, or the operator reloads. Unless the container has crashed, its first two minutes out of
 * service may be a deploy. STARTING is then only a notice, and so are STOPPED, and UNHEALTHY after a stop signal,
 * while requests wait.
 *
 * The functions take the time as an argument, and make no system call. Control thread only. */
#ifndef CONTROL_ROUTING_DISCOVERY_TABLE_H
#define CONTROL_ROUTING_DISCOVERY_TABLE_H

#include "base/mono.h"
#include "config/config.h"
#include "control/routing/discovery/engine/docker_events.h"
#include "traefik/translate.h"

#include <jansson.h>

enum container_exit { CONTAINER_EXIT_NONE, CONTAINER_EXIT_ASKED, CONTAINER_EXIT_CRASH };

struct container {
	/* Its life. A list sets these, and then the table updates them. */
	enum container_state state;
	struct mono
		until; /* the end of STOPPING after a signal, or else of its routers; may be 0 */
	struct mono deploy_end; /* until then, not being ready may be part of a deploy */
	enum container_exit
		exit;		/* how its last run ended, for as long as that affects the report */
	bool is_outdated;	/* its labels do not count */
	bool lacks_auto_remove; /* false also if that is unknown */
	bool was_paused;	/* while it was SERVING, and no check has passed since */
	bool was_last;		/* it has left one of its backends without a server */

	/* What the list says about it. */
	const char *id, *name;
	const char *why_not_ready; /* the state in words; NULL if container_is_ready() */
	const char *affects;	   /* its hosts and backends, as in a problem */
	struct traefik_list backends;
	struct traefik_list nodes; /* none: every node */
	bool spreads;		   /* aegislb.spread */
	bool is_resumed;	   /* see scan_is_resumed() */
	uint64_t restart_wait_ms;
	/* The ID of the container that owns its address, and the network. NULL with host networking. */
	const char *network_owner, *network;
	const char *stop_signal; /* its STOPSIGNAL; NULL if unknown */

	/* Valid only while its labels are read; see scan.h. */
	const json_t *json;
	json_t *labels;
	struct traefik_pair *pairs; /* the labels below "traefik." */
	size_t n_pairs;
	const char *service;	     /* the name of a service or router that no label names */
	const char *normal;	     /* `service` as Traefik spells it */
	struct traefik_list awaited; /* its HTTP services, if it has restart_wait */
	bool has_http;
	bool lacks_address; /* it may have stopped between the list and its inspection */
	bool is_quiet;	    /* it causes no notes */
	const char *why;    /* why all its routers are closed, or NULL */
};

/* Tests whether the last list had it SERVING, even if it is STOPPING by now. The others have only HTTP routers and middleware. */
static inline bool container_is_ready(const struct container *c)
{
	return c->state == CONTAINER_SERVING || c->state == CONTAINER_STOPPING;
}

static inline bool container_is_coming(const struct container *c)
{
	return c->state == CONTAINER_STARTING || c->state == CONTAINER_RESTARTING;
}

/* Tests whether nobody expects it to serve by itself. */
static inline bool container_is_idle(const struct container *c)
{
	return c->state == CONTAINER_STOPPED || c->state == CONTAINER_REMOVED ||
	       c->state == CONTAINER_ONE_OFF;
}

/* How soon the events since the last request call for a list. */
enum container_table_urgency {
	TABLE_BATCHED,
	TABLE_AFTER_START, /* batched, unless a server ends, which the new container may replace */
	TABLE_AT_ONCE,
};

/* An empty table is all zero. */
struct container_table {
	struct containers *known; /* the rows, with their routes; NULL before the first list */
	json_t *saved;		  /* see removed.h; replaced only by a list; may be NULL */
	struct released_address
		*releases; /* the ends of addresses that the next list may predate */
	struct mono listed_at;
	enum container_table_urgency urgency;
	bool expects_server; /* the pending list may bring a server */
	bool has_disabled;   /* known->text needs containers_write(), as servers were disabled */
};

/* Returns whether the event has disabled a server. */
bool container_table_take_event(
	struct container_table *t, const struct docker_event *e, struct mono now);
/* Call this when a list is requested. */
void container_table_expect_list(struct container_table *t);
/* Takes the result of containers_read(). `config` is the running configuration, which tells what has
 * been served. Returns whether the text differs from that of the previous list. */
bool container_table_take_list(struct container_table *t, struct containers *next,
	const struct config *config, struct mono now);
/* Returns when a row needs a new list without an event, or MONO_NEVER. */
struct mono container_table_deadline(const struct container_table *t);

/* Returns a new object whose keys are the IDs of the rows with was_paused. */
json_t *container_table_paused(const struct container_table *t);

/* Disables all servers with an address of the engine's. Returns whether there were any. */
bool container_table_release_all(struct container_table *t);
/* Ends the reports of removed containers with the next list. */
void container_table_forget_crashes(struct container_table *t);

void container_table_release(struct container_table *t);

#endif
