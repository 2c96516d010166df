#include "control/backends/servers/servers.h"

#include "control/backends/servers/order.h"
#include "control/backends/servers/outage_events.h"
#include "control/backends/servers/restart.h"
#include "control/backends/servers/skipping.h"
#include "control/backends/servers/snapshot_build_internal.h"
#include "control/backends/servers/table_internal.h"
#include "log/log.h"
#include "tls/client_error.h"

#include <stdarg.h>
#include <stdio.h>

enum { LEFT_MAX = 80, TLS_ERROR_LOG_MS = 10000 };

/* --- saying so --- */

void servers_announce(struct servers *s, enum config_log_level level, const char *fmt, ...)
{
	char text[512];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	if (level == LOG_LEVEL_WARNING)
		log_warning("health", "%s", text);
	else
		log_notice("health", "%s", text);
	event_log_add(s->events, "%s", text);
}

static const char *plural(size_t n)
{
	return n == 1 ? "" : "s";
}

/* "2 servers left" */
static const char *describe_remaining(const struct backend *b, char buf[LEFT_MAX])
{
	size_t active = backend_usable(b, false), backup = backend_usable(b, true);

	if (active > 0 || backup == 0)
		snprintf(buf, LEFT_MAX, "%zu server%s left", active, plural(active));
	else
		snprintf(buf, LEFT_MAX, "0 servers left, %zu backup server%s take%s over", backup,
			plural(backup), backup == 1 ? "s" : "");
	return buf;
}

/* --- the state of a backend --- */

static void update_availability(struct servers *s, struct backend *b, struct mono now)
{
	enum backend_choice choice = snapshot_choice(b);
	bool was_up = b->down_since.us == 0, was_open = b->failing_open;
	bool is_up = choice == CHOICE_ACTIVE || choice == CHOICE_BACKUP || b->conf->elsewhere;

	b->failing_open = choice == CHOICE_DOWN || choice == CHOICE_ELSEWHERE;
	if (is_up != was_up)
		b->last_change = now;
	if (is_up && !was_up) {
		b->down_total_us += mono_diff_us(b->down_since, now);
		b->down_since = (struct mono){0};
		b->news.is_down_due = b->news.has_told_down = false;
		if (!b->conf->elsewhere && b->times_down > 0)
			servers_announce(
				s, LOG_LEVEL_NOTICE, "%s has a server again", b->conf->name);
	} else if (!is_up && was_up) {
		b->down_since = now;
		if (b->conf->is_unconfirmed) /* discovery reports an engine that does not respond */
			return;
		/* At the start, the members are added a moment later. */
		b->news.is_down_due = b->times_down++ > 0 || !b->conf->members || b->n_servers > 0;
	} else if (!is_up && b->failing_open != was_open) {
		b->news.is_down_due = true;
	}
}

void servers_update_backend(struct servers *s, struct backend *b, struct mono now)
{
	servers_update_restart(s, b, now);
	backend_update_skipping(b, now);
	update_availability(s, b, now);
}

static void stamp_change(struct server *srv, struct mono now)
{
	srv->last_change = now;
	srv->last_change_wall_us = log_wall_us();
}

static void stop_serving(struct server *srv, struct mono now)
{
	srv->up_since = (struct mono){0};
	if (srv->down_since.us == 0)
		srv->down_since = now;
}

static void begin_serving(struct server *srv, struct mono now)
{
	if (srv->down_since.us)
		srv->down_total_us += mono_diff_us(srv->down_since, now);
	srv->down_since = (struct mono){0};
	srv->up_since = srv->slow_start_ms > 0 ? now : (struct mono){0};
}

/* --- closing a server's connections --- */

/* The kernel still accepts connections for a hung server, so its clients would wait for the idle
 * timeout. If there is no other server, they keep waiting in case it recovers. */
static void close_connections(struct servers *s, const struct server *srv)
{
	const struct backend *b = srv->backend;

	if (b->conf->on_down == ON_GONE_CLOSE)
		servers_close(s, srv, CLOSE_ALL);
	else if (backend_usable(b, false) + backend_usable(b, true) > 0)
		servers_close(s, srv, CLOSE_UNANSWERED);
}

/* --- state changes --- */

