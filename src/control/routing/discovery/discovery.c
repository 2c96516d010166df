#include "control/routing/discovery/discovery.h"

#include "base/bug.h"
#include "base/mono.h"
#include "config/discovered/discovery.h"
#include "control/core/store/store.h"
#include "control/core/thread.h"
#include "control/core/timer.h"
#include "control/routing/discovery/host_address.h"
#include "control/routing/discovery/inspect.h"
#include "control/routing/discovery/internal.h"
#include "control/routing/discovery/removed.h"
#include "keeper/docker_json.h"
#include "log/log.h"

#include <errno.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
	SETTLE_MS = 500,    /* a burst of events causes one list request */
	CALM_MS = 2000,	    /* between reloads, except those that disable servers */
	RECONNECT_MS = 250, /* while the socket refuses connections */
	PAUSE_MS = 1000,    /* after other errors */
	RESTART_MS = 500,   /* see on_restart_timeout() */
	REFUSED_MS = 30000, /* after a rejected reload */
	HURRY_MS = 2,
	HANDOVER_MS = 100, /* see on_event() */
	RELIST_MS = 60000, /* between lists without an event */
};

static unsigned calm_ms(const struct discovery *d)
{
	uint64_t since = mono_diff_us(d->reloaded_at, mono_now()) / 1000;

	return since < CALM_MS - SETTLE_MS ? (unsigned)(CALM_MS - since) : SETTLE_MS;
}

static bool is_urgent(const struct discovery *d)
{
	return d->table.urgency == TABLE_AT_ONCE;
}

static void poll_soon(struct discovery *d)
{
	if (is_urgent(d) && !d->list && !d->reader.is_running)
		timer_add_ms(d->timer, HURRY_MS);
	else if (d->refusal == REFUSAL_RESTING || !evtimer_pending(d->timer, NULL))
		timer_add_ms(d->timer, calm_ms(d));
	if (d->refusal == REFUSAL_RESTING)
		d->refusal = REFUSAL_RETRYING;
}

/* Returns the time until a list is due without an event. */
static uint64_t relist_ms(const struct discovery *d)
{
	uint64_t us = mono_diff_us(mono_now(), container_table_deadline(&d->table));

	return MIN(us / 1000 + (us % 1000 > 0), RELIST_MS);
}

/* --- applying changes --- */

static bool may_bring_server(const struct discovery *d)
{
	return is_urgent(d) || d->table.expects_server;
}

static void apply_soon(struct discovery *d)
{
	/* A running timer waits for the list that may have a replacement; see on_event(). */
	if (!evtimer_pending(d->apply, NULL) || !may_bring_server(d))
		event_active(d->apply, 0, 0);
}

void discovery_reload_done(struct discovery *d, bool ok)
{
	if (!d->table.has_disabled)
		d->reloaded_at = mono_now();
	if (d->reload == RELOAD_OUTDATED)
		apply_soon(d);
	d->reload = RELOAD_NONE;
	d->refusal = ok ? REFUSAL_NONE : REFUSAL_RESTING;
	if (!ok)
		timer_add_ms(d->timer, d->table.has_disabled ? PAUSE_MS : REFUSED_MS);
}

bool discovery_needs_reload(const struct discovery *d)
{
	const char *served = d->config->discovery.known;

	if (d->config->discovery.is_unconfirmed)
		return true;
	return strcmp(served, d->table.known->text) != 0 &&
	       (served[0] || d->table.known->n_routes + d->table.known->n_servers > 0);
}

static void on_apply(evutil_socket_t fd, short what, void *arg)
{
	struct discovery *d = arg;

	(void)fd;
	(void)what;
	if (d->reload != RELOAD_NONE)
		d->reload = RELOAD_OUTDATED;
	if (d->reload != RELOAD_NONE || d->stopped || !d->table.known)
		return;
	if (d->table.has_disabled && !containers_write(d->table.known))
		log_error("discovery", "out of memory while disabling stopped containers");
	if (discovery_needs_reload(d))
		d->reload = RELOAD_RUNNING;
	/* The text is saved for the next start. A failed write is retried after the next list. */
	if (d->reload == RELOAD_RUNNING || store_error(d->deps.store, CONFIG_DISCOVERED_FILE)) {
		char *text = strdup(d->table.known->text);

		if (text)
			store_write(d->deps.store, CONFIG_DISCOVERED_FILE, text);
	}
	if (d->reload == RELOAD_RUNNING)
		d->deps.request_reload(d->deps.arg);
}

