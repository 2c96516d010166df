/* A preloaded library that shifts the clocks. The file that CLOCK_SHIFT names holds a struct shift, and may change at
 * any time. Unlike libfaketime, this works under ASan and in the sandbox, and leaves nothing behind after kill -9. */
#define _GNU_SOURCE /* RTLD_NEXT, pthread_timedjoin_np */
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

struct shift {
	int64_t wall_s;	   /* moves only the wall clock */
	int64_t skipped_s; /* moves the monotonic clocks too */
};

static const volatile struct shift *shift;
static int (*real_timedjoin)(pthread_t, void **, const struct timespec *);

__attribute__((constructor)) static void map_shift(void)
{
	const char *path = getenv("CLOCK_SHIFT");
	int fd = path ? open(path, O_RDONLY) : -1;
	void *page = mmap(NULL, sizeof(*shift), PROT_READ, MAP_SHARED, fd, 0);

	if (fd < 0 || page == MAP_FAILED)
		abort();
	close(fd);
	shift = page;
	real_timedjoin = dlsym(RTLD_NEXT, "pthread_timedjoin_np");
}

static int64_t shift_of(clockid_t clock)
{
	if (!shift)
		return 0;
	switch (clock) {
	case CLOCK_REALTIME:
	case CLOCK_REALTIME_COARSE:
		return shift->wall_s + shift->skipped_s;
	case CLOCK_MONOTONIC:
	case CLOCK_MONOTONIC_COARSE:
	case CLOCK_MONOTONIC_RAW:
	case CLOCK_BOOTTIME:
		return shift->skipped_s;
	default:
		return 0;
	}
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
	int result = (int)syscall(SYS_clock_gettime, clock, now);

	if (result == 0)
		now->tv_sec += shift_of(clock);
	return result;
}

int gettimeofday(struct timeval *now, void *zone)
{
	int result = (int)syscall(SYS_gettimeofday, now, zone);

	if (result == 0)
		now->tv_sec += shift_of(CLOCK_REALTIME);
	return result;
}

time_t time(time_t *ret)
{
	struct timespec now = {0};

	clock_gettime(CLOCK_REALTIME, &now);
	if (ret)
		*ret = now.tv_sec;
	return now.tv_sec;
}

/* The kernel compares the deadline with the real time. */
int pthread_timedjoin_np(pthread_t thread, void **result, const struct timespec *deadline)
{
	struct timespec real = *deadline;

	real.tv_sec -= shift_of(CLOCK_REALTIME);
	return real_timedjoin(thread, result, &real);
}
