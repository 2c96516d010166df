#include "net/source.h"

#include "net/reconnect.h"

#include <errno.h>
#include <netinet/in.h>

static size_t count_family(const struct source_list *list, int family)
{
	size_t n = 0;

	for (size_t i = 0; i < list->n; i++)
		n += list->all[i].family == family;
	return n;
}

bool source_has_family(const struct source_list *list, int family)
{
	return count_family(list, family) > 0;
}

bool source_list_eq(const struct source_list *a, const struct source_list *b)
{
	for (size_t i = 0; a->n == b->n && i < a->n; i++)
		if (!addr_eq(&a->all[i], &b->all[i]))
			return false;
	return a->n == b->n;
}

/* Returns the index of the first address to try. Steps of the golden ratio spread the choices
 * evenly for every server. A plain counter would run in step with round-robin balancing, and give
 * each server the same address every time. */
static size_t first_choice(const struct source_list *list, uint32_t *turn, int family)
{
	size_t skip;

	*turn += UINT32_C(0x9e3779b9);
	skip = (size_t)((uint64_t)*turn * count_family(list, family) >> 32);
	for (size_t i = 0; i < list->n; i++)
		if (list->all[i].family == family && skip-- == 0)
			return i;
	return 0;
}

static source_reserved_fn *reserved;
static void *reserved_arg;

void source_set_reserved(source_reserved_fn *is_reserved, void *arg)
{
	reserved = is_reserved;
	reserved_arg = arg;
}

static int begin(int fd, const struct addr *to)
{
	struct sockaddr_storage sa;
	socklen_t len = addr_to_sockaddr(to, &sa);

	return connect(fd, (struct sockaddr *)&sa, len) == 0 || errno == EINPROGRESS ? 0 : -errno;
}

static int begin_from(int fd, const struct addr *from, const struct addr *to)
{
	struct sockaddr_storage sa;
	socklen_t len = addr_to_sockaddr(from, &sa);

	return bind(fd, (struct sockaddr *)&sa, len) == 0 ? begin(fd, to) : -errno;
}

/* Connects from other ports until the pair is not reserved. connect() picks even ports in sequence,
 * and bind() picks odd ones at random. */
static __attribute__((noinline)) int avoid_reserved(
	int fd, const struct addr *from, const struct addr *to)
{
	enum { TRIES = 32 };
	const struct sockaddr nobody = {.sa_family = AF_UNSPEC};
	int err = 0;

	for (int i = 0; err == 0 && reserved(reserved_arg, fd, to); i++) {
		if (i == TRIES || connect(fd, &nobody, sizeof(nobody)) < 0)
			return -EADDRNOTAVAIL;
		setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &(int){i % 2}, sizeof(int));
		err = begin_from(fd, from ? from : &(struct addr){.family = to->family}, to);
	}
	return err;
}

int source_reconnect(int fd, const struct addr *from, const struct addr *to)
{
	int err = begin(fd, to);

	return err == 0 && reserved ? avoid_reserved(fd, from, to) : err;
}

int source_connect(int fd, const struct source_list *list, uint32_t *turn, const struct addr *to)
{
	const struct addr *from = NULL;
	int err = -EADDRNOTAVAIL, on = 1;
	size_t first;

	if (!source_has_family(list, to->family))
		return source_reconnect(fd, NULL, to);
	/* connect() then chooses the port, and can use one port for many destinations. A socket
	 * without a port can also be bound again after a failure. */
	if (setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof(on)) < 0)
		return -errno;
	first = first_choice(list, turn, to->family);
	for (size_t i = 0; i < list->n && err == -EADDRNOTAVAIL; i++) {
		from = &list->all[(first + i) % list->n];
		if (from->family == to->family)
			err = begin_from(fd, from, to);
	}
	return err == 0 && reserved ? avoid_reserved(fd, from, to) : err;
}
