#include "control/backends/servers/restart.h"

#include "config/discovered/discovery.h"
#include "control/backends/servers/table_internal.h"

enum {
	RECOVERED_MS = 10000, /* ready for this long: the next outage gets a new wait */
	STABLE_MS = 60000,    /* ready for this long: it is not a crash loop */
};

/* --- servers --- */

void server_await(const struct servers *s, struct server *srv)
{
	/* The hooks are not set yet at the start, when every server counts as ready. */
	if (!backend_has_restart_wait(srv->backend) || !s->hooks.added)
		return;
	srv->presence = PRESENCE_GONE;
}

void server_end_wait(struct server *srv)
{
	srv->presence = PRESENCE_HERE;
	srv->is_held_back = false;
}

static bool may_be_busy(const struct check_result *r)
{
	return r->status == CHECK_L4TIMEOUT || !check_failed_to_connect(r->status);
}

void server_set_unready(struct server *srv, const struct check_result *r)
{
	bool was_closed = srv->presence == PRESENCE_CLOSING && r->status == CHECK_L4RESET;

	if (server_is_awaited(srv) && !may_be_busy(r) && !was_closed)
		srv->presence = PRESENCE_GONE;
}

bool server_has_http_check(const struct server *srv)
{
	const struct config_health *h = &srv->backend->conf->health;
	uint16_t port = srv->health_port ? srv->health_port : h->port;

	return srv->check && (h->steps & HEALTH_STEP_HTTP) && (port == 0 || port == srv->addr.port);
}

bool server_await_after(const struct servers *s, struct server *srv, const struct check_result *r)
{
	if (check_statuses[r->status].ok || r->status == CHECK_SOCKET || check_was_slow(r) ||
		(server_is_up(srv) && !check_failed_to_connect(r->status)))
		return false;
	if (server_is_awaited(srv)) {
		server_set_unready(srv, r);
		return false;
	}
	server_await(s, srv);
	if (server_is_awaited(srv) && may_be_busy(r))
		srv->presence = PRESENCE_MAY_BE_BUSY;
	return server_is_awaited(srv);
}

void servers_set_presence(
	struct servers *s, struct server *srv, enum server_presence presence, struct mono now)
{
	if (presence == srv->presence)
		return;
	if (presence == PRESENCE_CLOSING && !server_is_awaited(srv))
		servers_announce(s, LOG_LEVEL_NOTICE,
			"%s/%s is not ready: it closes every connection, as a published port does "
			"without its application",
			srv->backend->conf->name, srv->name);
	if (srv->presence == PRESENCE_IN_DOUBT)
		srv->backend->restart.doubts_ended++;
	srv->was_gone = srv->presence == PRESENCE_GONE;
	srv->presence = presence;
	servers_update_and_publish(s, srv->backend, now);
}

void servers_note_close(struct servers *s, struct server *srv, struct mono now)
{
	if (!srv || !backend_has_restart_wait(srv->backend) || !srv->backend->http_routes ||
		srv->admin == SERVER_MAINT)
		return;
	if (srv->presence == PRESENCE_HERE && !srv->unresolved)
		servers_set_presence(s, srv, PRESENCE_IN_DOUBT, now);
	else if (srv->presence == PRESENCE_GONE)
		servers_set_presence(s, srv, PRESENCE_CLOSING, now);
}

/* A server that is down but not awaited is merely slow, and gets requests if the backend fails open. */
static bool has_ready_server(const struct backend *b)
{
	bool fails_open = b->conf->on_all_down != ALL_DOWN_REFUSE &&
			  backend_usable(b, false) + backend_usable(b, true) == 0;

	for (size_t i = 0; i < b->n_servers; i++) {
		const struct server *srv = b->servers[i];

		if (!server_is_awaited(srv) && !srv->unresolved && srv->admin == SERVER_READY &&
			srv->weight > 0 && (server_is_up(srv) || fails_open))
			return true;
	}
	return false;
}

/* --- the outage --- */

static uint64_t count_responses(const struct servers *s, const struct backend *b)
{
	return s->hooks.responses ? s->hooks.responses(s->hooks.arg, b) : b->restart.responses;
}

