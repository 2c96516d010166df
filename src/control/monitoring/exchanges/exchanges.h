/* Keeps the recent exchanges of each host for `diagnose`, and finds the hosts that are broken without a 5xx.
 * Visitors choose their requests, so their responses only raise a suspicion. A test request for "/" decides.
 * It also finds the backends whose requests keep failing with a 5xx. */
#ifndef CONTROL_MONITORING_EXCHANGES_EXCHANGES_H
#define CONTROL_MONITORING_EXCHANGES_EXCHANGES_H

#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "control/monitoring/exchanges/table.h"
#include "textbuf/textbuf.h"

struct exchanges;
struct failure;

struct exchanges_deps {
	struct event_base *base;
	const struct process *process;
	const struct servers *servers;
	struct cluster *cluster;
	struct failures *failures;
	const struct workers *workers;
	const struct alerts *alerts;
};

struct exchanges *exchanges_new(const struct exchanges_deps *deps);
void exchanges_free(struct exchanges *e);

void exchanges_on_samples(struct exchanges *e, const struct sample *all, size_t n);
void exchanges_on_failures(struct exchanges *e, const struct failure *all, size_t n);

/* Starts the next test that is due, and tells the members about changes. Call it once a second. */
void exchanges_tick(struct exchanges *e);

const struct exchange_table *exchanges_table(const struct exchanges *e);

/* problems.c: reports the broken hosts and failing backends of this node and of the other members. */
void exchanges_problems(const struct exchanges *e, struct problems *list);

/* Appends the cause and the fix for requests that a proxy in front has received by HTTPS, and has passed on
 * by HTTP. The text is for a finding of `diagnose`, or for a problem. */
void exchanges_explain_offload(const struct sample *s, bool is_finding, struct textbuf *out);

#endif
