#include "control/backends/health/descriptors.h"

#include "control/backends/servers/servers.h"
#include "control/core/workers/workers.h"
#include "runtime/counters.h"

#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

enum { SPARE_DESCRIPTORS = 8, LOAD_MIN_DESCRIPTORS = 16 };

/* The kernel allocates the lowest free number. Workers stop accepting some way below the limit. */
static bool is_short(const struct workers *workers, uint64_t limit)
{
	int fd = eventfd(0, EFD_CLOEXEC);

	if (fd < 0)
		return true;
	close(fd);
	return (uint64_t)fd + SPARE_DESCRIPTORS > limit ||
	       (workers->paused > 0 && (uint64_t)fd > limit / 4 * 3);
}

/* A spliced connection has six descriptors, of which two count here. */
static bool is_due_to_load(const struct workers *workers, const struct servers *servers,
	const struct load *load, uint64_t limit)
{
	uint64_t n = atomic_load_explicit(&load->connections, memory_order_relaxed);

	for (unsigned i = 0; i < servers_backends(servers); i++) {
		uint64_t closed =
			workers_sum_backend(workers, i, offsetof(struct counters_backend, closed));

		n += workers_sum_backend(workers, i, offsetof(struct counters_backend, opened)) -
		     closed;
	}
	return n >= LOAD_MIN_DESCRIPTORS && n >= limit / 4 && limit > LOAD_MIN_DESCRIPTORS;
}

enum descriptors_state descriptors_check(
	const struct workers *workers, const struct servers *servers, const struct load *load)
{
	struct rlimit limit = {RLIM_INFINITY, RLIM_INFINITY};

	getrlimit(RLIMIT_NOFILE, &limit);
	if (!is_short(workers, limit.rlim_cur))
		return DESCRIPTORS_ENOUGH;
	return is_due_to_load(workers, servers, load, limit.rlim_cur) ? DESCRIPTORS_TAKEN_BY_CLIENTS
								      : DESCRIPTORS_LACKING;
}
