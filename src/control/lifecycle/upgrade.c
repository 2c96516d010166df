#include "config-build.h"

#include "control/lifecycle/upgrade.h"

#include "base/build.h"
#include "config/restart.h"
#include "control/cluster/cluster.h"
#include "control/core/child.h"
#include "control/core/event_log.h"
#include "control/core/process.h"
#include "control/core/store/store.h"
#include "control/core/timer.h"
#include "control/core/workers/workers.h"
#include "control/failover/mirror/mirror.h"
#include "control/failover/vip/vip.h"
#include "control/lifecycle/handoff_channel.h"
#include "control/lifecycle/handoff_state.h"
#include "control/lifecycle/state/state.h"
#include "control/lifecycle/systemd.h"
#include "control/routing/announcements/announcements.h"
#include "control/security/acme/acme.h"
#include "log/log.h"
#include "net/fdpass.h"
#include "sandbox/call.h"
#include "textbuf/textbuf.h"

#include <errno.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
	LIMIT_MS = 15000,    /* startup timeout of the new process */
	SEND_LIMIT_MS = 500, /* bounds blocking if the new process does not read */
	SUCCESSOR_LOOK_MS = 250,
	REPLY_LOOK_MS = 5,
	WHO_MAX = 128,
	WHY_MAX = 512,
};

/* In this order; a failure leads back to IDLE. */
enum phase { IDLE, SPAWNING, STARTED, TALKING, ENDING, HANDED_OVER };

struct upgrade {
	struct upgrade_deps deps;
	enum phase phase;
	pid_t pid;
	int fd;
	struct event *readable, *limit, *reap;
	struct store_waiter kept;
	struct cluster_files_waiter keys_read;
	struct list waiting;
	char who[WHO_MAX], why[WHY_MAX];
	bool has_failed;
	json_t *taken; /* the socket names in the new process's "ready", or NULL before it */

	/* The keeper starts the new process, which would otherwise inherit this one's filter. */
	struct child child;
	int status_call; /* positive while the keeper tests the status socket */
	int exit_status; /* valid once child.pid is 0 again */
};

/* --- the end of it --- */

static void complete_waiters(struct upgrade *u, const char *why)
{
	while (!list_is_empty(&u->waiting)) {
		struct upgrade_waiter *w =
			container_of(u->waiting.next, struct upgrade_waiter, waits);

		list_del(&w->waits);
		w->done(w->arg, why, (int)u->pid);
	}
}

static void hang_up(struct upgrade *u)
{
	event_free_if(u->readable);
	u->readable = NULL;
	evtimer_del(u->limit);
	store_cancel(&u->kept);
	cluster_cancel_read(&u->keys_read);
	if (u->fd >= 0)
		close(u->fd);
	u->fd = -1;
}

static void failed(struct upgrade *u)
{
	u->phase = IDLE;
	u->has_failed = true;
	u->deps.process->read_only_reason = NULL;
	state_rewrite(u->deps.state); /* the new program may have written it already */
	store_thaw(u->deps.store);
	log_error("upgrade", "requested %s: %s; this process, %d, %s", u->who, u->why,
		(int)getpid(),
		u->deps.process->phase == PROCESS_SERVING ? "keeps serving" : "stops");
	event_log_add(u->deps.event_log, "upgrade failed: %s", u->why);
	complete_waiters(u, u->why);
}

const char *upgrade_failure(const struct upgrade *u)
{
	return u && u->has_failed && u->phase == IDLE ? u->why : NULL;
}

static void describe_exit(struct upgrade *u, int status)
{
	size_t n = strlen(u->why);

	if (n > 0)
		return;
	if (WIFSIGNALED(status))
		snprintf(u->why, sizeof(u->why), "the new process was killed by signal %d (%s)",
			WTERMSIG(status), strsignal(WTERMSIG(status)));
	else
		snprintf(u->why, sizeof(u->why),
			"the new process exited with status %d; see its standard error for the "
			"cause",
			WEXITSTATUS(status));
}

/* Reports a successor's crash, which the service manager would otherwise notice only by its
 * watchdog. A clean exit, or an exit after a further upgrade, is no failure. */
