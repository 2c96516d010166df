#include "data/worker/worker.h"

#include "data/worker/commands.h"
#include "data/worker/internal.h"
#include "data/worker/reload.h"
#include "data/worker/shedding.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/resource.h>

enum {
	TRIM_MS = 100,	   /* interval between releases of unused buffers */
	RENEWAL_MS = 1000, /* a response that lasts this long may be a stream */
	PIPES_MAX = 256,
	PIPES_SHARE = 16, /* cached pipes use at most 1/16 of the descriptors */
};

static void trim_later(struct worker *w)
{
	if (!timer_is_set(&w->trim) && buffers_are_warm(&w->loop.buffers))
		loop_set_timer(&w->loop, &w->trim, mono_add_ms(loop_now(&w->loop), TRIM_MS));
}

static void on_trim(struct timer *t)
{
	buffers_trim(&container_of(t, struct worker, trim)->loop.buffers);
}

static void renew_later(struct worker *w)
{
	if (w->http->wants_renewal && !timer_is_set(&w->renewal))
		loop_set_timer(&w->loop, &w->renewal, mono_add_ms(loop_now(&w->loop), RENEWAL_MS));
}

static void on_renewal(struct timer *t)
{
	worker_reload_begin(container_of(t, struct worker, renewal));
}

static void use_room(struct worker *w)
{
	listeners_resume(w);
	dispatcher_serve(&w->dispatcher);
}

static void on_tick(struct timer *t)
{
	struct worker *w = container_of(t, struct worker, loop.tick);

	use_room(w);
	if (w->listeners.paused && listeners_have_waiting(w))
		loop_note_contention(&w->loop, CONTENTION_NODE);
	if (w->listeners_stale)
		w->listeners_stale = !listeners_update(w);
	if (w->dispatcher.n_waiting > 0 || w->listeners.paused || w->listeners.reported ||
		w->listeners_stale)
		loop_want_tick(&w->loop);
}

/* Retries on every tick to add the listening sockets for which memory was short. */
static void update_listeners_later(struct worker *w)
{
	w->listeners_stale = true;
	loop_want_tick(&w->loop);
}

/* Adopts a new configuration. This can close connections, so no handler may be running. */
static void adopt_generation(struct worker *w)
{
	struct loop *loop = &w->loop;

	loop_adopt_generation(loop);
	worker_reload_begin(w);
	loop->memory.credit = 0; /* the limit may have changed */
	loop->memory.shed_at = 0;
	loop->memory.is_full = false;
	if (!listeners_update(w))
		update_listeners_later(w);
}

static void on_shortage(struct loop *loop, int error)
{
	if (error == ECOMM) /* a busy keeper delays only the clients of UNIX sockets */
		return;
	loop_note_contention(loop, CONTENTION_NODE);
	listeners_pause(container_of(loop, struct worker, loop), error);
}

static void on_mail(struct watch *watch, unsigned edges)
{
	(void)edges;
	mailbox_read(container_of(watch, struct worker, mail)->mailbox);
}

static bool open_mailbox(struct worker *w)
{
	w->mailbox = mailbox_new(NULL, worker_execute_commands, w);
	if (!w->mailbox)
		return false;
	w->mail = (struct watch){.cb = on_mail, .fd = mailbox_fd(w->mailbox)};
	return poller_add_priority(w->loop.poller, &w->mail);
}

/* Returns a worker's limit on cached pipes, which is also its limit on spare sockets. */
static unsigned pipes_max(const struct config *config)
{
	struct rlimit limit;
	rlim_t max;

	if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
		return 0;
	max = limit.rlim_cur / (2 * PIPES_SHARE * config->workers);
	return max < PIPES_MAX ? (unsigned)max : PIPES_MAX;
}

static bool init_http(struct worker *w, const struct worker_setup *setup)
{
	const struct middleware_deps deps = {
		.loop = &w->loop,
		.copies = w->copies,
		.mailbox = w->mailbox,
		.verifier = setup->verifier,
	};

	w->proxy = http_proxy_new(&w->dispatcher, setup->shared_pool);
	w->middleware = middleware_set_new(&deps);
	if (w->proxy && w->middleware)
		w->http = frontend_new(&w->loop, w->proxy, middleware_set_shared(w->middleware));
	if (w->http)
		w->http3 = http3_server_new(w->http);
	if (w->http3)
		w->quic.termination = http3_server_handler(w->http3);
	return w->http3 != NULL;
}

static bool init_loop(struct loop *loop, const struct worker_setup *setup)
{
	loop->index = setup->index;
	loop->snapshots = setup->snapshots;
	loop->load = setup->load;
	loop->counters = setup->counters;
	loop->access = setup->access;
	loop->control = setup->control;
	loop->on_shortage = on_shortage;
	timer_init(&loop->tick, on_tick);
	return loop_init(loop);
}

