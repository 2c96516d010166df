#include "control/monitoring/problem_sources/sources.h"

#include "config/check.h"
#include "config/discovered/discovery.h"
#include "config/reader/units.h"
#include "control/backends/servers/outage_events.h"
#include "control/backends/servers/restart.h"
#include "control/backends/servers/skipping.h"
#include "control/core/process.h"
#include "control/failover/vip/vip.h"
#include "control/monitoring/failures/advice.h"
#include "control/monitoring/stats/sampler.h"
#include "control/routing/discovery/discovery.h"
#include "net/local_addr.h"
#include "net/unix_addr.h"
#include "paths/folder.h"
#include "paths/paths.h"
#include "runtime/forwarding/cover.h"
#include "runtime/route.h"
#include "tls/client_error.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { SLOW_MS = 500, SLOW_SAMPLES_MIN = 20, MINUTE_MS = 60000 };
enum { CLUES_MAX = 32 }; /* per pass, so that a mass outage does not delay the loop */

struct pass {
	const struct subsystems *deps;
	struct problems *list;
	const struct server *unchecked; /* one whose check this node could not start */
	unsigned n_clues;
	bool has_folder;
	int landlock_error;    /* of some folder */
	bool is_restart;       /* the current backend's outage is no fault so far */
	struct textbuf advice; /* for the current server */
};

/* --- responses --- */

static bool exceeds_error_rate(
	const struct recent_counts *c, uint64_t excused, char text[PROBLEM_TEXT_SIZE])
{
	uint64_t server_errors = c->classes[COUNTERS_STATUS_CLASSES - 1];
	uint64_t serious = c->failed > excused ? c->failed - excused : 0;
	char detail[48] = "";

	if (serious < ERRORS_MIN || serious * 100 <= c->finished * ERRORS_PERCENT)
		return false;
	if (server_errors > 0)
		snprintf(detail, sizeof(detail), " (%" PRIu64 " with 5xx)", server_errors);
	snprintf(text, PROBLEM_TEXT_SIZE,
		"%" PRIu64 " of %" PRIu64 " %s failed in the last 5 minutes%s", c->failed,
		c->finished, server_errors > 0 ? "requests" : "sessions", detail);
	return true;
}

/* A healthy server may close the connection of an unwanted request, as nginx's `return 444` does. */
bool problems_is_failing(const struct recent_counts *c, char text[PROBLEM_TEXT_SIZE])
{
	bool serves_half = 2 * c->failed <= c->finished;

	return exceeds_error_rate(c, c->harmless + (serves_half ? c->dropped : 0), text);
}

/* Returns the backend that had the failed request, or that would have had it. May return NULL. */
static const struct backend *backend_of(const struct subsystems *deps, const struct failure *f)
{
	const struct config *c = deps->process->config;
	const struct http_request get = {
		.method_text = span_str("GET"), .path = span_str(f->path[0] ? f->path : "/")};
	struct match_input in = {.host = span_str(f->host), .request = &get};

	for (size_t i = 0; f->backend[0] && i < c->n_backends; i++)
		if (strncmp(c->backends[i].name, f->backend, sizeof(f->backend) - 1) == 0)
			return servers_backend(deps->servers, i);
	for (size_t i = 0; !f->backend[0] && i < c->n_listeners; i++) {
		const struct config_listener *l = &c->listeners[i];
		int route = l->mode == MODE_HTTP && strncmp(l->name, f->listener,
							    sizeof(f->listener) - 1) == 0
				    ? route_find(l, &in, &(size_t){0})
				    : ROUTE_NONE;

		if (route >= 0 && config_route_has_backends(&l->routes[route]) &&
			l->routes[route].backend >= 0)
			return servers_backend(deps->servers, (size_t)l->routes[route].backend);
	}
	return NULL;
}

