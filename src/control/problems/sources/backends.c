#include "control/problems/sources/sources.h"

#include "control/stats/sampler.h"

#include <inttypes.h>
#include <stdio.h>

enum { FAILED_PERCENT = 10, FAILED_MIN = 5, SLOW_MS = 500, SLOW_SAMPLES_MIN = 20 };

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

static void report(struct problems *list, enum problem_severity severity, const char *kind,
	const char *subject, const char *text)
{
	problems_report(
		list, &(struct problem){severity, kind, subject, .no_alert = true}, "%s", text);
}

static void check_server(
	const struct stat_deps *stat, const struct server *s, struct problems *list)
{
	char name[PROBLEM_TEXT_SIZE], text[PROBLEM_TEXT_SIZE], cause[CHECK_CAUSE_MAX];
	struct recent_counts c;

	snprintf(name, sizeof(name), "%s/%s", s->backend->conf->name, s->name);
	if (s->admin != SERVER_READY)
		return problems_add(list, PROBLEM_NOTICE, "server_disabled", name,
			"set to %s by an operator",
			s->admin == SERVER_DRAIN ? "drain" : "maintenance");
	if (!server_is_up(s)) {
		snprintf(text, sizeof(text), "DOWN (%s)",
			s->unresolved ? s->last_check.detail : last_check_text(s, cause));
		return report(list, PROBLEM_WARNING, "server_down", name, text);
	}
	if (list->for_alerts)
		return;
	recent_server(sampler_recent(stat->sampler), s, &c);
	if (problems_is_failing(&c, text))
		report(list, PROBLEM_WARNING, "server_errors", name, text);
	if (problems_is_slow(&c, text))
		report(list, PROBLEM_WARNING, "server_slow", name, text);
}

void problems_of_backends(const struct stat_deps *stat, struct problems *list)
{
	for (size_t i = 0; i < servers_backends(stat->servers); i++) {
		const struct backend *b = servers_backend(stat->servers, i);
		char text[PROBLEM_TEXT_SIZE];
		struct recent_counts c = {0};

		if (!list->for_alerts)
			recent_backend(sampler_recent(stat->sampler), b, &c);
		if (b->n_servers > 0 && backend_usable(b, false) + backend_usable(b, true) == 0)
			report(list, PROBLEM_CRITICAL, "backend_down", b->conf->name,
				"no usable server");
		else if (problems_is_failing(&c, text))
			report(list, PROBLEM_CRITICAL, "backend_errors", b->conf->name, text);
		if (problems_is_slow(&c, text))
			report(list, PROBLEM_WARNING, "backend_slow", b->conf->name, text);
		for (size_t k = 0; k < b->n_servers; k++)
			check_server(stat, b->servers[k], list);
	}
}
