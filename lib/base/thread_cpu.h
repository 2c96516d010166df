/* Reads the CPU time of the calling thread, for work that must stay within a share of a CPU. */
#ifndef BASE_THREAD_CPU_H
#define BASE_THREAD_CPU_H

#include <stdint.h>
#include <time.h>

static inline uint64_t thread_cpu_us(void)
{
	struct timespec t = {0};

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
	return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

#endif