bool problems_failure_is_fault(void *subsystems, const struct failure_row *row)
{
	const struct subsystems *deps = subsystems;
	const struct failure *f = &row->failure;
	char unused[PROBLEM_TEXT_SIZE];
	const struct backend *b;
	struct recent_counts c;

	if (row->recent == 0 || failure_blame(f) == BLAME_CLIENT)
		return false;
	b = backend_of(deps, f);
	if (!b)
		return false;
	/* Successful requests count on other nodes, so the share of failures says nothing here. */
	if (b->conf->elsewhere)
		return forwarding_count_elsewhere(servers_snapshot(deps->servers), b->conf) == 0;
	recent_backend(sampler_recent(deps->sampler), b, &c);
	/* Middleware ended these requests, so the backend has not counted them. Those that a stop ended
	 * are left out, because the successful requests of that process are unknown. */
	if (!f->backend[0] && failure_reason(f) != END_STOPPING) {
		c.failed += row->recent;
		c.finished += row->recent;
	}
	return problems_is_failing(&c, unused);
}

/* Covers only HTTP, because a TCP server may rightly stay silent until the client asks. */
bool problems_is_slow(const struct recent_counts *c, char text[PROBLEM_TEXT_SIZE])
{
	uint64_t ms = recent_percentile_us(c->first_byte, 95) / 1000, responses = 0;

	for (unsigned i = 0; i < COUNTERS_STATUS_CLASSES; i++)
		responses += c->classes[i];
	if (responses < SLOW_SAMPLES_MIN || ms <= SLOW_MS)
		return false;
	snprintf(text, PROBLEM_TEXT_SIZE,
		"slow responses in the last 5 minutes: first byte p95 %" PRIu64 " ms", ms);
	return true;
}

PROBLEM_KIND(server_errors, PROBLEM_WARNING,
	"Like `backend_errors`, for one server. A notice if fewer requests [keep "
	"failing](internals/outlier-detection.md#problems-of-servers-that-stay-in-service).",
	"Check the service's log.", .no_alert = true);
PROBLEM_KIND(backend_errors, PROBLEM_CRITICAL,
	"More than 10 % of the backend's sessions failed in the last 5 minutes, and at least 5. "
	"Statuses 501 and 505 for methods other than GET, and resets of open WebSockets, do not "
	"count. Closes within 1 s without a response give only a notice while at most half fail.",
	"Check the service's log.", .no_alert = true);
PROBLEM_KIND(server_slow, PROBLEM_NOTICE,
	"Like `backend_slow`, for one server. Or some of its requests [get no "
	"response](internals/outlier-detection.md#problems-of-servers-that-stay-in-service).",
	"If that is unusual, check the service's load.", .no_alert = true);
PROBLEM_KIND(backend_slow, PROBLEM_NOTICE,
	"The p95 time to first byte of at least 20 recent HTTP responses is above 500 ms.",
	"If that is unusual, check the service's load.", .no_alert = true);
PROBLEM_KIND(server_down, PROBLEM_WARNING, "A server is down.",
	"Start it. `show health` has the cause.", .alert = "server_down", .joint = " is ");
PROBLEM_KIND(server_ejected, PROBLEM_WARNING,
	"A server is [ejected](backends.md#outlier-detection), or has not fully returned. This "
	"replaces its `server_errors` and `server_slow`. A notice for slowness, in the first "
	"minute after a hang, and after a minute of trial without a failure.",
	"Check the service's log and load. It returns automatically.", .joint = " is ");
PROBLEM_KIND(server_hung, PROBLEM_CRITICAL,
	"A server responds to no request, and cannot be ejected.",
	"Check the service's log, or restart it.", .joint = " is ");
PROBLEM_KIND(server_failing, PROBLEM_NOTICE,
	"A server that is still up fails checks. A fault for `diagnose --check NAME`, unless they "
	"only time out.",
	"See `show health`.", .joint = " is ");
PROBLEM_KIND(server_disabled, PROBLEM_NOTICE, "An operator drained or disabled a server.",
	"Run `aegisctl ready B/S`.", .joint = " was ");
