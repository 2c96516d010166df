#include "config/routing/addr_set.h"

#include "prefixset/prefixset.h"

#include <string.h>

/* IPv4 addresses stay in the first four bytes, as in struct addr. */
struct addr_set {
	const struct prefixset *ipv4, *ipv6;
};

static struct prefixset_prefix prefix_of(const struct addr_prefix *p)
{
	struct prefixset_prefix prefix = {.bits = p->bits};

	memcpy(prefix.ip, p->addr.ip, sizeof(prefix.ip));
	return prefix;
}

static const struct prefixset *family_new(
	struct arena *a, int family, const struct addr_prefix *all, size_t n)
{
	struct prefixset *set;
	size_t count = 0;

	for (size_t i = 0; i < n; i++)
		count += all[i].addr.family == family;
	set = arena_alloc(a, prefixset_size(count));
	for (size_t i = 0; i < n; i++)
		if (all[i].addr.family == family)
			prefixset_add(set, prefix_of(&all[i]));
	prefixset_finish(set);
	return set;
}

const struct addr_set *addr_set_new(struct arena *a, const struct addr_prefix *all, size_t n)
{
	struct addr_set *s = arena_alloc(a, sizeof(*s));

	s->ipv4 = family_new(a, AF_INET, all, n);
	s->ipv6 = family_new(a, AF_INET6, all, n);
	return s;
}

static const struct prefixset *family_of(const struct addr_set *s, const struct addr *a)
{
	if (!s)
		return NULL;
	return a->family == AF_INET ? s->ipv4 : a->family == AF_INET6 ? s->ipv6 : NULL;
}

bool addr_set_has(const struct addr_set *s, const struct addr *a)
{
	return s && prefixset_has(family_of(s, a), a->ip);
}

bool addr_set_overlaps(const struct addr_set *s, const struct addr_prefix *p)
{
	return prefixset_overlaps(family_of(s, &p->addr), prefix_of(p));
}

bool addr_set_covers(const struct addr_set *s, const struct addr_prefix *p)
{
	return prefixset_covers(family_of(s, &p->addr), prefix_of(p));
}
