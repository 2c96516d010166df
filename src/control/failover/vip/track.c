#include "control/failover/vip/track.h"

#include "config/reader/units.h"
#include "control/core/child.h"
#include "control/core/event_log.h"
#include "control/core/timer.h"
#include "log/log.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { OUTPUT_MAX = 160, RAW_OUTPUT_MAX = 4096 };

struct track {
	struct list node;
	struct tracks *owner;
	struct config_track conf; /* its strings are `name` and `command` */
	bool removed;		  /* by a reload; freed once its process is gone */

	bool passing;
	bool decided;	 /* false: the next result sets the state, whatever rise and fall are */
	unsigned streak; /* consecutive results that contradict the state */
	char failure[160 + OUTPUT_MAX];
	int spawn_error;

	struct child child;
	struct event timer; /* for the next run */

	char name[CONFIG_NAME_MAX + 1];
	char command[];
};

/* Writes the end of the run's output as one line of printable ASCII, and returns its length. */
static int format_output(struct track *k, char line[OUTPUT_MAX])
{
	unsigned char bytes[RAW_OUTPUT_MAX];
	ssize_t size = evbuffer_copyout(k->child.output, bytes, sizeof(bytes));
	size_t n = 0;

	for (ssize_t i = 0; i < size; i++) {
		char c = bytes[i] <= ' ' ? ' ' : bytes[i] > '~' ? '?' : (char)bytes[i];

		if (c == ' ' && (n == 0 || line[n - 1] == ' '))
			continue;
		if (n == OUTPUT_MAX)
			memmove(line, line + 1, --n);
		line[n++] = c;
	}
	return (int)n - (n > 0 && line[n - 1] == ' ');
}

static void set_failure(struct track *k, const char *cause)
{
	char output[OUTPUT_MAX] = "";
	int n = format_output(k, output);

	snprintf(k->failure, sizeof(k->failure), "tracked command %s %s%s%.*s%s", k->name, cause,
		n > 0 ? " (output: " : "", n, output, n > 0 ? ")" : "");
}

/* Counts one result. `cause` is NULL for a success. */
static void count(struct track *k, const char *cause)
{
	bool passed = cause == NULL;

	if (cause)
		set_failure(k, cause);
	k->streak = passed == k->passing ? 0 : k->streak + 1;
	if (k->removed || (k->decided && k->streak < (passed ? k->conf.rise : k->conf.fall)))
		return;
	k->passing = passed;
	k->decided = true;
	k->streak = 0;
	if (passed) {
		log_notice("vip", "tracked command %s passes", k->name);
		event_log_add(k->owner->events, "vip: tracked command %s passes", k->name);
	} else {
		log_warning("vip", "%s: this node %s", k->failure,
			k->conf.required ? "cannot hold VIPs"
					 : "leaves the VIPs to a healthier one");
		event_log_add(k->owner->events, "vip: %s", k->failure);
	}
	k->owner->changed(k->owner->arg);
}

static void on_timeout(void *arg)
{
	count(arg, "timed out");
}

static void on_ended(void *arg, int status, const char *how)
{
	struct track *k = arg;

	k->spawn_error = 0;
	timer_add_ms(&k->timer, k->conf.interval_ms);
	if (!k->child.timed_out)
		count(k, status == 0 ? NULL : how);
}

/* A failure to start the shell says nothing about the service, so the state stays. */
static void on_start_error(void *arg, int error)
{
	struct track *k = arg;

	if (error != k->spawn_error)
		log_error("vip", "cannot run tracked command %s: %s", k->name, strerror(error));
	k->spawn_error = error;
	timer_add_ms(&k->timer, k->conf.interval_ms);
}

static void run(struct track *k)
{
	char id[KEEPER_ID_SIZE];
	const struct keeper_request request = {
		.kind = KEEPER_RUN_TRACK, .args = {keeper_command_id(k->command, id)}};
	int error = child_start(&k->child, request, NULL, k->conf.timeout_ms);

	if (error)
		on_start_error(k, error);
}

static void track_free(struct track *k)
{
	child_stop(&k->child);
	child_release(&k->child);
	evtimer_del(&k->timer);
	list_del(&k->node);
	free(k);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct track *k = arg;

	(void)fd;
	(void)what;
	if (k->removed)
		track_free(k);
	else
		run(k);
}

static struct track *track_new(struct tracks *t, const char *command, bool passing)
{
	size_t size = strlen(command) + 1;
	struct track *k = calloc(1, sizeof(*k) + size);
	const struct child_options options = {.output_max = RAW_OUTPUT_MAX,
		.on_timeout = on_timeout,
		.on_exit = on_ended,
		.on_start_error = on_start_error,
		.arg = k,
		.excuse = t->excuse};

	if (!k)
		return NULL;
	if (child_init(&k->child, t->base, &options) != 0) {
		child_release(&k->child);
		free(k);
		return NULL;
	}
	k->owner = t;
	k->passing = k->decided = passing;
	memcpy(k->command, command, size);
	evtimer_assign(&k->timer, t->base, on_timer, k);
	list_add_tail(&t->all, &k->node);
	return k;
}

static struct track *find_removed(struct tracks *t, const char *command)
{
	list_for_each (it, &t->all) {
		struct track *k = container_of(it, struct track, node);

		if (k->removed && strcmp(k->command, command) == 0)
			return k;
	}
	return NULL;
}

static void apply(struct track *k, const struct config_track *conf)
{
	if (!k->child.pid && !k->child.is_starting && k->conf.interval_ms != conf->interval_ms)
		timer_add_ms(&k->timer, 0);
	snprintf(k->name, sizeof(k->name), "%s", conf->name);
	k->conf = *conf;
	k->conf.name = k->name;
	k->conf.command = k->command;
	k->removed = false;
	if (!k->decided)
		set_failure(k, "has not finished its first run");
}

void tracks_configure(
	struct tracks *t, const struct config_track *conf, size_t n, bool presume_passing)
{
	list_for_each (it, &t->all)
		container_of(it, struct track, node)->removed = true;
	for (size_t i = 0; i < n; i++) {
		struct track *k = find_removed(t, conf[i].command);

		if (!k)
			k = track_new(t, conf[i].command, presume_passing);
		if (k)
			apply(k, &conf[i]);
		else
			log_error("vip", "command %s is not tracked: %s", conf[i].name,
				strerror(errno));
	}
}

void tracks_init(struct tracks *t)
{
	list_init(&t->all);
}

void tracks_release(struct tracks *t)
{
	list_for_each_safe (it, &t->all)
		track_free(container_of(it, struct track, node));
}

static const char *first_failure(const struct tracks *t, bool required)
{
	list_for_each (it, &t->all) {
		const struct track *k = container_of(it, struct track, node);

		if (!k->removed && !k->passing && k->conf.required == required)
			return k->failure;
	}
	return NULL;
}

const char *tracks_failure(const struct tracks *t)
{
	return first_failure(t, true);
}

const char *tracks_optional_failure(const struct tracks *t)
{
	return first_failure(t, false);
}

bool tracks_are_pending(const struct tracks *t)
{
	list_for_each (it, &t->all) {
		const struct track *k = container_of(it, struct track, node);

		if (!k->removed && !k->passing && k->conf.required && k->decided)
			return false;
	}
	return tracks_failure(t) != NULL;
}