static void successor_ended(struct upgrade *u, int status, bool is_served)
{
	if (WIFEXITED(status) && WEXITSTATUS(status) == 0)
		return;
	describe_exit(u, status);
	if (is_served) {
		log_notice("upgrade",
			"process %d, which had taken over, has exited: %s; a newer process is "
			"serving",
			(int)u->pid, u->why);
		return;
	}
	log_error(
		"upgrade", "process %d, which had taken over, has exited: %s", (int)u->pid, u->why);
	notify_failure();
}

/* Asks the keeper whether a newer process listens on the status socket. Returns false until it has replied. */
static bool test_status_socket(struct upgrade *u, bool *ret_is_served)
{
	static const struct keeper_request request = {.kind = KEEPER_STATUS_TEST};
	struct keeper_reply reply;

	if (u->status_call <= 0)
		u->status_call = keeper_send(&request);
	if (u->status_call < 0 || !keeper_receive(u->status_call, &reply, 0))
		return false;
	close(u->status_call);
	u->status_call = 0;
	*ret_is_served = reply.result > 0;
	return true;
}

/* This process sends through the QUIC sockets that a newer one reads. They would block a fresh start,
 * so they close with their last connection, or once no newer process is left. */
static void watch_successor(struct upgrade *u)
{
	struct worker_command command = {.kind = WORKER_CLOSE_QUIC, .good = true};

	if (u->child.pid == 0 && !test_status_socket(u, &command.good)) {
		timer_add_ms(u->reap, REPLY_LOOK_MS);
		return;
	}
	if (u->pid != 0 && u->child.pid == 0) {
		successor_ended(u, u->exit_status, command.good);
		u->pid = 0;
	}
	workers_broadcast(u->deps.workers, &command);
	if (command.good)
		timer_add_ms(u->reap, SUCCESSOR_LOOK_MS);
}

static void on_reap(evutil_socket_t fd, short what, void *arg)
{
	struct upgrade *u = arg;

	(void)fd;
	(void)what;
	if (u->phase == HANDED_OVER)
		return watch_successor(u);
	if (u->phase != ENDING || u->child.pid != 0)
		return;
	describe_exit(u, u->exit_status);
	failed(u);
}

/* During the handoff, the last message of the new process or the end of its socket follows. */
static void on_successor_exit(void *arg, int status, const char *how)
{
	struct upgrade *u = arg;

	(void)how;
	u->exit_status = status;
	on_reap(-1, 0, u);
}

/* Kills the new process and reports once it has exited. If `why` is NULL, its exit status is the
 * reason. */
static void abort_upgrade(struct upgrade *u, const char *why)
{
	snprintf(u->why, sizeof(u->why), "%s", why ? why : "");
	hang_up(u);
	mirror_resume(u->deps.mirror);
	json_decref(u->taken);
	u->taken = NULL;
	u->phase = ENDING;
	if (why)
		child_kill(&u->child);
	on_reap(-1, 0, u);
}

static void abort_on_send_error(struct upgrade *u, int err)
{
	char why[WHY_MAX];

	snprintf(why, sizeof(why), "cannot send state to the new process: %s", strerror(-err));
	abort_upgrade(u, why);
}

/* --- sending state --- */

/* Takes `o`. */
static int send_message(struct upgrade *u, json_t *o, const int *fds, size_t n)
{
	char *text = o ? json_dumps(o, JSON_COMPACT) : NULL;
	int err = text ? fdpass_send(u->fd, text, strlen(text), fds, n) : -ENOMEM;

	free(text);
	json_decref(o);
	return err == -EAGAIN ? -ETIMEDOUT : err;
}

static int give(void *arg, const char *name, const int *fds, size_t n)
{
	return send_message(arg, json_pack("{s:s,s:s}", "type", "socket", "name", name), fds, n);
}

/* A NULL payload means that its allocation failed. */
static int send_with_memfd(struct upgrade *u, const char *type, const void *bytes, size_t n)
{
	int fd = bytes ? memfd_create("aegislb-state", MFD_CLOEXEC) : -1, err = -ENOMEM;

	if (fd >= 0)
		err = write(fd, bytes, n) == (ssize_t)n
			      ? send_message(u, json_pack("{s:s}", "type", type), &fd, 1)
			      : -ENOSPC;
	if (fd >= 0)
		close(fd);
	return err;
}

