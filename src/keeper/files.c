/* Opens, renames and removes files for the serving process. */
#include "keeper/file_access.h"
#include "paths/guarded.h"
#include "paths/paths.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* A token may lie in a folder of certificates, under another spelling of its path. */
static bool is_secret(struct policy *p, int fd)
{
	json_auto_t *secrets = policy_list(p, NEED_SECRET);
	struct stat opened, secret;
	const char *path;
	json_t *unused;

	if (!secrets || fstat(fd, &opened) < 0)
		return true;
	json_object_foreach(secrets, path, unused)
	{
		if (stat(path, &secret) == 0 && secret.st_dev == opened.st_dev &&
			secret.st_ino == opened.st_ino)
			return true;
	}
	return false;
}

/* As root, the keeper must not follow a link that the owner of the directory has planted. */
static int open_as(const struct keeper *k, enum file_class class, const char *path, int flags)
{
	struct stat dir;

	if (class == FILE_LOG)
		return guarded_open(path, flags, (uid_t)-1);
	if (class == FILE_STATE && !(flags & O_CREAT) && geteuid() == 0 &&
		stat(k->state_dir, &dir) == 0)
		return guarded_open(path, flags, dir.st_uid);
	return open(path, flags & O_CREAT ? flags | O_NOFOLLOW : flags, 0600);
}

int serve_open(struct keeper_call *call)
{
	const char *path = call->request.args[0];
	int flags = call->request.number, fd;
	enum file_class class = file_access_open(call->keeper, path, flags);

	/* Libraries look for optional files. The serving process could call access() itself. */
	if (class == FILE_DENIED)
		return !(flags & O_CREAT) && access(path, F_OK) < 0 ? -errno : KEEPER_DENIED;
	fd = open_as(call->keeper, class, path, flags | O_CLOEXEC | O_NOCTTY);
	if (fd < 0)
		return -errno;
	if (class != FILE_INPUT || !is_secret(&call->keeper->policy, fd))
		return keeper_pass(call, fd);
	close(fd);
	return KEEPER_DENIED;
}

/* Returns what follows `prefix` in `path`, or NULL. */
static const char *after(const char *path, const char *prefix)
{
	return text_starts(path, prefix) ? path + strlen(prefix) : NULL;
}

int serve_remove(struct keeper_call *call)
{
	struct keeper *k = call->keeper;
	const char *path = call->request.args[0];
	const char *of_socket = after(path, k->status_socket),
		   *of_state = after(path, k->state_dir);
	/* `purge certs` also removes the operator's copies. */
	bool has_keys =
		of_state && text_starts(of_state, "/acme.jsonl") && !strchr(of_state + 1, '/');

	if (!file_access_is_state(k, path) && !has_keys && !text_eq(of_socket, "") &&
		!text_eq(of_socket, PATHS_START_FAILURE_SUFFIX))
		return KEEPER_DENIED;
	return unlinkat(AT_FDCWD, path, call->request.number & AT_REMOVEDIR) < 0 ? -errno : 0;
}

static int name_state_file(struct keeper_call *call, int (*name)(const char *from, const char *to))
{
	const char *from = call->request.args[0], *to = call->request.args[1];

	if (!file_access_is_state(call->keeper, from) || !file_access_is_state(call->keeper, to))
		return KEEPER_DENIED;
	return name(from, to) < 0 ? -errno : 0;
}

int serve_rename(struct keeper_call *call)
{
	return name_state_file(call, rename);
}

int serve_link(struct keeper_call *call)
{
	return name_state_file(call, link);
}
