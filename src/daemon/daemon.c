#define _GNU_SOURCE /* pthread_timedjoin_np */

#include "daemon/daemon.h"

#include "config-build.h"

#include "base/build.h"
#include "base/code_lock.h"
#include "base/thread_setup.h"
#include "config/shared.h"
#include "control/backends/servers/servers.h"
#include "control/cluster/cluster.h"
#include "control/failover/anycast/device.h"
#include "control/failover/mirror/host.h"
#include "control/lifecycle/systemd.h"
#include "control/monitoring/access_log/access_log.h"
#include "daemon/control_internal.h"
#include "daemon/init.h"
#include "daemon/privilege.h"
#include "daemon/readable.h"
#include "daemon/start_failure.h"
#include "data/middleware/compress/copies.h"
#include "data/middleware/registry.h"
#include "data/proxy/shared_pool.h"
#include "data/worker/worker.h"
#include "keeper/keeper.h"
#include "keeper/status_socket.h"
#include "log/log.h"
#include "paths/paths.h"
#include "runtime/access_record.h"
#include "runtime/counters.h"
#include "runtime/load_counters.h"
#include "runtime/passwords/verify.h"
#include "runtime/snapshot.h"
#include "runtime/sockets/sockets.h"
#include "sandbox/filter.h"
#include "sandbox/sandbox.h"
#include "sandbox/sanitizer.h"
#include "sandbox/syslog_relay.h"
#include "sandbox/watchdog.h"
#include "wording/replies.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

/* Spare table capacity for `add server` and reloads. */
enum {
	RUNTIME_SERVERS = 4096,
	RUNTIME_BACKENDS = 4096,
	RUNTIME_LISTENERS = 256,
	RUNTIME_LIMITS = 4096
};

struct daemon_worker {
	struct worker *worker;
	struct counters *counters;
	struct ring *access;
	struct worker_command *stop; /* allocated at startup, so that a stop needs no memory */
	pthread_t thread;
	bool running;
};

/* owner: the main thread, which becomes the control thread after startup. */
struct daemon {
	/* A reload frees these two, so they are valid only until the control loop first runs. */
	struct config *config;
	struct generation *first;

	struct generations generations;
	struct load *load;
	struct qsbr *snapshots;
	struct copies *copies;
	struct shared_pool *shared_pool; /* NULL: there is only one worker */
	struct verifier *verifier;
	pthread_t verifier_thread;
	bool verifying;
	struct control *control;
	struct worker_handle *handles;
	struct cluster_ports ports; /* until the control thread takes them */
	int anycast_device;	    /* likewise; -1: none */
	struct daemon_worker *workers;
	size_t n_workers;
	struct sockets sockets;
	const struct daemon_call *call;
	int sandbox_error;
	pid_t keeper; /* positive once it runs */
	char why[512], why_no_mirror[MIRROR_WHY_MAX];
	bool mirror_needs_restart;
};

static bool out_of_memory(struct daemon *d)
{
	snprintf(d->why, sizeof(d->why), "out of memory");
	return false;
}

static bool thread_failed(struct daemon *d, int err)
{
	snprintf(d->why, sizeof(d->why), "a thread cannot be started: %s", strerror(err));
	return false;
}

/* --- directories and limits --- */

/* A per-user directory may be in /tmp, where another user could create it later, so a failure is fatal. */
static bool prepare_directory(struct daemon *d, const struct config *c, const char *key,
	const char *dir, const char *consequence)
{
	if (!paths_is_user_default(dir)) {
		if (!privilege_make_dir(c, dir))
			log_warning("start", "%s: cannot create the directory %s%s", key, dir,
				consequence);
		return true;
	}
	if (!paths_create_user_dir(dir)) {
		snprintf(d->why, sizeof(d->why),
			"cannot create the private directory %.300s: %s; set %s", dir,
			strerror(errno), key);
		return false;
	}
	log_info("start", "%s: using the per-user directory %s", key, dir);
	return true;
}

static bool prepare_directories(struct daemon *d, const struct config *c)
{
	char socket_path[PATH_MAX];

	snprintf(socket_path, sizeof(socket_path), "%s", c->status.socket);
	return prepare_directory(d, c, "state_dir", c->state_dir,
		       "; runtime state will not survive a restart") &&
	       prepare_directory(d, c, "status.socket", dirname(socket_path), "");
}

