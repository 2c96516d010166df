#include "data/io/failure_report.h"

#include "config/middleware/settings.h"
#include "config/reader/units.h"
#include "config/routing/addr_set.h"
#include "data/io/loop.h"
#include "runtime/failure.h"
#include "runtime/route.h"
#include "runtime/snapshot.h"

#include <stdlib.h>
#include <string.h>

enum {
	REPORT_AFTER_MS = 50,
	/* The first failures of a batch are not merged, so `diagnose` finds its own by address. */
	SINGLES = 8,
	/* From here on, a host that no route names is left out, so invented ones cannot fill it. */
	UNNAMED_MAX = 32,
	BATCH = 96,
};

static void on_timer(struct timer *t)
{
	failure_report_flush(container_of(t, struct loop, failure_report.timer));
}

void failure_report_init(struct loop *loop)
{
	timer_init(&loop->failure_report.timer, on_timer);
}

void failure_report_release(struct loop *loop)
{
	worker_event_free(loop->failure_report.event);
	loop->failure_report.event = NULL;
}

/* Returns the pending batch, or NULL if out of memory. */
static struct worker_event *open_batch(struct loop *loop)
{
	struct failure_report *report = &loop->failure_report;

	if (report->event)
		return report->event;
	report->event = worker_event_new(WORKER_EVENT_FAILED_REQUESTS, loop->index);
	if (report->event)
		report->event->items.failed = malloc(BATCH * sizeof(struct failure));
	loop_set_timer(loop, &report->timer, mono_add_ms(loop_now(loop), REPORT_AFTER_MS));
	if (!report->event || !report->event->items.failed) {
		failure_report_release(loop);
		return NULL;
	}
	if (report->unsent.count > 0)
		report->event->items.failed[report->event->n++] = report->unsent;
	report->unsent.count = 0;
	return report->event;
}

void failure_report_flush(struct loop *loop)
{
	struct failure_report *report = &loop->failure_report;

	if (report->unsent.count > 0 && !open_batch(loop))
		return;
	loop_stop_timer(loop, &report->timer);
	loop_send_event(loop, report->event);
	report->event = NULL;
}

/* Copies a string, which may be NULL, into a zeroed array. */
static void copy(char *to, size_t size, const char *text)
{
	for (size_t i = 0; text && text[i] && i + 1 < size; i++)
		to[i] = text[i] >= ' ' && text[i] <= '~' ? text[i] : '?';
}

static void set_host(struct failure *f, const struct failure_facts *facts)
{
	char normal[HOSTNAME_SIZE];
	int n = hostname_normalize(facts->host, normal);

	if (n <= 0)
		return;
	copy(f->host, sizeof(f->host), normal);
	f->is_named = facts->route && route_has_exact_host(facts->route, normal);
}

static const char *list_that_refuses(const struct failure_facts *facts)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	const struct config_listener *l = facts->listener;
	const struct config_route *r = facts->route;
	size_t n = r && l->mode == MODE_HTTP ? config_middleware_chain(l, r, groups) : 0;
	bool is_denied = addr_set_has(l->deny_set, facts->client) ||
			 (r && addr_set_has(r->deny_set, facts->client));

	for (size_t i = 0; i < n; i++)
		is_denied |= addr_set_has(groups[i]->deny_set, facts->client);
	return is_denied ? "deny" : "allow";
}

/* Sets the key for the reasons that mean the same for every protocol. */
static void find_key(struct failure_facts *facts)
{
	const struct config_listener *l = facts->listener;
	const struct config_listener_timeouts *t =
		facts->route && l->mode == MODE_HTTP ? &facts->route->timeouts : &l->timeouts;
	bool has_queue_timeout = facts->backend && facts->backend->queue.timeout_ms != CONFIG_UNSET;

	switch (facts->reason) {
	case END_SOURCE_REFUSED:
		if (!text_eq(facts->key, FAILURE_KEY_STATUS))
			facts->key = list_that_refuses(facts);
		break;
	case END_CONNECT_TIMEOUT:
		facts->key = "timeouts.connect";
		facts->key_ms = t->connect_ms;
		break;
	case END_SERVERS_FULL:
		facts->key = has_queue_timeout ? "queue.timeout" : "timeouts.connect";
		facts->key_ms =
			has_queue_timeout ? facts->backend->queue.timeout_ms : t->connect_ms;
		break;
	case END_IDLE_TIMEOUT:
		facts->key = "timeouts.idle";
		facts->key_ms = t->idle_ms;
		break;
	case END_HALF_CLOSE_TIMEOUT:
		facts->key = "timeouts.half_close";
		facts->key_ms = t->half_close_ms;
		break;
	case END_HELLO_TIMEOUT:
	case END_TLS_TIMEOUT:
	case END_REQUEST_TIMEOUT:
		facts->key = l->mode == MODE_HTTP ? "timeouts.request" : "timeouts.hello";
		facts->key_ms = l->mode == MODE_HTTP ? t->request_ms : t->hello_ms;
		break;
	default:
		break;
	}
}

