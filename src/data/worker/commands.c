#include "data/worker/commands.h"

#include "data/http/conn.h"
#include "data/proxy/http2_upstream.h"
#include "data/proxy/pool.h"
#include "data/stream/account.h"
#include "data/stream/mirror.h"
#include "data/worker/internal.h"
#include "data/worker/reset_address.h"
#include "runtime/message.h"
#include "top/table.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Tests for a banned client. The client is unknown until its PROXY header is read. */
static bool is_banned(struct conn *c)
{
	return !c->wants_proxy && snapshot_is_banned(loop_snapshot(c->streams->loop), &c->client);
}

static bool uses_server(const struct conn *c, uint32_t server)
{
	return c->assigned.server_id == server && c->assigned.holds_slot;
}

static bool redispatch_one(struct conn *c, void *arg)
{
	const struct worker_command *o = arg;

	if (uses_server(c, o->server))
		conn_redispatch(c);
	return true;
}

static bool close_one(struct conn *c, void *arg)
{
	const struct worker_command *o = arg;
	bool wanted = o->kind == WORKER_CLOSE_ALL || o->kind == WORKER_STOP ||
		      (o->kind == WORKER_CLOSE_SERVER && uses_server(c, o->server) &&
			      c->started.us >= o->since.us) ||
		      (o->kind == WORKER_CLOSE_BANNED && is_banned(c)) ||
		      (o->kind == WORKER_CLOSE_SESSION && conn_number(c) == o->session);

	if (wanted && !(o->kind == WORKER_CLOSE_SERVER && conn_redispatch(c)))
		conn_finish(c, o->reason);
	return !(wanted && o->kind == WORKER_CLOSE_SESSION);
}

struct listing {
	struct worker_event *report;
	size_t max;
};

static struct session_info describe(struct conn *c)
{
	struct span name = name_pair_sni(c->names);
	struct session_info s = {
		.number = conn_number(c),
		.client = c->client,
		.server = account_server_addr(c),
		.listener = c->listener,
		.backend = c->assigned.backend,
		.server_id = c->assigned.server_id,
		.age_ms = conn_total_us(c) / 1000,
		.local = conn_local(c),
		.idle_ms = conn_idle_ms(c),
		.bytes_in = c->side[CLIENT].bytes,
		.bytes_out = c->side[SERVER].bytes,
		.state = conn_state(c),
	};

	if (name.n > 0)
		memcpy(s.name, name.p, name.n < sizeof(s.name) ? name.n : sizeof(s.name) - 1);
	return s;
}

static bool list_one(struct conn *c, void *arg)
{
	struct listing *l = arg;

	if (l->report->n >= l->max)
		return false;
	if (c->step == STEP_MIRRORED)
		mirrored_count(c);
	l->report->items.sessions[l->report->n++] = describe(c);
	return true;
}

static void list_http(struct worker *w, struct listing *l)
{
	list_for_each (it, &w->http->conns) {
		if (l->report->n >= l->max)
			return;
		http_conn_describe(container_of(it, struct http_conn, open),
			&l->report->items.sessions[l->report->n++]);
	}
}

static void list_sessions(struct worker *w, const struct worker_command *o)
{
	struct listing l = {.report = worker_event_new(WORKER_EVENT_SESSIONS, w->loop.index)};

	if (!l.report)
		return;
	l.report->tag = o->tag;
	l.max = worker_open(w) < o->max ? worker_open(w) : o->max;
	if (l.max > 0)
		l.report->items.sessions = malloc(l.max * sizeof(*l.report->items.sessions));
	if (l.report->items.sessions) {
		conn_table_each(&w->streams.conns, list_one, &l);
		list_http(w, &l);
		l.report->n += quic_proxy_describe(&w->quic_proxy,
			l.report->items.sessions + l.report->n, l.max - l.report->n);
	}
	loop_send_event(&w->loop, l.report);
}

static void list_errors(struct worker *w, const struct worker_command *o)
{
	struct worker_event *r = worker_event_new(WORKER_EVENT_ERRORS, w->loop.index);

	if (!r)
		return;
	r->tag = o->tag;
	failure_report_flush(&w->loop);
	samples_flush(&w->loop);
	r->items.errors = refusals_copy(&w->loop.refusals, loop_now(&w->loop), &r->n);
	loop_send_event(&w->loop, r);
}

static void list_top(struct worker *w, const struct worker_command *o)
{
	struct worker_event *r = worker_event_new(WORKER_EVENT_TOP, w->loop.index);
	struct top_report report = {0};

	if (!r)
		return;
	r->tag = o->tag;
	top_table_report(w->loop.top, loop_now(&w->loop), o->host, &report);
	r->items.any = top_report_finish(&report, o->max, &r->n);
	loop_send_event(&w->loop, r);
}

void worker_report_drained(struct worker *w)
{
	if (!w->loop.draining || w->drained || worker_open(w) > 0)
		return;
	w->drained = true;
	loop_send_event(&w->loop, worker_event_new(WORKER_EVENT_DRAINED, w->loop.index));
}