static void prepare_descriptors(const struct config *c, size_t have)
{
	size_t most = daemon_descriptors_for(c->limits.connections);
	uint32_t n = daemon_connections_needed(c);

	privilege_reserve_descriptors(have < most ? have : most);
	if (have < daemon_descriptors_for(n))
		log_warning("limits",
			"%zu file descriptors are too few for %slimits.connections = %u, which "
			"needs "
			"%zu: raise LimitNOFILE= or ulimit -n",
			have, c->limits.has_default_connections ? "even " : "", n,
			daemon_descriptors_for(n));
}

static void ignore_broken_pipes(void)
{
	struct sigaction ignore = {.sa_handler = SIG_IGN};

	sigaction(SIGPIPE, &ignore, NULL);
}

/* --- workers --- */

static bool make_worker(struct daemon *d, unsigned index)
{
	struct daemon_worker *w = &d->workers[index];
	struct worker_setup setup = {
		.index = index,
		.snapshots = d->snapshots,
		.load = d->load,
		.copies = d->copies,
		.counters = w->counters,
		.access = w->access,
		.control = d->control->mailbox,
		.verifier = d->verifier,
		.shared_pool = d->shared_pool,
	};

	w->worker = worker_new(&setup);
	w->stop = worker_command_new(WORKER_STOP);
	if (!w->worker || !w->stop)
		return out_of_memory(d);
	w->stop->reason = END_STOPPING;
	d->handles[index].mailbox = worker_mailbox(w->worker);
	fair_queue_join(d->load->slots, index, worker_mailbox(w->worker));
	return true;
}

static bool make_shared_pool(struct daemon *d)
{
	if (d->n_workers == 1)
		return true;
	d->shared_pool = shared_pool_new((unsigned)d->n_workers, d->load->max_servers);
	return d->shared_pool || out_of_memory(d);
}

static bool make_counters(struct daemon *d)
{
	for (size_t i = 0; i < d->n_workers; i++) {
		struct daemon_worker *w = &d->workers[i];

		w->counters = counters_new(
			d->load->n_listeners, d->load->n_backends, d->load->max_servers);
		w->access = ring_new(ACCESS_RING_BYTES);
		if (!w->counters || !w->access)
			return out_of_memory(d);
		d->handles[i].counters = w->counters;
		d->handles[i].access = w->access;
	}
	return true;
}

static int start_worker(struct daemon_worker *w, size_t i)
{
	char name[32];
	int err;

	snprintf(name, sizeof(name), "worker %zu", i);
	err = thread_start_named(&w->thread, name, worker_run, w->worker);
	w->running = err == 0;
	return err;
}

static int start_verifier(struct daemon *d)
{
	int err = thread_start_named(&d->verifier_thread, "verifier", verifier_run, d->verifier);

	d->verifying = err == 0;
	return err;
}

static bool start_workers(struct daemon *d)
{
	int err = 0;

	for (size_t i = 0; i < d->n_workers && err == 0; i++)
		err = start_worker(&d->workers[i], i);
	if (err == 0)
		err = start_verifier(d);
	return err == 0 || thread_failed(d, err);
}

/* Joins a worker while draining the access records, because its last connections may overfill the ring. */
static void join(struct daemon *d, pthread_t thread)
{
	enum { LOOK_NS = 5000000 };
	struct timespec soon;

	do {
		access_log_drain(d->control->all.access_log);
		clock_gettime(CLOCK_REALTIME, &soon);
		soon.tv_nsec += LOOK_NS;
		soon.tv_sec += soon.tv_nsec / 1000000000;
		soon.tv_nsec %= 1000000000;
	} while (pthread_timedjoin_np(thread, NULL, &soon) != 0);
	access_log_drain(d->control->all.access_log);
}

static void stop_workers(struct daemon *d)
{
	for (size_t i = 0; i < d->n_workers; i++) {
		struct daemon_worker *w = &d->workers[i];

		if (!w->running)
			continue;
		mailbox_send(d->handles[i].mailbox, &w->stop->mail);
		w->stop = NULL; /* the worker frees it */
	}
	for (size_t i = 0; i < d->n_workers; i++)
		if (d->workers[i].running)
			join(d, d->workers[i].thread);
}

