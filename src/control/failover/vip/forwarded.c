/* Decides whether an owner that reaches none of its servers still serves its clients by forwarding. Such
 * an owner keeps its VIPs, because a move would reset the forwarded requests and WebSockets. */
#include "control/backends/health/shared_health.h"
#include "control/backends/servers/servers.h"
#include "control/core/workers/workers.h"
#include "control/failover/vip/internal.h"
#include "runtime/counters.h"
#include "runtime/forwarding/cover.h"

enum { FORWARD_AGAIN_MS = 300000 };

/* Tests for a backend that would work on another node. A move does not help any other. */
static bool works_elsewhere(const struct vip *v, int backend)
{
	const struct backend *b = backend == CONFIG_NO_BACKEND
					  ? NULL
					  : servers_backend(v->deps.servers, (size_t)backend);

	for (size_t i = 0; b && i < b->n_servers; i++)
		if (shared_health_is_up_elsewhere(v->deps.shared_health, b->servers[i]))
			return true;
	return false;
}

bool vip_holds_without(const struct vip *v, size_t backend)
{
	return v && vip_holds_any(v) && !servers_backend(v->deps.servers, backend)->http_routes &&
	       works_elsewhere(v, (int)backend) &&
	       !(elect_defects(v->elect, cluster_self(v->deps.cluster)) & ELECT_CHECK_SERVERS);
}

/* Returns how many routes depend on forwarding, or -1 if some traffic cannot be forwarded. */
static int count_forwarded(const struct vip *v, const struct snapshot *snapshot)
{
	int n = 0;

	for (size_t i = 0; i < snapshot->config->n_listeners; i++) {
		const struct config_listener *l = &snapshot->config->listeners[i];
		bool is_http = l->mode == MODE_HTTP;

		if (!is_http && (works_elsewhere(v, l->default_backend) ||
					works_elsewhere(v, l->non_tls_backend)))
			return -1;
		for (size_t route = 0; route < l->n_routes; route++) {
			const struct config_route *r = &l->routes[route];
			bool is_needed = false;

			for (size_t k = 0; k < config_route_n_backends(r); k++)
				is_needed |= works_elsewhere(v, config_route_backend(r, k));
			if (is_needed && !(is_http && forwarding_covers(snapshot, l, r)))
				return -1;
			n += is_needed;
		}
	}
	return n;
}

/* A forwarded request's status counts on the other node, so these are requests that stayed here. */
static uint64_t count_errors(const struct vip *v)
{
	uint64_t n = 0;

	for (unsigned i = 0; i < servers_backends(v->deps.servers); i++)
		if (works_elsewhere(v, (int)i))
			n += workers_sum_backend(v->deps.workers, i,
				offsetof(struct counters_backend,
					answers[COUNTERS_STATUS_CLASSES - 1]));
	return n;
}

/* A standby offers to forward only while an owner has no way to its visitors. It pauses after a
 * failure, or the two would pass the VIP back and forth. */
static bool is_needed_as_owner(const struct vip *v)
{
	for (size_t i = 0; i < v->n_slots && mono_reached(mono_now(), v->forward_again_at); i++) {
		struct elect_vip_status status;

		elect_vip(v->elect, i, &status);
		if (elect_defects(v->elect, status.owner) & ELECT_CHECKS_ROUTED)
			return true;
	}
	return vip_holds_any(v);
}

bool vip_serves_by_forwarding(struct vip *v, bool reaches_no_server)
{
	int n = reaches_no_server && is_needed_as_owner(v)
			? count_forwarded(v, servers_snapshot(v->deps.servers))
			: 0;
	uint64_t errors = n > 0 ? count_errors(v) : 0;

	if (n != v->n_forwarded)
		v->errors_before_forwarding = errors;
	v->n_forwarded = n;
	if (errors > v->errors_before_forwarding)
		v->forward_again_at = mono_add_ms(mono_now(), FORWARD_AGAIN_MS);
	/* The announcements do not show every obstacle, such as a firewall on the cluster's TCP port. */
	return n > 0 && errors <= v->errors_before_forwarding;
}
