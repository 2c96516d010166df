#include "config-build.h"

#include "daemon/folder_check.h"

#include "base/textfile.h"
#include "files/lookup.h"
#include "files/protocol.h"
#include "http/path.h"
#include "paths/folder.h"

#include <errno.h>
#include <glob.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

enum { PATIENCE_MS = 5000 };

__attribute__((format(printf, 2, 3))) static void warn(
	const struct config_files *f, const char *fmt, ...)
{
	va_list ap;

	fprintf(stderr, "aegislb: warning: %s:%u: files: %s: ", f->file, f->line, f->root);
	va_start(ap, fmt);
	vfprintf(stderr, fmt, ap);
	va_end(ap);
	fputc('\n', stderr);
}

static void warn_of_fault(const struct config_files *f, int error)
{
	warn(f, "%s; %s", paths_folder_fault(error).cause, paths_folder_fault(error).cure);
}

static bool is_below(const char *path, const char *folder)
{
	return http_path_is_under(span_str(path), span_str(folder));
}

/* --- systemd --- */

static bool unit_shows_home(void)
{
	bool is_overridden = false;
	char text[4096];
	glob_t found;

	if (glob("/etc/systemd/system/aegislb.service.d/*.conf", 0, NULL, &found) != 0)
		return false;
	for (size_t i = 0; i < found.gl_pathc; i++) {
		textfile_read_start(found.gl_pathv[i], 0, text, sizeof(text));
		is_overridden |= strstr(text, "ProtectHome") != NULL;
	}
	globfree(&found);
	return is_overridden;
}

/* A file that sets `user` describes the system service. */
static bool is_hidden_by_unit(const struct config *c, const char *path)
{
	return c->user &&
	       (is_below(path, "/home") || is_below(path, "/root") ||
		       is_below(path, "/run/user")) &&
	       !unit_shows_home();
}

/* --- one folder --- */

static void check_page(const struct config_files *f, int root, const char *path, bool must_exist)
{
	struct files_entry e = files_lookup(root, path, false);

	files_entry_release(&e);
	if (e.cause == FILES_CAUSE_PRIVATE)
		warn(f,
			"%s gets 403, because only files that everyone may read are served; if the "
			"whole folder is public, run `chmod -R o+rX` on it",
			path);
	else if (e.cause == FILES_CAUSE_DENIED)
		warn(f,
			"%s gets 403, because aegislb's user may not read it; check its group and "
			"its ACL",
			path);
	else if (e.cause == FILES_CAUSE_LINK)
		warn(f, "%s gets 404; a link must be relative, and stay within the folder", path);
	else if (!files_is_regular(&e) && must_exist)
		warn(f, "the fallback %s is not a file there; its path starts at the folder", path);
}

static void check_folder(const struct config *c, const struct config_files *f)
{
	char real[PATH_MAX], file[PATH_MAX];
	int root = paths_folder_open(f->root, real);

	if (is_hidden_by_unit(c, f->root) || (root >= 0 && is_hidden_by_unit(c, real)))
		warn(f, "the systemd unit hides home directories; move the folder to /srv, or add "
			"ProtectHome=tmpfs and BindReadOnlyPaths= with `systemctl edit aegislb`");
	/* The usual cure alone would publish the whole folder under the file's path. */
	if (root == -ENOTDIR)
		return warn(f,
			"%s; %s, and for one file replace path with match = { path = \"/%s\"; };",
			paths_folder_fault(ENOTDIR).cause, paths_folder_fault(ENOTDIR).cure,
			strrchr(f->root, '/') + 1);
	if (root < 0)
		return warn_of_fault(f, -root);
	if (realpath(c->file, file) && is_below(file, real))
		warn(f, "it contains %s; put the public files in a folder of their own", c->file);
	if (!text_eq(f->fallback, "/" FILES_INDEX))
		check_page(f, root, "/" FILES_INDEX, false);
	if (f->fallback)
		check_page(f, root, f->fallback, true);
	close(root);
}

/* --- all folders --- */

/* Returns the first backend from `at` on whose folder this node serves, or c->n_backends. */
static size_t next_folder(const struct config *c, size_t at)
{
	while (at < c->n_backends && (!c->backends[at].files || c->backends[at].elsewhere))
		at++;
	return at;
}

/* Checks folders in a child, which reports each with a byte. Returns the index after the last that it tried. */
static size_t check_from(const struct config *c, size_t at)
{
	int ends[2];
	pid_t pid = pipe(ends) == 0 ? fork() : -1;

	if (pid < 0) {
		warn(c->backends[at].files, "cannot be checked: %s", strerror(errno));
		return c->n_backends;
	}
	for (; pid == 0 && at < c->n_backends; at = next_folder(c, at + 1)) {
		check_folder(c, c->backends[at].files);
		if (write(ends[1], "", 1) < 0)
			break;
	}
	if (pid == 0)
		_exit(EXIT_SUCCESS);
	close(ends[1]);
	while (poll(&(struct pollfd){ends[0], POLLIN, 0}, 1, PATIENCE_MS) > 0 &&
		read(ends[0], &(char){0}, 1) == 1)
		at = next_folder(c, at + 1);
	close(ends[0]);
	if (at < c->n_backends) {
		warn_of_fault(c->backends[at].files, ETIMEDOUT);
		kill(pid, SIGKILL);
	}
	waitpid(pid, NULL, at < c->n_backends ? WNOHANG : 0);
	return at + 1;
}

void folder_check_all(const struct config *c)
{
	for (size_t at = 0; (at = next_folder(c, at)) < c->n_backends;)
		at = check_from(c, at);
}