/* Call it after the workers, which send it jobs, have stopped, and before their mailboxes are freed. */
static void stop_verifier(struct daemon *d)
{
	if (!d->verifying)
		return;
	verifier_stop(d->verifier);
	pthread_join(d->verifier_thread, NULL);
}

/* --- startup --- */

/* Unused table entries take only virtual memory. */
static struct load_size size_of_tables(const struct config *c)
{
	return (struct load_size){
		.listeners = (uint32_t)c->n_listeners + RUNTIME_LISTENERS,
		.backends = (uint32_t)c->n_backends + RUNTIME_BACKENDS,
		.limits = c->n_request_limits + RUNTIME_LIMITS,
		.servers = (uint32_t)servers_configured(c) + RUNTIME_SERVERS,
	};
}

static bool make_first(struct daemon *d)
{
	struct load_size size = size_of_tables(d->config);
	struct generations_limits limits = {size.listeners, size.backends, size.limits};

	if (!generations_init(&d->generations, &limits, config_free))
		return out_of_memory(d);
	d->generations.compile = middleware_compile;
	d->first = generation_new(&d->generations, d->config, d->why, sizeof(d->why));
	d->load = load_new(&size);
	if (!d->first)
		return false;
	d->first->owned = d->config;
	return (d->load && load_prepare(d->load, d->first)) || out_of_memory(d);
}

static bool make_shared(struct daemon *d)
{
	const struct config *c = d->config;

	d->n_workers = c->workers;
	sockets_init(&d->sockets, d->n_workers);
	d->workers = calloc(d->n_workers, sizeof(*d->workers));
	d->handles = calloc(d->n_workers, sizeof(*d->handles));
	d->snapshots = qsbr_new((unsigned)d->n_workers, snapshot_free);
	d->verifier = verifier_new();
	d->copies = copies_new();
	if (!d->workers || !d->handles || !d->snapshots || !d->verifier || !d->copies)
		return out_of_memory(d);
	return make_first(d) && make_counters(d) && make_shared_pool(d);
}

static bool is_upgrade(const struct daemon *d)
{
	return d->call->handoff_channel->fd >= 0;
}

static bool receive(struct daemon *d)
{
	return !is_upgrade(d) ||
	       handoff_channel_receive(d->call->handoff_channel, d->config, d->why, sizeof(d->why));
}

static bool make_control(struct daemon *d)
{
	struct subsystems given = {
		.sockets = &d->sockets, .snapshots = d->snapshots, .load = d->load};

	given.setup = (struct control_setup){.verifier = d->verifier,
		.workers = d->handles,
		.n_workers = d->n_workers,
		.ports = &d->ports,
		.anycast_device = &d->anycast_device,
		.why_no_mirror = d->why_no_mirror,
		.mirror_needs_restart = d->mirror_needs_restart,
		.sandbox_error = d->sandbox_error,
		.program = d->call->program,
		.handoff = is_upgrade(d) ? d->call->handoff_channel : NULL};
	d->control = control_new(&given, d->first);
	if (!d->control)
		return out_of_memory(d);
	for (unsigned i = 0; i < d->n_workers; i++)
		if (!make_worker(d, i))
			return false;
	return control_open(d->control, d->why, sizeof(d->why));
}

/* Without a table to replace them, removes the programs that a killed daemon left behind, unless
 * this is a second instance. */
static bool open_mirror(struct daemon *d)
{
	bool is_outdated;

	d->load->mirror = mirror_host_open(d->config, is_upgrade(d) ? d->sockets.inherit : NULL,
		d->why_no_mirror, &d->mirror_needs_restart, &is_outdated);
	if (is_outdated) {
		snprintf(d->why, sizeof(d->why),
			"The running aegislb has the eBPF programs of an old "
			"release " REPLY_NEEDS_RESTART);
		return false;
	}
	if (!d->load->mirror && !is_upgrade(d) &&
		!status_socket_is_served(d->config->status.socket))
		mirror_host_detach(mirror_host_handle(d->config));
	return true;
}

