/* The state that the files of this folder share. */
#ifndef CONTROL_BACKENDS_OUTLIERS_INTERNAL_H
#define CONTROL_BACKENDS_OUTLIERS_INTERNAL_H

#include "control/backends/outliers/outliers.h"
#include "control/cluster/cluster.h"
#include "outlier/outlier.h"

struct host_test {
	struct test_request *request;
	struct watched_server *server;
};

/* It outlives its server, because the next server with that id inherits the workers' totals. */
struct watched_server {
	struct outlier_server state;
	struct server *server; /* NULL: it is in no group */
	struct watched_backend *backend;
	struct addr addr; /* that `state` is about */
	struct test_request *test;
	struct host_test host_tests[OUTLIER_HOSTS];
};

struct watched_backend {
	struct outlier_group group;
	struct outliers *all;
	uint16_t slot;
	const struct backend *backend; /* valid during a step */
	size_t room;		       /* of group.servers */
	struct event *timer;
	struct mono due, stepped_at, alerted_at;
	/* The node that this one compares itself with, and the names of the application there. */
	uint64_t partner; /* 0: none */
	uint64_t route;
	bool is_pinned; /* a balancer, or a route without `spread`, keeps clients on this node */
	char pattern[OUTLIER_PATTERN_SIZE];
	uint64_t snapshot_number; /* from which these were taken */
};

struct outliers {
	struct outliers_deps deps;
	struct cluster_subscriber subscriber;
	struct watched_server **servers;   /* by id */
	struct watched_backend **backends; /* by slot */
};

/* Finds or creates the state of a backend. Returns NULL if out of memory. */
struct watched_backend *outliers_watch(struct outliers *all, const struct backend *b);

/* Runs a step now. Returns false if the backend is gone, or memory is short. */
bool outliers_step(struct watched_backend *w);

/* Has a step run within OUTLIER_STEP_MS. */
void outliers_step_soon(struct watched_backend *w);

/* partners.c */
void outliers_subscribe(struct outliers *all);
void outliers_find_partner(struct watched_backend *w);
void outliers_ask_partner(struct outlier_group *g, struct outlier_query *q);

#endif
