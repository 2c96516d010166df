/* Runs lib/outlier for each backend whose HTTP requests have gone wrong, and applies its decisions to
 * the server table (doc/internals/outlier-detection.md). A healthy backend has no timer. */
#ifndef CONTROL_BACKENDS_OUTLIERS_OUTLIERS_H
#define CONTROL_BACKENDS_OUTLIERS_OUTLIERS_H

#include "control/backends/servers/servers.h"
#include "runtime/message.h"

#include <jansson.h>

struct cluster;
struct event_base;
struct outliers;
struct workers;

/* All are borrowed. */
struct outliers_deps {
	struct event_base *base;
	struct servers *servers;
	struct workers *workers;
	struct cluster *cluster;
	struct event_log *events;
	const struct load *load;
};

/* Returns NULL if out of memory. outliers_free() accepts NULL. */
struct outliers *outliers_new(const struct outliers_deps *deps);
void outliers_free(struct outliers *all);

/* Handles WORKER_EVENT_SYMPTOM. */
void outliers_on_symptom(
	struct outliers *all, uint32_t server, const struct outlier_sighting *sighting);

/* Forgets a server that is about to be freed. */
void outliers_server_deleted(struct outliers *all, const struct server *s);

/* Follows a reload. */
void outliers_reloaded(struct outliers *all);

/* Carry the ejections over a hot upgrade. */
json_t *outliers_save(const struct outliers *all);
void outliers_restore(struct outliers *all, const json_t *saved);

#endif