static void recheck(struct servers *s, struct server *srv)
{
	if (s->hooks.recheck)
		s->hooks.recheck(s->hooks.arg, srv);
}

static void notify_state(
	struct servers *s, struct server *srv, const char *state, const char *cause)
{
	if (s->hooks.state)
		s->hooks.state(s->hooks.arg, srv, state, cause);
}

static void observed(struct servers *s, struct server *srv)
{
	if (s->hooks.observed)
		s->hooks.observed(s->hooks.arg, srv);
}

/* --- health --- */

static void init_health(struct server *srv)
{
	health_init(&srv->health, srv->health.rise, srv->health.fall);
	if (srv->unresolved)
		health_force(&srv->health, false);
	srv->has_result = srv->is_new = false;
}

/* `by` is the log suffix that names the source; "" for a health check. */
static void went_down(
	struct servers *s, struct server *srv, const char *cause, const char *by, struct mono now)
{
	char left[LEFT_MAX];

	srv->times_down++;
	stamp_change(srv, now);
	stop_serving(srv, now);
	servers_announce(s, LOG_LEVEL_NOTICE, "%s/%s is DOWN: %s, %s%s", srv->backend->conf->name,
		srv->name, cause, describe_remaining(srv->backend, left), by);
	servers_update_and_publish(s, srv->backend, now);
	close_connections(s, srv);
	notify_state(s, srv, "DOWN", cause);
}

static void went_up(struct servers *s, struct server *srv, const char *cause, struct mono now)
{
	char left[LEFT_MAX];

	stamp_change(srv, now);
	begin_serving(srv, now);
	servers_announce(s, LOG_LEVEL_NOTICE, "%s/%s is UP: %s, %s", srv->backend->conf->name,
		srv->name, cause, describe_remaining(srv->backend, left));
	servers_update_and_publish(s, srv->backend, now);
	servers_close_backups(s, srv);
	notify_state(s, srv, "UP", cause);
}

static void record_result(struct servers *s, struct server *srv, const struct check_result *r,
	const char *by, struct mono now)
{
	char cause[CHECK_CAUSE_MAX], counted[CHECK_CAUSE_MAX + 32];
	bool ok = check_statuses[r->status].ok;
	bool was_doubtful =
		!srv->has_result || srv->health.score < srv->health.rise + srv->health.fall - 1;
	bool may_change_skipping =
		!srv->has_result || srv->backend->down_since.us != 0 || (!ok && server_is_up(srv));
	enum health_change change;
	int crossed;

	srv->has_result = true;
	if (ok)
		srv->passed_at = now;
	if (ok || check_failed_to_connect(r->status))
		srv->runs_since_pass = ok;
	if (ok)
		srv->checks_passed++;
	else if (srv->health.score > 0)
		srv->checks_failed++;
	/* A server that was only slow gets no extra tests, and must not wait for `rise` either. */
	if (ok && !server_is_up(srv) && srv->backend->restart.state == RESTART_WAITING)
		health_adopt(&srv->health, false);
	change = health_feed(&srv->health, ok);
	if (srv->is_new && !ok && !server_is_up(srv))
		change = HEALTH_WENT_DOWN;
	srv->is_new = false;
	if (server_await_after(s, srv, r) && change == HEALTH_UNCHANGED)
		servers_update_and_publish(s, srv->backend, now);
	if (change == HEALTH_UNCHANGED && may_change_skipping &&
		backend_update_skipping(srv->backend, now))
		servers_update_and_publish(s, srv->backend, now);
	/* Retries take clients to the backups before a failing server counts as down. */
	if (change == HEALTH_UNCHANGED && ok && was_doubtful)
		servers_close_backups(s, srv);
	if (change == HEALTH_UNCHANGED)
		return;
	crossed = health_crossed(&srv->health);
	snprintf(counted, sizeof(counted), "%s (%d/%d)", check_cause(r, cause), crossed, crossed);
	if (change == HEALTH_WENT_UP)
		went_up(s, srv, counted, now);
	else
		went_down(s, srv, counted, by, now);
}

