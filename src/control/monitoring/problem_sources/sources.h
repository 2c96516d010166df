/* The problems that are derived from the state of several subsystems. */
#ifndef CONTROL_MONITORING_PROBLEM_SOURCES_SOURCES_H
#define CONTROL_MONITORING_PROBLEM_SOURCES_SOURCES_H

#include "control/core/problems/problems.h"
#include "control/monitoring/broken_hosts/error_run.h"
#include "control/monitoring/failures/table.h"
#include "control/monitoring/stats/recent.h"
#include "control/monitoring/stats/status.h"

void problems_of_backends(const struct subsystems *deps, struct problems *list);
void problems_of_nodes(const struct subsystems *deps, struct problems *list);
void problems_of_listeners(const struct subsystems *deps, struct problems *list);
void problems_of_denied_files(const struct subsystems *deps, struct problems *list);
void problems_of_refusals(
	const struct subsystems *deps, const struct config_listener *l, struct problems *list);
void problems_of_unprotected_routes(const struct config *c, struct problems *list);
void problems_of_config_warnings(const struct subsystems *deps, struct problems *list);
void problems_of_cluster(const struct subsystems *deps, struct problems *list);
void problems_of_certificates(const struct subsystems *deps, struct problems *list);

/* Appends the certificate problems that affect a host to this node's report for the other members. */
void problems_write_certificate_faults(const struct subsystems *deps, struct textbuf *out);

/* Starts and ends the grace periods in which an order may fix a certificate. Call once a second. */
void problems_time_certificates(struct subsystems *deps);

/* Return whether the counts show too many failures or slow responses, and describe them. */
bool problems_is_failing(const struct recent_counts *c, char text[PROBLEM_TEXT_SIZE]);
bool problems_is_slow(const struct recent_counts *c, char text[PROBLEM_TEXT_SIZE]);

/* Tests whether failures of this node are above the threshold of `backend_errors`. */
bool problems_failure_is_fault(void *subsystems, const struct failure_row *row);

/* Returns what this node knows about a server that refuses connections. It may query the kernel. */
struct failure_clue problems_server_clue(const struct subsystems *deps, const struct server *s);

/* Sets that clue in a failure of this node, if such a server has caused it. */
void problems_find_clue(void *subsystems, struct failure *f);

/* Tests whether the server's checks use another port than its clients. */
bool problems_checks_other_port(const struct server *s);

#endif
