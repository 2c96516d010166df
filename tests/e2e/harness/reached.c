/* The runtime of -fsanitize-coverage=trace-pc, for selection.py. It marks the code that a program
 * reaches in a shared file, which has one byte for each GRAIN bytes of the program. */
#define _GNU_SOURCE /* program_invocation_short_name */
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

enum { GRAIN = 16 };

extern const char __executable_start[], etext[];
static volatile unsigned char *marks;

/* The helper programs get no environment, so the unused RLIMIT_LOCKS names the tests' worker. */
__attribute__((constructor)) static void map_marks(void)
{
	size_t size = ((uintptr_t)etext - (uintptr_t)__executable_start) / GRAIN + 1;
	struct rlimit worker;
	char path[256];
	void *map;
	int fd;

	if (getrlimit(RLIMIT_LOCKS, &worker) != 0)
		return;
	snprintf(path, sizeof(path), "/dev/shm/aegislb-reached-%ju/%s", (uintmax_t)worker.rlim_cur,
		program_invocation_short_name);
	fd = open(path, O_RDWR);
	if (fd < 0)
		return;
	map = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (map != MAP_FAILED)
		marks = map;
	close(fd);
}

void __sanitizer_cov_trace_pc(void)
{
	size_t at =
		((uintptr_t)__builtin_return_address(0) - (uintptr_t)__executable_start) / GRAIN;

	if (marks && !marks[at])
		marks[at] = 1;
}
