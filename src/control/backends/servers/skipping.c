#include "control/backends/servers/skipping.h"

#include "control/backends/servers/order.h"
#include "control/backends/servers/table_internal.h"

/* Equal servers pass at about the same time. A start waits for them all, so that the first clients follow
 * `balance`, and not the quickest check. A server that is preferred to those that passed gets more time. */
enum { EQUAL_SERVERS_MS = 100 };

static bool applies_to(const struct backend *b)
{
	const struct config_health *h = &b->conf->health;
	bool does_more_than_connect =
		(h->steps & ~(unsigned)(HEALTH_STEP_CONNECT | HEALTH_STEP_DATA)) ||
		(h->steps && h->contains.n > 0);

	return b->has_tcp_listener && !b->http_routes && does_more_than_connect;
}

static bool has_passed_last_check(const struct server *srv)
{
	return srv->has_result && check_statuses[srv->last_check.status].ok;
}

static bool is_checked_and_usable(const struct server *srv)
{
	return srv->has_result && server_is_usable(srv) && !srv->is_held_back;
}

/* Returns when any server last passed, or zero. */
static struct mono latest_pass(const struct backend *b)
{
	struct mono latest = {0};

	for (size_t i = 0; i < b->n_servers; i++)
		if (b->servers[i]->passed_at.us > latest.us)
			latest = b->servers[i]->passed_at;
	return latest;
}

/* A check that breaks everywhere at once has passed nowhere since the first server went down. The server
 * that passed last never qualifies, so one is always left to try. */
static bool failed_while_another_passed(const struct server *srv, struct mono latest)
{
	if (!srv->has_result || server_is_up(srv) || has_passed_last_check(srv) || srv->peers_up)
		return false;
	return latest.us > srv->passed_at.us &&
	       (srv->passed_at.us == 0 || latest.us > srv->down_since.us);
}

bool backend_update_skipping(struct backend *b, struct mono now)
{
	bool applies = applies_to(b), has_good_server = false, has_changed = false;
	struct mono latest = latest_pass(b);

	for (size_t i = 0; i < b->n_servers; i++)
		has_good_server |= is_checked_and_usable(b->servers[i]);
	for (size_t i = 0; i < b->n_servers; i++) {
		struct server *srv = b->servers[i];
		bool is_skipped = applies && ((!srv->has_result && has_good_server) ||
						     failed_while_another_passed(srv, latest));

		has_changed |= is_skipped != srv->is_skipped;
		srv->is_skipped = is_skipped;
		if (!applies || (srv->has_result && server_is_up(srv))) {
			srv->was_tried = false;
		} else if (!has_good_server && !is_skipped && !srv->was_tried) {
			srv->was_tried = true;
			srv->tried_since = now;
		}
	}
	b->is_stale |= has_changed;
	return has_changed;
}

bool backend_skips_servers(const struct backend *b)
{
	for (size_t i = 0; i < b->n_servers; i++)
		if (b->servers[i]->is_skipped && b->servers[i]->admin == SERVER_READY)
			return true;
	return false;
}

/* A server that has kept running since it passed may only have a broken check, which is repaired on one
 * server after the other. */
static bool may_close(const struct server *srv)
{
	enum config_on_gone on_down = srv->backend->conf->on_down;

	return on_down == ON_GONE_UNSET ? !srv->runs_since_pass : on_down == ON_GONE_CLOSE;
}

/* When a broken check is repaired, one server is the first to come up. So the failure of another counts
 * only if that check began afterwards. */
void servers_close_tried(struct servers *s, struct server *srv, struct mono now)
{
	const struct backend *b = srv->backend;

	for (size_t i = 0; srv->was_tried && i < b->n_servers; i++) {
		const struct server *other = b->servers[i];

		if (!is_checked_and_usable(other) || !has_passed_last_check(other) ||
			mono_diff_us(other->last_change, now) <= srv->last_check.duration_us)
			continue;
		srv->was_tried = false;
		if (!may_close(srv))
			return;
		if (atomic_load(&s->load->active[srv->id]) > 0)
			servers_announce(s, LOG_LEVEL_NOTICE,
				"%s/%s fails its check while %s passes: closing the connections "
				"that it got while no server passed",
				b->conf->name, srv->name, other->name);
		return servers_close(s, srv, CLOSE_TRIED);
	}
}

static bool awaits_first_checks(const struct backend *b, struct mono now)
{
	const struct server *best = NULL;
	size_t n_awaited = 0, n_usable = 0;

	for (size_t i = 0; i < b->n_servers; i++) {
		const struct server *srv = b->servers[i];

		if (is_checked_and_usable(srv) &&
			mono_reached(now, mono_add_ms(srv->passed_at, EQUAL_SERVERS_MS)) &&
			(!best || server_displaces(srv, best)))
			best = srv;
	}
	for (size_t i = 0; i < b->n_servers; i++) {
		const struct server *srv = b->servers[i];

		n_usable += server_is_usable(srv);
		n_awaited += server_is_usable(srv) && !srv->has_result &&
			     (!best || server_displaces(srv, best));
	}
	return n_awaited > 0 && n_usable > 1;
}

bool servers_await_first_checks(const struct servers *s, struct mono now)
{
	for (size_t i = 0; i < s->n_backends; i++)
		if (applies_to(s->backends[i]) && awaits_first_checks(s->backends[i], now))
			return true;
	return false;
}
