#include "runtime/mirror/table.h"

#include "net/stream.h"
#include "runtime/mirror/kernel.h"
#include "runtime/mirror/probe.h"
#include "runtime/mirror/routes.h"
#include "runtime/mirror/stalls.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static void close_all(const int fds[MIRROR_FDS])
{
	for (int i = 0; i < MIRROR_FDS; i++)
		if (fds[i] >= 0)
			close(fds[i]);
}

/* A socket of this protocol receives nothing, and sends packets with their own IP header. */
static int open_raw(int family)
{
	return socket(family, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_RAW);
}

/* The egress program has dropped the SYN of a socket for which this is true. */
static bool is_mirrored(void *table, int fd, const struct addr *to)
{
	struct mirror_table *t = table;
	struct mirror_tuple tuple;
	struct addr local;

	if (atomic_load_explicit(&t->cursor, memory_order_relaxed) == 0 || to->family == AF_UNIX ||
		stream_local(fd, &local) < 0)
		return false;
	tuple = mirror_tuple_of(to, &local);
	return mirror_table_find(t, &tuple) != NULL;
}

static void *map(int fd, size_t size)
{
	void *memory = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

	return memory == MAP_FAILED ? NULL : memory;
}

/* A process keeps the programs of its predecessor, so they can be of any age. */
static bool is_outdated(int words_fd)
{
	uint64_t reads_macs = 0;

	return mirror_kernel_capacity(words_fd, sizeof(reads_macs)) > 0 &&
	       (mirror_kernel_get(words_fd, &(uint32_t){MIRROR_WORD_READS_MACS}, &reads_macs) < 0 ||
		       !reads_macs);
}

static struct mirror_table *map_table(
	const int fds[MIRROR_FDS], int link_fd, char *why, size_t why_size, bool *ret_is_outdated)
{
	struct mirror_table *t;

	*ret_is_outdated = is_outdated(fds[MIRROR_FD_WORDS]);
	t = *ret_is_outdated ? NULL : calloc(1, sizeof(*t));
	if (!t) {
		snprintf(why, why_size,
			*ret_is_outdated ? "the eBPF programs are outdated" : "out of memory");
		close_all(fds);
		if (link_fd >= 0)
			close(link_fd);
		return NULL;
	}
	memcpy(t->fds, fds, sizeof(t->fds));
	t->link_fd = link_fd >= 0 ? link_fd : mirror_open_link();
	t->capacity = mirror_kernel_capacity(fds[MIRROR_FD_SLOTS], sizeof(*t->slots));
	t->slots = map(fds[MIRROR_FD_SLOTS], t->capacity * sizeof(*t->slots));
	t->words = map(fds[MIRROR_FD_WORDS], MIRROR_WORDS * sizeof(uint64_t));
	t->routes = mirror_routes_new();
	t->stalls = mirror_stalls_new();
	if (t->slots && t->words && t->routes && t->stalls) {
		source_set_reserved(is_mirrored, t);
		return t;
	}
	snprintf(why, why_size, "cannot set up the table of connections: %s", strerror(errno));
	mirror_table_close(t);
	return NULL;
}

struct mirror_table *mirror_table_open(uint32_t capacity, char *why, size_t why_size)
{
	int fds[MIRROR_FDS];

	memset(fds, -1, sizeof(fds));
	if (mirror_kernel_load(capacity, fds, why, why_size)) {
		fds[MIRROR_FD_RAW4] = open_raw(AF_INET);
		fds[MIRROR_FD_RAW6] = open_raw(AF_INET6);
		if (fds[MIRROR_FD_RAW6] < 0 && errno == EAFNOSUPPORT)
			fds[MIRROR_FD_RAW6] = open_raw(AF_INET);
		if (fds[MIRROR_FD_RAW4] >= 0 && fds[MIRROR_FD_RAW6] >= 0) {
			mirror_kernel_set(fds[MIRROR_FD_WORDS], &(uint32_t){MIRROR_WORD_READS_MACS},
				&(uint64_t){1}, false);
			return map_table(fds, -1, why, why_size, &(bool){false});
		}
		snprintf(why, why_size, "cannot open a raw socket: %s; it needs CAP_NET_RAW",
			strerror(errno));
	}
	close_all(fds);
	return NULL;
}