static void warn_unreadable(void *arg, const char *path, int error)
{
	(void)arg;
	(void)error;
	log_warning("config",
		"%s cannot be read after dropping privileges, so it cannot be reloaded; give "
		"`user` read access",
		path);
}

/* From here on, a port that cannot be opened makes a reload fail. */
static void end_port_gaps(struct port_gaps *gaps)
{
	gaps->accepts_new = false;
	for (size_t i = 0; i < gaps->n; i++)
		log_error("start", "%s; starting without that port", gaps->all[i].why);
}

static bool enter_sandbox(struct daemon *d)
{
	const struct config_log *log = &d->config->log;
	int err;

	if (text_eq(log->target, "syslog") || text_eq(log->access, "syslog"))
		syslog_relay_require();
	d->sandbox_error = sandbox_enter(notify_connect());
	/* A compromised predecessor could cause a shortage, to get a successor without a filter. */
	if (d->sandbox_error && is_upgrade(d) && !filter_is_unsupported(d->sandbox_error)) {
		snprintf(d->why, sizeof(d->why),
			"cannot install the system call filter: %s; try again, or set sandbox = "
			"false",
			strerror(d->sandbox_error));
		return false;
	}
	if (d->sandbox_error) {
		log_warning("sandbox",
			"cannot install the system call filter: %s; serving without it",
			strerror(d->sandbox_error));
		return true;
	}
	err = log_use_keeper();
	if (err)
		snprintf(d->why, sizeof(d->why), "log syslog: %s", strerror(err));
	return !err;
}

/* Drops root, starts the keeper and enters the sandbox. No thread may be running yet. */
static bool confine(struct daemon *d, bool mirrors)
{
	int err;

	if (!privilege_drop(d->config, mirrors, d->why, sizeof(d->why)))
		return false;
	d->keeper = keeper_start(d->config, d->call->program, d->call->argv);
	if (d->keeper < 0) {
		snprintf(d->why, sizeof(d->why), "cannot start the keeper process: %s",
			strerror(-d->keeper));
		return false;
	}
	if (d->config->sandbox && !enter_sandbox(d))
		return false;
	err = watchdog_start();
	return !err || thread_failed(d, err);
}

static bool open_sockets(struct daemon *d)
{
	const struct config *c = d->config;

	if (!receive(d))
		return false;
	d->sockets.inherit = &d->call->handoff_channel->inherited;
	/* A failed upgrade costs nothing, because the old process continues. */
	d->sockets.gaps.accepts_new = c->shared && c->shared->bytes.n > 0 && !is_upgrade(d);
	if (!open_mirror(d) || !sockets_prepare(&d->sockets, d->first, d->why, sizeof(d->why)))
		return false;
	d->sockets.is_port_taken = false; /* the start continues without a port of a revision */
	return cluster_ports_open(c, d->sockets.inherit, &d->ports, d->why, sizeof(d->why)) &&
	       anycast_device_open(
		       &c->anycast, d->sockets.inherit, &d->anycast_device, d->why, sizeof(d->why));
}

/* The old process may be compromised, so a successor confines itself before it reads the handoff. Only one
 * that leaves root cannot: it must first give the inherited sockets to the new user. */
static bool open_and_confine(struct daemon *d)
{
	if (is_upgrade(d) && privilege_next_user(d->config) == (uid_t)-1)
		return confine(d, mirror_is_wanted(d->config)) && open_sockets(d);
	if (!open_sockets(d))
		return false;
	sockets_set_owner(&d->sockets, privilege_next_user(d->config));
	return confine(d, d->load->mirror != NULL);
}