/* --- addresses that Docker may reuse --- */

/* If a replacement may be about to appear, one reload swaps the two, so that the service is never without a
 * server. The engine needs longer than HANDOVER_MS to start another container at the address. */
static void on_event(void *arg, const struct docker_event *e)
{
	struct discovery *d = arg;

	if (!container_table_take_event(&d->table, e, mono_now()))
		return;
	if (e->kind == DOCKER_SIGNAL || !may_bring_server(d))
		apply_soon(d);
	else if (!evtimer_pending(d->apply, NULL))
		timer_add_ms(d->apply, HANDOVER_MS);
}

/* A starting Docker accepts connections, but responds only after it has started its containers,
 * which may get each other's addresses. */
static void on_restart_timeout(evutil_socket_t fd, short what, void *arg)
{
	struct discovery *d = arg;

	(void)fd;
	(void)what;
	if (!container_table_release_all(&d->table))
		return;
	apply_soon(d);
	snprintf(d->why, sizeof(d->why), "restarting");
	d->connect_error = 0;
	log_warning("discovery",
		"Docker at %s is restarting; its containers are disabled until it responds",
		d->socket);
}

/* --- requests to Docker --- */

static void cancel_requests(struct discovery *d)
{
	docker_cancel(d->events);
	docker_cancel(d->list);
	docker_cancel(d->info);
	d->events = d->list = d->info = NULL;
	if (d->restart_timer)
		evtimer_del(d->restart_timer);
}

static void disconnect(struct discovery *d, const char *why)
{
	cancel_requests(d);
	if (strcmp(d->why, why) != 0)
		log_warning("discovery",
			"Docker at %s: %s; keeping the last known containers and retrying",
			d->socket, why);
	snprintf(d->why, sizeof(d->why), "%s", why);
	d->connect_error = 0;
	timer_add_ms(d->timer, PAUSE_MS);
}

static void accept_list(struct discovery *d, struct containers *now)
{
	for (size_t i = 0; i < now->notes.n; i++)
		if (!d->table.known ||
			!containers_list_has(d->table.known->notes, now->notes.items[i]))
			log_warning("discovery", "container %s", now->notes.items[i]);
	if (!d->table.known || d->why[0])
		log_notice("discovery", "connected to Docker at %s: %zu enabled container%s",
			d->socket, now->n_active, now->n_active == 1 ? "" : "s");
	/* A change without an event suggests a dead stream, as behind a proxy that has lost its state. */
	if (container_table_take_list(&d->table, now, d->config, mono_now()) && d->is_routine) {
		cancel_requests(d);
		timer_add_ms(d->timer, 0);
	}
	d->is_routine = false;
	timer_add_ms(d->relist_timer, relist_ms(d));
	d->why[0] = '\0';
	apply_soon(d);
	if (is_urgent(d))
		timer_add_ms(d->timer, HURRY_MS);
}

/* Runs on a background thread, because a long list would delay cluster heartbeats. */
static void read_list(void *arg)
{
	struct listing *l = &((struct discovery *)arg)->listing;
	json_t *list = docker_json_list(l->text.buf, l->text.len);
	char host[ADDR_TEXT_MAX];

	textbuf_release(&l->text);
	l->why = "GET /containers/json: the response is not a list of containers, or is too long "
		 "(at most 16384 containers, with a million labels and other values)";
	if (list)
		removed_append(list, l->saved, mono_now());
	if (list && !inspect_containers(
			    list, l->saved, l->paused, &l->settings, &l->engine, &l->cancel))
		l->why = "GET /containers/ID/json: no response";
	else if (list)
		l->result = containers_read(
			list, &l->settings, host_address_find(list, host), mono_now());
	if (l->result)
		l->result->is_uninspected = l->engine.is_podman && l->engine.is_denied;
	json_decref(list);
}

