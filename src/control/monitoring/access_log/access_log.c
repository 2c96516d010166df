#include "control/monitoring/access_log/access_log.h"

#include "control/core/timer.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/access_log/combined.h"
#include "control/monitoring/access_log/line.h"
#include "log/log.h"

#include <event2/event.h>
#include <stdlib.h>

enum {
	RECORDS_A_TURN = 512, /* bounds one loop iteration */
	RECORDS_A_RING = ACCESS_RING_BYTES / sizeof(struct access_record), /* no ring holds more */
};

struct access_log {
	struct access_log_deps deps;
	struct event *alarm, *next_turn;
	struct list watches;
	unsigned n_watches;
	struct access_line line;
};

static void on_drain(evutil_socket_t fd, short what, void *arg);

struct access_log *access_log_new(const struct access_log_deps *deps)
{
	struct access_log *a = calloc(1, sizeof(*a));

	if (!a || access_alarm_open(deps->alarm) != 0) {
		free(a);
		return NULL;
	}
	a->deps = *deps;
	a->line.deps = &a->deps;
	list_init(&a->watches);
	a->alarm = event_new(deps->base, deps->alarm->fd, EV_READ | EV_PERSIST, on_drain, a);
	a->next_turn = evtimer_new(deps->base, on_drain, a);
	if (!a->alarm || !a->next_turn || event_add(a->alarm, NULL) < 0) {
		access_log_free(a);
		return NULL;
	}
	return a;
}

void access_log_free(struct access_log *a)
{
	if (!a)
		return;
	event_free_if(a->alarm);
	event_free_if(a->next_turn);
	access_alarm_close(a->deps.alarm);
	textbuf_release(&a->line.text);
	free(a);
}

/* --- traces --- */

static void notify_watches(struct access_log *a, const struct access_record *r)
{
	list_for_each_safe (it, &a->watches) {
		struct access_watch *w = container_of(it, struct access_watch, node);

		if (w->wants(w, r) && access_line_format(&a->line, r, w->json))
			w->on_line(w, span_of(a->line.text.buf, a->line.text.len));
	}
}

/* Enables recording in the workers for traces, even if the access log is off. */
static void set_recording(struct access_log *a)
{
	struct worker_command command = {.kind = WORKER_TRACE, .good = a->n_watches > 0};

	if (a->deps.process->phase != PROCESS_STOPPED)
		workers_broadcast(a->deps.workers, &command);
}

bool access_log_watch(struct access_log *a, struct access_watch *w)
{
	if (a->n_watches == ACCESS_WATCHES_MAX)
		return false;
	access_log_drain(a); /* flush earlier records */
	list_add_tail(&a->watches, &w->node);
	a->n_watches++;
	set_recording(a);
	return true;
}

void access_log_unwatch(struct access_log *a, struct access_watch *w)
{
	list_del(&w->node);
	a->n_watches--;
	set_recording(a);
}

/* --- the rings --- */

static bool format_for_log(struct access_log *a, const struct access_record *r)
{
	enum config_access_format format = log_access_format();

	if (format == ACCESS_FORMAT_COMBINED)
		return access_combined_format(&a->line.text, r);
	return access_line_format(&a->line, r, format == ACCESS_FORMAT_JSON);
}

/* Returns true if more records may be waiting. */
static bool drain_ring(struct access_log *a, struct ring *ring, size_t most)
{
	const void *record;
	size_t n;

	for (; most > 0 && (record = ring_peek(ring, &n)) != NULL; most--) {
		notify_watches(a, record);
		if (log_access_enabled() && format_for_log(a, record))
			log_access(a->line.text.buf, a->line.text.len);
		ring_release(ring);
	}
	return most == 0;
}

/* Each ring has its share of `most`. */
static bool drain_rings(struct access_log *a, size_t most)
{
	size_t n = a->deps.workers->count;
	bool more = false;

	for (size_t i = 0; i < n; i++)
		more |= drain_ring(a, a->deps.workers->handles[i].access, most / n + 1);
	log_access_flush();
	return more;
}

static void on_drain(evutil_socket_t fd, short what, void *arg)
{
	struct access_log *a = arg;

	(void)fd;
	if (what & EV_READ)
		access_alarm_reset(a->deps.alarm);
	if (drain_rings(a, RECORDS_A_TURN))
		timer_add_ms(a->next_turn, 0);
}

void access_log_drain(struct access_log *a)
{
	drain_rings(a, RECORDS_A_RING * a->deps.workers->count);
}