static int send_state(struct upgrade *u)
{
	json_t *state = json_object();
	char *text;
	int err;

	u->deps.save(u->deps.arg, state);
	text = json_dumps(state, JSON_COMPACT);
	err = send_with_memfd(u, "state", text, text ? strlen(text) : 0);
	json_decref(state);
	free(text);
	return err;
}

/* After this, send nothing to peers: the new process may already have sent newer state. */
static int send_go(struct upgrade *u)
{
	size_t n = 0;
	uint8_t *bytes;
	int err;

	cluster_pause(u->deps.cluster);
	bytes = handoff_save_cluster(u->deps.cluster, u->deps.vip, &n);
	err = send_with_memfd(u, "go", bytes, n);
	free(bytes);
	if (err < 0)
		cluster_unpause(u->deps.cluster);
	return err;
}

static void refuse(struct upgrade *u, const char *why)
{
	send_message(u, json_pack("{s:s,s:s}", "type", "failed", "why", why), NULL, 0);
	abort_upgrade(u, why);
}

/* The new process reads runtime state only from disk. */
static void refuse_unsaved(struct upgrade *u, const char *file, int error)
{
	char why[WHY_MAX];

	snprintf(why, sizeof(why),
		"%.300s/%s cannot be written (%s), so runtime state would be lost: fix "
		"that and try again",
		u->deps.process->config->state_dir, file, strerror(error));
	refuse(u, why);
}

/* The new process would load the key file at once and might send with a key that peers lack. */
static void refuse_keys(struct upgrade *u, const char *waits)
{
	char why[WHY_MAX];

	snprintf(why, sizeof(why),
		"the key file has unapplied changes, which an upgrade would load: %s", waits);
	refuse(u, why);
}

/* All acknowledged changes are on disk, and the state file is frozen. */
static void send_all(void *arg)
{
	struct upgrade *u = arg;
	struct cluster *cl = u->deps.cluster;
	struct textbuf hosts = {0};
	int err;

	if (store_wait(u->deps.store, &u->kept))
		return;
	if (cluster_pending_key_change(cl)[0])
		return refuse_keys(u, cluster_pending_key_change(cl));
	err = state_error(u->deps.state);
	if (err && !state_is_empty(u->deps.state))
		return refuse_unsaved(u, "state.json", err);
	if (acme_storage_error(u->deps.acme))
		return refuse_unsaved(u, ACME_FILE, acme_storage_error(u->deps.acme));
	store_freeze(u->deps.store);
	err = send_message(
		u, json_pack("{s:s,s:s}", "type", "hello", "version", build_version), NULL, 0);
	if (err == 0)
		err = u->deps.each_socket(u->deps.arg, give, u);
	if (err == 0)
		err = send_state(u);
	announcements_save(u->deps.announcements, &hosts);
	if (err == 0 && cluster_enabled(cl))
		err = send_with_memfd(u, "services1", hosts.failed ? NULL : hosts.buf, hosts.len);
	textbuf_release(&hosts);
	if (err == 0)
		err = send_message(u, json_pack("{s:s}", "type", "end"), NULL, 0);
	if (err < 0)
		abort_on_send_error(u, err);
}

/* The new process would rejoin and reacquire the VIPs. */
static bool leaves_cluster(const struct upgrade_deps *deps)
{
	return cluster_connectivity(deps->cluster).left || (deps->vip && vip_is_leaving(deps->vip));
}

/* Returns why the new process must not take over, or NULL. The reason may be stored in `why`. */
static const char *incompatibility(
	const struct upgrade_deps *deps, const json_t *o, char why[WHY_MAX])
{
	if (json_integer_value(json_object_get(o, "protocol")) < 1)
		return "the new binary supports no compatible handoff version";
	if (!config_check_upgrade(deps->process->config, o, why, WHY_MAX))
		return why;
	if (!cluster_enabled(deps->cluster))
		return NULL;
	if (leaves_cluster(deps))
		return "this node has left the cluster: restart it instead";
	if (json_integer_value(json_object_get(o, "cluster_format")) != HANDOFF_CLUSTER_FORMAT)
		return "the new binary uses an incompatible cluster state format: move the VIPs "
		       "away (\"move vip\") and restart";
	return NULL;
}

