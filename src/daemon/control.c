#include "daemon/control_internal.h"

#include "control/access_log/access_log.h"
#include "control/acme/acme.h"
#include "control/admin/admin.h"
#include "control/alerts/alerts.h"
#include "control/anycast/anycast.h"
#include "control/bans/auto_bans.h"
#include "control/bans/bans.h"
#include "control/certs/certificates.h"
#include "control/core/notifier.h"
#include "control/core/timer.h"
#include "control/discovery/discovery.h"
#include "control/health/checks.h"
#include "control/lifecycle/handoff_channel.h"
#include "control/lifecycle/stop.h"
#include "control/lifecycle/systemd.h"
#include "control/lifecycle/upgrade.h"
#include "control/limits/shared_limits.h"
#include "control/members/members.h"
#include "control/mirror/mirror.h"
#include "control/secrets/sticky_secrets.h"
#include "control/secrets/user_files.h"
#include "control/servers/overrides.h"
#include "control/services/services.h"
#include "control/state/state.h"
#include "control/stats/sampler.h"
#include "control/store/store.h"
#include "control/traffic/traffic.h"
#include "control/web/login.h"
#include "control/web/server.h"
#include "control/workers/query.h"
#include "log/log.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

enum {
	EVENTS_KEPT = 512,
	AWAIT_HEALTH_MS = 1000,
	AWAIT_LOOK_MS = 5,
	/* Time to flush cluster.notify events at exit. A restart waits for this; a process
	 * replaced by an upgrade delays nothing unless it is stopped too. */
	NOTIFY_FLUSH_MS = 5000,
	NOTIFY_FLUSH_HANDED_OVER_MS = 30000,
};

/* --- signals and time --- */

static void on_signal(evutil_socket_t number, short what, void *arg)
{
	struct control *c = arg;

	(void)what;
	switch (number) {
	case SIGTERM:
		stop_begin(c->stop, "SIGTERM");
		break;
	case SIGINT:
		stop_begin(c->stop, "SIGINT");
		break;
	case SIGUSR1:
		log_reopen();
		break;
	case SIGHUP:
		reload_request(c->reload, "by SIGHUP", NULL);
		break;
	case SIGUSR2:
		upgrade_request(c->upgrade, "by SIGUSR2", NULL);
		break;
	default:
		break;
	}
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	struct control *c = arg;
	struct mono now = mono_now();

	(void)fd;
	(void)what;
	overrides_tick(c->overrides);
	control_update_peers(c, false);
	members_refresh(c->members);
	state_tick(c->state);
	servers_tick(c->servers, now);
	mirror_tick(c->mirror, now);
	alerts_tick(c->alerts, now);
	sampler_tick(c->sampler, now);
	traffic_tick(c->traffic, now);
	web_server_tick(c->web_server);
	reload_tick(c->reload);
	stop_tick(c->stop, now);
	if (stop_has_handed_over(c->stop))
		log_follow();
	if (workers_check_progress(&c->workers, now, mono_diff_us(c->ticked_at, now)) &&
		!stop_has_handed_over(c->stop))
		notify_watchdog();
	c->ticked_at = now;
}

static const int signals[CONTROL_SIGNALS] = {SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2};

/* SIG_UNBLOCK: some have been blocked since main(). */
static void mask_signals(int how)
{
	sigset_t set;

	sigemptyset(&set);
	for (int i = 0; i < CONTROL_SIGNALS; i++)
		sigaddset(&set, signals[i]);
	pthread_sigmask(how, &set, NULL);
}

static bool open_timers(struct control *c)
{
	for (int i = 0; i < CONTROL_SIGNALS; i++) {
		c->signals[i] = evsignal_new(c->base, signals[i], on_signal, c);
		if (!c->signals[i] || event_add(c->signals[i], NULL) < 0)
			return false;
	}
	mask_signals(SIG_UNBLOCK);
	c->tick = event_new(c->base, -1, EV_PERSIST, on_tick, c);
	return c->tick && timer_add_ms(c->tick, 1000) == 0;
}

/* --- life --- */

/* Uses precise timers; millisecond rounding would stretch 25 ms heartbeats to 28 ms. */
static struct event_base *new_base(void)
{
	struct event_config *config = event_config_new();
	struct event_base *base = NULL;

	if (config && event_config_set_flag(config, EVENT_BASE_FLAG_PRECISE_TIMER) == 0)
		base = event_base_new_with_config(config);
	if (config)
		event_config_free(config);
	return base;
}

/* A reload may add a notify program. Returns false if out of memory. */
static bool make_notifier(struct control *c)
{
	const struct config_cluster *conf = &c->process.config->cluster;

	if (conf->name)
		c->notifier =
			notifier_new(c->base, conf->notify, c->process.config->node, conf->name);
	notifier_configure(c->notifier, conf->notify, conf->notify_command);
	return c->notifier || !conf->name;
}

static struct cluster *new_cluster(struct control *c)
{
	struct cluster_ports *ports = c->setup.ports;
	struct cluster_setup setup = {
		.base = c->base,
		.config = c->process.config,
		.store = c->store,
		.ports = *ports,
		.events = c->events,
		.notifier = c->notifier,
	};

	*ports = CLUSTER_PORTS_NONE;
	return cluster_new(&setup);
}

