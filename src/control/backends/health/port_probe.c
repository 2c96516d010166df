#include "control/backends/health/port_probe.h"

#include "control/backends/probe/test_request.h"
#include "control/backends/servers/restart.h"
#include "log/log.h"

#include <errno.h>
#include <sys/param.h>

enum {
	REPLY_MS = 3500, /* outlasts the 3 s in which a forwarder's kernel gives up on ARP */
	/* The least durations of a silent connection, which blocks a server with one thread. */
	DOUBT_MARGIN_MS = 20,	  /* visitors use the server, and an error costs only one retry */
	RETURN_MARGIN_MS = 100,	  /* an error releases the waiting requests */
	CLOSING_MARGIN_MS = 1000, /* the same, and a forwarder is likely */
	/* Longer than this, the silence before a request could meet the server's own idle timeout. */
	BEFORE_MAX_MS = 500,
	STALL_MS = 200, /* a slower close may include the wait for a container's network */
};

/* Every public site already survives this request. `/` may be the page that crashes. */
static const char path[] = "/robots.txt";

static enum server_presence presence_of(const struct probe_record *r)
{
	if (r->received > 0 || r->error == ETIMEDOUT || r->error == EPROTO ||
		r->check.status == CHECK_SOCKET || r->check.is_backlog_full)
		return PRESENCE_HERE;
	return r->stage == STAGE_CONNECT && r->error != ECONNRESET ? PRESENCE_GONE
								   : PRESENCE_CLOSING;
}

/* Prefers a host of the site, because some applications report each unknown one to their operator. */
static const char *host_for(const struct backend *b)
{
	if (b->conf->health.site_host)
		return b->conf->health.site_host;
	for (const struct backend_route *at = b->http_routes; at && !b->conf->health.host;
		at = at->next) {
		const struct config_route *r = &at->listener->routes[at->index];

		if (r->n_names > 0 && r->names[0][0] != '*')
			return r->names[0];
	}
	return "";
}

static struct test_request *send_test(
	struct port_probe *p, enum test_kind kind, uint64_t timeout_ms, void (*done)(void *arg))
{
	struct test_request *t = test_request_new(&(struct test_request_setup){.base = p->base,
		.servers = p->servers,
		.kind = kind,
		.target = test_target_of_server(p->server, false),
		.host = host_for(p->server->backend),
		.path = span_str(path),
		.timeout_ms = timeout_ms,
		.done = done,
		.arg = p});

	if (!t)
		p->done(p->arg, PRESENCE_HERE);
	return t;
}

/* A forwarder needs about as long to close a connection as it did for the last one. */
static struct test_request *stay_silent(
	struct port_probe *p, uint64_t margin_ms, uint64_t max_ms, void (*done)(void *arg))
{
	return send_test(p, TEST_SILENCE, MIN(margin_ms + 2 * p->_close_ms, max_ms), done);
}

static enum server_presence note_result(struct port_probe *p, const struct test_request *t)
{
	const struct probe_record *r = test_request_result(t);

	if (presence_of(r) == PRESENCE_CLOSING)
		p->_close_ms = r->ms;
	return presence_of(r);
}

/* Tests whether the application was there before the request, given that the silence after it has failed.
 * A forwarder does not reset a silent connection, but a listening socket that is closed does. */
static bool has_died(const struct port_probe *p)
{
	const struct probe_record *after = test_request_result(p->_silence);

	if (p->_before)
		return after->ms < test_request_result(p->_before)->ms;
	return p->server->presence == PRESENCE_GONE &&
	       (presence_of(after) == PRESENCE_GONE || after->error == ECONNRESET);
}

static void on_silence_ended(void *arg)
{
	struct port_probe *p = arg;
	enum server_presence found = note_result(p, p->_silence);

	if (found != PRESENCE_HERE && p->_request && has_died(p)) {
		p->_effect = PORT_PROBE_FATAL;
		log_notice("health",
			"%s/%s may have stopped right after the readiness request GET %s, so its "
			"next start is tested without it; if this recurs, check the application's "
			"log, or add an HTTP check",
			p->server->backend->conf->name, p->server->name, path);
	} else if (p->_effect == PORT_PROBE_FATAL &&
		   (found == PRESENCE_HERE ||
			   test_request_result(p->_silence)->ms > BEFORE_MAX_MS)) {
		p->_effect = PORT_PROBE_HARMLESS;
	}
	p->done(p->arg, found);
}

static void start_last_silence(struct port_probe *p)
{
	uint64_t margin_ms = RETURN_MARGIN_MS;

	if (p->server->presence == PRESENCE_IN_DOUBT)
		margin_ms = DOUBT_MARGIN_MS;
	else if (p->server->presence == PRESENCE_CLOSING)
		margin_ms = CLOSING_MARGIN_MS;
	p->_silence = stay_silent(p, margin_ms, REPLY_MS, on_silence_ended);
}

static void on_repeat_ended(void *arg)
{
	struct port_probe *p = arg;

	if (note_result(p, p->_repeat) == PRESENCE_HERE)
		p->done(p->arg, PRESENCE_HERE);
	else
		start_last_silence(p);
}

static void start_repeat(struct port_probe *p)
{
	p->_repeat = send_test(p, TEST_READINESS, REPLY_MS, on_repeat_ended);
}

static void on_request_ended(void *arg)
{
	struct port_probe *p = arg;
	enum server_presence found = note_result(p, p->_request);

	if (found == PRESENCE_CLOSING && p->_close_ms > STALL_MS && server_is_awaited(p->server))
		return start_repeat(p);
	if (found == PRESENCE_CLOSING)
		return start_last_silence(p);
	if (test_request_result(p->_request)->error == ETIMEDOUT &&
		p->server->presence == PRESENCE_GONE)
		p->_effect = PORT_PROBE_IGNORED;
	p->done(p->arg, found);
}

static void start_request(struct port_probe *p)
{
	p->_request = send_test(p, TEST_READINESS, REPLY_MS, on_request_ended);
}

static void on_first_silence_ended(void *arg)
{
	struct port_probe *p = arg;
	enum server_presence found = note_result(p, p->_before);

	if (found == PRESENCE_HERE)
		start_request(p);
	else
		p->done(p->arg, found);
}

void port_probe_start(struct port_probe *p)
{
	port_probe_stop(p);
	if (p->_effect == PORT_PROBE_IGNORED && p->server->presence == PRESENCE_CLOSING)
		p->_effect = PORT_PROBE_HARMLESS;
	if (p->_effect != PORT_PROBE_HARMLESS && server_is_awaited(p->server))
		start_last_silence(p);
	else if (p->server->presence == PRESENCE_CLOSING)
		p->_before =
			stay_silent(p, RETURN_MARGIN_MS, BEFORE_MAX_MS, on_first_silence_ended);
	else
		start_request(p);
}

static bool is_running(const struct test_request *t)
{
	return t && !test_request_result(t);
}

bool port_probe_is_running(const struct port_probe *p)
{
	return is_running(p->_before) || is_running(p->_request) || is_running(p->_repeat) ||
	       is_running(p->_silence);
}

void port_probe_stop(struct port_probe *p)
{
	test_request_free(p->_before);
	test_request_free(p->_request);
	test_request_free(p->_repeat);
	test_request_free(p->_silence);
	p->_before = p->_request = p->_repeat = p->_silence = NULL;
}