static void on_hello(struct upgrade *u, const json_t *o)
{
	char why[WHY_MAX];
	const char *no = incompatibility(&u->deps, o, why);

	if (no)
		return refuse(u, no);
	u->phase = TALKING;
	u->deps.process->read_only_reason =
		"an upgrade is in progress, nothing changed: try again in a moment";
	state_save(u->deps.state);
	if (!cluster_read_files(u->deps.cluster, &u->keys_read))
		send_all(u);
}

/* --- the handover --- */

static bool is_taken(const void *taken, const char *name)
{
	const json_t *a = taken;

	for (size_t i = 0; i < json_array_size(a); i++) {
		const char *taken_name = json_string_value(json_array_get(a, i));

		if (taken_name && strcmp(taken_name, name) == 0)
			return true;
	}
	return false;
}

static void hand_over(void *arg)
{
	struct upgrade *u = arg;
	const struct upgrade_deps *deps = &u->deps;
	int err = send_state(u); /* send the latest counters */

	if (err == 0)
		err = mirror_save(deps->mirror, give, u);
	if (err == 0)
		err = send_go(u);
	if (err < 0)
		return abort_on_send_error(u, err);
	u->phase = HANDED_OVER;
	mirror_hand_over(deps->mirror);
	deps->process->read_only_reason =
		"another process has taken over, nothing changed: reconnect and try again";
	notify_successor((int)u->pid);
	store_abandon(deps->store);
	log_notice("upgrade", "requested %s: process %d is now serving", u->who, (int)u->pid);
	hang_up(u);
	complete_waiters(u, NULL);
	u->why[0] = '\0';
	on_reap(-1, 0, u);
	u->deps.hand_over(u->deps.arg, is_taken, u->taken);
}

static void on_ready(struct upgrade *u, json_t *taken)
{
	u->taken = json_incref(taken);
	if (is_taken(taken, MIRROR_LAYOUT))
		mirror_suspend(u->deps.mirror, hand_over, u);
	else
		hand_over(u);
}

static void on_message(struct upgrade *u, const json_t *o)
{
	const char *type = json_string_value(json_object_get(o, "type"));
	const char *why = json_string_value(json_object_get(o, "why"));
	json_t *taken = json_object_get(o, "taken");

	if (!type)
		return abort_upgrade(u, "the new process sent a malformed message");
	if (strcmp(type, "failed") == 0)
		return abort_upgrade(u, why ? why : "the new process failed");
	if (strcmp(type, "hello") == 0 && u->phase == STARTED)
		return on_hello(u, o);
	if (strcmp(type, "ready") == 0 && u->phase == TALKING && taken && !u->taken)
		return on_ready(u, taken);
	abort_upgrade(u, "the new process sent an unexpected message");
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
	struct fdpass_message *m = malloc(sizeof(*m));
	struct upgrade *u = arg;
	int err = m ? fdpass_receive(fd, m, 0) : -ENOMEM;
	json_t *o;

	(void)what;
	if (err == 0) {
		o = json_loadb(m->bytes, m->n_bytes, 0, NULL);
		fdpass_close(m);
		on_message(u, o);
		json_decref(o);
	} else if (err != -EAGAIN) {
		abort_upgrade(u, err == -EPIPE ? NULL : strerror(-err));
	}
	free(m);
}

static void on_limit(evutil_socket_t fd, short what, void *arg)
{
	char why[WHY_MAX];

	(void)fd;
	(void)what;
	snprintf(why, sizeof(why), "the new process was not ready after %d s and was killed",
		LIMIT_MS / 1000);
	abort_upgrade(arg, why);
}

/* --- its start --- */

static void fail_start(void *arg, int err)
{
	struct upgrade *u = arg;

	if (u->phase > SPAWNING) /* the keeper has exited, so this process stops too */
		return;
	snprintf(
		u->why, sizeof(u->why), "%s cannot be started: %s", u->deps.program, strerror(err));
	hang_up(u);
	failed(u);
}