PROBLEM_KIND(server_tls, PROBLEM_NOTICE, "A TLS handshake with a server failed in the last minute.",
	"Check its certificate and the backend's `tls`.", .is_cause = true);
PROBLEM_KIND(server_unweighted, PROBLEM_NOTICE, "A server has weight 0.", "Run `set weight`.");
PROBLEM_KIND(backend_down, PROBLEM_CRITICAL, "The backend has servers, but none is usable.",
	"Start a server, or set one to `ready`.", .alert = "backend_down");
PROBLEM_KIND(backend_empty, PROBLEM_NOTICE, "A backend has no servers.", "Add one.",
	.alert = "backend_down", .is_cause = true);
PROBLEM_KIND(backend_restarting, PROBLEM_NOTICE,
	"No server is ready, and requests [wait for a restart](monitoring.md#restarts).",
	"If you did not restart the application, check its log.", .alert = "backend_down",
	.is_cause = true);
PROBLEM_KIND(check_host_unclear, PROBLEM_NOTICE,
	"An HTTP check passes with [only one](backends.md#checking-an-http-response) "
	"of the site's host and the server's own.",
	"Set `health.host`.");
PROBLEM_KIND(files_unconfined, PROBLEM_NOTICE,
	"The process that serves [static files](static-files.md) runs without Landlock, so a bug "
	"in it could expose any file that aegislb's user may read.",
	"Use Linux 5.13 or later. If the boot option `lsm=` is set, or the kernel is Proxmox's, "
	"add `landlock` to that option.");
PROBLEM_KIND(checks_blocked, PROBLEM_WARNING, "This node cannot start health checks.",
	"Check `LimitNOFILE=`, local ports and the firewall.");

enum { MOVE_ADVICE_SIZE = 480 };

/* Explains why outlier detection leaves clients on a faulty server, and how to move them. */
static const char *advise_on_moving(
	const struct pass *p, const struct server *s, const char *name, char ret[MOVE_ADVICE_SIZE])
{
	size_t usable = backend_usable(s->backend, false) + backend_usable(s->backend, true);

	ret[0] = '\0';
	if (s->outlier.why_clients_stay && (s->outlier.has_sibling || usable > 1))
		snprintf(ret, MOVE_ADVICE_SIZE,
			"; clients stay because %s: `aegisctl maint %.300s%s` moves them",
			s->outlier.why_clients_stay, name,
			server_home(p->deps->process->config, s) ? " local" : "");
	return ret;
}

static void check_responses(
	const struct pass *p, const struct backend *b, const struct server *s, const char *name)
{
	const struct recent *recent = sampler_recent(p->deps->sampler);
	bool keeps_failing = s && s->outlier.is_degraded && s->outlier.cause == OUTLIER_ERRORS;
	bool is_stuck = s && s->outlier.is_degraded && !keeps_failing;
	char text[PROBLEM_TEXT_SIZE], move[MOVE_ADVICE_SIZE];
	struct problem errors = s ? problem_server_errors : problem_backend_errors;
	struct recent_counts c;
	bool is_failing;

	if (p->list->for_alerts)
		return;
	if (s)
		recent_server(recent, s, &c);
	else
		recent_backend(recent, b, &c);
	is_failing = exceeds_error_rate(&c, c.harmless, text);
	if (!problems_is_failing(&c, text))
		errors.severity = PROBLEM_NOTICE;
	if (keeps_failing)
		problems_add(p->list, &errors, name, "%s: check the service's log%s",
			is_failing ? text : s->outlier.evidence,
			advise_on_moving(p, s, name, move));
	else if ((s || b->down_since.us == 0) && is_failing)
		problems_add(p->list, &errors, name, "%s: check the service's log", text);
	if (is_stuck)
		problems_add(p->list, &problem_server_slow, name,
			"%s: check the service's log and load%s", s->outlier.evidence,
			advise_on_moving(p, s, name, move));
	else if (problems_is_slow(&c, text))
		problems_add(p->list, s ? &problem_server_slow : &problem_backend_slow, name,
			"%s: if that is unusual, check the service's load", text);
}

