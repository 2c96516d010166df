#include "runtime/memory_limit.h"

#include "base/mono.h"
#include "base/system_memory.h"
#include "base/thread_cpu.h"

#include <sys/param.h>
#include <unistd.h>

enum {
	/* The default leaves half for socket buffers, and for the second process of a hot upgrade. */
	DEFAULT_SHARE = 2,
	TRIM_TIME_SHARE = 10,
	/* At the tight mark, the cutoff is the score of 4 MiB that have been stalled for 4 s. Just
	 * below the limit, it is that of 64 KiB on a connection that makes progress. */
	CUTOFF_FIRST_BITS = 34,
	CUTOFF_HALVINGS = 15,
	STEPS_PER_HALVING = 256,
};

void memory_limit_init(struct memory_limit *m)
{
	*m = (struct memory_limit){.fd = system_memory_open()};
	memory_limit_refresh(m);
}

void memory_limit_release(struct memory_limit *m)
{
	if (m->fd >= 0)
		close(m->fd);
	m->fd = -1;
}

void memory_limit_refresh(struct memory_limit *m)
{
	uint64_t bytes = system_memory_total("") / DEFAULT_SHARE;

	atomic_store_explicit(
		&m->default_bytes, MAX(bytes, CONFIG_MEMORY_MIN), memory_order_relaxed);
}

uint64_t memory_limit_bytes(const struct memory_limit *m, const struct config *config)
{
	if (config->limits.memory_bytes > 0)
		return config->limits.memory_bytes;
	return atomic_load_explicit(&m->default_bytes, memory_order_relaxed);
}

uint64_t memory_limit_used(const struct memory_limit *m)
{
	return system_memory_resident(m->fd);
}

void memory_limit_trim(struct memory_limit *m)
{
	uint64_t now_us = mono_now().us, due_us = atomic_load(&m->next_trim_at_us), began_us;

	/* A trim covers the whole process, so one worker does it. UINT64_MAX keeps the others
	 * out. */
	if (now_us < due_us ||
		!atomic_compare_exchange_strong(&m->next_trim_at_us, &due_us, UINT64_MAX))
		return;
	began_us = thread_cpu_us();
	system_memory_trim();
	atomic_store(&m->next_trim_at_us, now_us + TRIM_TIME_SHARE * (thread_cpu_us() - began_us));
}

uint64_t memory_limit_cutoff(uint64_t used, uint64_t limit)
{
	uint64_t tight = memory_limit_percent(limit, MEMORY_TIGHT_PERCENT), steps, cutoff;

	if (used < tight)
		return UINT64_MAX;
	if (used >= limit)
		return 0;
	/* The cutoff halves at even intervals up to the limit, and falls linearly within each
	 * interval. */
	steps = (used - tight) * CUTOFF_HALVINGS * STEPS_PER_HALVING / (limit - tight);
	cutoff = 1ull << (CUTOFF_FIRST_BITS - steps / STEPS_PER_HALVING);
	return cutoff - cutoff / (2 * STEPS_PER_HALVING) * (steps % STEPS_PER_HALVING);
}
