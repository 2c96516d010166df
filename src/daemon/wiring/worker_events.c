/* Dispatches each worker event (runtime/message.h) to the subsystem that handles it. */
#include "daemon/wiring/subsystem.h"

#include "base/list.h"
#include "control/backends/dns/verify.h"
#include "control/backends/health/shared_health.h"
#include "control/backends/outliers/outliers.h"
#include "control/backends/servers/localhost.h"
#include "control/backends/servers/restart.h"
#include "control/core/workers/memory.h"
#include "control/core/workers/query.h"
#include "control/core/workers/workers.h"
#include "control/failover/mirror/mirror.h"
#include "control/failover/vip/vip.h"
#include "control/lifecycle/reload.h"
#include "control/lifecycle/stop.h"
#include "control/monitoring/broken_hosts/broken_hosts.h"
#include "control/monitoring/failures/failures.h"
#include "control/security/bans/auto_bans.h"
#include "control/security/limits/shared_limits.h"

#include <errno.h>

/* The hook `observed` covers only servers with health checks. */
static void notify_resolver(const struct subsystems *s, const struct worker_event *r)
{
	const struct server *srv = servers_by_id(s->servers, r->server);

	if (srv && srv->initial.host.lookup && !srv->unresolved &&
		check_failed_to_connect(check_status_of_errno(r->error)))
		resolver_connect_failed(s->resolver, srv->initial.host.lookup, &srv->addr);
}

static void dispatch(const struct subsystems *s, struct worker_event *r, struct mono now)
{
	switch (r->kind) {
	case WORKER_EVENT_CONNECT_FAILED:
		if (r->error == ECONNREFUSED &&
			servers_follow_localhost(s->servers, servers_by_id(s->servers, r->server)))
			break;
		servers_connect_failed(s->servers, r->server, r->error, now);
		shared_health_connect_failed(s->shared_health, r->server, r->error);
		notify_resolver(s, r);
		mirror_on_connect_failed(s->mirror, r->server);
		break;
	case WORKER_EVENT_SERVER_CLOSED:
		servers_note_close(s->servers, servers_by_id(s->servers, r->server), now);
		break;
	case WORKER_EVENT_CHECK_ADDRESS:
		dns_verify(s->resolver, s->servers, r->server, (uint32_t)r->tag);
		break;
	case WORKER_EVENT_SYMPTOM:
		outliers_on_symptom(s->outliers, r->server, r->items.symptom);
		break;
	case WORKER_EVENT_SESSIONS:
	case WORKER_EVENT_ERRORS:
	case WORKER_EVENT_TOP:
		worker_queries_on_reply(s->worker_queries, r);
		return; /* taken */
	case WORKER_EVENT_AUTH_FAILED:
		workers_on_auth_failed(s->workers, r);
		break;
	case WORKER_EVENT_UNLISTED_PROXY:
		unlisted_proxies_on_event(&s->workers->unlisted_proxies, s->process, r);
		break;
	case WORKER_EVENT_LIMIT_USAGE:
		shared_limits_on_usage(s->shared_limits, r->items.passed, r->n);
		break;
	case WORKER_EVENT_OFFENSES:
		auto_bans_on_offenses(s->auto_bans, r->items.offenses, r->n);
		break;
	case WORKER_EVENT_FAILED_REQUESTS:
		failures_on_report(s->failures, r->items.failed, r->n);
		broken_hosts_on_failures(s->broken_hosts, r->items.failed, r->n);
		break;
	case WORKER_EVENT_SAMPLES:
		broken_hosts_on_samples(s->broken_hosts, r->items.samples, r->n);
		break;
	case WORKER_EVENT_REDIS:
		workers_on_redis(s->workers, r);
		break;
	case WORKER_EVENT_STOPPED_ACCEPTING:
		stop_on_accept_stopped(s->stop);
		break;
	case WORKER_EVENT_SOCKET_RELEASED:
		reload_on_socket_released(s->reload, r->socket);
		break;
	case WORKER_EVENT_ADDRESS_RESET:
		vip_on_address_reset(s->vip, r->tag, r->n);
		break;
	case WORKER_EVENT_MIRROR_JOINED:
	case WORKER_EVENT_MIRROR_ENDED:
	case WORKER_EVENT_MIRROR_RELEASED:
	case WORKER_EVENT_MIRROR_IDLE:
		mirror_on_worker_event(s->mirror, r, now);
		break;
	case WORKER_EVENT_DRAINED:
		stop_on_drained(s->stop);
		break;
	case WORKER_EVENT_PAUSED:
	case WORKER_EVENT_RESUMED:
		workers_on_pause(s->workers, r);
		break;
	case WORKER_EVENT_MEMORY_TIGHT:
		workers_on_memory_tight(s->workers, &s->load->memory, r, now);
		break;
	}
	worker_event_free(r);
}

void control_on_worker_events(struct mail *batch, void *subsystems)
{
	struct mono now = mono_now();

	while (batch) {
		struct worker_event *r = container_of(batch, struct worker_event, mail);

		batch = batch->next;
		dispatch(subsystems, r, now);
	}
}

void control_drop_worker_events(struct mail *batch, void *failures)
{
	while (batch) {
		struct worker_event *r = container_of(batch, struct worker_event, mail);

		batch = batch->next;
		if (failures && r->kind == WORKER_EVENT_FAILED_REQUESTS)
			failures_on_report(failures, r->items.failed, r->n);
		worker_event_free(r);
	}
}
