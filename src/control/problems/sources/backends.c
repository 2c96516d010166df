#include "control/problems/sources/sources.h"

#include "control/core/process.h"
#include "control/stats/sampler.h"
#include "net/local_addr.h"
#include "paths/paths.h"
#include "tls/client_error.h"

#include <inttypes.h>
#include <stdio.h>

enum {
	FAILED_PERCENT = 10,
	FAILED_MIN = 5,
	SLOW_MS = 500,
	SLOW_SAMPLES_MIN = 20,
	MINUTE_MS = 60000
};

struct pass {
	const struct stat_deps *stat;
	const struct shared_health *health;
	struct problems *list;
	const struct server *unchecked; /* one whose check this node could not start */
};

/* --- responses --- */

bool problems_is_failing(const struct recent_counts *c, char text[PROBLEM_TEXT_SIZE])
{
	uint64_t server_errors = c->classes[COUNTERS_STATUS_CLASSES - 1];
	char detail[48] = "";

	if (c->failed < FAILED_MIN || c->failed * 100 <= c->finished * FAILED_PERCENT)
		return false;
	if (server_errors > 0)
		snprintf(detail, sizeof(detail), " (%" PRIu64 " with 5xx)", server_errors);
	snprintf(text, PROBLEM_TEXT_SIZE,
		"%" PRIu64 " of %" PRIu64 " %s failed in the last 5 minutes%s", c->failed,
		c->finished, server_errors > 0 ? "requests" : "sessions", detail);
	return true;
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

static void check_responses(
	const struct pass *p, const struct backend *b, const struct server *s, const char *name)
{
	const struct recent *recent = sampler_recent(p->stat->sampler);
	struct problem errors = {s ? PROBLEM_WARNING : PROBLEM_CRITICAL,
		s ? "server_errors" : "backend_errors", name, .no_alert = true};
	struct problem slow = {
		PROBLEM_WARNING, s ? "server_slow" : "backend_slow", name, .no_alert = true};
	char text[PROBLEM_TEXT_SIZE];
	struct recent_counts c;

	if (p->list->for_alerts)
		return;
	if (s)
		recent_server(recent, s, &c);
	else
		recent_backend(recent, b, &c);
	if ((s || b->down_since.us == 0) && problems_is_failing(&c, text))
		problems_report(p->list, &errors, "%s: check the service's log", text);
	if (problems_is_slow(&c, text))
		problems_report(p->list, &slow, "%s: check the service's load", text);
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
		return "the response status does not match health.expect: check the service's log";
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

/* A local address names another service on each node, so the peers' results say nothing about it. */
static const char *advice_on(const struct pass *p, const struct server *s, const char *address)
{
	enum check_status status = s->last_check.status;

	if (s->backend->conf->tls && status == CHECK_L6CERTIFICATE)
		return "its certificate is not accepted: renew it, or correct tls.ca and "
		       "tls.server_name";
	if (s->addr.family == AF_UNIX && paths_sandbox_hint(address)[0])
		return paths_sandbox_hint(address);
	if (!p->list->for_alerts && s->addr.family != AF_UNIX &&
		shared_health_count(p->health, s).others_up > 0 && !addr_is_local(&s->addr))
		return "other nodes reach it: check this node's routes and firewalls";
	return advice(status, s->backend->conf->proxy_protocol != PROXY_OFF);
}

/* One failed check is no fault of the node. While the backend is down, its own alert covers the servers. */
static void report_health(const struct pass *p, const struct server *s, const char *name)
{
	struct problem down = {PROBLEM_WARNING, "server_down", name,
		.no_alert = s->leaving || s->backend->down_since.us != 0};
	struct problem failing = {PROBLEM_NOTICE, "server_failing", name, .is_cause = true};
	char address[ADDR_TEXT_MAX], status[32], cause[CHECK_CAUSE_MAX];
	const char *home = server_home(p->stat->process->config, s);
	int passed, needed;

	health_count(&s->health, &passed, &needed);
	addr_format(&s->addr, address);
	if (s->unresolved)
		problems_report(p->list, &down,
			"DOWN (%s): check the name and the nameservers; see `show dns`",
			s->last_check.detail);
	else if (fails_its_checks(s))
		problems_report(p->list, server_is_up(s) ? &failing : &down,
			"%s (%s at %s%s%s): %s",
			server_is_up(s) ? server_status(s, status) : "DOWN",
			last_check_text(s, cause), address, home ? " on " : "", home ? home : "",
			advice_on(p, s, address));
	else if (s->checks_enabled && passed > 0)
		problems_report(p->list, &down, "DOWN (recovering: %d of %d checks passed)", passed,
			needed);
	else
		problems_report(p->list, &down, "DOWN (marked down): `show events` has the cause");
}

static void check_server(struct pass *p, const struct server *s)
{
	char name[PROBLEM_TEXT_SIZE];

	snprintf(name, sizeof(name), "%s/%s", s->backend->conf->name, s->name);
	if (s->admin != SERVER_READY)
		return problems_add(p->list, PROBLEM_NOTICE, "server_disabled", name,
			"set to %s by an operator: undo with `set server %s state ready`",
			s->admin == SERVER_DRAIN ? "drain" : "maintenance", name);
	if (s->checks_enabled && s->last_check.status == CHECK_SOCKET)
		p->unchecked = s;
	if (!server_is_up(s) || fails_its_checks(s))
		report_health(p, s, name);
	else if (s->tls_error && !mono_reached(mono_now(), mono_add_ms(s->tls_error_at, MINUTE_MS)))
		problems_report(p->list,
			&(struct problem){PROBLEM_NOTICE, "server_tls", name, .is_cause = true},
			"a TLS handshake failed in the last minute: %s",
			tls_strerror(s->tls_error));
	else if (s->weight == 0)
		problems_add(p->list, PROBLEM_NOTICE, "server_unweighted", name,
			"has weight 0 and gets no connections: `set weight %s 1`", name);
	if (server_is_up(s))
		check_responses(p, s->backend, s, name);
}

void problems_of_backends(
	const struct stat_deps *stat, const struct shared_health *health, struct problems *list)
{
	struct pass p = {stat, health, list, NULL};

	for (size_t i = 0; i < servers_backends(stat->servers); i++) {
		const struct backend *b = servers_backend(stat->servers, i);
		const char *name = b->conf->name;

		if (b->n_servers == 0 && b->conf->members)
			problems_add(list, PROBLEM_CRITICAL, "backend_down", name,
				"no cluster member announces a listener named %s; check `members` "
				"and \"show cluster\"",
				b->conf->members);
		else if (b->n_servers == 0)
			problems_report(list,
				&(struct problem){
					PROBLEM_NOTICE, "backend_empty", name, .is_cause = true},
				"has no servers");
		else if (backend_usable(b, false) + backend_usable(b, true) == 0)
			problems_add(list, PROBLEM_CRITICAL, "backend_down", name,
				"no usable server%s",
				b->failing_open ? ": trying all ready servers anyway" : "");
		check_responses(&p, b, NULL, name);
		for (size_t k = 0; k < b->n_servers; k++)
			check_server(&p, b->servers[k]);
	}
	if (p.unchecked)
		problems_add(list, PROBLEM_WARNING, "checks_blocked", NULL,
			"cannot run health checks (%s): check LimitNOFILE=, local ports and "
			"outgoing firewall rules",
			p.unchecked->last_check.detail);
}
