/* Tests one URL as a browser would, and finds the change that cures a fault. The test follows redirects among
 * the hosts that the cluster serves. If a response has a symptom (symptom.h), it repeats that request directly
 * to a server, and then tries the changes of changes.h in turn. It sends only GET, one request at a time. */
#ifndef CONTROL_MONITORING_SITE_TEST_SITE_TEST_H
#define CONTROL_MONITORING_SITE_TEST_SITE_TEST_H

#include "control/backends/probe/test_request.h"
#include "control/monitoring/failures/certainty.h"
#include "control/monitoring/failures/failures.h"
#include "control/monitoring/site_test/symptom.h"
#include "runtime/sample.h"

struct site_test;

struct site_test_setup {
	struct event_base *base;
	const struct servers *servers;
	struct failures *failures;
	struct page page;
	/* The page's response, if the caller has already requested it. Borrowed until `done`. */
	const struct probe_record *response;
	struct addr vip;    /* for pages that are forwarded to other members; AF_UNSPEC: none */
	struct addr server; /* the one to test, if it is in the backend */
	bool is_direct;	    /* the first request goes to the server, and not through the listener */
	bool is_websocket;  /* requires `is_direct` */
	bool tries_protocols;	 /* after a 400, as failures/detect.h does */
	unsigned examines;	 /* the symptoms for which changes are tried, as bits */
	unsigned expected;	 /* and the only status for which they are; 0: any */
	void (*done)(void *arg); /* runs once, from the loop, and may free the test */
	void *arg;
};

/* Without a symptom, only `tried` has text. The texts end with a NUL. */
struct site_result {
	enum symptom_kind symptom;
	unsigned status;     /* of the response with the symptom, or else the last; 0: no result */
	bool is_cured;	     /* a change has cured it */
	bool has_other_host; /* that change replaces Host, so it may only have reached another site */
	bool mentions_host;   /* the response's text blames the host name */
	bool is_direct;	      /* the response did not come through a listener */
	struct textbuf tried; /* one line for each redirect and for the changes */
	enum certainty certainty;
	struct textbuf what, cause, fix;
};

/* Sets the page and the server for a direct request for "/" on a sample's route. Returns false if that route
 * no longer exists. Of the visitor's request, only the host and the scheme are used. */
bool site_test_aim(struct site_test_setup *setup, const struct sample *s);

/* Returns NULL if out of memory. A reload ends the test without a result. */
struct site_test *site_test_start(const struct site_test_setup *setup);

/* Cancels a running test. Accepts NULL. */
void site_test_free(struct site_test *t);

const struct site_result *site_test_result(const struct site_test *t);

/* Starts one request to a listener at setup->target.addr, fills in the rest of that target, and sets the
 * trap. With `is_remote`, another node has that address. Returns NULL if out of memory. */
struct test_request *site_test_request(struct test_request_setup *setup,
	const struct config_listener *l, bool is_remote, struct failures *failures,
	struct failure_trap *trap);

#endif
