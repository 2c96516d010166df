/* Keeps the recent exchanges of each host for `diagnose`, and finds the hosts that are broken without a 5xx.
 * Visitors choose their requests, so their responses only raise a suspicion. A test request for "/" decides.
 * It also finds the backends whose requests keep failing with a 5xx. */
#ifndef CONTROL_MONITORING_BROKEN_HOSTS_BROKEN_HOSTS_H
#define CONTROL_MONITORING_BROKEN_HOSTS_BROKEN_HOSTS_H

#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "control/monitoring/broken_hosts/table.h"
#include "textbuf/textbuf.h"

struct broken_hosts;
struct failure;

struct broken_hosts_deps {
	struct event_base *base;
	const struct process *process;
	const struct servers *servers;
	struct cluster *cluster;
	struct failures *failures;
	const struct workers *workers;
	const struct alerts *alerts;
};

struct broken_hosts *broken_hosts_new(const struct broken_hosts_deps *deps);
void broken_hosts_free(struct broken_hosts *e);

void broken_hosts_on_samples(struct broken_hosts *e, const struct sample *all, size_t n);
void broken_hosts_on_failures(struct broken_hosts *e, const struct failure *all, size_t n);

/* Starts the next test that is due, and tells the members about changes. Call it once a second. */
void broken_hosts_tick(struct broken_hosts *e);

const struct exchange_table *broken_hosts_table(const struct broken_hosts *e);

/* problems.c: reports the broken hosts and failing backends of this node and of the other members. */
void broken_hosts_problems(const struct broken_hosts *e, struct problems *list);

/* Appends the cause and the fix for requests that a proxy in front has received by HTTPS, and has passed on
 * by HTTP. The text is for a finding of `diagnose`, or for a problem. */
void broken_hosts_explain_offload(const struct sample *s, bool is_finding, struct textbuf *out);

#endif