void servers_check(
	struct servers *s, struct server *srv, const struct check_result *r, struct mono now)
{
	if (srv->admin == SERVER_MAINT)
		return;
	srv->last_check = *r;
	srv->last_check_at = now;
	srv->last_check_wall_us = log_wall_us();
	srv->checks_by_status[r->status]++;
	if (r->status != CHECK_SOCKET)
		record_result(s, srv, r, "", now);
	if (r->status != CHECK_SOCKET && !check_statuses[r->status].ok)
		servers_close_tried(s, srv, now);
	if (check_was_closed(r))
		servers_note_close(s, srv, now);
	if (check_statuses[r->status].ok && server_is_awaited(srv) && server_is_up(srv) &&
		server_has_http_check(srv)) {
		server_end_wait(srv);
		servers_update_and_publish(s, srv->backend, now);
		servers_close_backups(s, srv);
	}
	observed(s, srv);
}

void servers_set_ready(struct servers *s, struct server *srv, const struct check_result *r)
{
	struct mono now = mono_now();
	char cause[CHECK_CAUSE_MAX];
	bool was_up = server_is_up(srv);

	if (!server_is_awaited(srv))
		return;
	server_end_wait(srv);
	if (srv->checks_enabled && check_statuses[r->status].ok) {
		health_force(&srv->health, true);
		if (!was_up)
			went_up(s, srv, check_cause(r, cause), now);
		servers_check(s, srv, r, now);
	}
	servers_update_and_publish(s, srv->backend, now);
	servers_close_backups(s, srv);
}

void servers_reset_health(struct servers *s, struct server *srv)
{
	bool was_up = server_is_up(srv);

	srv->backend->is_stale = true;
	init_health(srv);
	server_await(s, srv);
	/* The hooks are not set yet at the start, when every server counts as up. */
	srv->is_new = srv->checks_enabled && !srv->unresolved && s->hooks.added;
	if (srv->is_new)
		health_adopt(&srv->health, false);
	if (srv->is_new || srv->admin == SERVER_MAINT || was_up == server_is_up(srv))
		return;
	if (was_up)
		went_down(s, srv, srv->last_check.detail, "", mono_now());
	else
		went_up(s, srv, "new address", mono_now());
}

static void log_tls_error(struct server *srv, int error, struct mono now)
{
	if (srv->tls_error && !mono_reached(now, mono_add_ms(srv->tls_error_at, TLS_ERROR_LOG_MS)))
		return;
	srv->tls_error = error;
	srv->tls_error_at = now;
	log_warning("health", "server %s/%s: TLS handshake failed: %s", srv->backend->conf->name,
		srv->name, tls_strerror(error));
}

void servers_connect_failed(struct servers *s, uint32_t id, int error, struct mono now)
{
	struct server *srv = servers_by_id(s, id);
	struct check_result r = {.status = check_status_of_errno(error)};

	if (!srv || srv->unresolved)
		return;
	if (tls_is_error(error)) {
		snprintf(r.detail, sizeof(r.detail), "%s", tls_strerror(error));
		r.hint = check_hint_of_error(error);
		log_tls_error(srv, error, now);
	}
	if (srv->backend->conf->files)
		check_result_set_folder_error(&r, error);
	if (!srv->checks_enabled && server_await_after(s, srv, &r))
		servers_update_and_publish(s, srv->backend, now);
	if (srv->admin == SERVER_MAINT || !srv->checks_enabled || r.status == CHECK_SOCKET)
		return;
	srv->last_check = r;
	srv->last_check_at = now;
	srv->last_check_wall_us = log_wall_us();
	record_result(s, srv, &r, "; detected by a client connection", now);
	observed(s, srv);
}

/* --- results from peers --- */

void servers_adopt(struct servers *s, struct server *srv, bool up, const char *why)
{
	char cause[160];

	if (srv->has_result || srv->unresolved || srv->admin == SERVER_MAINT ||
		!srv->checks_enabled || up == server_is_up(srv))
		return;
	health_adopt(&srv->health, up);
	snprintf(cause, sizeof(cause), "%s, until it is checked here", why);
	if (up)
		went_up(s, srv, cause, mono_now());
	else
		went_down(s, srv, cause, "", mono_now());
}

void servers_peer_failed(struct servers *s, struct server *srv)
{
	if (srv->admin == SERVER_MAINT || !srv->checks_enabled ||
		srv->health.score <= srv->health.rise)
		return;
	srv->checks_failed++;
	health_feed(&srv->health, false);
	observed(s, srv);
}

