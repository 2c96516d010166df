#define OPENSSL_SUPPRESS_DEPRECATED /* the successor of RAND_METHOD is a whole provider */

#include "machine.h"

#include "base/prng.h"
#include "data/io/buffers.h"

#include <openssl/rand.h>
#include <time.h>

enum { EPOCH_S = 1800000000, US_PER_S = 1000000 };

struct machine machine;
static struct prng for_worker, for_openssl;

static void fill(struct prng *r, uint8_t *bytes, size_t n)
{
	for (size_t i = 0; i < n; i++)
		bytes[i] = (uint8_t)prng_next(r);
}

/* The length of an ECDSA signature depends on these bytes. */
static int openssl_random_cb(unsigned char *bytes, int n)
{
	fill(&for_openssl, bytes, (size_t)n);
	return 1;
}

void machine_start(void)
{
	static const RAND_METHOD method = {.bytes = openssl_random_cb};

	machine = (struct machine){.is_on = true, .now_us = UINT64_C(100000) * US_PER_S};
	prng_init(&for_worker, 1);
	prng_init(&for_openssl, 2);
	RAND_set_rand_method(&method);
}

void machine_stop(void)
{
	machine.is_on = false;
}

bool machine_is_short(void)
{
	return machine.shortage_in > 0 && --machine.shortage_in == 0;
}

void machine_note_call(void)
{
	machine.now_us += 10;
	if (machine.interrupt_in > 0 && --machine.interrupt_in == 0)
		machine.on_interrupt();
}

WRAP(int, clock_gettime, clockid_t id, struct timespec *ret)
{
	bool is_wall = id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE;

	if (!machine.is_on)
		return __real_clock_gettime(id, ret);
	ret->tv_sec = (time_t)(machine.now_us / US_PER_S) + (is_wall ? EPOCH_S : 0);
	ret->tv_nsec = (long)(machine.now_us % US_PER_S) * 1000;
	return 0;
}

WRAP(time_t, time, time_t *ret)
{
	struct timespec now;

	__wrap_clock_gettime(CLOCK_REALTIME, &now);
	if (ret)
		*ret = now.tv_sec;
	return now.tv_sec;
}

WRAP(void, randombytes_buf, void *bytes, size_t n)
{
	fill(&for_worker, bytes, n);
}

WRAP(uint64_t, system_memory_total, const char *root)
{
	(void)root;
	return UINT64_C(200) << 20; /* so limits.memory is 100 MiB */
}

WRAP(uint64_t, system_memory_resident, int fd)
{
	(void)fd;
	return machine.resident_bytes;
}

WRAP(void *, buffers_get, struct buffers *b, size_t size, size_t *ret_size)
{
	return machine_is_short() ? NULL : __real_buffers_get(b, size, ret_size);
}

/* Under ASan, a table of the real size takes longer to create than an input to run. */
WRAP(struct sources *, sources_new, size_t max)
{
	return __real_sources_new(max < 64 ? max : 64);
}
