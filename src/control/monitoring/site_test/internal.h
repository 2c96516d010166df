/* The state of a site test, shared by its steps (site_test.c) and its report (report.c). */
#ifndef CONTROL_MONITORING_SITE_TEST_INTERNAL_H
#define CONTROL_MONITORING_SITE_TEST_INTERNAL_H

#include "control/monitoring/failures/detect.h"
#include "control/monitoring/site_test/changes.h"
#include "control/monitoring/site_test/cookies.h"
#include "control/monitoring/site_test/site_test.h"

enum { VISITS_MAX = 20 }; /* browsers give up after as many redirects */

/* One request in a chain of redirects. */
struct visit {
	struct page page;
	struct test_request *request;
	const struct probe_record *response;
	struct failure_trap trap;
	unsigned cookie_changes; /* of the jar, before the request */
	bool is_direct;
};

struct site_test {
	struct site_test_setup setup;
	uint32_t generation;
	struct mono deadline;
	struct event *wake;
	void (*step)(struct site_test *t); /* runs when the pending request has ended */

	struct visit visits[VISITS_MAX];
	unsigned n_visits;
	struct cookie_jar jar;
	struct textbuf cookies;
	const struct visit *loop;    /* the first visit of a redirect loop; NULL: none */
	const struct visit *culprit; /* its response has the symptom */
	struct change_subject subject;
	bool is_reproduced; /* the server itself sends that response */
	bool is_cleared;    /* the server sends another one */

	struct direct_request direct;
	struct test_request *attempt;
	struct detection *detection;
	const struct change *change; /* being tried, or the cure */
	unsigned n_changes;

	struct site_result result;
};

/* Add lines to result.tried. `change` is NULL for the unchanged request. */
void site_report_visit(struct site_test *t, const struct visit *v);
void site_report_attempt(struct site_test *t, const struct change *change);

/* Fills in the rest of the result. */
void site_report_end(struct site_test *t);

#endif
