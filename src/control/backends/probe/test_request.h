/* One request to a server's service port, or to a listener of this node, for outlier detection,
 * restart_wait, `diagnose` and `apply`. It runs on the probe of the health checks, but its result does
 * not count towards a server's health. */
#ifndef CONTROL_BACKENDS_PROBE_TEST_REQUEST_H
#define CONTROL_BACKENDS_PROBE_TEST_REQUEST_H

#include "control/backends/probe/probe_record.h"

#include <event2/event.h>

/* Where a request goes, and by which protocol. */
struct test_target {
	struct addr addr;
	/* Has the source address and the TLS settings. Without the latter, TLS has the Host as its SNI,
	 * sends no client certificate and verifies nothing. NULL: the target is a listener. */
	const struct config_backend *backend;
	char name[HOSTNAME_SIZE]; /* the server's host name, or "" */
	bool tls, http2;
	const char *sni; /* replaces the backend's tls.server_name until the result; may be NULL */
	enum config_proxy proxy;
	/* Clients do their own TLS, so the request is sent only if ALPN selects HTTP. */
	bool is_passthrough;
};

/* Returns the target that connects to a server as the workers do. */
struct test_target test_target_of_server(const struct server *s, bool is_passthrough);

/* Returns the backend's server at `address`, which may be "", or else one that gets clients, or NULL. */
const struct server *test_request_server(const struct backend *b, const char *address);

/* Finds an address at which this node reaches its own listener. */
bool test_request_listener_address(const struct config_listener *l, struct addr *ret);

/* Tests whether middleware may change a request on its way to the server, or respond in its place. */
bool test_request_is_rerouted(const struct config_listener *l, const struct config_route *route);

enum test_kind {
	TEST_REPLY, /* records any reply; with HTTP/2, it sends only the connection preface */
	TEST_PAGE,  /* the same, but with HTTP/2 it sends the request and records only the status */
	TEST_CONNECT,	/* only connects, as a `tcp` check does */
	TEST_OUTLIER,	/* ends with the response's head, and fills in only the result's `check` */
	TEST_READINESS, /* like TEST_REPLY, but with its own User-Agent */
	TEST_SILENCE, /* sends nothing at all, and records what the server does until the timeout */
};

enum { TEST_HEADERS_MAX = 32 };

struct test_request_setup {
	struct event_base *base;
	const struct servers *servers;
	enum test_kind kind;
	struct test_target target;
	const char *host; /* "": the Host header of the backend's health check */
	uint16_t port;	  /* for the Host header; 0: none */
	struct span path; /* empty: "/" */
	const struct config_health_header *headers; /* their strings are borrowed until `done` */
	size_t n_headers;			    /* at most TEST_HEADERS_MAX */
	uint64_t timeout_ms;
	void (*done)(void *arg); /* runs once, from the loop, and must not free the request */
	void *arg;
};

/* Starts the request, which holds the current generation until `done`. A backend of an earlier
 * generation must stay valid as long. Returns NULL if out of memory. */
struct test_request *test_request_new(const struct test_request_setup *setup);

/* Cancels a running request. Accepts NULL. */
void test_request_free(struct test_request *t);

/* Returns NULL while the request is running. */
const struct probe_record *test_request_result(const struct test_request *t);

/* Returns the source address of the connection, or AF_UNSPEC. */
struct addr test_request_source(const struct test_request *t);

#endif