/* Runs the event loop, so it must precede every subsystem that has timers. */
static struct resolver *new_resolver(struct control *c)
{
	struct resolver_deps deps = {.base = c->base,
		.process = &c->process,
		.store = c->store,
		.changed = control_on_dns_changed,
		.arg = c};

	return resolver_new(&deps, c->setup.saved);
}

struct control *control_new(const struct control_setup *setup)
{
	struct control *c = calloc(1, sizeof(*c));

	if (!c)
		return NULL;
	c->setup = *setup;
	c->process.generations = setup->generations;
	c->process.generation = setup->generation;
	c->process.config = c->process.generation->config;
	c->sockets = setup->sockets;
	c->snapshots = setup->snapshots;
	c->load = setup->load;
	c->process.started = mono_now();
	c->process.started_wall_us = log_wall_us();
	c->base = new_base();
	c->events = event_log_new(EVENTS_KEPT);
	c->workers = (struct workers){.process = &c->process,
		.events = c->events,
		.handles = setup->workers,
		.count = setup->n_workers};
	if (c->events)
		event_log_add(c->events, "started");
	c->mailbox = c->base ? mailbox_new(c->base, control_on_worker_events, c) : NULL;
	c->store = c->base ? store_new(c->base, c->process.config->state_dir) : NULL;
	c->resolver = c->store ? new_resolver(c) : NULL;
	c->cluster = c->resolver && c->events && make_notifier(c) ? new_cluster(c) : NULL;
	c->servers = c->events
			     ? servers_new(c->process.generation, c->snapshots, c->load, c->events)
			     : NULL;
	if (!c->mailbox || !c->store || !c->cluster || !c->servers) {
		control_free(c);
		return NULL;
	}
	control_on_dns_changed(c);
	return c;
}

bool control_open(struct control *c, char *why, size_t why_size)
{
	snprintf(why, why_size, "out of memory");
	if (!open_timers(c) || !control_open_subsystems(c, why, why_size))
		return false;
	c->setup.saved = NULL; /* the handoff channel frees it */
	if (!c->setup.is_upgrade)
		cluster_start(c->cluster);
	return true;
}

void control_join(struct control *c, struct handoff_channel *from)
{
	handoff_restore_cluster(c->cluster, c->vip, span_of(from->membership, from->membership_n));
	handoff_update_counters(&c->handoff, from->state);
	mirror_join(c->mirror, &from->inherited);
}

void control_await_health(struct control *c)
{
	static const struct timeval look = {0, AWAIT_LOOK_MS * 1000};
	struct mono end = mono_add_ms(mono_now(), AWAIT_HEALTH_MS);

	if (c->process.config->cluster.n_peers == 0)
		return;
	while (!shared_health_is_settled(c->shared_health) && !mono_reached(mono_now(), end) &&
		c->process.phase == PROCESS_SERVING) {
		event_base_loopexit(c->base, &look);
		event_base_dispatch(c->base);
	}
}

void control_run(struct control *c)
{
	anycast_start(c->anycast);
	discovery_configure(c->discovery, c->process.config);
	if (c->process.phase != PROCESS_STOPPED)
		event_base_dispatch(c->base);
}

void control_free(struct control *c)
{
	static const struct servers_hooks none;
	bool handed_over;

	if (!c)
		return;
	handed_over = c->stop && stop_has_handed_over(c->stop);
	/* Also after a failed start, so that stopped workers get no commands. */
	c->process.phase = PROCESS_STOPPED;
	if (c->servers)
		servers_set_hooks(c->servers, &none);
	web_server_free(c->web_server);
	login_free(c->login);
	admin_free(c->admin);
	command_table_release(&c->commands);
	host_release(&c->host);
	worker_queries_free(c->worker_queries);
	discovery_free(c->discovery);
	reload_free(c->reload);
	upgrade_free(c->upgrade);
	traffic_free(c->traffic);
	sampler_free(c->sampler);
	workers_release(&c->workers);
	checks_free(c->checks);
	acme_free(c->acme);
	certificates_free(c->certificates);
	sticky_secrets_free(c->sticky_secrets);
	user_files_free(c->user_files);
	shared_limits_free(c->shared_limits);
	access_log_free(c->access_log);
	/* A late signal must not change the exit status. */
	mask_signals(SIG_BLOCK);
	for (int i = 0; i < CONTROL_SIGNALS; i++)
		event_free_if(c->signals[i]);
	event_free_if(c->tick);
	stop_free(c->stop);
	alerts_free(c->alerts);
	vip_free(c->vip);
	mirror_free(c->mirror);
	anycast_free(c->anycast);
	state_close(c->state);
	shared_health_free(c->shared_health);
	auto_bans_free(c->auto_bans);
	bans_free(c->bans);
	resolver_free(c->resolver);
	members_free(c->members);
	services_free(c->services);
	overrides_free(c->overrides);
	textbuf_release(&c->discarded);
	cluster_free(c->cluster);
	servers_free(c->servers);
	store_free(c->store);
	if (c->mailbox)
		mailbox_free(c->mailbox, control_drop_worker_events, NULL);
	event_log_free(c->events);
	notifier_finish(c->notifier, handed_over ? NOTIFY_FLUSH_HANDED_OVER_MS : NOTIFY_FLUSH_MS);
	notifier_free(c->notifier);
	if (c->base)
		event_base_free(c->base);
	free(c);
}