static void on_list_read(void *arg)
{
	struct discovery *d = arg;
	struct containers *now = d->listing.result;

	if (!d->events) /* disconnected or reconfigured in the meantime */
		containers_free(now);
	else if (now)
		accept_list(d, now);
	else
		disconnect(d, d->listing.why);
}

static void on_list_ended(void *arg, const char *why)
{
	struct discovery *d = arg;
	int error;

	d->list = NULL;
	if (why) {
		disconnect(d, why);
		return;
	}
	d->stream_lost = false;
	evtimer_del(d->restart_timer);
	BUG_ON(d->reader.is_running);
	json_decref(d->listing.paused);
	d->listing = (struct listing){.text = d->list_body,
		.settings = *d->config->discovery.docker,
		.engine = d->engine,
		.saved = d->table.saved,
		.paused = container_table_paused(&d->table)};
	d->list_body = (struct textbuf){0};
	error = d->listing.text.failed ? ENOMEM : thread_job_start(&d->reader);
	if (error) {
		textbuf_release(&d->listing.text);
		disconnect(d, strerror(error));
	}
}

/* A socket proxy may deny /info. Docker's default then applies. */
static void on_info_ended(void *arg, const char *why)
{
	struct discovery *d = arg;
	json_t *info = why ? NULL : docker_json_parse(d->info_body.buf, d->info_body.len);

	d->info = NULL;
	d->live_restore = json_is_true(json_object_get(info, "LiveRestoreEnabled"));
	json_decref(info);
}

static void ask_for_list(struct discovery *d)
{
	const struct docker_query list = {"list", {.ended = on_list_ended}, &d->list_body, NULL};
	const struct docker_query info = {"info", {.ended = on_info_ended}, &d->info_body, NULL};

	if (is_urgent(d)) /* a second list follows, in case this one is too early */
		timer_add_ms(d->timer, CALM_MS);
	container_table_expect_list(&d->table);
	d->list = docker_get(d->deps.base, &d->engine, list, "", d);
	if (!d->list)
		disconnect(d, strerror(errno));
	else if (!d->info && (!d->table.known || d->stream_lost))
		d->info = docker_get(d->deps.base, &d->engine, info, "", d);
}

/* Listing after the subscription ensures that no change is missed. */
static void on_events_begun(void *arg)
{
	struct discovery *d = arg;

	timer_add_ms(d->timer, 0);
}

/* Events only disable servers. The next list decides everything else. */
static void on_events_data(void *arg, struct span run)
{
	struct discovery *d = arg;

	d->is_routine = false;
	docker_events_feed(&d->parser, run);
	poll_soon(d);
}

static void on_events_ended(void *arg, const char *why)
{
	struct discovery *d = arg;

	d->events = NULL;
	disconnect(d, why ? why : "the event stream ended");
	if (!d->stream_lost)
		timer_add_ms(d->timer, RECONNECT_MS);
	d->stream_lost = true;
}

static void on_events_connected(void *arg, int error)
{
	struct discovery *d = arg;

	if (!error && d->stream_lost && !d->live_restore)
		timer_add_ms(d->restart_timer, RESTART_MS);
	if (!error)
		return;
	d->events = NULL;
	/* Loading the configuration has already logged a missing socket. */
	if (error == ENOENT && !d->table.known && !d->why[0])
		snprintf(d->why, sizeof(d->why), "%s", strerror(error));
	disconnect(d, strerror(error));
	d->connect_error = error;
	timer_add_ms(d->timer, RECONNECT_MS);
}

static void ask_for_events(struct discovery *d)
{
	static const struct docker_query query = {"events",
		{on_events_begun, on_events_data, on_events_ended}, NULL, on_events_connected};

	textbuf_clear(&d->parser.line);
	d->engine = (struct docker_engine){0}; /* the engine may have been upgraded */
	snprintf(d->engine.socket, sizeof(d->engine.socket), "%s", d->socket);
	d->events = docker_get(d->deps.base, &d->engine, query, "", d);
	if (!d->events)
		on_events_connected(d, errno);
}

static void on_poll(evutil_socket_t fd, short what, void *arg)
{
	struct discovery *d = arg;

	(void)fd;
	(void)what;
	if (!d->socket || d->stopped)
		cancel_requests(d);
	else if (!d->events)
		ask_for_events(d);
	else if (d->list || d->reader.is_running || (d->reload != RELOAD_NONE && !is_urgent(d)))
		poll_soon(d);
	else
		ask_for_list(d);
}

