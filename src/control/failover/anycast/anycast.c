#include "config-build.h"

#include "control/failover/anycast/anycast.h"

#include "base/textfile.h"
#include "control/backends/health/shared_health.h"
#include "control/core/event_log.h"
#include "control/core/store/store.h"
#include "control/core/timer.h"
#include "control/core/workers/workers.h"
#include "control/failover/anycast/device.h"
#include "control/routing/announcements/announcements.h"
#include "log/log.h"

#include <errno.h>
#include <event2/event.h>
#include <event2/event_struct.h>
#include <libmnl/libmnl.h>
#include <limits.h>
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
	TICK_MS = 500,
	STALLED_TICKS = 4,
	ANNOUNCE_LEASE_S = 3,
	LOCAL_LEASE_S = 10,
	LOOPBACK_INDEX = 1, /* the same in every network namespace */
};

/* The file in state_dir holds a format version and the operator's choice. */
static const char file_name[] = "anycast", drained_line[] = "1 drain\n", ready_line[] = "1 ready\n";

static const struct {
	const char *name, *reason;
} states[] = {
	[ANYCAST_STARTING] = {"starting", "this node is starting"},
	[ANYCAST_ANNOUNCED] = {"announced", NULL},
	[ANYCAST_DRAINED] = {"drained", "drained by an operator"},
	[ANYCAST_STOPPING] = {"stopping", "this node is stopping"},
	[ANYCAST_STALLED] = {"stalled", "a worker has stalled"},
	[ANYCAST_NO_SERVERS] = {"no_servers", "this node reaches no server, but other nodes do"},
	[ANYCAST_FAILED] = {"failed", NULL},
};

struct progress {
	uint64_t last;
	unsigned idle_ticks;
};

struct anycast {
	struct anycast_deps deps;
	int device; /* -1 after a handover */
	unsigned ifindex;
	struct mnl_socket *netlink;
	struct event tick, stop_delay;

	enum anycast_state state;
	bool started, drained, stopping;
	char failure[160];
	uint64_t withdrawals;
	struct mono converged_at; /* when the routers have acted on the last withdrawal */
	void (*stopped)(void *arg);
	void *stopped_arg;

	struct addr applied[CONFIG_ANYCAST_MAX]; /* to find those that a reload removes */
	size_t n_applied;
	struct progress workers[];
};

static const struct config_anycast *conf_of(const struct anycast *a)
{
	return &a->deps.process->config->anycast;
}

/* --- health --- */

/* Counts ticks instead of time, so that a pause of the whole process is not a worker's stall. */
static void watch_workers(struct anycast *a)
{
	for (size_t i = 0; i < a->deps.workers->count; i++) {
		uint64_t progress = counters_progress(a->deps.workers->handles[i].counters);
		struct progress *p = &a->workers[i];

		p->idle_ticks = progress == p->last ? p->idle_ticks + 1 : 0;
		p->last = progress;
	}
	workers_wake_all(a->deps.workers);
}

/* Servers that are down for every node are no reason to withdraw: all nodes would do so. */
static enum anycast_state wanted_state(const struct anycast *a)
{
	if (a->stopping)
		return ANYCAST_STOPPING;
	if (a->drained)
		return ANYCAST_DRAINED;
	if (!a->started)
		return ANYCAST_STARTING;
	for (size_t i = 0; i < a->deps.workers->count; i++)
		if (a->workers[i].idle_ticks >= STALLED_TICKS)
			return ANYCAST_STALLED;
	if (shared_health_unreachable(a->deps.shared_health) > 0 &&
		shared_health_reach(a->deps.shared_health).reached == 0)
		return ANYCAST_NO_SERVERS;
	return ANYCAST_ANNOUNCED;
}

/* --- addresses --- */

/* Records the first failure of an update. Returns whether the call succeeded. */
static bool check(struct anycast *a, int err, const char *interface, const struct addr *address)
{
	char text[ADDR_TEXT_MAX];

	if (err < 0 && !a->failure[0])
		snprintf(a->failure, sizeof(a->failure), "cannot configure %s on %s: %s%s",
			address ? addr_format_ip(address, text) : "addresses", interface,
			strerror(-err), err == -ENODEV ? "; restart aegislb" : "");
	return err == 0;
}

static void renew_local(struct anycast *a)
{
	const struct config_anycast *conf = conf_of(a);

	for (const struct addr *p = conf->addresses; p < conf->addresses + conf->n_addresses; p++)
		check(a, anycast_address_add(a->netlink, LOOPBACK_INDEX, p, LOCAL_LEASE_S), "lo",
			p);
}

static void withdraw(struct anycast *a, const struct addr *address)
{
	check(a, anycast_address_delete(a->netlink, a->ifindex, address), conf_of(a)->interface,
		address);
}

/* One address that the kernel refuses does not withdraw the others. */
static void apply(struct anycast *a, bool announce)
{
	const struct config_anycast *conf = conf_of(a);

	for (size_t i = 0; i < a->n_applied; i++)
		if (!config_is_anycast(conf, &a->applied[i]))
			withdraw(a, &a->applied[i]);
	check(a, anycast_link_up(a->netlink, a->ifindex), conf->interface, NULL);
	for (size_t i = 0; i < conf->n_addresses; i++) {
		const struct addr *p = &conf->addresses[i];

		if (announce)
			check(a, anycast_address_add(a->netlink, a->ifindex, p, ANNOUNCE_LEASE_S),
				conf->interface, p);
		else
			withdraw(a, p);
		a->applied[i] = *p;
	}
	a->n_applied = conf->n_addresses;
}