/* An open port alone does not end the outage, or a crash loop would renew the wait for ever. */
static void note_recovery(const struct servers *s, struct backend *b, struct mono now)
{
	uint64_t ready_ms = mono_diff_us(b->restart.ready_since, now) / 1000;

	if (b->restart.state != RESTART_NONE)
		return;
	if (b->restart.since.us &&
		(ready_ms >= RECOVERED_MS || count_responses(s, b) != b->restart.responses))
		b->restart.since = (struct mono){0};
	if (ready_ms >= STABLE_MS)
		b->restart.unready_us = 0;
}

static bool is_stopping(const struct servers *s, const struct backend *b)
{
	return s->is_stopping ||
	       (s->was_replaced && text_starts(b->conf->name, CONFIG_DISCOVERED_PREFIX));
}

static struct mono deadline_of(const struct backend *b)
{
	return mono_add_ms(b->restart.since, b->conf->restart_wait_ms);
}

static enum restart_state next_state(
	const struct servers *s, const struct backend *b, struct mono now)
{
	if (has_ready_server(b))
		return RESTART_NONE;
	if (is_stopping(s, b) || (b->restart.since.us && mono_reached(now, deadline_of(b))))
		return RESTART_EXPIRED;
	return RESTART_WAITING;
}

uint64_t backend_unready_us(const struct backend *b, struct mono now)
{
	return b->restart.unready_us +
	       (b->restart.state == RESTART_NONE ? 0 : mono_diff_us(b->restart.unready_since, now));
}

static void log_change(struct servers *s, struct backend *b, struct mono now)
{
	b->news.is_restart_due = b->news.has_told_restart = false;
	if (is_stopping(s, b) || b->conf->is_unconfirmed)
		return;
	if (b->restart.state == RESTART_NONE)
		servers_announce(s, LOG_LEVEL_NOTICE, "%s has a ready server after %.1f s",
			b->conf->name, (double)mono_diff_us(b->restart.unready_since, now) / 1e6);
	else
		b->news.is_restart_due = true;
}

/* The released requests must not reach a sibling that is still starting. */
static void hold_back(struct backend *b, enum restart_state next)
{
	for (size_t i = 0; i < b->n_servers; i++) {
		struct server *srv = b->servers[i];
		bool is_held_back = next == RESTART_NONE && server_is_awaited(srv);

		if (next == b->restart.state && srv->presence != PRESENCE_CLOSING)
			continue;
		b->is_stale |= is_held_back != srv->is_held_back;
		srv->is_held_back = is_held_back;
	}
}

void servers_update_restart(struct servers *s, struct backend *b, struct mono now)
{
	enum restart_state next;

	if (!backend_has_restart_wait(b)) {
		b->restart = (struct backend_restart){0};
		b->news.is_restart_due = b->news.has_told_restart = false;
		return;
	}
	note_recovery(s, b, now);
	next = next_state(s, b, now);
	hold_back(b, next);
	if (next == b->restart.state)
		return;
	if (next == RESTART_NONE) {
		b->restart.unready_us = backend_unready_us(b, now);
		b->restart.ready_since = now;
		b->restart.responses = count_responses(s, b);
	} else if (b->restart.state == RESTART_NONE) {
		b->restart.unready_since = now;
		if (b->restart.since.us == 0)
			b->restart.since = now;
	}
	b->restart.state = next;
	b->is_stale = true;
	log_change(s, b, now);
}

bool servers_advance_restart(struct servers *s, struct backend *b, struct mono now)
{
	if (!backend_has_restart_wait(b))
		return false;
	note_recovery(s, b, now);
	if (next_state(s, b, now) != b->restart.state)
		servers_update_and_publish(s, b, now);
	return b->restart.state != RESTART_NONE || b->restart.unready_us > 0;
}

void servers_stop_waiting(struct servers *s, bool is_upgrade)
{
	s->was_replaced |= is_upgrade;
	s->is_stopping |= !is_upgrade;
	for (size_t i = 0; i < s->n_backends; i++)
		servers_advance_restart(s, s->backends[i], mono_now());
}
