#include "config-build.h"

#include "control/core/notifier.h"

#include "base/list.h"
#include "base/mono.h"
#include "control/core/child.h"
#include "control/core/timer.h"
#include "log/log.h"

#include <errno.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

/* The longest pause stays within Hetzner Robot's hourly request limit. */
enum { RETRY_FIRST_MS = 2000, RETRY_MAX_MS = 120000 };

/* One event, as environment variables. */
struct change {
	struct list node;
	char *vars[NOTIFIER_VARS_MAX + 5]; /* NULL-terminated; the event type comes first */
	size_t n;
	bool repeats; /* retry after a failure; set for a `taken` event that is still current */
	uint32_t pause_ms;
	struct mono due;
	char failure[64]; /* of its last run */
};

struct notifier {
	struct event_base *base;
	char *node_name, *cluster;
	const char *program;
	const char *command; /* if set, `program` is only its name in messages */
	struct list vips;    /* queued VIP events, which take priority */
	struct list failed;  /* `taken` events that wait for a retry */
	struct list waiting;
	uint64_t dropped;
	struct change *running; /* NULL: the program is not running */
	struct child child;
	struct event *retry;
};

static void start_next(struct notifier *n);

/* --- changes --- */

static void change_free(struct change *c)
{
	if (!c)
		return;
	for (size_t i = 0; i < c->n; i++)
		free(c->vars[i]);
	free(c);
}

/* Adds a variable, unless `value` is NULL. Returns false if out of memory. */
static bool add_var(struct change *c, const char *name, const char *value)
{
	if (!value)
		return true;
	if (asprintf(&c->vars[c->n], "AEGISLB_%s=%s", name, value) < 0) {
		c->vars[c->n] = NULL;
		return false;
	}
	for (char *p = c->vars[c->n];
		text_eq(name, "CAUSE") && (p = strpbrk(p, KEEPER_NOT_IN_CAUSE));)
		*p = '?';
	c->n++;
	return true;
}

static struct change *change_new(
	const struct notifier *n, const char *event, const struct notifier_var *vars)
{
	struct change *c = calloc(1, sizeof(*c));
	char time[LOG_TIME_MAX];
	bool ok;

	if (!c)
		return NULL;
	ok = add_var(c, "EVENT", event) && add_var(c, "NODE", n->node_name) &&
	     add_var(c, "CLUSTER", n->cluster) && add_var(c, "TIME", log_time(log_wall_us(), time));
	for (size_t i = 0; ok && vars[i].name && i < NOTIFIER_VARS_MAX; i++)
		ok = add_var(c, vars[i].name, vars[i].value);
	if (ok)
		return c;
	change_free(c);
	return NULL;
}

/* Returns "" if the variable is not set. */
static const char *value_of(const struct change *c, const char *name)
{
	size_t n = strlen(name);

	for (size_t i = 0; i < c->n; i++)
		if (strncmp(c->vars[i], name, n) == 0 && c->vars[i][n] == '=')
			return c->vars[i] + n + 1;
	return "";
}

static bool is_state(const struct change *c, const char *state)
{
	return strcmp(value_of(c, "AEGISLB_STATE"), state) == 0;
}

/* An owner change does not supersede this node's release of the VIP. */
static bool is_outdated(const struct change *c, const struct change *by)
{
	return strcmp(value_of(c, "AEGISLB_VIP"), value_of(by, "AEGISLB_VIP")) == 0 &&
	       !(is_state(c, "dropped") && is_state(by, "moved"));
}

/* Removes the events that `by` supersedes, or all `taken` events if it is NULL. */
static void drop_outdated(struct notifier *n, const struct change *by)
{
	struct list *lists[] = {&n->vips, &n->failed};

	for (size_t i = 0; i < 2; i++)
		list_for_each_safe (it, lists[i]) {
			struct change *old = container_of(it, struct change, node);

			if (by ? !is_outdated(old, by) : !old->repeats)
				continue;
			list_del(&old->node);
			change_free(old);
		}
	if (n->running && (!by || is_outdated(n->running, by)))
		n->running->repeats = false;
}

/* VIP events are never dropped for lack of space, or a provider's address could stay on a dead
 * node. Superseded events are removed, because they would take the VIP from its current owner. */