static void set_state(struct anycast *a, enum anycast_state state)
{
	char text[sizeof(a->failure) + 16] = "announced";

	if (state == a->state)
		return;
	a->withdrawals += a->state == ANYCAST_ANNOUNCED;
	if (a->state == ANYCAST_ANNOUNCED || a->state == ANYCAST_FAILED)
		a->converged_at = mono_add_ms(mono_now(), conf_of(a)->stop_delay_ms);
	a->state = state;
	announcements_refresh(a->deps.announcements);
	if (state == ANYCAST_FAILED)
		snprintf(text, sizeof(text), "%s", a->failure);
	else if (state != ANYCAST_ANNOUNCED)
		snprintf(text, sizeof(text), "withdrawn: %s", states[state].reason);
	if (state >= ANYCAST_STALLED)
		log_error("anycast", "%s", text);
	else
		log_notice("anycast", "%s", text);
	event_log_add(a->deps.event_log, "anycast: %s", text);
}

static void update(struct anycast *a)
{
	enum anycast_state wanted = wanted_state(a);

	a->failure[0] = '\0';
	renew_local(a);
	if (a->device < 0)
		return;
	apply(a, wanted == ANYCAST_ANNOUNCED);
	set_state(a, a->failure[0] ? ANYCAST_FAILED : wanted);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	watch_workers(arg);
	update(arg);
}

/* --- the operator's drain --- */

static bool load_drained(const char *state_dir)
{
	char path[PATH_MAX], line[32] = "";
	int error;

	snprintf(path, sizeof(path), "%s/%s", state_dir, file_name);
	error = textfile_read_start(path, 0, line, sizeof(line));
	if (error && error != ENOENT)
		log_warning(
			"anycast", "cannot read %s: %s; assuming no drain", path, strerror(error));
	else if (!error && strcmp(line, drained_line) != 0 && strcmp(line, ready_line) != 0)
		log_warning("anycast", "%s has an unknown format; assuming no drain", path);
	return strcmp(line, drained_line) == 0;
}

void anycast_set_drained(struct anycast *a, bool drained)
{
	char *line = strdup(drained ? drained_line : ready_line);

	a->drained = drained;
	update(a);
	if (line)
		store_write(a->deps.store, file_name, line);
	else
		log_error("anycast", "out of memory: the drain state is not saved");
}

int anycast_save_error(const struct anycast *a)
{
	return store_error(a->deps.store, file_name);
}

struct anycast_status anycast_status(const struct anycast *a)
{
	return (struct anycast_status){.conf = conf_of(a),
		.state = a->state,
		.name = states[a->state].name,
		.reason = a->state == ANYCAST_FAILED ? a->failure : states[a->state].reason,
		.withdrawals = a->withdrawals};
}

/* --- lifecycle --- */

static void on_stop_delay(evutil_socket_t fd, short what, void *arg)
{
	struct anycast *a = arg;

	(void)fd;
	(void)what;
	a->stopped(a->stopped_arg);
}

void anycast_stop(struct anycast *a, void (*done)(void *arg), void *arg)
{
	a->stopping = true;
	a->stopped = done;
	a->stopped_arg = arg;
	update(a);
	if (mono_reached(mono_now(), a->converged_at))
		return done(arg);
	timer_add_us(&a->stop_delay, mono_diff_us(mono_now(), a->converged_at));
}

void anycast_start(struct anycast *a)
{
	if (!a)
		return;
	a->started = true;
	timer_add_ms(&a->tick, TICK_MS);
	update(a);
}

int anycast_each_socket(const struct anycast *a, sockets_give *give, void *arg)
{
	char name[INHERIT_NAME_MAX];

	return a ? give(arg, anycast_device_handoff_name(conf_of(a), name), &a->device, 1) : 0;
}

/* With this descriptor open, the interface would outlive a crash of the new process. */
void anycast_hand_over(struct anycast *a)
{
	if (!a || a->device < 0)
		return;
	close(a->device);
	a->device = -1;
}

struct anycast *anycast_new(const struct anycast_deps *deps, int device, char *why, size_t why_size)
{
	struct anycast *a = calloc(1, sizeof(*a) + deps->workers->count * sizeof(a->workers[0]));

	if (!a) {
		snprintf(why, why_size, "out of memory");
		close(device);
		return NULL;
	}
	a->deps = *deps;
	a->device = anycast_device_close_first(device, deps->process->config->limits.connections);
	a->drained = load_drained(deps->process->config->state_dir);
	event_assign(&a->tick, deps->base, -1, EV_PERSIST, on_tick, a);
	evtimer_assign(&a->stop_delay, deps->base, on_stop_delay, a);
	a->ifindex = if_nametoindex(conf_of(a)->interface);
	a->netlink = a->ifindex ? anycast_netlink_open() : NULL;
	if (a->netlink)
		return a;
	snprintf(why, why_size, "anycast: cannot configure the interface %s: %s",
		conf_of(a)->interface, strerror(errno));
	anycast_free(a);
	return NULL;
}

void anycast_free(struct anycast *a)
{
	if (!a)
		return;
	event_del(&a->tick);
	event_del(&a->stop_delay);
	if (a->netlink)
		mnl_socket_close(a->netlink);
	if (a->device >= 0)
		close(a->device);
	free(a);
}
