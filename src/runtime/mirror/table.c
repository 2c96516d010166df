#include "runtime/mirror/table.h"

#include "mirror/packet.h"
#include "net/stream.h"
#include "runtime/mirror/kernel.h"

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

static struct mirror_table *map_table(const int fds[MIRROR_FDS], char *why, size_t why_size)
{
	struct mirror_table *t = calloc(1, sizeof(*t));

	if (t) {
		memcpy(t->fds, fds, sizeof(t->fds));
		t->capacity = mirror_kernel_capacity(fds[MIRROR_FD_SLOTS]);
		t->slots = mmap(NULL, t->capacity * sizeof(*t->slots), PROT_READ | PROT_WRITE,
			MAP_SHARED, fds[MIRROR_FD_SLOTS], 0);
	}
	if (t && t->slots != MAP_FAILED) {
		source_set_reserved(is_mirrored, t);
		return t;
	}
	snprintf(why, why_size, "cannot map the table of connections: %s", strerror(errno));
	close_all(fds);
	free(t);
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
		if (fds[MIRROR_FD_RAW4] >= 0 && fds[MIRROR_FD_RAW6] >= 0)
			return map_table(fds, why, why_size);
		snprintf(why, why_size, "cannot open a raw socket: %s; it needs CAP_NET_RAW",
			strerror(errno));
	}
	close_all(fds);
	return NULL;
}

struct mirror_table *mirror_table_inherit(const int fds[MIRROR_FDS], char *why, size_t why_size)
{
	struct mirror_table *t = map_table(fds, why, why_size);

	if (t)
		t->cursor = 1;
	return t;
}

void mirror_table_close(struct mirror_table *t)
{
	if (!t)
		return;
	source_set_reserved(NULL, NULL);
	munmap(t->slots, t->capacity * sizeof(*t->slots));
	close_all(t->fds);
	free(t);
}

int mirror_table_attach(const struct mirror_table *t, unsigned ifindex, uint32_t handle)
{
	int error =
		mirror_kernel_attach(t ? t->fds[MIRROR_FD_INGRESS] : -1, ifindex, false, handle);

	/* A connection is switched only where the egress program runs, so that one comes second. */
	if (error < 0 && t)
		return error;
	return mirror_kernel_attach(t ? t->fds[MIRROR_FD_EGRESS] : -1, ifindex, true, handle);
}

void mirror_table_renew(struct mirror_table *t, uint32_t ms)
{
	uint64_t until_ns = mono_add_ms(mono_now(), ms).us * 1000;

	mirror_kernel_set(t->fds[MIRROR_FD_LEASE], &(uint32_t){0}, &until_ns, false);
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

/* The egress program fills in the numbers, after any firewall has seen the packet. */
static void send_probe(const struct mirror_table *t, const struct mirror_slot *s, unsigned side,
	enum mirror_probe_at at)
{
	struct addr peer = addr_from_ipv6((const uint8_t *)s->end[side].tuple.peer, 0);
	struct sockaddr_storage to;
	struct mirror_packet p;
	struct iovec parts[2];
	struct msghdr message = {.msg_name = &to,
		.msg_namelen = addr_to_sockaddr(&peer, &to),
		.msg_iov = parts,
		.msg_iovlen = 2};

	mirror_build_probe(&p, &s->end[side].tuple, s->has_timestamps, at);
	parts[0] = (struct iovec){&p.ip, p.ip_bytes};
	parts[1] = (struct iovec){&p.l4, p.l4_bytes};
	sendmsg(t->fds[peer.family == AF_INET ? MIRROR_FD_RAW4 : MIRROR_FD_RAW6], &message, 0);
}

void mirror_table_probe(const struct mirror_table *t, const struct mirror_slot *s)
{
	for (unsigned side = 0; side < MIRROR_SIDES; side++) {
		const struct mirror_end *e = &s->end[side], *other = &s->end[!side];

		if (e->is_reused)
			continue;
		send_probe(t, s, side, MIRROR_AT_ACKED);
		if (mirror_state_of(s) == MIRROR_RESET &&
			other->seq_end + other->seq_delta != e->ack_base + (uint32_t)e->acked)
			send_probe(t, s, side, MIRROR_AT_SENT);
	}
}

/* An entry holds a hash of the address, the hour and the MSS. */
uint32_t mirror_table_server_mss(
	struct mirror_table *t, const struct mirror_tuple *server, uint32_t mss, struct mono now)
{
	uint16_t hour = (uint16_t)(now.us / 3600000000);
	uint32_t hash = 0;
	uint64_t known;

	for (size_t i = 0; i < 4; i++)
		hash = (hash ^ ntohl(server->peer[i])) * 0x9e3779b1;
	known = t->server_mss[hash >> 24];
	if (known >> 32 == hash && (uint16_t)(hour - (known >> 16)) < 24 && (uint16_t)known > mss)
		return (uint16_t)known;
	t->server_mss[hash >> 24] = (uint64_t)hash << 32 | (uint32_t)hour << 16 | (uint16_t)mss;
	return mss;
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
