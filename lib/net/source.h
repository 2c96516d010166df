/* Source addresses for outgoing TCP connections. Thread: any. */
#ifndef NET_SOURCE_H
#define NET_SOURCE_H

#include "net/addr.h"

struct source_list {
	const struct addr *all; /* without ports */
	size_t n;
};

/* Tests whether the list has an address of this family. */
bool source_has_family(const struct source_list *list, int family);
bool source_list_eq(const struct source_list *a, const struct source_list *b);

/* Starts connecting the new non-blocking socket `fd`, from one of the listed addresses of the
 * destination's family if there is any. Skips addresses that have no free port or are not on this
 * machine. Returns 0 or a negative errno, which is -EADDRNOTAVAIL if it skipped all. `turn` is the
 * caller's rotation state, with any initial value. */
int source_connect(int fd, const struct source_list *list, uint32_t *turn, const struct addr *to);

/* Makes source_connect() avoid address pairs that are in use without a socket, so that the kernel
 * considers them free. `is_reserved` may be NULL. Call it only while no other thread connects. */
typedef bool source_reserved_fn(void *arg, int fd, const struct addr *to);
void source_set_reserved(source_reserved_fn *is_reserved, void *arg);

#endif