void servers_set_peers_up(struct servers *s, struct server *srv, bool up)
{
	if (srv->peers_up == up)
		return;
	srv->peers_up = up;
	if (srv->backend->failing_open || srv->is_skipped)
		servers_update_and_publish(s, srv->backend, mono_now());
}

void servers_set_refuses_vip(struct servers *s, struct server *srv, bool refuses)
{
	if (srv->refuses_vip == refuses)
		return;
	srv->refuses_vip = refuses;
	servers_announce(s, refuses ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE, "%s/%s %s",
		srv->backend->conf->name, srv->name,
		refuses ? "fails its check from the VIP, so its connections are not mirrored"
			: "no longer fails its check from the VIP");
	servers_update_and_publish(s, srv->backend, mono_now());
}

void servers_set_outlier(struct servers *s, struct server *srv, const struct outlier_status *status)
{
	srv->outlier = *status;
	srv->backend->is_stale = true;
	servers_publish(s, mono_now());
}

void servers_force_health(struct servers *s, struct server *srv, bool up, const char *why)
{
	bool was_up = server_is_up(srv);
	char cause[128];

	if (srv->admin == SERVER_MAINT || srv->unresolved)
		return;
	health_force(&srv->health, up);
	snprintf(cause, sizeof(cause), "set %s", why);
	if (up && !was_up)
		went_up(s, srv, cause, mono_now());
	else if (!up && was_up)
		went_down(s, srv, cause, "", mono_now());
	observed(s, srv);
}

/* --- admin --- */

static void leave_maintenance(struct server *srv, struct mono now)
{
	init_health(srv);
	if (!srv->unresolved)
		begin_serving(srv, now);
}

void servers_set_admin(
	struct servers *s, struct server *srv, enum server_admin admin, const char *why)
{
	static const char *const args[] = {[SERVER_READY] = "ready",
		[SERVER_DRAIN] = "draining",
		[SERVER_MAINT] = "in maintenance"};
	static const char *const states[] = {
		[SERVER_READY] = "READY", [SERVER_DRAIN] = "DRAIN", [SERVER_MAINT] = "MAINT"};
	bool was_maint = srv->admin == SERVER_MAINT;
	struct mono now = mono_now();
	char left[LEFT_MAX];

	if (srv->admin == admin)
		return;
	srv->admin = admin;
	if (admin == SERVER_READY)
		server_await(s, srv);
	stamp_change(srv, now);
	if (admin == SERVER_MAINT)
		stop_serving(srv, now);
	else if (was_maint)
		leave_maintenance(srv, now);
	servers_announce(s, LOG_LEVEL_NOTICE, "%s/%s is %s: set %s, %s", srv->backend->conf->name,
		srv->name, args[admin], why, describe_remaining(srv->backend, left));
	servers_update_and_publish(s, srv->backend, now);
	if (admin == SERVER_MAINT)
		close_connections(s, srv);
	servers_close_backups(s, srv);
	notify_state(s, srv, states[admin], why);
	recheck(s, srv);
	observed(s, srv);
}

void servers_set_weight(struct servers *s, struct server *srv, uint32_t weight, const char *why)
{
	uint32_t before = srv->weight;

	if (weight == before)
		return;
	srv->weight = weight;
	servers_announce(s, LOG_LEVEL_NOTICE, "%s/%s has weight %u: set %s, was %u",
		srv->backend->conf->name, srv->name, weight, why, before);
	servers_update_and_publish(s, srv->backend, mono_now());
	servers_close_backups(s, srv);
}

void servers_set_addr(
	struct servers *s, struct server *srv, const struct addr *addr, const char *why)
{
	char before[ADDR_TEXT_MAX], after[ADDR_TEXT_MAX];

	if (addr_eq(addr, &srv->addr))
		return;
	addr_format(&srv->addr, before);
	srv->addr = *addr;
	server_await(s, srv);
	srv->has_result = false;
	servers_announce(s, LOG_LEVEL_NOTICE, "%s/%s has address %s: set %s, was %s",
		srv->backend->conf->name, srv->name, addr_format(addr, after), why, before);
	servers_update_and_publish(s, srv->backend, mono_now());
	recheck(s, srv);
}

