/* Finds and deletes the private keys that stay in the state directory when a node stops terminating TLS. */
#include "config/shared.h"
#include "control/core/problems/problems.h"
#include "control/security/acme/internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

enum { KEY_SIZE_MIN = 100 }; /* a smaller file has only its header */

/* Returns the next file that may have keys: acme.jsonl, an unread copy, or the rest of an interrupted write. */
static const char *next_file(DIR *dir)
{
	const struct dirent *file;
	struct stat status;

	while ((file = readdir(dir)))
		if (strncmp(file->d_name, ACME_FILE, strlen(ACME_FILE)) == 0 &&
			fstatat(dirfd(dir), file->d_name, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
			S_ISREG(status.st_mode) && status.st_size >= KEY_SIZE_MIN)
			return file->d_name;
	return NULL;
}

static int delete_files(DIR *dir, const char *folder)
{
	char path[PATH_MAX + NAME_MAX + 1];
	int count = 0, error = 0;
	const char *name;

	while ((name = next_file(dir))) {
		snprintf(path, sizeof(path), "%s/%s", folder, name);
		if (unlink(path) == 0)
			count++;
		else
			error = errno;
	}
	fsync(dirfd(dir));
	rewinddir(dir);
	return error ? -error : count;
}

/* Runs on a background thread. */
static void scan(void *arg)
{
	struct leftovers *l = arg;
	DIR *dir = opendir(l->dir);

	l->result = dir || errno == ENOENT ? 0 : -errno;
	if (dir && l->deletes)
		l->result = delete_files(dir, l->dir);
	l->were_found = dir && next_file(dir);
	if (dir)
		closedir(dir);
}

/* Returns 0 or an errno. */
static int start_scan(struct leftovers *l)
{
	if (l->job.is_running)
		return 0;
	l->deletes = l->is_purge_due;
	l->is_purge_due = false;
	return thread_job_start(&l->job);
}

static void end_purge(struct leftovers *l, int result)
{
	const struct acme_purge *request = l->purge;

	l->purge = NULL;
	if (request)
		request->done(request->arg, result);
}

static void on_scanned(void *arg)
{
	struct leftovers *l = arg;
	int error;

	l->are_present = l->were_found;
	if (l->is_purge_due) {
		error = start_scan(l);
		if (error)
			end_purge(l, -error);
	} else if (l->deletes) {
		end_purge(l, l->result);
	}
}

bool leftovers_init(struct acme *a)
{
	struct leftovers *l = &a->leftovers;

	snprintf(l->dir, sizeof(l->dir), "%s", a->deps.process->config->state_dir);
	scan(l);
	on_scanned(l);
	return thread_job_init(&l->job, a->deps.base, scan, on_scanned, l);
}

static bool has_certificates(const struct acme *a)
{
	for (const struct entry *e = a->entries; e; e = e->next)
		if (e->cert)
			return true;
	return a->roots.n > 0;
}

/* With an `acme` group, a node keeps unwanted certificates for routes that may return. That needs a TLS listener. */
static bool has_unusable_certificates(const struct acme *a)
{
	const struct config *c = a->deps.process->config;

	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].tls)
			return false;
	return has_certificates(a);
}

void leftovers_configure(struct acme *a, bool was_on)
{
	if (was_on) /* keeps the problem listed until the scan ends, which can take long */
		a->leftovers.are_present = has_certificates(a);
	if (!a->is_on)
		start_scan(&a->leftovers);
}

void leftovers_tick(struct acme *a)
{
	if (a->is_loaded || a->leftovers.are_present)
		leftovers_configure(a, false);
}

PROBLEM_KIND(certificates_unused, PROBLEM_NOTICE,
	"`state_dir` has private keys of automatic certificates, but the node no longer uses ACME.",
	"Run `purge certs`.");

void leftovers_report(const struct acme *a, struct problems *list)
{
	const struct config_shared *shared = a->deps.process->config->shared;

	if (shared && shared->header.number == 0) /* the first revision may need the keys */
		return;
	if (a->is_on ? has_unusable_certificates(a) : a->leftovers.are_present)
		problems_add(list, &problem_certificates_unused, NULL,
			"%s/" ACME_FILE " has private keys that this node does not use: %srun "
			"`aegisctl purge certs`, unless you may need them again or they include "
			"the only copy of the internal CA's root",
			a->deps.process->config->state_dir,
			a->is_on ? "remove the `acme` group, reload, and " : "");
}

int acme_purge(struct acme *a, struct acme_purge *request)
{
	int error;

	if (a->is_on)
		return -EBUSY;
	if (a->leftovers.purge)
		return -EALREADY;
	jobs_free(a);
	entries_free(a);
	a->is_loaded = a->has_saved = false;
	if (a->is_saving) { /* replace the write that would bring the keys back */
		a->changes |= CHANGED_STORAGE;
		storage_finish(a);
	}
	a->leftovers.is_purge_due = true;
	error = start_scan(&a->leftovers);
	if (!error)
		a->leftovers.purge = request;
	return -error;
}

void acme_cancel_purge(struct acme *a, const struct acme_purge *request)
{
	if (a->leftovers.purge == request)
		a->leftovers.purge = NULL;
}
