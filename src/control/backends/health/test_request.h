/* Sends `GET /` to a server's service port, with the backend's connection settings. It uses the probe
 * of the health checks, but its result does not count towards the server's health. */
#ifndef CONTROL_BACKENDS_HEALTH_TEST_REQUEST_H
#define CONTROL_BACKENDS_HEALTH_TEST_REQUEST_H

#include "control/backends/servers/servers.h"

#include <event2/event.h>

struct test_request;

struct test_request_setup {
	struct event_base *base;
	const struct servers *servers;
	const struct server *server;
	const char *host; /* "": the Host header of a health check */
	uint64_t timeout_ms;
	/* Runs once, from the loop, and must not free the request. Any response has its status in
	 * result->code. */
	void (*done)(void *arg, const struct check_result *result);
	void *arg;
};

/* Starts the request, which holds the current generation until `done`. Returns NULL if out of memory. */
struct test_request *test_request_new(const struct test_request_setup *setup);

/* Cancels a running request. Accepts NULL. */
void test_request_free(struct test_request *t);

#endif
