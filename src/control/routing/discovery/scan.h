/* The state of one containers_read() call, with access to labels and notes. Internal to discovery. */
#ifndef CONTROL_ROUTING_DISCOVERY_SCAN_H
#define CONTROL_ROUTING_DISCOVERY_SCAN_H

#include "control/core/json.h"
#include "control/routing/discovery/containers.h"

enum {
	SCAN_OBJECTS_MAX = 4096, /* each of services, middleware and routers */
	SCAN_NOTES_MAX = 1024,
	SCAN_SHORT_ID = 12,
	SCAN_SHARE = 4, /* one container may use a quarter of each limit */
};

/* A service as one container defines it. */
struct service {
	const struct container *container;
	const char *name;
	bool is_tcp;
	struct containers_backend *backend; /* NULL if it is unusable */
	const char *why;
};

struct scan {
	struct containers *out;
	struct arena *arena;
	const json_t *list;
	struct mono now;
	const char *host;	  /* see host_address.h */
	struct container *listed; /* all, by name; their labels are not read */
	size_t n_listed;
	struct container *all; /* out->all */
	size_t n, n_routed;    /* those that are ready, and those that are not outdated */
	struct service *services;
	struct definition *definitions; /* of middleware */
	size_t n_services, n_definitions;
	size_t text_size; /* an upper bound, so far */
	const char *last_note;
	unsigned n_dropped_notes; /* notes beyond SCAN_NOTES_MAX */
};

/* Records a message for the log and `show discovery`. */
void scan_note(struct scan *r, const struct container *c, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

/* Makes the last note the text of the problem discovery_limit, if it is the first such note about a ready
 * container. */
void scan_mark_limit(struct scan *r, const struct container *c);

/* Records a rejected value. `found` is escaped; `name` must be safe to print. */
void scan_note_label(struct scan *r, const struct container *c, const char *name, struct span found,
	const char *expected);

/* Marks an entry of the container list whose ID is in container_table_paused(). */
#define SCAN_WAS_PAUSED "WasPaused"

/* These read an entry of the container list. A paused or restarting container is not running. */
enum container_state scan_state(const json_t *json);
bool scan_is_running(const json_t *json);
/* Tests whether Docker calls it unhealthy only because it has been paused since its last good check. */
bool scan_is_resumed(const json_t *json);
json_t *scan_networks(const json_t *json);

/* Returns the rule for routers without one, or "". */
const char *scan_default_rule(struct scan *r, const struct container *c);

/* Returns the value of a label, or "". Label names are case-insensitive. */
const char *scan_label(const struct container *c, const char *name);

bool scan_is_enabled(const struct container *c, const struct config_docker *settings);

/* Tests whether the label is the rule of an HTTP router. */
bool scan_is_rule(const char *label);

/* Returns the distinct names below a prefix such as "http.routers". */
struct traefik_list scan_names(struct scan *r, const struct container *c, const char *prefix);

/* Returns the labels below PREFIX.NAME. */
struct traefik_object scan_object(
	struct scan *r, const struct container *c, const char *prefix, const char *name);

/* Records the object's error, if any, and returns the note or NULL. */
const char *scan_why(struct scan *r, const struct container *c, const struct traefik_object *o);

/* Returns NAME of "NAME@provider", or NULL for another provider. A bare name belongs to "docker". */
const char *scan_name_in(struct scan *r, const char *reference, const char *provider);

/* Returns untrusted text in a form that is short and safe to print. */
const char *scan_printable(struct scan *r, const char *text);

/* Reserves room in the discovered text, whose size is limited. */
bool scan_reserve(struct scan *r, size_t size);

/* Parses a boolean label value. */
bool scan_is_true(const char *text);

#endif
