/* Shared by the tests of suspected hosts (exchanges.c), the failing backends (failing.c) and their report (problems.c). */
#ifndef CONTROL_MONITORING_BROKEN_HOSTS_INTERNAL_H
#define CONTROL_MONITORING_BROKEN_HOSTS_INTERNAL_H

#include "base/list.h"
#include "control/monitoring/broken_hosts/broken_hosts.h"
#include "control/monitoring/broken_hosts/error_run.h"

enum { STREAK_MIN = 5 };

/* A backend with recent failures. */
struct failing {
	struct list link;
	struct error_run run;
	struct failure last;	/* of a host that a route names, if there is one */
	uint64_t served;	/* the backend's counter at the last tick */
	struct mono held_until; /* until then, an outage explains the failures */
	uint16_t slot;
	char backend[];
};

struct broken_hosts {
	struct broken_hosts_deps deps;
	struct exchange_table table;
	struct list failing;

	/* One test runs at a time. Its site may leave the table meanwhile. */
	struct site_test *test;
	struct sample suspect;
	enum site_fault suspicion;
	bool tries_changes;
};

/* Tests whether something was seen within `ms`, and since the last reload. */
static inline bool is_seen(const struct broken_hosts *e, struct sighting s, uint64_t ms)
{
	return s.ms != 0 && mono_now().us / 1000 - s.ms < ms &&
	       s.generation == e->deps.process->generation->number;
}

/* Tests whether the host exists for certain, and is not a name that a client has invented. */
static inline bool site_is_known(const struct site *site)
{
	return site->is_named || site->succeeded.ms != 0;
}

void failing_tick(struct broken_hosts *e);
void failing_release(struct broken_hosts *e);

/* Publishes this node's broken hosts as a record. */
void broken_hosts_publish(const struct broken_hosts *e);

#endif