/* --- servers --- */

/* Returns advice for a check result. */
static const char *advice(enum check_status status, bool sends_header)
{
	switch (status) {
	case CHECK_L4REFUSED:
		return "nothing listens there: start the service, or correct the address";
	case CHECK_L4TIMEOUT:
		return "no response: check that the host is up and that no firewall drops the "
		       "packets";
	case CHECK_L4UNREACHABLE:
		return "the host is unreachable: check the address and the routing table";
	case CHECK_L4RESET:
	case CHECK_L6RESET:
	case CHECK_L7RESET:
		return sends_header ? "the service closes the connection: check its log, and that "
				      "it accepts the PROXY header"
				    : "the service closes the connection: check its log, and "
				      "whether it requires a PROXY header (proxy_protocol)";
	case CHECK_L6TIMEOUT:
	case CHECK_L6RESPONSE:
		return sends_header ? "the TLS handshake fails: check the port, and that the "
				      "service accepts the PROXY header"
				    : "the TLS handshake fails: check the port, and whether the "
				      "service requires a PROXY header (proxy_protocol)";
	case CHECK_L6CERTIFICATE:
		return "its certificate is not accepted: renew it, or correct health.ca and "
		       "health.host";
	case CHECK_L7TIMEOUT:
	case CHECK_L7ENDLESS:
		return "the response timed out: check whether the service is overloaded";
	case CHECK_L7STATUS:
		return "the response status does not match health.expect: check the service's log, "
		       "and health.path for an HTTP check";
	case CHECK_L7MALFORMED:
		return "the response is invalid or lacks the expected content: check the port and "
		       "the service's log";
	case CHECK_L4ERROR:
	case CHECK_SOCKET:
		return "this node could not start the check: see its log and resource limits";
	case CHECK_INI:
	case CHECK_L4OK:
	case CHECK_L6OK:
	case CHECK_L7OK:
	case CHECK_STATUSES:
		break;
	}
	return "";
}

static bool fails_its_checks(const struct server *s)
{
	enum check_status last = s->last_check.status;

	return s->checks_enabled && last != CHECK_INI && !check_statuses[last].ok;
}

static void advise_on_refusal(struct pass *p, const struct server *s, struct textbuf *out)
{
	struct failure f = {0};

	if (problems_checks_other_port(s))
		return textbuf_str(out, "nothing listens on the port of the check: start the "
					"service, or correct that port");
	if (p->n_clues++ < CLUES_MAX)
		f.clue = problems_server_clue(p->deps, s);
	if (!f.clue.name[0])
		return textbuf_str(out, advice(CHECK_L4REFUSED, false));
	snprintf(f.backend, sizeof(f.backend), "%s", s->backend->conf->name);
	textbuf_str(out, "nothing listens there: ");
	failure_advise(&f, out);
}

/* The settings of an HTTP check, as the operator writes them. */
struct check_keys {
	const char *host, *path, *expect;
};

static struct check_keys check_keys_of(const struct config_backend *b)
{
	if (text_starts(b->name, CONFIG_DISCOVERED_PREFIX))
		return (struct check_keys){"the label healthcheck.hostname",
			"the label healthcheck.path", "the label healthcheck.status"};
	return (struct check_keys){"health.host", "health.path", "health.expect"};
}

/* A server with virtual hosts may refuse an unknown name in any of these ways. */
static bool may_lack_host(const struct server *s)
{
	const struct config_health *h = &s->backend->conf->health;
	int code = s->last_check.code;

	if (!(h->steps & HEALTH_STEP_HTTP) || h->host ||
		(h->site_host && !problems_checks_other_port(s)))
		return false;
	return s->last_check.status == CHECK_L7RESET ||
	       s->last_check.hint == CHECK_HINT_NO_RESPONSE ||
	       (s->last_check.status == CHECK_L7STATUS &&
		       (code / 100 == 3 || code == 400 || code == 403 || code == 404 ||
			       code == 421));
}

