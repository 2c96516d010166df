#include "config-build.h"

#include "paths/folder.h"

#include "base/span.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* Replaces `directory` with one of its subdirectories. It follows no link, so the path cannot change
 * between its test and its use. */
static int enter(int directory, const char *name, bool may_be_private)
{
	int fd = openat(directory, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	int error = fd < 0 ? errno : 0;
	struct stat st;

	close(directory);
	if (!error && !may_be_private)
		error = fstat(fd, &st) < 0 ? errno : st.st_mode & S_IXOTH ? 0 : EXDEV;
	if (error && fd >= 0)
		close(fd);
	return error ? -error : fd;
}

int paths_folder_open(const char *path, char ret_real[PATH_MAX])
{
	int fd = realpath(path, ret_real) ? open("/", O_PATH | O_CLOEXEC) : -1;

	if (fd < 0)
		return -errno;
	for (size_t at = 1, end; fd >= 0 && ret_real[at - 1] && ret_real[at]; at = end + 1) {
		char name[PATH_MAX];

		end = at + strcspn(ret_real + at, "/");
		*(char *)mempcpy(name, ret_real + at, end - at) = '\0';
		fd = enter(fd, name, strncmp(path, ret_real, end + 1) == 0);
	}
	return fd < 0 ? fd : enter(fd, ".", true); /* tests the right to enter the last one */
}

struct paths_folder_fault paths_folder_fault(int error)
{
	switch (error) {
	case ENOENT:
		return (struct paths_folder_fault){"the folder does not exist",
			"copy it to this machine, or correct the path in `files`"};
	case ENOTDIR:
		return (struct paths_folder_fault){
			"it is not a folder", "in `files`, name the folder that has the file"};
	case EACCES:
		return (struct paths_folder_fault){"aegislb's user may not enter the folder",
			"let that user enter it and each directory above it, or move it to /srv"};
	case EXDEV:
		return (struct paths_folder_fault){
			"a link leads through a directory that not everyone may enter",
			"write the link's target in `files`, or move the target to /srv"};
	case PATHS_HELPER_MISSING:
		return (struct paths_folder_fault){
			"the program aegislb-files cannot be started", "install aegislb again"};
	case PATHS_HELPER_ENDS:
		return (struct paths_folder_fault){"the program aegislb-files ends as it starts",
			"install aegislb again, and check that the unit or container lets a "
			"process confine itself with Landlock and seccomp"};
	case PATHS_HELPER_HANGS:
		return (struct paths_folder_fault){"the process aegislb-files does not respond",
			"check the folder's disk or mount, and the mounts within it"};
	case EMFILE:
	case ENFILE:
		return (struct paths_folder_fault){
			"no file descriptor is left", "raise LimitNOFILE="};
	case ETIMEDOUT:
		return (struct paths_folder_fault){
			"the folder's storage does not respond", "check its disk or mount"};
	default:
		return (struct paths_folder_fault){
			strerror(error), "check the path and its storage"};
	}
}
