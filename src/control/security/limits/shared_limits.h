/* Cluster-wide rate limits (store = "cluster"). Each node publishes its usage up to ten times a
 * second and deducts its peers' usage from its own buckets. A client can exceed a limit briefly,
 * but not on average. */
#ifndef CONTROL_SECURITY_LIMITS_SHARED_LIMITS_H
#define CONTROL_SECURITY_LIMITS_SHARED_LIMITS_H

#include "control/core/process.h"
#include "runtime/message.h"

struct shared_limits;

struct shared_limits_deps {
	struct event_base *base;
	const struct process *process;
	struct load *load;
	struct cluster *cluster;
};

/* Subscribes to the cluster. Call before the workers start. */
struct shared_limits *shared_limits_new(const struct shared_limits_deps *deps);

/* Accepts NULL. */
void shared_limits_free(struct shared_limits *s);

/* Records a WORKER_EVENT_LIMIT_USAGE. */
void shared_limits_on_usage(struct shared_limits *s, const struct limit_usage *passed, size_t n);

#endif
