#include "daemon/control_internal.h"

#include "config/discovered/discovery.h"
#include "control/backends/health/shared_health.h"
#include "control/backends/servers/servers.h"
#include "control/backends/servers/skipping.h"
#include "control/core/timer.h"
#include "control/core/urgent.h"
#include "control/lifecycle/handoff_channel.h"
#include "control/lifecycle/reload.h"
#include "control/lifecycle/shared_config/shared_config.h"
#include "control/lifecycle/stop.h"
#include "control/lifecycle/systemd.h"
#include "control/lifecycle/upgrade.h"
#include "control/routing/discovery/discovery.h"
#include "log/log.h"
#include "sandbox/call.h"
#include "sandbox/watchdog.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

enum { AWAIT_HEALTH_MS = 1000, AWAIT_LOOK_MS = 5 };
/* A run of ordinary callbacks is interrupted this often to look for urgent timers. Each look lists all
 * ready sockets again, which is costly during a burst of health checks. */
enum { URGENT_POLL_MS = 10 };
enum { SIGNAL_COPY_MS = 1000 };

/* --- signals and time --- */

/* Tests whether the other process has just got the same signal, as from systemd, pkill or a terminal. */
static bool is_copy(struct control *c, int number, bool is_forwarded)
{
	struct mono *own = is_forwarded ? c->forwarded_copy_until : c->direct_copy_until;
	struct mono *other = is_forwarded ? c->direct_copy_until : c->forwarded_copy_until;
	struct mono now = mono_now();

	if (mono_reached(now, own[number])) {
		other[number] = mono_add_ms(now, SIGNAL_COPY_MS);
		return false;
	}
	own[number].us = 0;
	return true;
}

static void handle_signal(struct control *c, int number, bool is_forwarded)
{
	bool is_stop = number == SIGTERM || number == SIGINT;

	/* A second signal ends a graceful stop, which a late copy must not do. */
	if ((is_stop && is_forwarded && c->has_stop_signal) || is_copy(c, number, is_forwarded))
		return;
	c->has_stop_signal |= is_stop;
	switch (number) {
	case SIGTERM:
		stop_begin(c->all.stop, "SIGTERM");
		break;
	case SIGINT:
		stop_begin(c->all.stop, "SIGINT");
		break;
	case SIGUSR1:
		log_reopen();
		break;
	case SIGHUP:
		reload_request(c->all.reload, "by SIGHUP", NULL);
		break;
	case SIGUSR2:
		upgrade_request(c->all.upgrade, "by SIGUSR2", NULL);
		break;
	default:
		break;
	}
}

static void on_signal(evutil_socket_t number, short what, void *arg)
{
	(void)what;
	handle_signal(arg, number, false);
}

static void on_keeper(evutil_socket_t fd, short what, void *arg)
{
	struct control *c = arg;
	unsigned char number;
	ssize_t n = recv(fd, &number, 1, 0);

	(void)what;
	if (n > 0) {
		handle_signal(c, number, true);
	} else if (n == 0 || errno != EAGAIN) {
		event_del(c->keeper);
		c->all.has_lost_keeper = true;
		stop_at_once(c->all.stop, watchdog_has_killed_keeper()
						  ? WATCHDOG_CAUSE
						  : "the keeper process has exited");
	}
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	struct control *c = arg;
	struct mono now = mono_now();

	(void)fd;
	(void)what;
	subsystems_run(&c->all, SUBSYSTEM_TICK);
	log_tick();
	if (c->all.was_replaced)
		log_follow();
	if (workers_check_progress(c->all.workers, now, mono_diff_us(c->ticked_at, now)) &&
		!c->all.was_replaced)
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
		c->signals[i] = evsignal_new(c->all.base, signals[i], on_signal, c);
		if (!c->signals[i] || event_add(c->signals[i], NULL) < 0)
			return false;
	}
	mask_signals(SIG_UNBLOCK);
	c->keeper = event_new(c->all.base, keeper_socket(), EV_READ | EV_PERSIST, on_keeper, c);
	if (!c->keeper || event_add(c->keeper, NULL) < 0)
		return false;
	c->tick = event_new(c->all.base, -1, EV_PERSIST, on_tick, c);
	return c->tick && timer_add_ms(c->tick, 1000) == 0;
}

/* --- life --- */

/* Uses precise timers; millisecond rounding would stretch 25 ms heartbeats to 28 ms. */
static struct event_base *new_base(void)
{
	struct event_config *config = event_config_new();
	struct timeval interval = timeval_of_ms(URGENT_POLL_MS);
	struct event_base *base = NULL;

