/* Connects the cluster-wide rate limits. */
#include "control/security/limits/shared_limits.h"
#include "daemon/wiring/subsystem.h"

static bool open_shared_limits(struct subsystems *s)
{
	if (!s->process->config->cluster.name)
		return true;
	s->shared_limits = shared_limits_new(
		&(struct shared_limits_deps){s->base, s->process, s->load, s->cluster});
	return s->shared_limits != NULL;
}

SUBSYSTEM_FREE(shared_limits);
const struct subsystem shared_limits_subsystem = {
	.open = open_shared_limits, .free = free_shared_limits};
