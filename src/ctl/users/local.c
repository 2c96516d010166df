#include "config-build.h"

#include "ctl/users/local.h"

#include "ctl/client.h"
#include "ctl/cluster/files.h"
#include "ctl/lock.h"
#include "ctl/users/text.h"
#include "paths/guarded.h"
#include "paths/paths.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { OPEN_FLAGS = O_CLOEXEC | O_NOCTTY | O_NONBLOCK, WAIT_S = 15, POLLS_PER_S = 10 };

bool users_local_read(struct arena *a, const char *path, struct span *ret)
{
	int fd = guarded_open(path, O_RDONLY | OPEN_FLAGS, (uid_t)-1);
	struct textfile f;
	int error = textfile_read_opened(fd, USERS_TEXT_MAX, TEXTFILE_NORMALIZE, &f);

	if (fd >= 0)
		close(fd);
	*ret = span_str(arena_strdup(a, error ? "" : f.text));
	textfile_release(&f);
	return !error || cluster_files_fail("read", path, error);
}

static int create(const struct users_place *place)
{
	bool has_group = geteuid() == 0 && place->group != (gid_t)-1;
	int fd;

	if (text_starts(place->path, PATHS_CLUSTER_DIR "/"))
		guarded_make_dir(
			PATHS_CLUSTER_DIR, 0755, (uid_t)-1, (gid_t)-1); /* usually exists */
	fd = guarded_open(place->path, O_RDWR | O_CREAT | OPEN_FLAGS, (uid_t)-1);
	if (fd >= 0 && (fchmod(fd, has_group ? 0640 : 0600) < 0 ||
			       (has_group && fchown(fd, (uid_t)-1, place->group) < 0)))
		fprintf(stderr, "warning: cannot give %s to the daemon's group: %s\n", place->path,
			strerror(errno));
	return fd;
}

/* A rename would lose hard links and ACLs, and a container that mounts the file would keep the old one. The
 * padding hides the end of a longer old text until it is cut off. Returns an errno. */
static int overwrite(int fd, struct span text, size_t old_size)
{
	size_t size = text.n > old_size ? text.n : old_size;
	char *padded = malloc(size + 1);
	struct timespec now;
	int error = 0;

	if (!padded)
		return ENOMEM;
	memset(mempcpy(padded, text.p, text.n), '\n', size - text.n);
	errno = ENOSPC; /* for a short write */
	if (pwrite(fd, padded, size, 0) != (ssize_t)size || ftruncate(fd, (off_t)text.n) < 0 ||
		fsync(fd) < 0)
		error = errno;
	free(padded);
	/* The daemon notices a change by its time, and the kernel gives two quick writes the same one. */
	clock_gettime(CLOCK_REALTIME, &now);
	futimens(fd, (struct timespec[]){now, now});
	return error;
}

static bool change_locked(int fd, const char *path,
	bool (*edit)(void *arg, struct span old, struct span *ret), void *arg)
{
	struct textfile f;
	int error = textfile_read_opened(fd, USERS_TEXT_MAX, 0, &f);
	struct span text;
	bool ok;

	if (error)
		return cluster_files_fail("read", path, error);
	ok = edit(arg, span_of(f.text, f.size), &text);
	error = ok ? overwrite(fd, text, f.size) : 0;
	if (error)
		overwrite(fd, span_of(f.text, f.size), 0);
	textfile_release(&f);
	return ok && (!error || cluster_files_fail("write", path, error));
}

bool users_local_change(const struct users_place *place, bool may_create,
	bool (*edit)(void *arg, struct span old, struct span *ret), void *arg)
{
	int fd = guarded_open(place->path, O_RDWR | OPEN_FLAGS, (uid_t)-1);
	bool ok;

	if (fd < 0 && errno == ENOENT && may_create)
		fd = create(place);
	if (fd < 0)
		return cluster_files_fail("write", place->path, errno);
	ok = lock_file(fd, place->path) && change_locked(fd, place->path, edit, arg);
	close(fd);
	return ok;
}

static enum users_use find_use(const json_t *files, const char *path)
{
	enum users_use use = USERS_UNUSED;
	struct stat st;

	for (size_t i = 0; i < json_array_size(files); i++) {
		const json_t *file = json_array_get(files, i);

		if (!users_is_same_file(json_string_value(json_object_get(file, "path")), path))
			continue;
		if (stat(path, &st) < 0 ||
			json_integer_value(json_object_get(file, "modified_ns")) !=
				st.st_mtim.tv_sec * 1000000000LL + st.st_mtim.tv_nsec)
			return USERS_NOT_LOADED;
		use = USERS_LOADED;
	}
	return use;
}

enum users_use users_local_await(const char *socket, const char *path)
{
	for (int i = 0; i < WAIT_S * POLLS_PER_S; i++) {
		json_t *daemon = client_run_json(socket, "show user-files json");
		enum users_use use;

		if (!daemon)
			break;
		use = find_use(json_object_get(daemon, "files"), path);
		json_decref(daemon);
		if (use != USERS_NOT_LOADED)
			return use;
		usleep(1000000 / POLLS_PER_S);
	}
	fprintf(stderr,
		"aegisctl: %s was changed, but the daemon has not loaded it, so the previous users "
		"still apply; see \"aegisctl show problems\"\n",
		path);
	return USERS_NOT_LOADED;
}