struct mirror_table *mirror_table_inherit(
	const int fds[MIRROR_FDS], int link_fd, char *why, size_t why_size, bool *ret_is_outdated)
{
	struct mirror_table *t = map_table(fds, link_fd, why, why_size, ret_is_outdated);

	if (t)
		t->cursor = 1;
	return t;
}

void mirror_table_close(struct mirror_table *t)
{
	if (!t)
		return;
	source_set_reserved(NULL, NULL);
	if (t->slots)
		munmap(t->slots, t->capacity * sizeof(*t->slots));
	if (t->words)
		munmap(t->words, MIRROR_WORDS * sizeof(uint64_t));
	mirror_routes_free(t->routes);
	mirror_stalls_free(t->stalls);
	if (t->link_fd >= 0)
		close(t->link_fd);
	close_all(t->fds);
	free(t);
}

void mirror_table_renew(struct mirror_table *t, uint32_t ms)
{
	uint64_t until_ns = mono_add_ms(mono_now(), ms).us * 1000;

	mirror_kernel_set(
		t->fds[MIRROR_FD_WORDS], &(uint32_t){MIRROR_WORD_LEASE}, &until_ns, false);
}

/* The old process of a hot upgrade shares the slots, so the state itself is the lock. */
static struct mirror_slot *reserve(struct mirror_table *t)
{
	uint32_t first = atomic_fetch_add(&t->cursor, 1);

	for (uint32_t i = 0; i < t->capacity; i++) {
		struct mirror_slot *s = &t->slots[(first + i) % t->capacity];
		uint32_t expected = MIRROR_FREE;

		if (mirror_state_of(s) == MIRROR_FREE &&
			__atomic_compare_exchange_n(&s->state, &expected, MIRROR_SWITCHING, false,
				__ATOMIC_ACQUIRE, __ATOMIC_RELAXED)) {
			atomic_fetch_add(&t->cursor, i);
			return s;
		}
	}
	return NULL;
}

struct mirror_slot *mirror_table_add(struct mirror_table *t, const struct mirror_slot *from)
{
	struct mirror_slot *s = reserve(t);
	int map = t->fds[MIRROR_FD_TUPLES];

	errno = ENOSPC;
	if (!s)
		return NULL;
	memcpy(s->end, from->end, sizeof(s->end));
	s->has_timestamps = from->has_timestamps;
	s->is_replicated = from->is_replicated;
	s->mss = from->mss;
	for (uint32_t side = 0; side < MIRROR_SIDES; side++) {
		uint32_t value = (uint32_t)(s - t->slots) * 2 + side;
		int error = mirror_kernel_set(map, &s->end[side].tuple, &value, true);

		if (error == 0)
			continue;
		if (side > 0)
			mirror_kernel_delete(map, &s->end[0].tuple);
		mirror_set_state(s, MIRROR_FREE);
		errno = error == -EEXIST ? EEXIST : ENOSPC;
		return NULL;
	}
	mirror_set_state(s, from->state);
	return s;
}

void mirror_table_remove(struct mirror_table *t, struct mirror_slot *s)
{
	for (unsigned side = 0; side < MIRROR_SIDES; side++)
		mirror_kernel_delete(t->fds[MIRROR_FD_TUPLES], &s->end[side].tuple);
	mirror_set_state(s, MIRROR_FREE);
}

struct mirror_slot *mirror_table_find(
	const struct mirror_table *t, const struct mirror_tuple *tuple)
{
	uint32_t value;

	return mirror_kernel_get(t->fds[MIRROR_FD_TUPLES], tuple, &value) == 0
		       ? &t->slots[value / 2]
		       : NULL;
}

struct mirror_tuple mirror_tuple_of(const struct addr *peer, const struct addr *local)
{
	struct mirror_tuple t = {.peer_port = htons(peer->port), .local_port = htons(local->port)};

	addr_to_ipv6(peer, (uint8_t *)t.peer);
	addr_to_ipv6(local, (uint8_t *)t.local);
	return t;
}

static struct addr addr_of(const uint32_t ip[4], uint16_t port)
{
	struct addr a = addr_from_ipv6((const uint8_t *)ip, 0);

	a.port = ntohs(port);
	return a;
}

struct addr mirror_peer_addr(const struct mirror_tuple *tuple)
{
	return addr_of(tuple->peer, tuple->peer_port);
}

struct addr mirror_local_addr(const struct mirror_tuple *tuple)
{
	return addr_of(tuple->local, tuple->local_port);
}