static void on_spawned(void *arg)
{
	struct upgrade *u = arg;

	u->pid = u->child.pid;
	u->phase = STARTED;
	log_notice("upgrade", "requested %s: started %s as process %d", u->who, u->deps.program,
		(int)u->pid);
	timer_add_ms(u->limit, LIMIT_MS);
	u->readable = event_new(u->deps.base, u->fd, EV_READ | EV_PERSIST, on_readable, u);
	if (!u->readable || event_add(u->readable, NULL) < 0)
		abort_upgrade(u, strerror(ENOMEM));
	else if (u->deps.process->phase != PROCESS_SERVING)
		upgrade_cancel(u);
}

static void list_unusable_alerts(const struct upgrade *u, char ret[HANDOFF_ALERTS_SIZE])
{
	const struct config_alerts *alerts = &u->deps.process->config->alerts;

	ret[0] = '\0';
	for (size_t i = 0; i < alerts->n_targets; i++) {
		size_t n = strlen(ret);

		if (alerts->targets[i].unusable)
			snprintf(ret + n, HANDOFF_ALERTS_SIZE - n, "%s%s ", n == 0 ? " " : "",
				alerts->targets[i].name);
	}
}

static int start(struct upgrade *u)
{
	static const struct timeval limit = {0, SEND_LIMIT_MS * 1000};
	int ends[2], err = -fdpass_pair(ends);
	char alerts[HANDOFF_ALERTS_SIZE];

	if (err)
		return err;
	u->fd = ends[0];
	setsockopt(u->fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit));
	list_unusable_alerts(u, alerts);
	err = child_start(&u->child,
		(struct keeper_request){.kind = KEEPER_RUN_SUCCESSOR,
			.args = {alerts},
			.fds = {ends[1]},
			.n_fds = 1},
		NULL, CHILD_NO_TIMEOUT);
	close(ends[1]);
	return err;
}

static const char *busy_reason(const struct upgrade *u)
{
	if (u->deps.process->phase != PROCESS_SERVING)
		return "this process is stopping";
	if (u->phase != IDLE)
		return "an upgrade is in progress already";
	return NULL;
}

void upgrade_request(struct upgrade *u, const char *who, struct upgrade_waiter *waiter)
{
	const char *no = busy_reason(u);
	int err;

	if (no) {
		log_error("upgrade", "requested %s: %s", who, no);
		if (waiter)
			waiter->done(waiter->arg, no, 0);
		return;
	}
	snprintf(u->who, sizeof(u->who), "%s", who);
	if (waiter)
		list_add_tail(&u->waiting, &waiter->waits);
	err = start(u);
	if (err)
		fail_start(u, err);
	else
		u->phase = SPAWNING;
}

void upgrade_cancel(struct upgrade *u)
{
	if (u->phase == STARTED || u->phase == TALKING)
		abort_upgrade(u, "this process was asked to stop during the upgrade");
}

/* --- life --- */

struct upgrade *upgrade_new(const struct upgrade_deps *deps)
{
	struct upgrade *u = calloc(1, sizeof(*u));
	const struct child_options options = {.on_start = on_spawned,
		.on_exit = on_successor_exit,
		.on_start_error = fail_start,
		.arg = u};

	if (!u)
		return NULL;
	u->deps = *deps;
	u->fd = -1;
	u->kept = (struct store_waiter){.cb = send_all, .arg = u};
	u->keys_read = (struct cluster_files_waiter){.cb = send_all, .arg = u};
	list_init(&u->waiting);
	u->limit = evtimer_new(deps->base, on_limit, u);
	u->reap = evtimer_new(deps->base, on_reap, u);
	if (child_init(&u->child, deps->base, &options) == 0 && u->limit && u->reap)
		return u;
	upgrade_free(u);
	return NULL;
}

void upgrade_free(struct upgrade *u)
{
	if (!u)
		return;
	if (u->limit)
		hang_up(u);
	if (u->phase != HANDED_OVER)
		child_stop(&u->child);
	child_release(&u->child);
	if (u->status_call > 0)
		close(u->status_call);
	event_free_if(u->limit);
	event_free_if(u->reap);
	json_decref(u->taken);
	free(u);
}
