/* Decides whether a backend's requests keep failing (doc/internals/alerts.md#failing-sites). No clock or I/O. */
#ifndef CONTROL_MONITORING_BROKEN_HOSTS_ERROR_RUN_H
#define CONTROL_MONITORING_BROKEN_HOSTS_ERROR_RUN_H

#include "runtime/failure.h"

/* A backend's failures are a fault above this share of its requests. Fewer failures than the minimum mean little. */
enum { ERRORS_PERCENT = 10, ERRORS_MIN = 5 };

/* It begins with a failure, and lasts while more than ERRORS_PERCENT fail in one period after another.
 * A zeroed run has not begun. Times are milliseconds of any steady clock, and not 0. */
struct error_run {
	struct error_period {
		uint64_t start_ms;
		uint64_t served, failed;
		uint64_t dropped; /* those of `failed` that the server closed without a response */
		uint64_t first_ms, last_ms; /* the ticks at which it was above the threshold */
		uint64_t on_root;	    /* those of `failed` for "/" */
		uint64_t paired;	    /* those that form pairs from two different clients */
		struct addr client;	    /* of all the others */
	} period;
	uint64_t tick_failed; /* since the last tick */
	struct addr monitor;  /* the first client, until it asks for another path than "/" */
	bool has_monitor;
	uint64_t first_ms, last_ms; /* of the periods that count; 0: none does yet */
	uint64_t served, failed;    /* in the periods that have ended */
	unsigned n_periods, n_root_periods;
	bool was_good; /* the previous period was below the threshold */
	bool is_failing;
};

/* What the node knows at one tick. */
struct error_tick {
	uint64_t now_ms, down_for_ms;
	uint64_t served;  /* the requests that did not fail since the last tick */
	bool is_down;	  /* another alert is on its way, so the run must not start to be failing */
	bool is_reported; /* the alert is still firing, after a restart or a failover */
};

/* Tests whether a failure says something about the site, and not only about its client. */
bool error_run_counts(const struct failure *f);

/* Adds a failure that counts. */
void error_run_add(struct error_run *run, const struct failure *f, uint64_t now_ms);

/* Call once a second for a run that has begun. Returns false, and zeroes the run, when it has ended. */
bool error_run_tick(struct error_run *run, const struct error_tick *t);

#endif
