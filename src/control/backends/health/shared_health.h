/* Shares health check results and failed connects between nodes, by the rules in
 * lib/health/merge.h. A peer's failure report triggers immediate local checks. The peers'
 * verdict applies until this node's first check.
 *
 * An observation is one node's result for one server. It is fresh while that node is alive and
 * has checked the server itself. */
#ifndef CONTROL_BACKENDS_HEALTH_SHARED_HEALTH_H
#define CONTROL_BACKENDS_HEALTH_SHARED_HEALTH_H

#include "control/backends/servers/servers.h"
#include "control/core/process.h"
#include "health/merge.h"

#include <stdbool.h>

struct shared_health;

struct shared_health_deps {
	struct event_base *base;
	const struct process *process;
	struct load *load;
	struct servers *servers;
	struct cluster *cluster;
};

struct shared_health *shared_health_new(const struct shared_health_deps *deps);

/* Accepts NULL. */
void shared_health_free(struct shared_health *h);

/* Handle the added, all_added, removed and observed hooks of the server table. */
void shared_health_added(struct shared_health *h, struct server *s);
void shared_health_all_added(struct shared_health *h);
void shared_health_removed(struct shared_health *h, struct server *s);
void shared_health_observed(struct shared_health *h, struct server *s);

/* Reports a failed connect to the peers, at most five times a second per server. */
void shared_health_connect_failed(struct shared_health *h, uint32_t server_id, int error);

/* Returns whether every checked server has a result from this node or a live peer. */
bool shared_health_is_settled(const struct shared_health *h);

/* Test for, and count, servers that peers can reach but this node cannot (lib/health/reach.h). */
bool shared_health_is_unreachable(const struct shared_health *h, const struct server *s);
unsigned shared_health_unreachable(const struct shared_health *h);

/* Tests whether the server is ready, and passes the checks of a peer. */
bool shared_health_is_up_elsewhere(const struct shared_health *h, const struct server *s);

/* Counts of ready servers with checks, used to rank this node in VIP elections. */
struct shared_reach {
	unsigned checked, up, reached; /* `up` for any node, `reached` by this one */
	unsigned up_here; /* by this node's own checks, without waiting for the others' */
};
struct shared_reach shared_health_reach(const struct shared_health *h);

struct health_observation {
	const char *node;
	enum health_view state;
	bool fresh;
	enum check_status status;
	int code;
	uint64_t checked_wall_us; /* by that node's clock; 0 for never */
};

enum { HEALTH_OBSERVATIONS_MAX = 256 };

/* Lists the observations, this node's first and the rest by name. Returns their number. */
size_t shared_health_observations(const struct shared_health *h, const struct server *s,
	struct health_observation ret[HEALTH_OBSERVATIONS_MAX]);

/* Counts the fresh observations by state. */
struct health_views shared_health_count(const struct shared_health *h, const struct server *s);

/* Returns server_home(). The peers' results for such a server are about other servers. */
const char *shared_health_home(const struct shared_health *h, const struct server *s);

#endif
