/* Writes who may enter each host, as comment lines of `show routes` or as JSON. Control thread. */
#ifndef CONTROL_MONITORING_STATS_ACCESS_REPORT_H
#define CONTROL_MONITORING_STATS_ACCESS_REPORT_H

#include "textbuf/textbuf.h"

struct access_report;
struct member_reports;
struct process;
struct servers;

/* Lists the hosts. With `members`, a host that is passed through gets the rules that they report. `servers` and
 * `members` may be NULL. Returns one block for free(), or NULL if out of memory. */
struct access_report *access_report_new(const struct process *process, struct servers *servers,
	struct member_reports *members, bool json);

/* Like access_report_next(), but appends an entry of this node's report for the balancers. */
bool access_report_next_entry(struct access_report *report, struct textbuf *out);

/* Appends at most one host, and returns false at the end. A reload between calls is safe. */
bool access_report_next(struct access_report *report, struct textbuf *out);

#endif
