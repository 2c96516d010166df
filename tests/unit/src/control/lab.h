/*
 * Fixture for the control plane: a configuration, servers, counters that the test sets, and mock
 * workers. Everything runs in the caller's thread.
 */
#ifndef TESTS_LAB_H
#define TESTS_LAB_H

#include "control/backends/servers/servers.h"
#include "control/core/event_log.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/stats/status.h"
#include "daemon/wiring/subsystem.h"

enum { LAB_WORKERS = 2, LAB_SLOTS = 8 };

struct lab {
	struct subsystems control;
	struct process process;
	struct mailbox *mailbox; /* receives worker events */
	struct worker_handle handles[LAB_WORKERS];
	struct counters *counters[LAB_WORKERS];
	char dir[64]; /* private directory for configuration, socket and state */
	struct config *config;
	struct generations generations;
	struct generation *generation;
	size_t sessions;		    /* number of sessions that each worker reports */
	bool mute;			    /* workers do not respond */
	struct worker_command last_command; /* the last command sent to a worker */
	unsigned n_commands;
};

/*
 * Sets up a listener "https", a backend "aegis" with HTTP checks (servers a and b with weights 1
 * and 5, and the backup "spare"), and a backend "plain" with one unchecked server.
 */
void lab_open(struct lab *l);
void lab_close(struct lab *l);

/* Simulates a restart: recreates the admin socket and the servers from the same directory. */
void lab_restart(struct lab *l);

/* Like lab_restart(), after replacing `text` with `by` in the configuration. */
void lab_reconfigure(struct lab *l, const char *text, const char *by);

/* Sends `lines` on one connection and returns the whole response. The caller frees it. */
char *lab_ask(struct lab *l, const char *lines);

/* Connect to the admin socket, and run the loop until `done` returns true or the test times out. */
int lab_connect(struct lab *l);
void lab_run_until(struct lab *l, bool (*done)(void *arg), void *arg);

struct server *lab_server(struct lab *l, const char *backend, const char *name);
void lab_check(struct lab *l, struct server *s, enum check_status status);

#endif