static void add_vip(struct notifier *n, struct change *c)
{
	drop_outdated(n, c);
	c->repeats = is_state(c, "taken");
	list_add_tail(&n->vips, &c->node);
}

static unsigned count(const struct list *changes)
{
	unsigned n = 0;

	list_for_each (it, changes)
		n++;
	return n;
}

static unsigned count_waiting(const struct notifier *n)
{
	return count(&n->vips) + count(&n->waiting);
}

/* --- one run --- */

/* Queues the failed events that are due, and sets the timer for the others. */
static void queue_retries(struct notifier *n)
{
	struct mono now = mono_now(), next = MONO_NEVER;

	list_for_each_safe (it, &n->failed) {
		struct change *c = container_of(it, struct change, node);

		if (mono_reached(now, c->due)) {
			list_del(&c->node);
			list_add_tail(&n->vips, &c->node);
		} else if (c->due.us < next.us) {
			next = c->due;
		}
	}
	if (!list_is_empty(&n->failed))
		timer_add_us(n->retry, mono_diff_us(now, next));
}

static void on_retry(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	start_next(arg);
}

/* Schedules a retry of a failed event, or frees the event if it needs none. */
static void retry_or_free(struct notifier *n, struct change *c, const char *failure, int number)
{
	if (!c->repeats || !n->program) {
		change_free(c);
		return;
	}
	snprintf(c->failure, sizeof(c->failure), "%s %d", failure, number);
	c->pause_ms = c->pause_ms ? MIN(c->pause_ms * 3 / 2, RETRY_MAX_MS) : RETRY_FIRST_MS;
	c->due = mono_add_ms(mono_now(), c->pause_ms);
	list_add_tail(&n->failed, &c->node);
}

/* A reload may have removed the program while it was running. */
static const char *name_of(const struct notifier *n)
{
	return n->program ? n->program : "the program";
}

static void on_ended(void *arg, int status, const char *how)
{
	struct notifier *n = arg;
	struct change *c = n->running;

	n->running = NULL;
	if (status != 0)
		log_warning("notify", "%s %s (%s)", name_of(n), how, c->vars[0]);
	if (status == 0)
		change_free(c);
	else if (WIFSIGNALED(status))
		retry_or_free(n, c, "timed out or was killed, by signal", WTERMSIG(status));
	else
		retry_or_free(n, c, "exited with status", WEXITSTATUS(status));
	start_next(n);
}

static void on_timeout(void *arg)
{
	struct notifier *n = arg;

	log_warning("notify", "%s timed out after %d s and was killed (%s)", name_of(n),
		NOTIFIER_RUN_MS / 1000, n->running->vars[0]);
}

static void fail_start(struct notifier *n, struct change *c, int error)
{
	log_error("notify", "%s cannot be run: %s (%s)", name_of(n), strerror(error), c->vars[0]);
	retry_or_free(n, c, "cannot be run: error", error);
}

static void on_start_error(void *arg, int error)
{
	struct notifier *n = arg;
	struct change *c = n->running;

	n->running = NULL;
	fail_start(n, c, error);
	start_next(n);
}

static void run(struct notifier *n, struct change *c)
{
	char id[KEEPER_ID_SIZE];
	struct keeper_request request = {.kind = KEEPER_RUN_NOTIFY,
		.args = {keeper_command_id(n->command ? n->command : n->program, id)}};
	int error;

	for (size_t i = 0; i < c->n; i++)
		request.args[i + 1] = c->vars[i];
	error = child_start(&n->child, request, NULL, NOTIFIER_RUN_MS);
	if (error)
		fail_start(n, c, error);
	else
		n->running = c;
}

static void start_next(struct notifier *n)
{
	queue_retries(n);
	while (!n->running && count_waiting(n) > 0) {
		struct list *from = list_is_empty(&n->vips) ? &n->waiting : &n->vips;
		struct change *c = container_of(from->next, struct change, node);

		list_del(&c->node);
		run(n, c);
		queue_retries(n);
	}
}

/* --- interface --- */