/* Returns false if the status says nothing about the check's settings. */
static bool advise_on_status(int code, struct check_keys keys, struct textbuf *out)
{
	if (code / 100 == 3 || code == 401 || code == 403)
		textbuf_fmt(out, "set %s to a page that %s, or add %d to %s", keys.path,
			code < 400 ? "does not redirect" : "needs no login", code, keys.expect);
	else if (code == 404)
		textbuf_fmt(out, "set %s to a page that exists", keys.path);
	else if (code == 400 || code == 421)
		textbuf_fmt(out,
			"check that the service accepts the check's host name (%s), and whether "
			"the port needs TLS",
			keys.host);
	else
		return false;
	return true;
}

/* Returns advice that also draws on the check's settings. It is valid until the next call. */
static const char *advice_on_check(struct pass *p, const struct server *s)
{
	const struct config_backend *b = s->backend->conf;
	enum check_status status = s->last_check.status;
	const char *general = advice(status, b->proxy_protocol != PROXY_OFF);
	struct textbuf *out = &p->advice;

	textbuf_clear(out);
	if (may_lack_host(s))
		textbuf_fmt(out, "if the service needs the site's host name, set %s; otherwise ",
			check_keys_of(b).host);
	if (status == CHECK_L4REFUSED)
		advise_on_refusal(p, s, out);
	else if (status != CHECK_L7STATUS || !(b->health.steps & HEALTH_STEP_HTTP) ||
		 !advise_on_status(s->last_check.code, check_keys_of(b), out))
		textbuf_str(out, general);
	textbuf_char(out, '\0');
	return out->failed ? general : out->buf;
}

/* A local address names another service on each node, so the peers' results say nothing about it. */
static const char *advice_on(struct pass *p, const struct server *s, const char *address)
{
	enum check_status status = s->last_check.status;
	enum check_hint hint = s->last_check.hint;

	if (s->backend->conf->tls && status == CHECK_L6CERTIFICATE)
		return "its certificate is not accepted: correct tls.ca and tls.server_name, or "
		       "renew an expired one; tls = { verify = false; } lets anyone on the network "
		       "pose as the server";
	if (s->backend->conf->tls && hint == CHECK_HINT_CLIENT_CERTIFICATE)
		return "set the backend's tls.certificate and tls.key";
	if (s->backend->conf->tls && status == CHECK_L6RESPONSE && hint == CHECK_HINT_SERVER_NAME)
		return "the server may need the site's name (SNI): set tls.server_name";
	if (status == CHECK_L7STATUS && (s->backend->conf->health.steps & HEALTH_STEP_MYSQL))
		return "the server refuses the check: see its log, and check that health.user can "
		       "log in from this node without a password";
	if (s->addr.family == AF_UNIX && paths_sandbox_hint(address)[0])
		return paths_sandbox_hint(address);
	if (unix_addr_is_folder(&s->addr))
		return paths_folder_fault(s->last_check.folder_error).cure;
	if (s->addr.family == AF_UNIX && hint == CHECK_HINT_NO_PERMISSION)
		return "give aegislb's user write permission on the socket, and access to its "
		       "directory";
	if ((status == CHECK_L4TIMEOUT || status == CHECK_L4UNREACHABLE) &&
		text_starts(s->backend->conf->name, CONFIG_DISCOVERED_PREFIX))
		return "the container is unreachable: aegislb must share a network with it";
	if (!p->list->for_alerts && s->addr.family != AF_UNIX &&
		shared_health_count(p->deps->shared_health, s).others_up > 0 &&
		!addr_is_local(&s->addr))
		return "other nodes reach it: check this node's routes and firewalls";
	return advice_on_check(p, s);
}

