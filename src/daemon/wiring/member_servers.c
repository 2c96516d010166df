/* Connects the servers that come from the cluster's members. */
#include "control/routing/member_servers/member_servers.h"
#include "daemon/wiring/subsystem.h"

static bool open_member_servers(struct subsystems *s)
{
	s->member_servers = member_servers_new(&(struct member_servers_deps){s->base, s->process,
		s->load, s->event_log, s->workers, s->store, s->servers, s->cluster, s->overrides,
		s->announcements, &s->checks});
	dns_peers_apply(s, true); /* adds the saved members as seeds */
	return s->member_servers != NULL;
}

SUBSYSTEM_HOOK(tick, member_servers_tick, member_servers);
SUBSYSTEM_HOOK(configure, member_servers_configure, member_servers);
SUBSYSTEM_PROBLEMS(report, member_servers_report_problems, member_servers);
SUBSYSTEM_FREE(member_servers);
const struct subsystem member_servers_subsystem = {.open = open_member_servers,
	.tick = tick,
	.configure = configure,
	.problems = report,
	.free = free_member_servers};
