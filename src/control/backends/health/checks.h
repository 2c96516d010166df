/* Schedules health checks and passes their results to the server table. Checks start at a fixed
 * interval, and a server has at most one running. Servers in maintenance are skipped. A server
 * is checked at once when it is added, leaves maintenance or changes address. */
#ifndef CONTROL_BACKENDS_HEALTH_CHECKS_H
#define CONTROL_BACKENDS_HEALTH_CHECKS_H

#include "base/mono.h"
#include "control/backends/servers/servers.h"
#include "control/core/child.h"

#include <event2/event.h>
#include <stddef.h>
#include <stdint.h>

struct checks;

/* Starts checking all servers. `excuse` is for checks that run a command. Returns NULL on failure. */
struct checks *checks_new(struct event_base *base, struct servers *servers,
	struct child_excuse excuse, const struct generation *g, char *why, size_t why_size);

/* Accepts NULL. */
void checks_free(struct checks *checks);

/* Handle the added, removed and recheck hooks of the server table. */
void checks_server_added(struct checks *checks, struct server *s);
void checks_server_removed(struct server *s);
void checks_server_changed(struct server *s);

/* Runs the check of a checked server once, on the caller's probe. Its result is not counted. */
struct probe;
void checks_start_probe(const struct server *s, struct probe *probe);

struct checks_next;

/* Prepares the checks for a reload. Returns NULL on failure. */
struct checks_next *checks_prepare(const struct generation *g, char *why, size_t why_size);
void checks_roll_back(struct checks_next *next);

/* Applies and frees `next`, and runs changed checks at once. Call after servers_commit(). */
void checks_commit(struct checks *checks, struct checks_next *next);

/* Verifies a reported state change with up to `fall` or `rise` quick checks, 200 ms apart, until
 * one contradicts the report. Ignored during maintenance or another burst. */
void checks_burst(struct server *s);

/* Handles the observed hook. If `s` begins to fail or its backend is down, the skipped servers are checked
 * early, because clients are refused until a check shows that one has returned or was promoted. */
void checks_hasten_skipped(const struct server *s);

/* Returns the timeout of a burst check, given the duration of the last successful check. */
uint64_t checks_burst_timeout_ms(uint64_t good_us);

/* Returns the startup delay for server `i` of `n`: 2 ms each, or less to fit into the interval
 * and into one second. */
uint64_t checks_first_delay_us(size_t i, size_t n, uint64_t interval_ms);

/* Returns the first time after `now` that is a whole number of intervals after `last`. */
struct mono checks_next(struct mono last, uint64_t interval_ms, struct mono now);

#endif