void servers_set_max_connections(
	struct servers *s, struct server *srv, uint32_t max, const char *why)
{
	uint32_t before = srv->max_connections;

	if (max == before)
		return;
	srv->max_connections = max;
	servers_announce(s, LOG_LEVEL_NOTICE, "%s/%s has max_connections %u: set %s, was %u",
		srv->backend->conf->name, srv->name, max, why, before);
	servers_update_and_publish(s, srv->backend, mono_now());
}

/* --- membership --- */

void servers_finish_adding(struct servers *s)
{
	if (s->hooks.all_added)
		s->hooks.all_added(s->hooks.arg);
}

void servers_attach(struct servers *s, struct server *srv, const char *why)
{
	char text[ADDR_TEXT_MAX];

	server_table_attach(s, srv);
	servers_announce(s, LOG_LEVEL_NOTICE, "%s/%s is added at %s %s", srv->backend->conf->name,
		srv->name,
		srv->addr.family == AF_UNSPEC && srv->initial.host.lookup
			? srv->initial.host.lookup
			: addr_format(&srv->addr, text),
		why);
	if (s->hooks.added)
		s->hooks.added(s->hooks.arg, srv);
}

void servers_remove(
	struct servers *s, struct server *srv, enum config_on_gone on_removed, const char *why)
{
	if (s->hooks.removed)
		s->hooks.removed(s->hooks.arg, srv);
	if (on_removed == ON_GONE_CLOSE)
		servers_close(s, srv, CLOSE_ALL);
	servers_announce(s, LOG_LEVEL_NOTICE, "%s/%s is removed %s", srv->backend->conf->name,
		srv->name, why);
	server_table_remove(s, srv);
}

static bool is_of_file(const struct backend *b, const struct config_server *conf)
{
	for (size_t i = 0; i < b->conf->n_servers; i++)
		if (conf == &b->conf->servers[i])
			return true;
	return false;
}

enum servers_error servers_add(struct servers *s, struct backend *b,
	const struct config_server *conf, const char *why, struct server **ret)
{
	struct server *srv;
	enum servers_error error = server_table_add(s, b, conf, &srv);
	char text[ADDR_TEXT_MAX];

	if (error != SERVERS_OK)
		return error;
	srv->runtime = !is_of_file(b, conf);
	server_rank_added(srv, 0);
	srv->admin = SERVER_MAINT;
	srv->down_since = srv->last_change;
	servers_announce(s, LOG_LEVEL_NOTICE, "%s/%s is added at %s %s, in maintenance",
		b->conf->name, srv->name, addr_format(&srv->addr, text), why);
	if (s->hooks.added)
		s->hooks.added(s->hooks.arg, srv);
	servers_finish_adding(s);
	*ret = srv;
	return SERVERS_OK;
}

enum servers_error servers_del(struct servers *s, struct server *srv, const char *why)
{
	struct backend *b = srv->backend;

	if (srv->admin != SERVER_MAINT)
		return SERVERS_NOT_IN_MAINT;
	if (atomic_load(&s->load->active[srv->id]) > 0)
		return SERVERS_HAS_SESSIONS;
	if (s->hooks.removed)
		s->hooks.removed(s->hooks.arg, srv);
	servers_announce(s, LOG_LEVEL_NOTICE, "%s/%s is deleted %s", b->conf->name, srv->name, why);
	server_table_remove(s, srv);
	servers_update_and_publish(s, b, mono_now());
	return SERVERS_OK;
}

/* --- time --- */

/* Whether a server's weight may have grown since the last tick; its slow start ends here. */
static bool grow(struct server *srv, struct mono now)
{
	if (srv->up_since.us == 0)
		return false;
	if (mono_diff_us(srv->up_since, now) >= srv->slow_start_ms * 1000)
		srv->up_since = (struct mono){0};
	srv->backend->is_stale = true;
	return true;
}

void servers_tick(struct servers *s, struct mono now)
{
	bool grown = false;

	for (size_t i = 0; i < s->n_backends; i++)
		for (size_t k = 0; k < s->backends[i]->n_servers; k++)
			grown |= grow(s->backends[i]->servers[k], now);
	if (grown || s->is_pending || s->publish_again)
		servers_publish(s, now);
	if (!s->held)
		servers_report_outages(s, true, now);
	server_table_tick(s);
}
