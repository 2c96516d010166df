/* Opens, renames and removes files for the serving process. */
#include "keeper/file_access.h"
#include "paths/guarded.h"
#include "paths/paths.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <stdio.h>
#include <unistd.h>

static bool is_same_file(const char *path, const struct stat *file)
{
	struct stat st;

	return stat(path, &st) == 0 && st.st_dev == file->st_dev && st.st_ino == file->st_ino;
}

/* A token may lie in a folder of certificates, under another spelling of its path. */
static bool is_secret(struct policy *p, int fd)
{
	json_auto_t *secrets = policy_list(p, NEED_SECRET);
	struct stat opened;
	const char *path;
	json_t *unused;

	if (!secrets || fstat(fd, &opened) < 0)
		return true;
	json_object_foreach(secrets, path, unused)
	{
		if (is_same_file(path, &opened))
			return true;
	}
	return false;
}

static bool pattern_covers(const char *pattern, const char *folder, const char *name)
{
	const char *slash = strrchr(pattern, '/'), *last = slash ? slash + 1 : pattern;
	char folders[PATH_MAX];
	glob_t found = {0};
	struct stat st;
	bool covers;
	int result;

	if (fnmatch(last, name, 0) == FNM_NOMATCH || stat(folder, &st) < 0)
		return false;
	snprintf(folders, sizeof(folders), "%.*s.", (int)(last - pattern), pattern);
	result = glob(folders, GLOB_ERR, NULL, &found);
	covers = result == GLOB_NOSPACE ||
		 (result == GLOB_ABORTED && errno != ENOENT && errno != EACCES);
	for (size_t i = 0; !covers && i < found.gl_pathc; i++)
		covers = is_same_file(found.gl_pathv[i], &st);
	globfree(&found);
	return covers;
}

/* Tests whether an @include would take a new state file for a part of the configuration. */
static bool would_be_included(struct keeper *k, const char *path)
{
	json_auto_t *patterns = policy_list(&k->policy, NEED_PATTERN);
	const char *pattern;
	json_t *unused;

	json_object_foreach(patterns, pattern, unused)
	{
		if (pattern_covers(pattern, k->state_dir, path + strlen(k->state_dir) + 1))
			return true;
	}
	return !patterns;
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
	if (class == FILE_STATE && flags & (O_WRONLY | O_CREAT) &&
		would_be_included(call->keeper, path))
		return KEEPER_DENIED;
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

	if (!file_access_is_state(call->keeper, from) || !file_access_is_state(call->keeper, to) ||
		would_be_included(call->keeper, to))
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
