/* Finds and deletes the private keys that stay in the state directory when a node stops terminating TLS. */
#include "control/core/problems/problems.h"
#include "control/security/acme/internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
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

static bool has_files(const struct acme *a)
{
	DIR *dir = opendir(a->deps->process->config->state_dir);
	bool found = dir && next_file(dir);

	if (dir)
		closedir(dir);
	return found;
}

/* With an `acme` group, a node keeps unwanted certificates for routes that may return. That needs a TLS listener. */
static bool has_unusable_certificates(const struct acme *a)
{
	const struct config *c = a->deps->process->config;

	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].tls)
			return false;
	for (const struct entry *e = a->entries; e; e = e->next)
		if (e->cert)
			return true;
	return false;
}

void leftovers_configure(struct acme *a)
{
	a->may_have_leftovers = a->is_loaded || has_files(a);
}

PROBLEM_KIND(certificates_unused, PROBLEM_WARNING,
	"`state_dir` has private keys of automatic certificates, but the node no longer uses ACME.",
	"Run `purge certs`.");

void leftovers_report(const struct acme *a, struct problems *list)
{
	if (a->is_on ? has_unusable_certificates(a) : a->may_have_leftovers && has_files(a))
		problems_add(list, &problem_certificates_unused, NULL,
			"%s/" ACME_FILE " has private keys that this node does not use: %srun "
			"`aegisctl purge certs`",
			a->deps->process->config->state_dir,
			a->is_on ? "remove the `acme` group, reload, and " : "");
}

int acme_purge(struct acme *a)
{
	int count = 0, error = 0;
	const char *name;
	DIR *dir;

	if (a->is_on)
		return -EBUSY;
	jobs_free(a);
	entries_free(a);
	a->is_loaded = a->has_saved = false;
	if (a->is_saving) { /* replace the write that would bring the keys back */
		a->changes |= CHANGED_STORAGE;
		storage_save(a);
	}
	dir = opendir(a->deps->process->config->state_dir);
	if (!dir)
		return errno == ENOENT ? 0 : -errno;
	while ((name = next_file(dir)))
		if (unlinkat(dirfd(dir), name, 0) == 0)
			count++;
		else
			error = errno;
	fsync(dirfd(dir));
	closedir(dir);
	return error ? -error : count;
}
