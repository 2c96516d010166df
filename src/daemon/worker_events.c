/* Dispatches each worker event (runtime/message.h) to the subsystem that handles it. */
#include "daemon/control_internal.h"

#include "base/list.h"
#include "control/bans/auto_bans.h"
#include "control/health/shared_health.h"
#include "control/lifecycle/reload.h"
#include "control/lifecycle/stop.h"
#include "control/limits/shared_limits.h"
#include "control/mirror/mirror.h"
#include "control/vip/vip.h"
#include "control/workers/query.h"

static void dispatch(struct control *c, struct worker_event *r, struct mono now)
{
	switch (r->kind) {
	case WORKER_EVENT_CONNECT_FAILED:
		servers_connect_failed(c->servers, r->server, r->error, now);
		shared_health_connect_failed(c->shared_health, r->server, r->error);
		mirror_on_connect_failed(c->mirror, r->server);
		break;
	case WORKER_EVENT_SESSIONS:
	case WORKER_EVENT_ERRORS:
		worker_queries_on_reply(c->worker_queries, r);
		return; /* taken */
	case WORKER_EVENT_AUTH_FAILED:
		workers_on_auth_failed(&c->workers, r);
		break;
	case WORKER_EVENT_LIMIT_USAGE:
		shared_limits_on_usage(c->shared_limits, r->items.passed, r->n);
		break;
	case WORKER_EVENT_FAILURES:
		auto_bans_on_failures(c->auto_bans, r->items.failures, r->n);
		break;
	case WORKER_EVENT_REDIS:
		workers_on_redis(&c->workers, r);
		break;
	case WORKER_EVENT_STOPPED_ACCEPTING:
		stop_on_accept_stopped(c->stop);
		break;
	case WORKER_EVENT_SOCKET_RELEASED:
		reload_on_socket_released(c->reload, r->socket);
		break;
	case WORKER_EVENT_ADDRESS_RESET:
		vip_on_address_reset(c->vip, r->tag, r->n);
		break;
	case WORKER_EVENT_MIRROR_JOINED:
	case WORKER_EVENT_MIRROR_ENDED:
	case WORKER_EVENT_MIRROR_RELEASED:
	case WORKER_EVENT_MIRROR_IDLE:
		mirror_on_worker_event(c->mirror, r, now);
		break;
	case WORKER_EVENT_DRAINED:
		stop_on_drained(c->stop);
		break;
	case WORKER_EVENT_PAUSED:
	case WORKER_EVENT_RESUMED:
		workers_on_pause(&c->workers, r);
		break;
	}
	worker_event_free(r);
}

void control_on_worker_events(struct mail *batch, void *control)
{
	struct mono now = mono_now();

	while (batch) {
		struct worker_event *r = container_of(batch, struct worker_event, mail);

		batch = batch->next;
		dispatch(control, r, now);
	}
}

void control_drop_worker_events(struct mail *batch, void *arg)
{
	(void)arg;
	while (batch) {
		struct worker_event *r = container_of(batch, struct worker_event, mail);

		batch = batch->next;
		worker_event_free(r);
	}
}