static void set_kind(struct failure *f, const struct failure_facts *facts)
{
	set_host(f, facts);
	if (facts->route && facts->route->private_path == 0)
		copy(f->path, sizeof(f->path), facts->route->path);
	copy(f->cause, sizeof(f->cause), end_reasons[facts->reason].name);
	copy(f->listener, sizeof(f->listener), facts->listener ? facts->listener->name : NULL);
	copy(f->backend, sizeof(f->backend), facts->backend ? facts->backend->name : NULL);
	copy(f->key, sizeof(f->key), facts->key);
	f->status = facts->status;
	f->blamed = facts->blamed;
	f->is_root = facts->is_root;
	f->is_maintenance = facts->is_maintenance;
}

static bool limits_by_source(const struct failure_facts *facts)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n =
		facts->route ? config_middleware_chain(facts->listener, facts->route, groups) : 0;

	for (size_t i = 0; i < n; i++) {
		const struct config_request_limit *limit = text_eq(facts->key, "in_flight")
								   ? &groups[i]->in_flight
								   : &groups[i]->limit;

		if (limit->rate.count > 0 && limit->by == LIMIT_BY_SOURCE)
			return true;
	}
	return n == 0;
}

/* Returns the clue for an access rule that may have judged a proxy in place of its visitor, or NULL. */
static const char *proxy_clue(const struct failure_facts *facts)
{
	const struct config_listener *l = facts->listener;
	enum end_reason reason = facts->reason;
	bool counts_connections = reason == END_LIMIT_RATE || reason == END_LIMIT_PER_SOURCE;

	if (!counts_connections && reason != END_SOURCE_REFUSED && reason != END_BANNED &&
		reason != END_CHALLENGED &&
		!(reason == END_LIMIT_REQUESTS && limits_by_source(facts)))
		return NULL;
	if (text_eq(facts->key, FAILURE_KEY_STATUS)) /* its own advice covers proxies */
		return NULL;
	if (facts->peer && !addr_ip_eq(facts->peer, facts->client))
		return NULL;
	if (counts_connections || l->mode != MODE_HTTP)
		return l->n_accept_proxy > 0 || l->accept_cluster ? NULL : CLUE_CONNECTION;
	if (!facts->peer && reason == END_SOURCE_REFUSED)
		return CLUE_LISTENER_LIST;
	if (facts->peer && addr_in_any(facts->peer, l->trusted_proxies, l->n_trusted_proxies))
		return l->client_address_header ? CLUE_NO_VISITOR : CLUE_TRUSTED_PROXY;
	if (addr_is_private(facts->client))
		return CLUE_NEAR_PROXY;
	return facts->forwarding_header || !facts->peer ? CLUE_FAR_PROXY : NULL;
}

static void set_instance(struct failure *f, const struct failure_facts *facts)
{
	const char *clue = facts->listener ? proxy_clue(facts) : NULL;
	char text[ADDR_TEXT_MAX];

	f->clue =
		clue ? failure_clue(clue, facts->forwarding_header ? facts->forwarding_header : "")
		     : facts->clue;
	if (facts->key_ms > 0)
		copy(f->value, sizeof(f->value), config_duration_text(facts->key_ms, text));
	if (facts->server && facts->server->family != AF_UNSPEC)
		copy(f->server, sizeof(f->server), addr_format(facts->server, text));
	copy(f->detail, sizeof(f->detail), facts->detail);
	f->client = *facts->client;
	f->is_test = facts->is_test;
	f->count = 1;
}

static bool merge(struct worker_event *batch, const struct failure *f)
{
	for (size_t i = SINGLES; i < batch->n; i++) {
		if (failure_is_same_kind(&batch->items.failed[i], f) &&
			batch->items.failed[i].blamed == f->blamed &&
			batch->items.failed[i].is_maintenance == f->is_maintenance) {
			batch->items.failed[i].count++;
			batch->items.failed[i].is_root &= f->is_root;
			return true;
		}
	}
	return false;
}

void failure_report_add(struct loop *loop, const struct failure_facts *given)
{
	struct worker_event *batch = open_batch(loop);
	struct failure_facts facts = *given;
	struct failure f = {0};

	if (!facts.key && facts.listener)
		find_key(&facts);
	/* The key makes these a kind of their own, which other senders can neither start nor hide. */
	if (facts.reason == END_PROXY_REFUSED && facts.listener &&
		snapshot_proxy_source(loop_snapshot(loop), facts.listener, facts.client) ==
			PROXY_SOURCE_BALANCER)
		facts.key = "accept_proxy";
	set_kind(&f, &facts);
	if (!batch) {
		struct failure *unsent = &loop->failure_report.unsent;

		set_instance(&f, &facts);
		f.count += failure_is_same_kind(unsent, &f) ? unsent->count : 0;
		*unsent = f;
		return;
	}
	if (merge(batch, &f))
		return;
	if (!f.is_named && f.host[0] && batch->n >= UNNAMED_MAX &&
		(!facts.backend || batch->n >= 2 * UNNAMED_MAX)) {
		memset(f.host, 0, sizeof(f.host));
		if (merge(batch, &f))
			return;
	}
	if (batch->n == BATCH)
		return;
	set_instance(&f, &facts);
	batch->items.failed[batch->n++] = f;
}