static bool is_timeout(enum check_status status)
{
	return status == CHECK_L4TIMEOUT || status == CHECK_L6TIMEOUT ||
	       status == CHECK_L7TIMEOUT || status == CHECK_L7ENDLESS;
}

/* One failed check is no fault of the node. While the backend is down, its own alert covers the servers. */
static void report_health(struct pass *p, const struct server *s, const char *name)
{
	struct problem down = problem_server_down, failing = problem_server_failing;
	char text[ADDR_TEXT_MAX], status[32], cause[CHECK_CAUSE_MAX];
	const char *address = addr_format(&s->addr, text);
	const char *home = server_home(p->deps->process->config, s);
	int passed, needed;

	failing.is_cause = !is_timeout(s->last_check.status);
	down.no_alert = s->leaving || s->backend->down_since.us != 0;
	if (p->is_restart)
		down.severity = PROBLEM_NOTICE;
	health_count(&s->health, &passed, &needed);
	if (s->unresolved && s->last_check.hint == CHECK_HINT_MEMBER_STOPPED)
		problems_add(p->list, &down, name,
			"DOWN (%s): start it, or open its cluster port; see `show cluster`",
			s->last_check.detail);
	else if (s->unresolved)
		problems_add(p->list, &down, name,
			"DOWN (%s): check the name and the nameservers; see `show dns`",
			s->last_check.detail);
	else if (fails_its_checks(s))
		problems_add(p->list, server_is_up(s) ? &failing : &down, name,
			"%s (%s at %.512s%s%s): %s",
			server_is_up(s) ? server_status(s, status) : "DOWN",
			last_check_text(s, cause), address, home ? " on " : "", home ? home : "",
			advice_on(p, s, address));
	else if (s->checks_enabled && passed > 0)
		problems_add(p->list, &down, name, "DOWN (recovering: %d of %d checks passed)",
			passed, needed);
	else
		problems_add(
			p->list, &down, name, "DOWN (marked down): `show events` has the cause");
}

/* A healthy server that works on one long request is ejected too. */
static bool may_only_be_busy(const struct outlier_status *o)
{
	return !outlier_any_leave(&o->leavers) &&
	       (o->cause == OUTLIER_SLOW ||
		       (o->cause == OUTLIER_SILENT &&
			       !mono_reached(mono_now(), mono_add_ms(o->since, MINUTE_MS))));
}

static void report_outlier(const struct pass *p, const struct server *s, const char *name)
{
	static const char *const remedies[OUTLIER_CAUSES] = {
		[OUTLIER_ERRORS] = "check the service's log",
		[OUTLIER_SILENT] = "check the service's log, or restart it",
		[OUTLIER_SLOW] = "check the service's load",
	};
	bool is_hung = server_is_hung(s);
	const char *remedy = remedies[is_hung ? OUTLIER_SILENT : s->outlier.cause];
	/* An alert's subject already names the node. */
	const char *home = p->list->for_alerts ? NULL : server_home(p->deps->process->config, s);
	struct problem kind = is_hung ? problem_server_hung : problem_server_ejected;
	char move[MOVE_ADVICE_SIZE];

	if (s->outlier.seems_repaired) {
		kind.severity = PROBLEM_NOTICE;
		remedy = "no failure for a minute: check that it returns as requests arrive";
	}
	/* The alert has a delay of its own. */
	if (!is_hung && !p->list->for_alerts && may_only_be_busy(&s->outlier))
		kind.severity = PROBLEM_NOTICE;
	problems_add(p->list, &kind, name, "%s%s%s: %s; %s%s", is_hung ? "hung" : "ejected",
		home ? " on " : "", home ? home : "", s->outlier.evidence, remedy,
		advise_on_moving(p, s, name, move));
}

