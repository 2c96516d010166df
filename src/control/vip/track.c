#include "config-build.h"

#include "control/vip/track.h"

#include "config/reader/units.h"
#include "control/core/event_log.h"
#include "control/core/spawn.h"
#include "control/core/timeval.h"
#include "log/log.h"

#include <errno.h>
#include <event2/event.h>
#include <event2/event_struct.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

enum { OUTPUT_MAX = 160, PIPE_BYTES = 65536 };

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

	pid_t pid; /* 0: not running */
	int pidfd;
	bool killed;
	struct event timer; /* the timeout while running, or else the next run */
	struct event exited;

	/* All runs share one pipe, so a process that a command leaves behind gets no SIGPIPE. */
	int pipe[2];
	struct event readable;
	char output[OUTPUT_MAX]; /* the end of this run's output, as one line of printable ASCII */
	size_t n_output;

	char name[CONFIG_NAME_MAX + 1];
	char command[];
};

static void arm(struct track *k, uint64_t ms)
{
	struct timeval wait = timeval_of_ms(ms);

	evtimer_add(&k->timer, &wait);
}

static void read_output(struct track *k)
{
	unsigned char bytes[PIPE_BYTES];
	ssize_t n = read(k->pipe[0], bytes, sizeof(bytes));

	for (ssize_t i = n > 4 * OUTPUT_MAX ? n - 4 * OUTPUT_MAX : 0; i < n; i++) {
		char c = bytes[i] <= ' ' ? ' ' : bytes[i] > '~' ? '?' : (char)bytes[i];

		if (c == ' ' && (k->n_output == 0 || k->output[k->n_output - 1] == ' '))
			continue;
		if (k->n_output == OUTPUT_MAX)
			memmove(k->output, k->output + 1, --k->n_output);
		k->output[k->n_output++] = c;
	}
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	read_output(arg);
}

static void set_failure(struct track *k, const char *cause)
{
	int n;

	read_output(k);
	n = (int)k->n_output - (k->n_output > 0 && k->output[k->n_output - 1] == ' ');
	snprintf(k->failure, sizeof(k->failure), "tracked command %s %s%s%.*s%s", k->name, cause,
		n > 0 ? " (output: " : "", n, k->output, n > 0 ? ")" : "");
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
		log_warning("vip", "%s: this node cannot hold VIPs", k->failure);
		event_log_add(k->owner->events, "vip: %s", k->failure);
	}
	k->owner->changed(k->owner->arg);
}

static void unwatch(struct track *k)
{
	if (k->pidfd < 0)
		return;
	event_del(&k->exited);
	close(k->pidfd);
	k->pidfd = -1;
}

/* Returns false if the process is still running. */
static bool reap(struct track *k)
{
	int status = -1;
	char cause[48];

	if (waitpid(k->pid, &status, WNOHANG) == 0)
		return false;
	k->pid = 0;
	unwatch(k);
	arm(k, k->conf.interval_ms);
	if (WIFEXITED(status))
		snprintf(cause, sizeof(cause), "exited with status %d", WEXITSTATUS(status));
	else
		snprintf(cause, sizeof(cause), "was killed by signal %d", WTERMSIG(status));
	if (!k->killed)
		count(k, status == 0 ? NULL : cause);
	return true;
}

static void on_exited(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	reap(arg);
}

/* A failure to start the shell says nothing about the service, so the state stays. */
static void run(struct track *k)
{
	char *const argv[] = {(char[]){"/bin/sh"}, (char[]){"-c"}, k->command, NULL};
	pid_t pid;
	int error;

	read_output(k);
	k->n_output = 0;
	error = spawn_with_output(argv, environ, k->pipe[1], &pid);
	if (error && error != k->spawn_error)
		log_error("vip", "cannot run tracked command %s: %s", k->name, strerror(error));
	k->spawn_error = error;
	arm(k, error ? k->conf.interval_ms : k->conf.timeout_ms);
	if (error)
		return;
	k->pid = pid;
	k->killed = false;
	k->pidfd = spawn_pidfd(pid);
	if (k->pidfd < 0)
		return; /* the timer collects the result */
	event_assign(&k->exited, k->owner->base, k->pidfd, EV_READ, on_exited, k);
	event_add(&k->exited, NULL);
}

static void track_free(struct track *k)
{
	if (k->pid)
		kill(-k->pid, SIGKILL);
	unwatch(k);
	event_del(&k->readable);
	close(k->pipe[0]);
	close(k->pipe[1]);
	evtimer_del(&k->timer);
	list_del(&k->node);
	free(k);
}

/* A process that survives SIGKILL, as on a hung disk, counts as a failure at every timeout. */
static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct track *k = arg;

	(void)fd;
	(void)what;
	if (!k->pid && k->removed) {
		track_free(k);
	} else if (!k->pid) {
		run(k);
	} else if (!reap(k)) {
		kill(-k->pid, SIGKILL);
		k->killed = true;
		arm(k, k->conf.timeout_ms);
		count(k, "timed out");
	}
}

static struct track *track_new(struct tracks *t, const char *command, bool passing)
{
	size_t size = strlen(command) + 1;
	struct track *k = calloc(1, sizeof(*k) + size);

	if (!k || pipe2(k->pipe, O_CLOEXEC) < 0) {
		free(k);
		return NULL;
	}
	fcntl(k->pipe[0], F_SETFL, O_NONBLOCK);
	event_assign(&k->readable, t->base, k->pipe[0], EV_READ | EV_PERSIST, on_readable, k);
	event_add(&k->readable, NULL);
	k->owner = t;
	k->passing = k->decided = passing;
	k->pidfd = -1;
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
	if (!k->pid && k->conf.interval_ms != conf->interval_ms)
		arm(k, 0);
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

const char *tracks_failure(const struct tracks *t)
{
	list_for_each (it, &t->all) {
		const struct track *k = container_of(it, struct track, node);

		if (!k->removed && !k->passing)
			return k->failure;
	}
	return NULL;
}
