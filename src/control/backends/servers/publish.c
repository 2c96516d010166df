/* Decides when the workers get a new snapshot, and closes connections only after they have it. */
#include "control/backends/servers/order.h"
#include "control/backends/servers/outage_events.h"
#include "control/backends/servers/snapshot_build_internal.h"
#include "control/backends/servers/table_internal.h"
#include "control/core/timer.h"
#include "log/log.h"

/* Each snapshot copies the array of backends. A pause in proportion bounds the cost of changes that
 * each arrive in their own loop iteration, as the results of health checks do. */
enum { PAUSE_US_PER_BACKEND = 5 };

/* --- closing a server's connections --- */

static void close_now(struct servers *s, uint32_t id)
{
	enum servers_close what = s->closes[id];

	s->closes[id] = CLOSE_NOTHING;
	if (what != CLOSE_NOTHING && s->hooks.close)
		s->hooks.close(s->hooks.arg, id, what);
}

void servers_close(struct servers *s, const struct server *srv, enum servers_close what)
{
	if (s->closes[srv->id] < what)
		s->closes[srv->id] = (uint8_t)what;
	if (!s->held && !s->is_pending)
		close_now(s, srv->id);
}

static void close_deferred(struct servers *s)
{
	for (uint32_t id = 0; id < s->ids_begun; id++)
		close_now(s, id);
}

/* --- snapshots --- */

static bool replace_snapshot(struct servers *s, struct mono now)
{
	struct snapshot *v = snapshot_build(s, now);

	if (!v)
		return false;
	v->bans = snapshot_bans_use(s->bans);
	v->maintenance = maintenance_set_use(s->maintenance);
	v->tls = snapshot_tls_use(s->tls);
	v->sticky = sticky_use(s->sticky);
	v->auth = snapshot_auth_use(s->auth);
	v->redis = s->redis;
	v->proxy_trust = proxy_trust_use(s->proxy_trust);
	if (!qsbr_publish(s->snapshots, v)) {
		snapshot_free(v);
		return false;
	}
	s->snapshot_number++;
	for (size_t i = 0; i < s->n_backends; i++)
		s->backends[i]->is_stale = false;
	qsbr_reclaim(s->snapshots);
	if (s->hooks.published)
		s->hooks.published(s->hooks.arg);
	return true;
}

bool servers_publish(struct servers *s, struct mono now)
{
	bool ok;

	if (s->held)
		return true;
	s->is_pending = false;
	ok = replace_snapshot(s, now);
	if (!ok && !s->publish_again)
		log_error("health", "out of memory: workers keep the previous server states until "
				    "memory is available");
	s->publish_again = !ok;
	close_deferred(s);
	servers_report_outages(s, false, now);
	return ok;
}

void servers_flush(struct servers *s)
{
	if (s->is_pending)
		servers_publish(s, mono_now());
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct servers *s = arg;

	(void)fd;
	(void)what;
	servers_flush(s);
	s->publish_not_before.us = mono_now().us + s->n_backends * PAUSE_US_PER_BACKEND;
}

bool servers_defer_publishing(struct servers *s, struct event_base *base)
{
	s->publish_timer = evtimer_new(base, on_timer, s);
	return s->publish_timer != NULL;
}

void servers_update_and_publish(struct servers *s, struct backend *b, struct mono now)
{
	b->is_stale = true;
	if (s->held)
		return;
	servers_update_backend(s, b, now);
	if (s->is_pending)
		return;
	s->is_pending = true;
	if (!s->publish_timer ||
		timer_add_us(s->publish_timer, mono_diff_us(now, s->publish_not_before)) < 0)
		servers_publish(s, now);
}

/* --- the parts that other subsystems provide --- */

void servers_set_bans(struct servers *s, struct snapshot_bans *bans)
{
	snapshot_bans_drop(s->bans);
	s->bans = bans;
	servers_publish(s, mono_now());
}

void servers_set_maintenance(struct servers *s, struct maintenance_set *hosts)
{
	maintenance_set_drop(s->maintenance);
	s->maintenance = hosts;
	servers_publish(s, mono_now());
}

void servers_set_tls(struct servers *s, struct snapshot_tls *tls)
{
	snapshot_tls_drop(s->tls);
	s->tls = tls;
	servers_publish(s, mono_now());
}

void servers_set_sticky(struct servers *s, struct sticky *sticky)
{
	sticky_drop(s->sticky);
	s->sticky = sticky;
	servers_publish(s, mono_now());
}

void servers_set_auth(struct servers *s, struct snapshot_auth *auth)
{
	snapshot_auth_drop(s->auth);
	s->auth = auth;
	servers_publish(s, mono_now());
}

void servers_set_directory(struct servers *s, struct snapshot_directory *directory)
{
	snapshot_directory_drop(s->directory);
	s->directory = directory;
	servers_publish(s, mono_now());
}

void servers_set_proxy_trust(struct servers *s, struct proxy_trust *trust)
{
	proxy_trust_drop(s->proxy_trust);
	s->proxy_trust = trust;
}

const struct proxy_trust *servers_proxy_trust(const struct servers *s)
{
	return s->proxy_trust;
}

void servers_set_redis(struct servers *s, const struct snapshot_redis *redis)
{
	s->redis = *redis;
}

const struct snapshot *servers_snapshot(const struct servers *s)
{
	return qsbr_read(s->snapshots);
}

/* --- many changes at once --- */

void servers_begin_batch(struct servers *s)
{
	s->held = true;
}

void servers_end_batch(struct servers *s)
{
	struct mono now = mono_now();

	for (size_t i = 0; i < s->n_backends; i++)
		servers_settle_order(s, s->backends[i]);
	s->held = false;
	for (size_t i = 0; i < s->n_backends; i++)
		servers_update_backend(s, s->backends[i], now);
	servers_publish(s, now);
}
