#include "daemon/host.h"

#include "daemon/readable.h"
#include "log/log.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

enum { CHECK_MS = 500, CHECK_FOR_ALERTS_MS = 5000 };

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

/* The service's sandbox hides BIRD's process, and its control socket needs a group, but its port is visible. */
static void refresh(struct host *h, const struct config *c)
{
	host_release(h);
	h->checked_at = mono_now();
	h->unreadable = json_object();
	readable_check(c, &(struct readable_visitor){on_unreadable, h->unreadable});
	h->lacks_bgp = c->anycast.n_addresses > 0 && lacks_bgp_listener("/proc/net/tcp", false) &&
		       lacks_bgp_listener("/proc/net/tcp6", true);
}

/* A reload opens the log files again, so it fails even while the open file can be written. */
static void check_log(const char *target, bool is_access, struct problems *list)
{
	const char *why = log_write_error(is_access);

	if (!why && strchr(target, '/') && access(target, W_OK) < 0 && errno != ENOENT)
		why = strerror(errno);
	if (why)
		problems_add(list, PROBLEM_WARNING,
			is_access ? "access_log_unwritable" : "log_unwritable", NULL,
			"cannot write the %s to %s: %s; check the disk, the owner and the reader",
			is_access ? "access log" : "log", target, why);
}

void host_report_problems(struct host *h, const struct config *c, struct problems *list)
{
	struct rlimit files;
	const char *path;
	json_t *error;

	if (!h->unreadable || mono_reached(mono_now(),
				      mono_add_ms(h->checked_at,
					      list->for_alerts ? CHECK_FOR_ALERTS_MS : CHECK_MS)))
		refresh(h, c);
	json_object_foreach(h->unreadable, path, error)
	{
		problems_add(list, PROBLEM_WARNING, "file_unreadable", path,
			"the daemon cannot read it (%s), so reloads and upgrades fail; %s",
			strerror((int)json_integer_value(error)),
			json_integer_value(error) == ENOENT ? "restore it"
							    : "give `user` read access");
	}
	if (h->lacks_bgp)
		problems_report(list,
			&(struct problem){PROBLEM_CRITICAL, "bird_down", .affects = "*"},
			"nothing listens on the BGP port, so no anycast address is announced: "
			"start BIRD, and see `birdc show protocols`");
	check_log(c->log.target, false, list);
	check_log(c->log.access, true, list);
	/* Notices, so that `diagnose --check` passes on a node that works. */
	if (geteuid() == 0)
		problems_add(list, PROBLEM_NOTICE, "running_as_root", NULL,
			"runs as root: set `user` and restart");
	if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < host_descriptors_needed(c))
		problems_add(list, PROBLEM_NOTICE, "descriptors_low", NULL,
			"%llu of %zu needed file descriptors: raise LimitNOFILE= or ulimit -n",
			(unsigned long long)files.rlim_cur, host_descriptors_needed(c));
}

void host_release(struct host *h)
{
	json_decref(h->unreadable);
	h->unreadable = NULL;
}
