/* Runs the buffer pool with the page sizes of arm64 kernels. Wrappers of getpagesize(), mmap()
 * and madvise() follow the kernel's rules for such pages. */
#include "data/io/buffers.h"

#include "data/http2/memory.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

enum { BUFFERS = 256, ROUNDS = 40 };

static size_t simulated; /* 0: the machine's page size */
static size_t discards;
static struct buffers pool;

static size_t real_page(void)
{
	return (size_t)sysconf(_SC_PAGESIZE);
}

void *__real_mmap(void *addr, size_t len, int prot, int flags, int fd, off_t offset);
int __real_madvise(void *addr, size_t len, int advice);
int __wrap_getpagesize(void);
void *__wrap_mmap(void *addr, size_t len, int prot, int flags, int fd, off_t offset);
int __wrap_madvise(void *addr, size_t len, int advice);

int __wrap_getpagesize(void)
{
	return (int)(simulated ? simulated : real_page());
}

void *__wrap_mmap(void *addr, size_t len, int prot, int flags, int fd, off_t offset)
{
	size_t whole = simulated ? roundup(len, simulated) : len, skip;
	char *p = __real_mmap(addr, whole + simulated, prot, flags, fd, offset);

	if (!simulated || p == MAP_FAILED)
		return p;
	skip = -(uintptr_t)p % simulated;
	munmap(p, skip);
	munmap(p + skip + whole, simulated - skip);
	return p + skip;
}

int __wrap_madvise(void *addr, size_t len, int advice)
{
	if (simulated && (uintptr_t)addr % simulated != 0) {
		errno = EINVAL;
		return -1;
	}
	discards += advice == MADV_DONTNEED;
	return __real_madvise(addr, simulated ? roundup(len, simulated) : len, advice);
}

/* A request for 0 bytes stands for a sparse buffer. */
struct held {
	uint8_t *p;
	size_t wanted, size;
	uint8_t fill;
};

static struct held get(size_t wanted, uint8_t fill)
{
	struct held h = {.wanted = wanted, .size = BUFFERS_SPARSE, .fill = fill};

	h.p = wanted ? buffers_get(&pool, wanted, &h.size) : buffers_get_sparse(&pool);
	memset(h.p, fill, h.size);
	return h;
}

static void put(struct held h)
{
	if (h.p[0] != h.fill || memcmp(h.p, h.p + 1, h.size - 1) != 0)
		cr_assert_fail("a buffer of %zu bytes lost its contents", h.size);
	if (h.wanted)
		buffers_put(&pool, h.p, h.size);
	else
		buffers_put_sparse(&pool, h.p);
}

static bool is_resident(uint8_t *p)
{
	unsigned char state = 0;

	return mincore(p - (uintptr_t)p % real_page(), 1, &state) == 0 && (state & 1);
}

static void expect_returned(const struct held *all)
{
	size_t n = 0;

	for (const struct held *h = all; h < all + BUFFERS; h++)
		n += is_resident(h->p) || is_resident(h->p + h->size - 1);
	/* ASan's quarantine keeps some buffers in use, and so the pages that they share. */
	if (!ASAN_ENABLED)
		cr_expect_eq(n, 0, "%zu buffers of %zu bytes are resident with pages of %zu", n,
			all->size, simulated);
}

static void for_each_page_size(void (*check)(size_t wanted), size_t largest)
{
	for (simulated = real_page(); simulated <= 65536; simulated *= 4)
		for (size_t wanted = 0; wanted <= largest;
			wanted = wanted ? buffers_size(wanted) + 1 : 1) {
			check(wanted);
			buffers_release(&pool);
		}
	simulated = 0;
}

static void check_burst(size_t wanted)
{
	struct held all[BUFFERS];

	for (size_t i = 0; i < BUFFERS; i++)
		all[i] = get(wanted, 1);
	/* Neighbors become idle in different trims. */
	for (size_t first = 0; first < 3; first++) {
		for (size_t i = first; i < BUFFERS; i += 3)
			put(all[i]);
		buffers_trim_all(&pool);
	}
	expect_returned(all);
	cr_expect_not(buffers_are_warm(&pool));
}

