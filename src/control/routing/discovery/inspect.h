/* Completes a container list by inspecting its containers. Podman's list lacks health, network modes
 * and exposed ports. Docker's lacks network aliases, stop signals, and the cause of "unhealthy".
 * Blocks, so it runs on the reader thread. */
#ifndef CONTROL_ROUTING_DISCOVERY_INSPECT_H
#define CONTROL_ROUTING_DISCOVERY_INSPECT_H

#include "config/discovered/discovery.h"
#include "control/routing/discovery/engine/docker.h"

#include <jansson.h>
#include <stdatomic.h>

/* Updates those containers in `list` that need it. `paused` is from container_table_paused(). A "StopSignal" never changes, so it comes from `saved`
 * (removed.h) if possible. Returns false if Podman did not respond. Returns within 0.1 s once `cancel` is set. */
bool inspect_containers(json_t *list, const json_t *saved, const json_t *paused,
	const struct config_docker *settings, struct docker_engine *engine,
	const atomic_bool *cancel);

#endif