static void check_server(struct pass *p, const struct server *s)
{
	char name[PROBLEM_TEXT_SIZE];

	snprintf(name, sizeof(name), "%s/%s", s->backend->conf->name, s->name);
	if (s->last_check.landlock_error)
		p->landlock_error = s->last_check.landlock_error;
	if (s->admin != SERVER_READY)
		return problems_add(p->list, &problem_server_disabled, name,
			"set to %s by an operator: undo with `set server %s state ready`",
			s->admin == SERVER_DRAIN ? "drain" : "maintenance", name);
	if (s->checks_enabled && s->last_check.status == CHECK_SOCKET)
		p->unchecked = s;
	if (server_is_ejected(s) || server_is_hung(s))
		return report_outlier(p, s, name);
	if (!server_is_up(s) || fails_its_checks(s))
		report_health(p, s, name);
	else if (s->tls_error && !mono_reached(mono_now(), mono_add_ms(s->tls_error_at, MINUTE_MS)))
		problems_add(p->list, &problem_server_tls, name,
			"a TLS handshake failed in the last minute: %s",
			tls_strerror(s->tls_error));
	else if (s->weight == 0)
		problems_add(p->list, &problem_server_unweighted, name,
			"has weight 0 and gets no connections: `set weight %s 1`", name);
	if (server_is_up(s))
		check_responses(p, s->backend, s, name);
}

static void report_unclear_host(const struct pass *p, const struct backend *b)
{
	const char *site = b->conf->health.site_host;

	for (size_t i = 0; site && i < b->n_servers; i++)
		if (b->servers[i]->last_check.hosts_differ &&
			b->conf->health.steps & HEALTH_STEP_HTTP)
			return problems_add(p->list, &problem_check_host_unclear, b->conf->name,
				"the check passes on only one of the site and the default "
				"virtual host of %s: to choose one, set "
				"health.host to \"%.*s\" or \"{server}\"",
				b->servers[i]->name, (int)strcspn(site, ":"), site);
}

/* Subrequests do not wait. The routes of an absent container are not in http_routes. */
static bool holds_requests(const struct backend *b)
{
	return b->restart.state == RESTART_WAITING &&
	       (b->http_routes || text_starts(b->conf->name, CONFIG_DISCOVERED_PREFIX));
}

/* A long restart_wait must not hide an outage, and TCP clients fail at once. */
static bool is_harmless_restart(const struct config *c, const struct backend *b)
{
	if (!holds_requests(b) || backend_unready_us(b, mono_now()) / 1000 >= 2 * MINUTE_MS)
		return false;
	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].mode != MODE_HTTP &&
			config_uses_backend(&c->listeners[i], (int)b->index))
			return false;
	return true;
}

static void report_restart(const struct pass *p, const struct backend *b)
{
	uint32_t n = atomic_load_explicit(&p->deps->load->queued[b->slot], memory_order_relaxed);
	uint64_t spent_ms = mono_diff_us(b->restart.since, mono_now()) / 1000;
	uint64_t wait_ms = b->conf->restart_wait_ms;
	const char *node = n == 0 ? backend_forwarded_to(p->deps->servers, b) : NULL;
	struct problem kind = problem_backend_restarting;
	char setting[32];

	kind.is_cause = !node;
	if (node)
		return problems_add(p->list, &kind, b->conf->name,
			"no server is ready: forwarding requests to %s", node);
	problems_add(p->list, &kind, b->conf->name,
		"%u %s for a restart; %" PRIu64 " s left of restart_wait = \"%s\"", n,
		n == 1 ? "request waits" : "requests wait",
		wait_ms > spent_ms ? (wait_ms - spent_ms + 999) / 1000 : 0,
		config_duration_text(wait_ms, setting));
}