void notifier_configure(struct notifier *n, const char *program, const char *command)
{
	notifier_set_program(n, command ? "cluster.notify_command" : program);
	if (n)
		n->command = command;
}

void notifier_add(struct notifier *n, const char *event, const struct notifier_var *vars)
{
	bool vip = strcmp(event, "vip") == 0;
	struct change *c;

	if (!n || !n->program)
		return;
	c = vip || count(&n->waiting) < NOTIFIER_QUEUE_MAX ? change_new(n, event, vars) : NULL;
	if (!c) {
		if (n->dropped++ == 0)
			log_warning("notify",
				"%s is too slow: %d events are queued, further ones are dropped",
				n->program, NOTIFIER_QUEUE_MAX);
		return;
	}
	if (vip)
		add_vip(n, c);
	else
		list_add_tail(&n->waiting, &c->node);
	start_next(n);
}

static void drop(struct list *changes)
{
	list_for_each_safe (it, changes)
		change_free(container_of(it, struct change, node));
	list_init(changes);
}

static void drop_waiting(struct notifier *n)
{
	drop(&n->vips);
	drop(&n->failed);
	drop(&n->waiting);
}

void notifier_set_program(struct notifier *n, const char *program)
{
	if (!n)
		return;
	n->program = program;
	n->command = NULL;
	if (!program)
		drop_waiting(n);
}

static bool is_pending(const struct change *c, const char *vip)
{
	return c && c->repeats && strcmp(value_of(c, "AEGISLB_VIP"), vip) == 0;
}

const char *notifier_pending(const struct notifier *n, const char *vip)
{
	for (size_t i = 0; n && i < 2; i++)
		list_for_each (it, (i == 0 ? &n->failed : &n->vips))
			if (is_pending(container_of(it, struct change, node), vip))
				return container_of(it, struct change, node)->failure;
	return n && is_pending(n->running, vip) ? n->running->failure : NULL;
}

bool notifier_is_taking(const struct notifier *n, const char *vip)
{
	const struct change *c = n ? n->running : NULL;

	return notifier_pending(n, vip) ||
	       (c && is_state(c, "taken") && strcmp(value_of(c, "AEGISLB_VIP"), vip) == 0);
}

void notifier_hand_over(struct notifier *n)
{
	if (n)
		drop_outdated(n, NULL);
}

uint64_t notifier_dropped(const struct notifier *n)
{
	return n ? n->dropped : 0;
}

/* --- setup and teardown --- */

struct notifier *notifier_new(
	struct event_base *base, const char *program, const char *node, const char *cluster)
{
	struct notifier *n = calloc(1, sizeof(*n));
	const struct child_options options = {.on_timeout = on_timeout,
		.on_exit = on_ended,
		.on_start_error = on_start_error,
		.arg = n};

	if (!n)
		return NULL;
	*n = (struct notifier){
		.base = base,
		.program = program,
		.node_name = strdup(node),
		.cluster = strdup(cluster),
	};
	list_init(&n->vips);
	list_init(&n->failed);
	list_init(&n->waiting);
	n->retry = evtimer_new(base, on_retry, n);
	if (n->node_name && n->cluster && n->retry && child_init(&n->child, base, &options) == 0)
		return n;
	event_free_if(n->retry);
	free(n->node_name);
	free(n->cluster);
	free(n);
	return NULL;
}

void notifier_finish(struct notifier *n, unsigned limit_ms)
{
	const struct timeval limit = timeval_of_ms(limit_ms);

	if (!n || !n->running)
		return;
	log_info("notify", "waiting for %s to process %u events, for at most %u s", name_of(n),
		count_waiting(n) + 1, limit_ms / 1000);
	event_base_loopexit(n->base, &limit);
	do
		event_base_loop(n->base, EVLOOP_ONCE);
	while (n->running && !event_base_got_exit(n->base));
	if (count_waiting(n) > 0)
		log_warning("notify", "%s timed out: it was not run for the last %u events",
			name_of(n), count_waiting(n));
}

void notifier_free(struct notifier *n)
{
	if (!n)
		return;
	drop_waiting(n);
	change_free(n->running);
	child_release(&n->child);
	event_free(n->retry);
	free(n->node_name);
	free(n->cluster);
	free(n);
}