static bool start(struct daemon *d, char *const *warnings, size_t n_warnings)
{
	const struct config *c = d->config;
	const char *what = "";
	size_t descriptors = privilege_raise_descriptors();
	int err = log_open(&c->log, &what);

	if (err) {
		snprintf(d->why, sizeof(d->why), "log %s: %s%s", what, strerror(err),
			paths_write_hint(err));
		return false;
	}
	for (size_t i = 0; i < n_warnings; i++)
		log_warning("config", "%s", warnings[i]);
	if (sodium_init() < 0) {
		snprintf(d->why, sizeof(d->why),
			"cannot initialize libsodium's random number generator");
		return false;
	}
	ignore_broken_pipes();
	sanitizer_load_symbols(); /* first, because opening a program on FUSE drops its pages */
	code_lock();
	if (!prepare_directories(d, c))
		return false;
	privilege_give_log(c, c->log.target);
	privilege_give_log(c, c->log.access);
	privilege_give_state(c);
	prepare_descriptors(c, descriptors);
	if (!make_shared(d) || !open_and_confine(d))
		return false;
	readable_check(c, &(struct readable_visitor){.visit = warn_unreadable});
	err = log_start();
	if (err)
		return thread_failed(d, err);
	sockets_commit(&d->sockets, d->first, 0);
	if (!make_control(d))
		return false;
	end_port_gaps(&d->sockets.gaps);
	if (!is_upgrade(d)) {
		control_await_health(d->control);
		return start_workers(d);
	}
	/* Workers start last, because startup must not fail after the first accept. */
	if (!start_workers(d) ||
		!handoff_channel_ready(d->call->handoff_channel, d->why, sizeof(d->why)))
		return false;
	control_join(d->control);
	return true;
}

static void tear_down(struct daemon *d)
{
	stop_workers(d);
	stop_verifier(d);
	sockets_release(&d->sockets);
	for (size_t i = 0; d->workers && i < d->n_workers; i++)
		worker_free(d->workers[i].worker);
	shared_pool_free(d->shared_pool);
	control_free(d->control);
	cluster_ports_close(&d->ports);
	if (d->anycast_device >= 0)
		close(d->anycast_device);
	for (size_t i = 0; d->workers && i < d->n_workers; i++) {
		free(d->workers[i].stop);
		ring_free(d->workers[i].access);
		counters_free(d->workers[i].counters);
	}
	verifier_free(d->verifier);
	copies_free(d->copies);
	qsbr_free(d->snapshots);
	if (!d->first)
		config_free(d->config);
	generations_release(&d->generations);
	if (d->load)
		mirror_table_close(d->load->mirror);
	load_free(d->load);
	free(d->handles);
	free(d->workers);
}

/* Exits without cleanup, because the old process still uses its files and VIPs. */
__attribute__((noreturn)) static void abort_upgrade(const struct daemon *d)
{
	log_error("upgrade", "%s", d->why);
	log_close(); /* the old process kills this one when it gets the reason */
	handoff_channel_fail(d->call->handoff_channel, d->why);
	_exit(EX_OSERR);
}

int daemon_run(struct config *config, const struct daemon_call *call, char *const *warnings,
	size_t n_warnings)
{
	struct daemon d = {
		.config = config, .call = call, .ports = CLUSTER_PORTS_NONE, .anycast_device = -1};
	char status_socket[PATH_MAX];
	int status = EX_OSERR;
	bool has_started = false, is_port_taken = false;

	snprintf(status_socket, sizeof(status_socket), "%s", config->status.socket);
	init_supervise_if_first();
	if (start(&d, warnings, n_warnings)) {
		const struct config *c = d.control->process.config;

		log_notice("start",
			"aegislb %s serves as %s: listeners %zu, backends %zu, workers %zu",
			build_version, c->node, c->n_listeners, c->n_backends, d.n_workers);
		handoff_channel_release(call->handoff_channel);
		d.sockets.inherit = NULL;
		start_failure_clear(status_socket);
		notify_ready();
		control_run(d.control);
		log_notice("stop", "stopped");
		has_started = true;
		status = d.control->all.has_lost_keeper ? EX_OSERR : 0;
	} else {
		fprintf(stderr, "%saegislb: %s\n", log_error_mark(), d.why);
		is_port_taken = d.sockets.is_port_taken || d.ports.error == EADDRINUSE;
		if (is_upgrade(&d))
			abort_upgrade(&d);
	}
	tear_down(&d);
	if (!has_started) /* needs the status socket to be closed */
		start_failure_report(status_socket, d.why, is_port_taken);
	if (status == 0 && watchdog_has_killed_keeper()) {
		log_error("stop", WATCHDOG_CAUSE ": the latest state may not be saved");
		status = EX_OSERR;
	}
	log_close();
	if (d.keeper > 0)
		keeper_stop(d.keeper);
	return status;
}
