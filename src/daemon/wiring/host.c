/* Reports the problems of the machine around the daemon: its user, its files and BIRD. */
#include "base/code_lock.h"
#include "config/advice/advice.h"
#include "control/core/file_poller.h"
#include "control/core/storage/storage.h"
#include "control/lifecycle/reload.h"
#include "daemon/daemon.h"
#include "daemon/readable.h"
#include "daemon/wiring/subsystem.h"
#include "log/log.h"
#include "paths/paths.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

/* The results of the checks that touch files. */
struct host_findings {
	json_t *unreadable;   /* an errno by path; owned */
	uint64_t alert_files; /* see changed_alert_files() */
	int log_error, access_log_error;
	bool lacks_bgp, has_forgotten_cluster;
	char advice[CONFIG_ADVICE_SIZE];
};

struct host {
	const struct process *process;
	struct host_findings found;
	uint64_t tried_alert_files; /* at the last reload for them */
	struct thread_job check;
	struct storage_watch watch;

	/* owner: the thread, while it runs */
	struct generation *checked; /* held, so that a reload does not free its configuration */
	struct host_findings next;
};

/* Returns whether a /proc/net table lacks a listener on port 179. Listeners precede the connections. */
static bool lacks_bgp_listener(const char *table, bool if_unreadable)
{
	FILE *f = fopen(table, "re");
	char line[256], port[5], state[3];
	bool found = false;

	if (!f)
		return if_unreadable;
	while (!found && fgets(line, sizeof(line), f)) {
		if (sscanf(line, " %*[0-9]: %*[0-9A-F]:%4s %*s %2s", port, state) != 2)
			continue;
		if (strcmp(state, "0A") != 0)
			break;
		found = strcmp(port, "00B3") == 0;
	}
	fclose(f);
	return !found;
}

static void on_unreadable(void *arg, const char *path, int error)
{
	json_object_set_new_nocheck(arg, path, json_integer(error));
}

/* Rotation and upgrades open the log files again, so they can fail while the open file can be written. */
static int log_file_error(struct host *h, const char *target)
{
	if (!strchr(target, '/'))
		return 0;
	h->watch.path = target;
	if (access(target, W_OK) == 0 || errno == ENOENT)
		return 0;
	return paths_standard_stream(target) < 0 ? errno : 0;
}

/* Hashes the files of unusable alert targets that have changed since the load. Returns 0 if none has. */
static uint64_t changed_alert_files(struct host *h, const struct config_alerts *alerts)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < alerts->n_targets; i++) {
		const struct config_alert_target *t = &alerts->targets[i];

		if (!t->unusable)
			continue;
		h->watch.path = t->url_file ? t->url_file : t->token_file ? t->token_file : t->ca;
		sum += config_alert_stamp(t) - t->stamp;
	}
	return sum;
}

/* Runs on a background thread. */
static void check(void *arg)
{
	struct host *h = arg;
	const struct config *c = h->checked->config;
	struct host_findings *f = &h->next;

	f->has_forgotten_cluster = config_forgotten_cluster(c, f->advice) != NULL;
	/* The service's sandbox hides BIRD's process, and its control socket needs a group, but its port is visible. */
	f->lacks_bgp = c->anycast.n_addresses > 0 && lacks_bgp_listener("/proc/net/tcp", false) &&
		       lacks_bgp_listener("/proc/net/tcp6", true);
	readable_check(c, &(struct readable_visitor){on_unreadable, f->unreadable, &h->watch.path});
	f->alert_files = changed_alert_files(h, &c->alerts);
	f->log_error = log_file_error(h, c->log.target);
	f->access_log_error = log_file_error(h, c->log.access);
}

static void prepare_check(struct host *h)
{
	h->next = (struct host_findings){.unreadable = json_object()};
	h->checked = h->process->generation;
	h->watch.path = h->checked->config->file;
	generation_add_snapshot(h->checked);
}

static void end_check(struct host *h, bool is_valid)
{
	json_decref(is_valid ? h->found.unreadable : h->next.unreadable);
	if (is_valid)
		h->found = h->next;
	generation_drop_snapshot(h->checked);
}

static void start_check(struct host *h)
{
	if (h->check.is_running)
		return;
	prepare_check(h);
	if (thread_job_start(&h->check) != 0)
		end_check(h, false);
}

static void on_checked(void *arg)
{
	struct host *h = arg;
	bool is_current = h->checked == h->process->generation;

	end_check(h, true);
	if (!is_current)
		start_check(h);
}

PROBLEM_KIND(access_log_unwritable, PROBLEM_WARNING, "The access log cannot be written.",
	"Check the disk, the owner and the reader.");
PROBLEM_KIND(log_unwritable, PROBLEM_WARNING, "The log cannot be written.",
	"Check the disk, the owner and the reader.");
PROBLEM_KIND(file_unreadable, PROBLEM_WARNING,
	"`user` cannot read the configuration or a file that it names, so reloads and upgrades "
	"will fail.",
	"Restore the file, or grant access.");