static void report_unusable(const struct pass *p, const struct backend *b)
{
	static const char track_advice[] =
		"; it works on another node, but the VIP stays here while any server works: to "
		"move it for this service, check the service in cluster.track";
	const char *node = backend_forwarded_to(p->deps->servers, b);
	const char *trying = backend_skips_servers(b)
				     ? ": trying only the servers that passed their check last"
				     : ": trying all ready servers anyway";

	if (node)
		problems_add(p->list, &problem_backend_down, b->conf->name,
			"no usable server: forwarding requests to %s", node);
	else
		problems_add(p->list, &problem_backend_down, b->conf->name,
			"no usable server%s%s%s",
			b->restart.state == RESTART_EXPIRED ? ", and restart_wait has expired" : "",
			b->failing_open && !holds_requests(b) && !b->conf->files ? trying : "",
			vip_holds_without(p->deps->vip, b->index) ? track_advice : "");
}

static void check_outage(const struct pass *p, const struct backend *b)
{
	const char *name = b->conf->name;
	const char *node = discovery_is_awaited_by(p->deps->discovery, b)
				   ? backend_forwarded_to(p->deps->servers, b)
				   : NULL;
	struct problem on_other_node = problem_backend_empty;

	/* A node need not run an engine. If it should, discovery_failed says so. */
	on_other_node.no_alert = true;
	on_other_node.is_cause = false;
	if (node)
		problems_add(p->list, &on_other_node, name,
			"has no container on this node: forwarding requests to %s", node);
	else if (b->n_servers == 0 && b->conf->members)
		problems_add(p->list, &problem_backend_down, name,
			"no cluster member announces a listener named %s; check `members` "
			"and \"show cluster\"",
			b->conf->members);
	else if (b->conf->is_unconfirmed)
		problems_add(p->list, &problem_backend_empty, name,
			"has no servers until the container engine confirms their "
			"addresses; see `show discovery`");
	else if (b->n_servers == 0)
		problems_add(p->list, &problem_backend_empty, name, "has no servers%s",
			text_starts(name, CONFIG_DISCOVERED_PREFIX)
				? ": no running container provides it; `show discovery` "
				  "lists the names"
				: "");
	else if (backend_usable(b, false) + backend_usable(b, true) == 0 ||
		 b->restart.state != RESTART_NONE)
		report_unusable(p, b);
}

void problems_of_backends(const struct subsystems *deps, struct problems *list)
{
	struct pass p = {.deps = deps, .list = list};

	for (size_t i = 0; i < servers_backends(deps->servers); i++) {
		const struct backend *b = servers_backend(deps->servers, i);
		const char *name = b->conf->name;

		if (b->conf->elsewhere)
			continue;
		p.has_folder |= b->conf->files != NULL;
		p.is_restart = is_harmless_restart(deps->process->config, b);
		if (holds_requests(b))
			report_restart(&p, b);
		if (!p.is_restart && !config_backend_is_only_awaited(b->conf))
			check_outage(&p, b);
		check_responses(&p, b, NULL, name);
		report_unclear_host(&p, b);
		for (size_t k = 0; k < b->n_servers; k++)
			check_server(&p, b->servers[k]);
	}
	textbuf_release(&p.advice);
	problems_of_nodes(deps, list);
	if (p.has_folder)
		problems_of_denied_files(deps, list);
	if (p.landlock_error == EOPNOTSUPP)
		problems_add(list, &problem_files_unconfined, NULL,
			"static files are served without Landlock, because the kernel was booted "
			"without it: set the boot option lsm= to the list in "
			"/sys/kernel/security/lsm plus landlock, on the host if this is a "
			"container, and reboot");
	else if (p.landlock_error)
		problems_add(list, &problem_files_unconfined, NULL,
			"static files are served without Landlock: it needs Linux 5.13, and a "
			"systemd unit or container that allows it; after an upgrade, restart the "
			"service once");
	if (p.unchecked)
		problems_add(list, &problem_checks_blocked, NULL,
			"cannot run health checks (%s): check LimitNOFILE=, local ports and "
			"outgoing firewall rules",
			p.unchecked->last_check.detail);
}