Test(buffers_pages, memory_is_returned_after_a_burst)
{
	for_each_page_size(check_burst, BUFFERS_LARGEST);
}

static void burst(size_t wanted, struct held *all, size_t n)
{
	for (size_t i = 0; i < n; i++)
		all[i] = get(wanted, 1);
	for (size_t i = 0; i < n; i++)
		put(all[i]);
	buffers_trim(&pool);
	buffers_trim(&pool);
	cr_expect_not(buffers_are_warm(&pool));
}

Test(buffers_pages, at_most_2_mb_stay_after_a_burst, .disabled = ASAN_ENABLED)
{
	struct held all[BUFFERS];
	size_t resident = 0;

	for (size_t wanted = 0; wanted <= BUFFERS_LARGEST;
		wanted = wanted ? buffers_size(wanted) + 1 : 1) {
		burst(wanted, all, BUFFERS);
		for (const struct held *h = all; h < all + BUFFERS; h++)
			resident += is_resident(h->p) ? h->size : 0;
	}
	cr_expect_lt(resident, 2000000);
}

Test(buffers_pages, page_loads_with_pauses_discard_nothing, .disabled = ASAN_ENABLED)
{
	enum { FILES = 30 };
	struct held all[FILES];

	for (unsigned round = 0; round < ROUNDS; round++) {
		burst(0, all, FILES);	  /* exchanges */
		burst(2000, all, FILES);  /* requests */
		burst(16384, all, FILES); /* responses */
	}
	cr_expect_eq(discards, 0);
}

static void check_random_use(size_t wanted)
{
	struct held all[BUFFERS];
	bool is_free[BUFFERS] = {false};
	unsigned seed = 1;

	for (size_t i = 0; i < BUFFERS; i++)
		all[i] = get(wanted, 1);
	for (unsigned round = 0; round < ROUNDS; round++) {
		for (size_t i = 0; i < BUFFERS; i++) {
			bool should_be_free = (unsigned)rand_r(&seed) % 16 <= round % 15;

			if (is_free[i] && !should_be_free)
				all[i] = get(wanted, (uint8_t)(i % 255 + 1));
			else if (!is_free[i] && should_be_free)
				put(all[i]);
			is_free[i] = should_be_free;
		}
		buffers_trim(&pool);
	}
	for (size_t i = 0; i < BUFFERS; i++)
		if (!is_free[i])
			put(all[i]);
	buffers_trim_all(&pool);
	expect_returned(all);
}

Test(buffers_pages, buffers_in_use_keep_their_contents)
{
	for_each_page_size(check_random_use, BUFFERS_LARGEST);
}

static void check_steady_use(size_t wanted)
{
	discards = 0;
	for (unsigned round = 0; round < ROUNDS; round++) {
		put(get(wanted, 1));
		buffers_trim(&pool);
	}
	cr_expect_eq(discards, 0);
}

Test(buffers_pages, steady_use_discards_nothing)
{
	for_each_page_size(check_steady_use, BUFFERS_LARGEST);
}

static void check_packing(size_t wanted)
{
	struct held before = get(wanted, 1), after;
	struct http2_memory memory;
	nghttp2_mem mem;
	char *object;

	cr_assert(http2_memory_init(&memory, &pool, &mem));
	after = get(wanted, 2);
	object = memcpy(mem.malloc(6, &memory), "hello", 6);
	http2_memory_note_frame(&memory, mem.malloc(17000, &memory));
	http2_memory_pack(&memory);
	cr_expect_not(is_resident(memory.block), "resident with pages of %zu", simulated);
	http2_memory_unpack(&memory);
	cr_expect_str_eq(object, "hello");
	http2_memory_release(&memory, &pool);
	put(before);
	put(after);
}

Test(buffers_pages, idle_http2_session_returns_only_its_own_pages)
{
	for_each_page_size(check_packing, 0);
}