	if (config && event_config_set_flag(config, EVENT_BASE_FLAG_PRECISE_TIMER) == 0 &&
		event_config_set_max_dispatch_interval(config, &interval, -1, PRIORITY_ORDINARY) ==
			0)
		base = event_base_new_with_config(config);
	if (config)
		event_config_free(config);
	if (base && event_base_priority_init(base, PRIORITIES) < 0) {
		event_base_free(base);
		return NULL;
	}
	return base;
}

/* Parses the latest state of the process that this one replaces. The caller owns the result. */
static json_t *load_saved(struct subsystems *s)
{
	const char *text = s->setup.handoff ? s->setup.handoff->state : NULL;
	json_t *saved = text ? json_loads(text, 0, NULL) : NULL;

	if (text && !saved)
		log_warning("upgrade", "cannot read the previous process's counters");
	return saved;
}

struct control *control_new(const struct subsystems *given, struct generation *first)
{
	struct control *c = calloc(1, sizeof(*c));

	if (!c)
		return NULL;
	c->process = (struct process){.config = first->config,
		.generation = first,
		.generations = first->all,
		.started = mono_now(),
		.started_wall_us = log_wall_us()};
	c->all = *given;
	c->all.process = c->all.writable_process = &c->process;
	subsystems_init(&c->all);
	c->all.saved = load_saved(&c->all);
	if (!discovery_inherits_addresses(c->all.saved))
		config_withhold_discovered(first->owned);
	c->all.base = new_base();
	c->mailbox =
		c->all.base ? mailbox_new(c->all.base, control_on_worker_events, &c->all) : NULL;
	if (c->mailbox && subsystems_open(&c->all, true))
		return c;
	control_free(c);
	return NULL;
}

bool control_open(struct control *c, char *why, size_t why_size)
{
	if (!open_timers(c) || !subsystems_open(&c->all, false)) {
		snprintf(why, why_size, "%s", c->all.why);
		return false;
	}
	json_decref(c->all.saved);
	c->all.saved = NULL;
	c->all.problems = (struct problem_source){subsystems_problems, &c->all};
	subsystems_run(&c->all, SUBSYSTEM_START);
	servers_flush(c->all.servers); /* the first client must already find the saved overrides */
	return true;
}

void control_join(struct control *c)
{
	c->all.saved = load_saved(&c->all);
	subsystems_run(&c->all, SUBSYSTEM_JOIN);
	json_decref(c->all.saved);
	c->all.saved = NULL;
}

static bool is_settled(const struct subsystems *s)
{
	const struct config *c = s->process->config;

	if (c->discovery.is_unconfirmed && !discovery_is_settled(s->discovery))
		return false;
	if (servers_await_first_checks(s->servers, mono_now()))
		return false;
	return c->cluster.n_peers == 0 || (shared_health_is_settled(s->shared_health) &&
						  shared_config_is_settled(s->shared_config));
}

void control_await_health(struct control *c)
{
	static const struct timeval look = {0, AWAIT_LOOK_MS * 1000};
	struct mono end = mono_add_ms(mono_now(), AWAIT_HEALTH_MS);

	while (!is_settled(&c->all) && !mono_reached(mono_now(), end) &&
		c->process.phase == PROCESS_SERVING) {
		event_base_loopexit(c->all.base, &look);
		event_base_dispatch(c->all.base);
	}
	servers_flush(c->all.servers);
}

void control_run(struct control *c)
{
	subsystems_run(&c->all, SUBSYSTEM_SERVE);
	if (c->process.phase != PROCESS_STOPPED)
		event_base_dispatch(c->all.base);
}

void control_free(struct control *c)
{
	if (!c)
		return;
	/* Also after a failed start, so that stopped workers get no commands. */
	c->process.phase = PROCESS_STOPPED;
	/* A late signal must not change the exit status. */
	mask_signals(SIG_BLOCK);
	for (int i = 0; i < CONTROL_SIGNALS; i++)
		event_free_if(c->signals[i]);
	event_free_if(c->keeper);
	event_free_if(c->tick);
	if (c->mailbox)
		mailbox_free(c->mailbox, control_drop_worker_events, c->all.failures);
	subsystems_free(&c->all);
	json_decref(c->all.saved);
	if (c->all.base)
		event_base_free(c->all.base);
	free(c);
}
