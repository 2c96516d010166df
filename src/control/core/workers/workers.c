#include "control/core/workers/workers.h"

#include "config/load.h"
#include "control/core/event_log.h"
#include "log/log.h"
#include "textbuf/textbuf.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

void workers_broadcast(struct workers *workers, const struct worker_command *command)
{
	for (size_t i = 0; i < workers->count; i++) {
		struct worker_command *o = worker_command_new(command->kind);

		if (!o) {
			log_error("control", "out of memory: a command to worker %zu was lost", i);
			continue;
		}
		*o = *command;
		mailbox_send(workers->handles[i].mailbox, &o->mail);
	}
}

void workers_adopt_member(void *arg, int fd, const struct addr *from)
{
	struct workers *workers = arg;
	struct worker_command *o = workers->count > 0 && workers->process->phase != PROCESS_STOPPED
					   ? worker_command_new(WORKER_ADOPT_MEMBER)
					   : NULL;

	if (!o) {
		close(fd);
		return;
	}
	o->socket = (uint32_t)fd;
	o->address = *from;
	mailbox_send(
		workers->handles[randombytes_uniform((uint32_t)workers->count)].mailbox, &o->mail);
}

void workers_wake_all(struct workers *workers)
{
	for (size_t i = 0; i < workers->count; i++)
		mailbox_wake(workers->handles[i].mailbox);
}

static bool watch_worker(struct workers *workers, size_t i, struct mono now, uint64_t since_last_us)
{
	struct worker_handle *w = &workers->handles[i];
	enum watchdog_result result =
		watchdog_check(&w->watchdog, counters_progress(w->counters), now, since_last_us);

	if (result == WATCHDOG_GOT_STUCK) {
		log_error("control",
			"worker %zu has been stalled for %d s: its connections are blocked and "
			"watchdog notifications are suspended; restart aegislb if no watchdog does",
			i, WATCHDOG_STUCK_MS / 1000);
		event_log_add(workers->events, "worker %zu is stuck", i);
	} else if (result == WATCHDOG_RECOVERED) {
		log_notice("control", "worker %zu has recovered", i);
		event_log_add(workers->events, "worker %zu has recovered", i);
	}
	return watchdog_is_running(result);
}

bool workers_check_progress(struct workers *workers, struct mono now, uint64_t since_last_us)
{
	bool all_pass = true;

	for (size_t i = 0; i < workers->count; i++)
		all_pass = watch_worker(workers, i, now, since_last_us) && all_pass;
	workers_wake_all(workers);
	return all_pass;
}

uint64_t workers_sum(const struct workers *workers, size_t offset)
{
	uint64_t sum = workers->inherited ? counter_at(workers->inherited, offset) : 0;

	for (size_t i = 0; i < workers->count; i++)
		sum += counter_at(workers->handles[i].counters, offset);
	return sum;
}

uint64_t workers_sum_listener_slot(const struct workers *workers, unsigned slot, size_t offset)
{
	uint64_t sum =
		workers->inherited ? counter_at(&workers->inherited->listeners[slot], offset) : 0;

	for (size_t i = 0; i < workers->count; i++)
		sum += counter_at(&workers->handles[i].counters->listeners[slot], offset);
	return sum;
}

uint64_t workers_sum_backend_slot(const struct workers *workers, unsigned slot, size_t offset)
{
	uint64_t sum =
		workers->inherited ? counter_at(&workers->inherited->backends[slot], offset) : 0;

	for (size_t i = 0; i < workers->count; i++)
		sum += counter_at(&workers->handles[i].counters->backends[slot], offset);
	return sum;
}

uint64_t workers_sum_listener(const struct workers *workers, unsigned listener, size_t offset)
{
	return workers_sum_listener_slot(
		workers, workers->process->generation->listener_slots[listener], offset);
}

uint64_t workers_sum_backend(const struct workers *workers, unsigned backend, size_t offset)
{
	return workers_sum_backend_slot(
		workers, workers->process->generation->backend_slots[backend], offset);
}

uint64_t workers_sum_server(const struct workers *workers, uint32_t server_id, size_t offset)
{
	uint64_t sum = workers->inherited
			       ? counter_at(&workers->inherited->servers[server_id], offset)
			       : 0;

	for (size_t i = 0; i < workers->count; i++)
		sum += counter_at(&workers->handles[i].counters->servers[server_id], offset);
	return sum;
}

uint64_t workers_last_session_s(const struct workers *workers, uint32_t server_id)
{
	uint64_t last =
		workers->inherited
			? counter_get(&workers->inherited->servers[server_id].last_session_s)
			: 0;

	for (size_t i = 0; i < workers->count; i++) {
		uint64_t at = counter_get(
			&workers->handles[i].counters->servers[server_id].last_session_s);

		if (at > last)
			last = at;
	}
	return last;
}

static void describe_pause(struct workers *workers, int error)
{
	const struct config_limits *limits = &workers->process->config->limits;
	char *why = workers->why_paused;
	size_t size = sizeof(workers->why_paused);

	if (error)
		snprintf(why, size, "%s; %s", strerror(error),
			error == EMFILE	  ? "raise LimitNOFILE= or ulimit -n"
			: error == ENFILE ? "raise fs.file-max"
					  : "the kernel is short of memory");
	else if (limits->has_default_connections &&
		 limits->connections < CONFIG_DEFAULT_CONNECTIONS)
		snprintf(why, size,
			"the file descriptor limit allows only %u connections; raise LimitNOFILE= "
			"or "
			"ulimit -n, and restart",
			limits->connections);
	else
		snprintf(why, size, "limits.connections = %u reached", limits->connections);
}

void workers_on_pause(struct workers *workers, const struct worker_event *r)
{
	bool pausing = r->kind == WORKER_EVENT_PAUSED;

	if (!pausing) {
		if (workers->paused > 0 && --workers->paused == 0)
			log_notice("limits", "accepting resumed");
		return;
	}
	if (workers->paused++ > 0)
		return;
	describe_pause(workers, r->error);
	event_log_add(workers->events, "accepting paused: %s", workers->why_paused);
	log_warning(
		"limits", "accepting paused: %s; open connections continue", workers->why_paused);
}

/* fail2ban parses this line. The source must precede the escaped client input. */
void workers_on_auth_failed(struct workers *workers, const struct worker_event *r)
{
	const struct refusal_info *e = r->items.errors;
	char addr[ADDR_TEXT_MAX];
	struct textbuf line = {0};

	if (r->n == 0)
		return;
	textbuf_fmt(&line, "event=auth-fail src=%s port=%u listener=%s user=",
		addr_format_ip(&e->client, addr), e->client.port,
		generations_listener_name(workers->process->generations, e->listener));
	textbuf_log_quoted(&line, span_str(e->name));
	if (!line.failed)
		log_notice("security", "%.*s", (int)line.len, line.buf);
	textbuf_release(&line);
}

/* All workers lose Redis together, so log each change once. */
void workers_on_redis(struct workers *workers, struct worker_event *r)
{
	const char *away = r->items.away;

	if (away && workers->redis_error && strcmp(away, workers->redis_error) == 0)
		return;
	if (away)
		log_warning("limits",
			"redis %s; this node now counts rate limits for itself, except where "
			"on_failure is set",
			away);
	else if (workers->redis_error && workers->process->config->n_redis_limits > 0)
		log_notice("limits", "redis %s is back", workers->process->config->redis.address);
	free(workers->redis_error);
	workers->redis_error = r->items.away;
	r->items.away = NULL;
}

void workers_release(struct workers *workers)
{
	counters_free(workers->inherited);
	free(workers->redis_error);
}
