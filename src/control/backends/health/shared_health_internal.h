/* State shared by shared_health.c, which exchanges observations, and reachability.c, which acts
 * on them. */
#ifndef CONTROL_BACKENDS_HEALTH_SHARED_HEALTH_INTERNAL_H
#define CONTROL_BACKENDS_HEALTH_SHARED_HEALTH_INTERNAL_H

#include "control/backends/health/record_internal.h"
#include "control/backends/health/shared_health.h"
#include "control/cluster/cluster.h"
#include "health/reach.h"

#include <event2/event.h>

/* A peer's observation of one server. */
struct seen {
	struct health_entry entry; /* unused if entry.server is 0 */
	unsigned page;		   /* the page that contained it */
	uint32_t reading;	   /* the value of shared_health.readings at that time */
	struct mono checked_at;	   /* estimated, by our clock; zero if unknown */
};

struct peer {
	uint64_t id;
	struct seen *seen;				 /* by server id */
	uint32_t n_seen[CLUSTER_RECORD_HEALTH_KEYS + 1]; /* by page; an upper bound */
};

struct shared_server {
	uint64_t key;		    /* 0 if the id is unused */
	struct shared_server *next; /* in its bucket of by_key */
	enum health_view published; /* the state last published */
	struct mono failure_sent;   /* when a failed connect was last reported */
	/* When a peer reported it down; zero once a later successful check is published. */
	struct mono doubted_at;
	bool adopted; /* the peers' verdict applies */
	struct mono added_at;
	bool was_up; /* by this node's checks, since `added_at` */
	struct reach reach;
};

struct shared_health {
	struct shared_health_deps deps;
	struct cluster_subscriber subscriber;
	struct peer *peers;
	size_t n_peers;
	struct shared_server *servers; /* by id */
	struct shared_server **by_key; /* a hash table with max_servers + 1 buckets */
	uint32_t max_servers;
	struct event *refresh, *patience;
	struct mono patience_at; /* zero if the timer is not set */
	struct document *document;
	uint8_t *buffer;   /* for encoding a page */
	uint32_t readings; /* counts the pages read from peers */
	bool is_body_stale, logged_too_many;
	bool has_new_servers; /* the peers' pages must be applied again */
};

bool shared_health_is_fresh(const struct shared_health *h, const struct peer *p);

/* Re-evaluate one server or all, after an observation changed or time passed. */
void shared_reach_settle(struct shared_health *h, struct server *s);
void shared_reach_settle_all(struct shared_health *h);

#endif