static bool init(struct worker *w, const struct worker_setup *setup)
{
	timer_init(&w->trim, on_trim);
	timer_init(&w->renewal, on_renewal);
	shedding_init(w);
	w->copies = setup->copies;
	if (!init_loop(&w->loop, setup))
		return false;
	poller_set_counter(w->loop.poller, &w->loop.counters->steps);
	quic_endpoint_init(&w->quic, &w->loop);
	quic_proxy_init(&w->quic_proxy, &w->quic);
	connector_init(&w->connector, &w->loop, pipes_max(w->loop.config));
	return open_mailbox(w) && dispatcher_init(&w->dispatcher, &w->connector) &&
	       streams_init(&w->streams, &w->dispatcher, pipes_max(w->loop.config)) &&
	       init_http(w, setup) && listeners_init(w);
}

static void clear_caches(struct loop *loop)
{
	loop->now_is_known = false;
	loop->snapshot = NULL;
}

struct worker *worker_new(const struct worker_setup *setup)
{
	struct worker *w = calloc(1, sizeof(*w));

	if (!w)
		return NULL;
	if (!init(w, setup)) {
		worker_free(w);
		return NULL;
	}
	clear_caches(&w->loop); /* the snapshot may be freed before the thread starts */
	return w;
}

struct mailbox *worker_mailbox(struct worker *w)
{
	return w->mailbox;
}

void worker_free(struct worker *w)
{
	if (!w)
		return;
	w->loop.snapshot = qsbr_read(w->loop.snapshots); /* for the connections that end now */
	quic_proxy_release(&w->quic_proxy);
	streams_release(&w->streams);
	frontend_free(w->http);
	http3_server_free(w->http3);
	http_proxy_free(w->proxy);
	middleware_set_free(w->middleware);
	listeners_release(w);
	quic_endpoint_release(&w->quic);
	dispatcher_release(&w->dispatcher);
	connector_trim(&w->connector);
	mailbox_free(w->mailbox, worker_drop_commands, NULL);
	loop_release(&w->loop);
	free(w);
}

static void count_iteration(struct worker *w)
{
	uint64_t busy_us;

	counter_add(&w->loop.counters->loops, 1);
	if (!w->loop.now_is_known)
		return;
	busy_us = mono_diff_us(w->loop.now, mono_now());
	counter_add(&w->loop.counters->busy_us, busy_us);
	if (busy_us > counter_get(&w->loop.counters->loop_delay_max_us))
		atomic_store_explicit(
			&w->loop.counters->loop_delay_max_us, busy_us, memory_order_relaxed);
}

static bool has_scheduled(const struct worker *w)
{
	return !list_is_empty(&w->streams.run_queue) || frontend_has_scheduled(w->http) ||
	       w->renews;
}

/* Returns how long the loop may sleep. Reads the clock again, because the previous iteration may
 * have been slow. */
static int wait_ms(const struct worker *w)
{
	const struct snapshot *latest = qsbr_read(w->loop.snapshots);

	/* The previous iteration may have consumed the wake-up for a reload. */
	if (has_scheduled(w) || latest->generation != loop_newest(&w->loop))
		return 0;
	return http3_server_wait_ms(w->http3, timers_wait_ms(&w->loop.timers, mono_now()));
}

/* The snapshot is taken after the wait, so that it is at least as new as the events. */
static inline void poll_events(struct worker *w, int timeout_ms)
{
	uint64_t events = poller_wait(w->loop.poller, timeout_ms);

	if (!loop_refresh_snapshot(&w->loop))
		adopt_generation(w);
	poller_run(w->loop.poller);
	w->loop.memory.credit -= (int64_t)(events * MEMORY_WATCH_EVENT_BYTES);
}

/* Runs the timers that are due, but polls first. If the process was suspended, data that arrived
 * meanwhile must be handled before the timeouts. */
static void run_timers(struct worker *w)
{
	if (!timers_are_due(&w->loop.timers, loop_now(&w->loop)))
		return;
	poll_events(w, 0);
	timers_run(&w->loop.timers, loop_now(&w->loop));
}

void worker_iterate(struct worker *w)
{
	poll_events(w, wait_ms(w));
	run_timers(w);
	http3_server_run_timers(w->http3);
	streams_run_scheduled(&w->streams);
	frontend_run_scheduled(w->http);
	if ((fair_queue_called(w->loop.load->slots, w->loop.index) || w->loop.some_ended) &&
		(w->listeners.paused || w->dispatcher.n_waiting > 0))
		use_room(w);
	w->loop.some_ended = false;
	middleware_set_flush(w->middleware);
	if (w->renews)
		w->renews = worker_reload_step(w);
	memory_watch_check(&w->loop.memory, &w->loop, 0);
	worker_report_drained(w);
	renew_later(w);
	trim_later(w);
	count_iteration(w);
	clear_caches(&w->loop);
	pins_sweep(&w->loop.pins);
	qsbr_quiescent(w->loop.snapshots, w->loop.index);
}

void *worker_run(void *arg)
{
	struct worker *w = arg;

	qsbr_online(w->loop.snapshots, w->loop.index);
	while (!w->stopping)
		worker_iterate(w);
	qsbr_offline(w->loop.snapshots, w->loop.index);
	return NULL;
}
