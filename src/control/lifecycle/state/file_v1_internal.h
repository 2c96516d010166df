/* Imports version 1 of state.json, which lists each server's differences from the configuration. */
#ifndef CONTROL_LIFECYCLE_STATE_FILE_V1_INTERNAL_H
#define CONTROL_LIFECYCLE_STATE_FILE_V1_INTERNAL_H

#include "control/backends/servers/overrides.h"

#include <jansson.h>
#include <stdbool.h>

/* Replays the entries as new overrides. Returns false, changing nothing, if the file is
 * incomplete. */
bool state_v1_load(struct servers *servers, struct overrides *t, const json_t *all);

#endif