static void on_relist(evutil_socket_t fd, short what, void *arg)
{
	struct discovery *d = arg;

	if (evtimer_pending(d->timer, NULL))
		return;
	d->is_routine = relist_ms(d) > 0;
	on_poll(fd, what, d);
}

void discovery_save(const struct discovery *d, json_t *state)
{
	json_object_set_new(state, "discovered_unconfirmed",
		json_boolean(!d->socket || d->config->discovery.is_unconfirmed ||
			     store_error(d->deps.store, CONFIG_DISCOVERED_FILE)));
	if (d->socket && d->table.saved)
		json_object_set(state, "labelled_containers1", d->table.saved);
}

bool discovery_inherits_addresses(const json_t *state)
{
	return state && !json_is_true(json_object_get(state, "discovered_unconfirmed"));
}

const char *discovery_known(const struct discovery *d)
{
	return d && d->table.known ? d->table.known->text : NULL;
}

static bool has_new_settings(const struct discovery *d)
{
	return d->table.known &&
	       !config_docker_eq(&d->table.known->settings, d->config->discovery.docker);
}

bool discovery_is_settled(const struct discovery *d)
{
	if (!d || !d->socket || d->why[0] || d->refusal == REFUSAL_RESTING)
		return true;
	return d->table.known && !has_new_settings(d) && !discovery_needs_reload(d);
}

/* --- lifecycle --- */

void discovery_stop(struct discovery *d)
{
	d->stopped = true;
}

void discovery_configure(struct discovery *d, const struct config *config)
{
	const char *socket = config->discovery.socket;

	d->config = config;
	d->refusal = REFUSAL_NONE;

	if (!socket || !d->socket || strcmp(socket, d->socket) != 0) {
		cancel_requests(d);
		containers_free(d->table.known);
		d->table.known = NULL;
		free(d->socket);
		d->socket = socket ? strdup(socket) : NULL;
		d->why[0] = '\0';
	}
	if (d->reload == RELOAD_NONE) /* an operator's reload forgets removed containers */
		container_table_forget_crashes(&d->table);
	else if (!d->table.has_disabled)
		d->reloaded_at = mono_now();
	/* The routes of a renamed listener, for example, are missing until the next list. */
	if (has_new_settings(d) || is_urgent(d))
		timer_add_ms(d->timer, 0);
	else if (d->socket && !(d->table.has_disabled && evtimer_pending(d->timer, NULL)))
		timer_add_ms(d->timer, d->events ? calm_ms(d) : 0);
}

struct discovery *discovery_new(
	const struct discovery_deps *deps, const struct config *config, const json_t *state)
{
	struct discovery *d = calloc(1, sizeof(*d));

	if (!d)
		return NULL;
	d->deps = *deps;
	d->config = config;
	d->table.saved = json_incref(json_object_get(state, "labelled_containers1"));
	d->parser = (struct docker_events){.found = on_event, .arg = d};
	d->timer = evtimer_new(deps->base, on_poll, d);
	d->apply = event_new(deps->base, -1, 0, on_apply, d);
	d->restart_timer = evtimer_new(deps->base, on_restart_timeout, d);
	d->relist_timer = evtimer_new(deps->base, on_relist, d);
	if (d->timer && d->apply && d->restart_timer && d->relist_timer &&
		thread_job_init(&d->reader, deps->base, read_list, on_list_read, d))
		return d;
	discovery_free(d);
	return NULL;
}

void discovery_free(struct discovery *d)
{
	if (!d)
		return;
	cancel_requests(d);
	d->listing.cancel = true;
	if (thread_job_release(&d->reader))
		containers_free(d->listing.result);
	json_decref(d->listing.paused);
	container_table_release(&d->table);
	textbuf_release(&d->parser.line);
	textbuf_release(&d->info_body);
	textbuf_release(&d->list_body);
	event_free_if(d->apply);
	event_free_if(d->restart_timer);
	event_free_if(d->relist_timer);
	event_free_if(d->timer);
	free(d->socket);
	free(d);
}