PROBLEM_KIND(bird_down, PROBLEM_CRITICAL, "`anycast` is set, and nothing listens on the BGP port.",
	"Start BIRD.", .affects = "*");
PROBLEM_KIND(cluster_not_included, PROBLEM_NOTICE,
	"The configuration has no `cluster` group, although `cluster.conf` and `cluster.key` are "
	"in `/etc/aegislb`, beside the file, or in a folder `aegislb` beside it.",
	"Include the file, or remove it.", .affects = "*");
PROBLEM_KIND(
	running_as_root, PROBLEM_NOTICE, "The daemon runs as root.", "Set `user`, and restart.");
PROBLEM_KIND(descriptors_low, PROBLEM_NOTICE, "The file descriptor limit is low.",
	"Raise `LimitNOFILE=` or `ulimit -n`.");
PROBLEM_KIND(memory_lock_limit, PROBLEM_NOTICE,
	"The memory lock limit is too low to [lock all "
	"code](operation.md#locked-memory), so stalled storage can pause the node.",
	"Raise `LimitMEMLOCK=`, or the container's limit, to 64 MiB, and restart.");

static void check_log(const char *target, bool is_access, int open_error, struct problems *list)
{
	const char *why = log_write_error(is_access);

	if (!why && open_error)
		why = strerror(open_error);
	if (why)
		problems_add(list,
			is_access ? &problem_access_log_unwritable : &problem_log_unwritable, NULL,
			"cannot write the %s to %s: %s; check the disk, the owner and the reader",
			is_access ? "access log" : "log", target, why);
}

static void report(const struct subsystems *s, struct problems *list)
{
	const struct config *c = s->process->config;
	const struct host_findings *h = &s->host->found;
	size_t needed = daemon_descriptors_for(daemon_connections_needed(c));
	struct rlimit files, locked;
	const char *path;
	json_t *error;

	json_object_foreach(h->unreadable, path, error)
	{
		problems_add(list, &problem_file_unreadable, path,
			"the daemon cannot read it (%s), so reloads and upgrades fail; %s",
			strerror((int)json_integer_value(error)),
			json_integer_value(error) == ENOENT ? "restore it"
							    : "give `user` read access");
	}
	if (h->lacks_bgp)
		problems_add(list, &problem_bird_down, NULL,
			"nothing listens on the BGP port, so no anycast address is announced: "
			"start BIRD, and see `birdc show protocols`");
	if (h->has_forgotten_cluster)
		problems_add(list, &problem_cluster_not_included, NULL, "%s", h->advice);
	check_log(c->log.target, false, h->log_error, list);
	check_log(c->log.access, true, h->access_log_error, list);
	/* Notices, so that `diagnose --check` passes on a node that works. */
	if (geteuid() == 0)
		problems_add(list, &problem_running_as_root, NULL,
			"runs as root: set `user` and restart");
	if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < needed)
		problems_add(list, &problem_descriptors_low, NULL,
			"%llu of %zu needed file descriptors: raise LimitNOFILE= or ulimit -n",
			(unsigned long long)files.rlim_cur, needed);
	if (code_lock_is_partial() && getrlimit(RLIMIT_MEMLOCK, &locked) == 0)
		problems_add(list, &problem_memory_lock_limit, NULL,
			"the memory lock limit of %llu KiB leaves code unlocked, so stalled "
			"storage can pause the node: raise LimitMEMLOCK=, or the container's "
			"limit, to 64 MiB",
			(unsigned long long)locked.rlim_cur >> 10);
}

static bool open_host(struct subsystems *s)
{
	struct host *h = s->host = calloc(1, sizeof(*h));

	if (!h || !thread_job_init(&h->check, s->base, check, on_checked, h))
		return false;
	h->process = s->process;
	h->watch.job = &h->check;
	storage_watch(s->storage, &h->watch);
	prepare_check(h);
	check(h);
	end_check(h, true);
	return true;
}

static void free_host(struct subsystems *s)
{
	if (!s->host)
		return;
	storage_unwatch(&s->host->watch);
	if (thread_job_release(&s->host->check))
		end_check(s->host, false);
	json_decref(s->host->found.unreadable);
	free(s->host);
}

static void tick(struct subsystems *s)
{
	struct host *h = s->host;

	if (h->found.alert_files != h->tried_alert_files && s->process->phase == PROCESS_SERVING &&
		!s->process->read_only_reason) {
		h->tried_alert_files = h->found.alert_files;
		if (h->found.alert_files != 0)
			reload_again(s->reload, "to load the files of an alert target");
	}
	if (h->check.is_running)
		return;
	prepare_check(h);
	file_poller_add(s->file_poller, &h->check);
}

SUBSYSTEM_HOOK(check_again, start_check, host);
const struct subsystem host_subsystem = {.open = open_host,
	.tick = tick,
	.reloaded = check_again,
	.problems = report,
	.free = free_host};
