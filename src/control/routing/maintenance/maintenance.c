#include "control/routing/maintenance/maintenance.h"

#include "base/hostname.h"
#include "control/backends/servers/servers.h"
#include "control/cluster/cluster.h"
#include "control/core/problems/problems.h"
#include "control/core/timer.h"
#include "log/log.h"
#include "runtime/maintenance.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { RETRY_MS = 1000 };

struct maintenance {
	struct maintenance_deps deps;
	struct cluster_subscriber subscriber;
	struct event *timer; /* publishes a burst of changes at once */
	size_t n;	     /* hosts in the last publication */
};

/* Skips keys that this version would not write. */
static bool read_host(struct span key, char ret[HOSTNAME_SIZE])
{
	size_t skip = key.n > 2 && memcmp(key.p, "*.", 2) == 0 ? 2 : 0;
	struct span name = span_of(key.p + skip, key.n - skip);

	if (key.n >= HOSTNAME_SIZE || hostname_normalize(name, ret) < 0 ||
		!span_eq(name, span_str(ret)))
		return false;
	memcpy(ret, key.p, key.n);
	ret[key.n] = '\0';
	return true;
}

/* Iterates over the hosts in maintenance. Start with *cursor = 0. */
static bool next_host(
	const struct maintenance *m, size_t *cursor, struct item *ret, char host[HOSTNAME_SIZE])
{
	while (cluster_item_next(m->deps.cluster, CLUSTER_ITEM_MAINTENANCE, cursor, ret))
		if (ret->value.n > 0 && read_host(ret->key, host))
			return true;
	return false;
}

static void publish(struct maintenance *m)
{
	struct maintenance_set *set = maintenance_set_new();
	char host[HOSTNAME_SIZE];
	bool ok = set != NULL;
	size_t cursor = 0, n = 0;
	struct item item;

	for (; ok && next_host(m, &cursor, &item, host); n++)
		ok = maintenance_set_add(set, item.key);
	if (!ok || n == 0) {
		maintenance_set_drop(set);
		set = NULL;
	}
	if (!ok) {
		log_error("state", "out of memory: the hosts in maintenance are not updated yet");
		timer_add_ms(m->timer, RETRY_MS);
		return;
	}
	if (n > 0 || m->n > 0)
		servers_set_maintenance(m->deps.servers, set);
	m->n = n;
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	publish(arg);
}

/* An evicted deletion has no origin. */
static void on_item(void *arg, const struct item *item)
{
	struct maintenance *m = arg;
	char host[HOSTNAME_SIZE];

	if (item->kind != CLUSTER_ITEM_MAINTENANCE || !read_host(item->key, host))
		return;
	if (item->node != 0 && item->node != cluster_self(m->deps.cluster))
		log_notice("state", "host %s is set to %s by node %s", host,
			item->value.n > 0 ? "maint" : "ready",
			cluster_member_name(m->deps.cluster, item->node));
	timer_add_ms(m->timer, 0);
}

bool maintenance_lists(const struct maintenance *m, const char *host)
{
	return cluster_item(m->deps.cluster, CLUSTER_ITEM_MAINTENANCE, span_str(host)).n > 0;
}

const char *maintenance_change(struct maintenance *m, const char *host, bool on)
{
	if (on && m->n >= MAINTENANCE_HOSTS_MAX && !maintenance_lists(m, host))
		return "Limit reached: 1024 hosts are in maintenance. Use a wildcard instead.";
	if (!cluster_item_set(m->deps.cluster, CLUSTER_ITEM_MAINTENANCE, span_str(host),
		    span_str(on ? "maint" : "")))
		return "Limit reached: the cluster cannot store more overrides and bans. Remove "
		       "bans or server overrides first.";
	publish(m);
	return NULL;
}

PROBLEM_KIND(host_maintenance, PROBLEM_NOTICE,
	"A host is [in maintenance](operation.md#putting-a-site-into-maintenance).",
	"Run `aegisctl ready HOST`.", .is_cause = true);

void maintenance_report_problems(const struct maintenance *m, struct problems *list)
{
	struct problem active = problem_host_maintenance;
	char host[HOSTNAME_SIZE], since[LOG_TIME_MAX];
	size_t cursor = 0;
	struct item item;

	while (m->n > 0 && next_host(m, &cursor, &item, host)) {
		active.affects = host;
		problems_add(list, &active, host,
			"in maintenance since %s, so clients get 503: end it with `aegisctl ready "
			"%s`",
			log_time(item.stamp * 1000, since), host);
	}
}

struct maintenance *maintenance_new(const struct maintenance_deps *deps)
{
	static const struct cluster_hooks hooks = {.item = on_item};
	struct maintenance *m = calloc(1, sizeof(*m));

	if (!m)
		return NULL;
	m->deps = *deps;
	m->timer = evtimer_new(deps->base, on_timer, m);
	if (!m->timer) {
		free(m);
		return NULL;
	}
	cluster_subscribe(deps->cluster, &m->subscriber, &hooks, m);
	publish(m);
	return m;
}

void maintenance_free(struct maintenance *m)
{
	if (!m)
		return;
	event_free(m->timer);
	free(m);
}
