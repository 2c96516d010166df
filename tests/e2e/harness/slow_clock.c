/* A preloaded library that slows the monotonic clock. The file that SLOW_CLOCK names holds the time in nanoseconds
 * from which it runs slowly, or 0 for the real time. The file may change at any time. */
#define _GNU_SOURCE /* syscall */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { DIVISOR = 100, SECOND_NS = 1000000000 };

static const volatile int64_t *slow_since;

__attribute__((constructor)) static void map_file(void)
{
	const char *path = getenv("SLOW_CLOCK");
	int fd = path ? open(path, O_RDONLY) : -1;
	void *page = mmap(NULL, sizeof(*slow_since), PROT_READ, MAP_SHARED, fd, 0);

	if (fd < 0 || page == MAP_FAILED)
		abort();
	close(fd);
	slow_since = page;
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
	int result = (int)syscall(SYS_clock_gettime, clock, now);
	int64_t since = slow_since ? *slow_since : 0, ns;

	if (result != 0 || since == 0 ||
		(clock != CLOCK_MONOTONIC && clock != CLOCK_MONOTONIC_COARSE))
		return result;
	ns = (int64_t)now->tv_sec * SECOND_NS + now->tv_nsec;
	if (ns > since)
		ns = since + (ns - since) / DIVISOR;
	*now = (struct timespec){ns / SECOND_NS, ns % SECOND_NS};
	return 0;
}
