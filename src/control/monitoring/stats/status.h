/* Status output shared by the status socket and the HTTP API (doc/runtime-api.md). A returned
 * json_t is a new reference, or NULL if out of memory. */
#ifndef CONTROL_MONITORING_STATS_STATUS_H
#define CONTROL_MONITORING_STATS_STATUS_H

#include "control/backends/health/shared_health.h"
#include "control/backends/servers/servers.h"
#include "control/cluster/config_agreement.h"
#include "control/monitoring/stats/table.h"
#include "textbuf/textbuf.h"

#include <jansson.h>

/* Format `show info` as HAProxy 2.6 does. */
void info_text(const struct subsystems *deps, struct textbuf *out);
void info_typed(const struct subsystems *deps, struct textbuf *out);
void info_json(const struct subsystems *deps, struct textbuf *out);

/* Describes the server's last check. Returns `buf` or a static string. */
const char *last_check_text(const struct server *s, char buf[CHECK_CAUSE_MAX]);

/* Returns "UP", "DOWN" or "UNKNOWN". */
const char *health_state_name(enum health_view state);

/* Describes a peer's last check. */
const char *health_observation_text(const struct health_observation *v, char buf[CHECK_CAUSE_MAX]);

/* Returns the cluster's verdict on a server: "UP" or "DOWN". */
const char *cluster_health_name(const struct shared_health *h, const struct server *s);

/* Formats one element of `show health`. */
json_t *server_health_json(const struct subsystems *deps, const struct server *s);

enum cluster_warning_kind {
	CLUSTER_WARNING_OTHER,
	CLUSTER_WARNING_REJECTION, /* cluster_rejection_reason() */
	CLUSTER_WARNING_LATE_HEARTBEATS,
	CLUSTER_WARNING_QUORUM_NONE,
};

enum { CLUSTER_WARNINGS_MAX = 40 };

struct cluster_warnings {
	struct cluster_warning {
		enum cluster_warning_kind kind;
		char text[384];
		char differing_hosts[CLUSTER_AGREEMENT_SIZE]; /* see struct cluster_agreement */
	} all[CLUSTER_WARNINGS_MAX];
	size_t n;
};

/* Returns cluster_json(), and also the warnings that it contains. */
json_t *cluster_json_and_warnings(const struct subsystems *deps, struct cluster_warnings *ret);

/* Format `show health` and `show cluster`. */
json_t *health_json(const struct subsystems *deps);
json_t *cluster_json(const struct subsystems *deps);

void cluster_text(const struct subsystems *deps, struct textbuf *out);

/* Lists the latest `max` events (0 for all), newest first. */
json_t *events_json(const struct event_log *events, size_t max);

#endif
