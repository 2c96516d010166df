/* Connects the VIP election. */
#include "control/failover/vip/vip.h"
#include "control/admin/commands/commands.h"
#include "control/lifecycle/state/state.h"
#include "daemon/wiring/subsystem.h"

static bool open_vip(struct subsystems *s)
{
	struct config_cluster resolved = dns_peers_cluster(s);

	if (resolved.n_vips == 0)
		return true;
	s->vip = (s->setup.handoff ? vip_new_passive : vip_new)(
		&(struct vip_deps){s->base, s->process, s->load, s->notifier, s->event_log,
			s->workers, s->store, s->storage, s->servers, s->cluster, s->announcements,
			s->shared_health, s->mirror, &s->sockets->gaps, s->state, state_save},
		&resolved, s->why, sizeof(s->why));
	return s->vip != NULL;
}

SUBSYSTEM_PROBLEMS(report, vip_report_problems, vip);
SUBSYSTEM_FREE(vip);
const struct subsystem vip_subsystem = {
	.open = open_vip, .problems = report, .commands = vip_commands, .free = free_vip};
