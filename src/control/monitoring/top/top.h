/* `show top`: the busiest clients, and the most requested, slowest and most failing paths of the cluster.
 * The workers count (lib/top). Nothing is gathered or sent until somebody asks. */
#ifndef CONTROL_MONITORING_TOP_TOP_H
#define CONTROL_MONITORING_TOP_TOP_H

#include "base/list.h"
#include "control/core/command.h"
#include "top/report.h"

#include <event2/event.h>

enum { TOP_LISTED = 50 }; /* the rows of each list that a member sends, and that JSON has */

struct top_deps {
	struct event_base *base;
	struct cluster *cluster;
	struct worker_queries *worker_queries;
};

struct top *top_new(const struct top_deps *deps);
void top_free(struct top *t);

struct top_result {
	struct top_report report; /* merged */
	json_t *missing;	  /* the names of the nodes whose requests are missing */
};

struct top_waiter {
	struct list link;	  /* cancel with list_del() */
	char host[HOSTNAME_SIZE]; /* normalized; "": all */
	void (*done)(void *arg, struct top_result *result);
	void *arg;
};

/* Asks this node's workers and the members, and later calls `done` once from the loop. */
void top_collect(struct top *t, struct top_waiter *w);

/* commands.c */
extern const struct command_def top_commands[];

/* Returns NULL if out of memory. */
json_t *top_json(struct top_result *result);

#endif
