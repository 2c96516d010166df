/* The tests by which a node finds out whether one of its targets works. Each may be without a result. */
#ifndef CONTROL_LIFECYCLE_SHARED_CONFIG_HOST_TESTS_H
#define CONTROL_LIFECYCLE_SHARED_CONFIG_HOST_TESTS_H

#include "base/mono.h"
#include "control/lifecycle/shared_config/host_targets.h"
#include "control/monitoring/failures/failures.h"

struct shared_config_deps;

/* In the order in which their failures explain best. Only the first two need a connection. */
enum host_test {
	HOST_TEST_SERVER,   /* a server responds directly, so that a password does not hide it */
	HOST_TEST_LISTENER, /* a request through this node's listener gets a status below 500 */
	HOST_TEST_ROUTE,    /* a route takes the request, and is not closed */
	HOST_TEST_CERTIFICATE,
	HOST_TEST_HEALTH,
	HOST_TEST_BALANCERS, /* the cluster's balancers can pass clients to the listener */
	HOST_TESTS
};

enum host_result { HOST_UNTESTED, HOST_PENDING, HOST_PASSED, HOST_FAILED };

enum { HOST_CAUSE_SIZE = 256 };

/* Runs a test that needs no connection, on a target of the running configuration. Health checks count only
 * if they ended after `since`; if that is zero, the servers' state counts. Balancers get a few seconds
 * from `since` to follow a listener. Writes the cause of a failure. */
enum host_result host_test_now(const struct shared_config_deps *deps, enum host_test test,
	const struct host_target *t, struct mono since, char cause[HOST_CAUSE_SIZE]);

/* A test with a connection. A zeroed one is idle, and it must not move while it runs. */
struct host_probe {
	struct test_request *_request;
	struct failure_trap _trap;
	struct failure _earlier; /* workers report late, so the previous try often has the cause */
	struct addr _to;
	enum host_test _test;
	bool _is_fixed, _is_passthrough, _may_refuse_test, _only_connects;
};

/* Starts a test on a target of the running configuration, and later calls `done` from the loop. `turn`
 * counts the failed tries before it, and selects among the servers. Returns false if the test does not apply. */
bool host_probe_start(const struct shared_config_deps *deps, struct host_probe *p,
	enum host_test test, const struct host_target *t, unsigned turn, void (*done)(void *arg),
	void *arg);

/* Returns the result so far, and writes the cause of a failure. */
enum host_result host_probe_result(const struct host_probe *p, char cause[HOST_CAUSE_SIZE]);

void host_probe_release(const struct shared_config_deps *deps, struct host_probe *p);

#endif
