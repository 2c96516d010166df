/* Connects the announcements. */
#include "control/routing/announcements/announcements.h"
#include "control/failover/anycast/anycast.h"
#include "control/failover/vip/vip.h"
#include "control/routing/member_servers/member_servers.h"
#include "control/security/certs/certificates.h"
#include "daemon/wiring/subsystem.h"
#include "qsbr/qsbr.h"

static const struct certs *certs_of(void *arg, size_t listener)
{
	return certificates_of(((struct subsystems *)arg)->certificates, listener);
}

static bool are_vips_barred(void *arg)
{
	const struct subsystems *s = arg;

	return s->vip && vip_is_barred(s->vip);
}

static bool is_anycast_barred(void *arg)
{
	const struct subsystems *s = arg;

	return s->anycast && anycast_status(s->anycast).state == ANYCAST_DRAINED;
}

static void on_changed(void *arg)
{
	member_servers_refresh(((struct subsystems *)arg)->member_servers);
}

static bool open_announcements(struct subsystems *s)
{
	s->announcements = announcements_new(&(struct announcements_deps){.base = s->base,
		.process = s->process,
		.cluster = s->cluster,
		.servers = s->servers,
		.snapshots = s->snapshots,
		.store = s->store,
		.certs_of = certs_of,
		.are_vips_barred = are_vips_barred,
		.is_anycast_barred = is_anycast_barred,
		.changed = on_changed,
		.arg = s});
	return s->announcements != NULL;
}

static void report(const struct subsystems *s, struct problems *list)
{
	announcements_report_problems(s->announcements, qsbr_read(s->snapshots), list);
}

SUBSYSTEM_FREE(announcements);
const struct subsystem announcements_subsystem = {
	.open = open_announcements, .problems = report, .free = free_announcements};
