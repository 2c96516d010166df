#include "control/backends/health/test_request.h"

#include "control/backends/health/probe.h"

#include <stdio.h>
#include <stdlib.h>

struct test_request {
	struct probe *probe;
	struct generation *generation; /* keeps the plan's settings alive; NULL after the result */
	struct probe_plan plan;
	struct config_health health;
	char host[HOSTNAME_SIZE];
	probe_cb *done;
	void *arg;
};

static void drop_generation(struct test_request *t)
{
	if (t->generation)
		generation_drop_snapshot(t->generation);
	t->generation = NULL;
}

static void on_result(void *arg, const struct check_result *result)
{
	struct test_request *t = arg;

	drop_generation(t);
	t->done(t->arg, result);
}

struct test_request *test_request_new(const struct test_request_setup *setup)
{
	/* Distinguishes these requests from health checks in the application's log. */
	static const struct config_health_header agent = {
		"User-Agent", "aegislb-outlier-detection"};
	const struct config_backend *b = setup->server->backend->conf;
	struct test_request *t = calloc(1, sizeof(*t));

	if (t)
		t->probe = probe_new(setup->base, on_result, t);
	if (!t || !t->probe) {
		free(t);
		return NULL;
	}
	snprintf(t->host, sizeof(t->host), "%s", setup->host);
	t->health = (struct config_health){.type = "http",
		.steps = HEALTH_STEP_CONNECT | HEALTH_STEP_HTTP,
		.path = "/",
		.host = t->host[0] ? t->host : b->health.host,
		.headers = &agent,
		.n_headers = 1,
		.timeout_ms = setup->timeout_ms};
	t->plan = (struct probe_plan){.health = &t->health,
		.proxy = b->proxy_protocol,
		.source = b->source,
		.http = true,
		.h2c = b->protocol == PROTOCOL_H2C,
		.backend_tls = b->tls};
	t->done = setup->done;
	t->arg = setup->arg;
	t->generation = servers_snapshot(setup->servers)->generation;
	generation_add_snapshot(t->generation);
	probe_set_target(t->probe, setup->server->initial.host.name, false);
	probe_sign_headers(t->probe, setup->servers);
	probe_start(t->probe, &t->plan, &setup->server->addr, setup->timeout_ms);
	return t;
}

void test_request_free(struct test_request *t)
{
	if (!t)
		return;
	probe_free(t->probe);
	drop_generation(t);
	free(t);
}
