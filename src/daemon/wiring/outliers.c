/* Connects outlier detection. */
#include "control/backends/outliers/outliers.h"
#include "daemon/wiring/subsystem.h"

static bool open_outliers(struct subsystems *s)
{
	s->outliers = outliers_new(&(struct outliers_deps){.base = s->base,
		.servers = s->servers,
		.workers = s->workers,
		.cluster = s->cluster,
		.events = s->event_log,
		.load = s->load});
	if (s->outliers)
		outliers_restore(s->outliers, json_object_get(s->saved, "outliers"));
	return s->outliers != NULL;
}

static void save(const struct subsystems *s, json_t *state)
{
	json_object_set_new(state, "outliers", outliers_save(s->outliers));
}

SUBSYSTEM_HOOK(reloaded, outliers_reloaded, outliers);
SUBSYSTEM_FREE(outliers);
const struct subsystem outliers_subsystem = {
	.open = open_outliers, .reloaded = reloaded, .save = save, .free = free_outliers};