/* Starts draining. A second call only changes whether idle clients may stay. */
static void stop_accepting(struct worker *w, bool idle_may_stay)
{
	bool is_first = !w->loop.draining;

	w->loop.draining = true;
	if (is_first)
		listeners_stop(w);
	quic_proxy_drain(&w->quic_proxy);
	frontend_drain(w->http, idle_may_stay);
	if (is_first)
		loop_send_event(
			&w->loop, worker_event_new(WORKER_EVENT_STOPPED_ACCEPTING, w->loop.index));
}

static void release_socket(struct worker *w, uint32_t socket)
{
	struct worker_event *r = worker_event_new(WORKER_EVENT_SOCKET_RELEASED, w->loop.index);

	listeners_remove(w, socket);
	if (r)
		r->socket = socket;
	loop_send_event(&w->loop, r);
}

static void close_quic(struct worker *w, bool only_if_unused)
{
	bool in_use = w->quic_proxy.open > 0;

	if (!w->quic.handed_over || w->quic.closed)
		return;
	list_for_each (it, &w->http->conns)
		in_use = in_use || http_conn_is_http3(container_of(it, struct http_conn, open));
	if (!in_use || !only_if_unused)
		quic_endpoint_close(&w->quic);
}

static void execute(struct worker *w, struct worker_command *o)
{
	switch (o->kind) {
	case WORKER_LIST_SESSIONS:
		list_sessions(w, o);
		return;
	case WORKER_LIST_ERRORS:
		list_errors(w, o);
		return;
	case WORKER_LIST_TOP:
		list_top(w, o);
		return;
	case WORKER_STOP_ACCEPTING:
		if (!w->loop.draining)
			listeners_accept_waiting(w);
		stop_accepting(w, o->good);
		return;
	case WORKER_RELEASE_SOCKET:
		release_socket(w, o->socket);
		return;
	case WORKER_CLOSE_QUIC:
		close_quic(w, o->good);
		return;
	case WORKER_RESET_ADDRESS:
		worker_reset_address(w, o);
		return;
	case WORKER_MIRROR_NOW:
		conn_table_each(&w->streams.conns, mirror_hurry, NULL);
		return;
	case WORKER_MIRROR_ADOPT:
		for (uint32_t i = 0; i < o->max; i++)
			mirrored_adopt(&w->streams, &o->sessions[i]);
		return;
	case WORKER_MIRROR_RELEASE:
		conn_table_each(&w->streams.conns, mirrored_release, &o->address);
		if (o->address.family == AF_UNSPEC)
			loop_send_event(&w->loop,
				worker_event_new(WORKER_EVENT_MIRROR_IDLE, w->loop.index));
		return;
	case WORKER_STOP:
		stop_accepting(w, false);
		w->stopping = true;
		break;
	case WORKER_CHECK_MEMORY:
		memory_watch_measure(&w->loop);
		return;
	case WORKER_TRACE:
		loop_trace(&w->loop, o->good);
		return;
	case WORKER_REDISPATCH:
		conn_table_each(&w->streams.conns, redispatch_one, o);
		return;
	case WORKER_CLOSE_IDLE:
		http_pool_drop(w->proxy, o->server);
		http2_upstream_drop(w->proxy, o->server);
		return;
	case WORKER_ADOPT_MEMBER:
		frontend_accept_member(w->http, (int)o->socket, &o->address);
		return;
	case WORKER_VERIFIED:
		middleware_set_deliver(w->middleware, o);
		return;
	case WORKER_CLOSE_SERVER:
	case WORKER_CLOSE_BANNED:
	case WORKER_CLOSE_SESSION:
	case WORKER_CLOSE_ALL:
		break;
	}
	conn_table_each(&w->streams.conns, close_one, o);
	quic_proxy_close(&w->quic_proxy, o);
	frontend_close(w->http, o);
	failure_report_flush(&w->loop); /* after WORKER_STOP, no timer fires */
}

/* A takeover can queue seconds of adoptions. The loop continues after each batch of them, or the
 * worker would count as stalled and the node would release the VIP again. */
void worker_execute_commands(struct mail *batch, void *arg)
{
	struct worker *w = arg;

	/* A command may depend on the latest snapshot, so it waits until a reload is adopted. */
	if (!loop_refresh_snapshot(&w->loop))
		return mailbox_put_back(w->mailbox, batch);
	for (struct mail *m = batch, *next; m; m = next) {
		struct worker_command *o = container_of(m, struct worker_command, mail);

		next = m->next;
		if (next && o->kind == WORKER_MIRROR_ADOPT) {
			mailbox_put_back(w->mailbox, next);
			next = NULL;
		}
		execute(w, o);
		free(o);
	}
}

void worker_drop_commands(struct mail *batch, void *arg)
{
	(void)arg;
	for (struct mail *m = batch, *next; m; m = next) {
		struct worker_command *o = container_of(m, struct worker_command, mail);

		next = m->next;
		if (o->kind == WORKER_ADOPT_MEMBER)
			close((int)o->socket);
		free(o);
	}
}
