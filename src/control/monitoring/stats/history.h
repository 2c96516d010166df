/* This node's load during the last hour, for graphs. The size is fixed. */
#ifndef CONTROL_MONITORING_STATS_HISTORY_H
#define CONTROL_MONITORING_STATS_HISTORY_H

#include "base/mono.h"

#include <jansson.h>

enum { HISTORY_STEP_S = 10, HISTORY_POINTS = 360 };

struct history;
struct sampler_deps;

/* Borrows `deps`. Release with free(). */
struct history *history_new(const struct sampler_deps *deps);

/* Call once a second. */
void history_tick(struct history *h, struct mono now);

/* Returns one array per series, oldest point first, or NULL if out of memory. */
json_t *history_json(const struct history *h);

/* Loads the result of history_json() in a hot upgrade. Accepts NULL. */
void history_restore(struct history *h, const json_t *saved);

#endif
