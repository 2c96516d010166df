#include "config-build.h"

#include "ctl/lock.h"

#include "ctl/cluster/files.h"

#include <errno.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

enum { WAIT_S = 30, POLLS_PER_S = 50 };

bool lock_file(int fd, const char *path)
{
	for (int i = 0; i < WAIT_S * POLLS_PER_S; i++) {
		if (flock(fd, LOCK_EX | LOCK_NB) == 0)
			return true;
		if (errno != EWOULDBLOCK)
			return cluster_files_fail("lock", path, errno);
		usleep(1000000 / POLLS_PER_S);
	}
	fprintf(stderr, "aegisctl: another command has locked %s for %d s; try again later\n", path,
		WAIT_S);
	return false;
}
