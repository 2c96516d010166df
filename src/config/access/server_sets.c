#include "config/access/server_sets.h"

#include "config/discovered/discovery.h"
#include "config/reader/index.h"

#include <stdlib.h>
#include <sys/socket.h>

/* Maps IPv4-mapped addresses to IPv4, and ::1, :: and 0.0.0.0 to 127.0.0.1. */
static struct addr canonical(const struct addr *a)
{
	struct addr result;
	uint8_t ip[16];

	if (a->family != AF_INET && a->family != AF_INET6)
		return *a;
	addr_to_ipv6(a, ip);
	result = addr_from_ipv6(ip, a->scope);
	if (addr_is_any(&result) || (result.family == AF_INET6 && addr_is_loopback(&result)))
		result = (struct addr){.family = AF_INET, .ip = {127, 0, 0, 1}};
	result.port = a->port;
	return result;
}

bool server_address_eq(const struct addr *a, const struct addr *b)
{
	struct addr x = canonical(a), y = canonical(b);

	return addr_eq(&x, &y);
}

static const char *key_of(struct arena *scratch, const struct config_server *s)
{
	const char *name = s->host.lookup;
	struct addr a = canonical(&s->addr);
	char text[ADDR_TEXT_MAX];

	if (!name)
		return arena_strdup(scratch, addr_format(&a, text));
	return arena_printf(scratch, "%.*s:%u", (int)strlen(name) - (name[strlen(name) - 1] == '.'),
		name, a.port);
}

static bool is_local(const struct config_backend *b)
{
	for (size_t i = 0; i < b->n_servers; i++) {
		const struct config_server *s = &b->servers[i];

		if (s->host.lookup ? !text_eq(s->host.lookup, "localhost")
				   : s->addr.family != AF_UNIX && !addr_is_loopback(&s->addr))
			return false;
	}
	return !b->members;
}

/* The groups are a disjoint-set forest. */
static unsigned root_of(struct server_set *all, unsigned at)
{
	while (all[at].group != at)
		at = all[at].group = all[all[at].group].group;
	return at;
}

struct numbering {
	struct server_set *sets;
	struct config_index numbers; /* by address */
	struct config_index first;   /* the first backend with an address */
};

/* Returns the address's number, and joins the groups of the backends that have it. */
static size_t number_of(struct numbering *n, const char *address, unsigned backend)
{
	size_t earlier = config_index_add(&n->first, 0, span_str(address), backend);
	unsigned root = root_of(n->sets, (unsigned)earlier);

	n->sets[root_of(n->sets, backend)].group = root;
	return config_index_add(&n->numbers, 0, span_str(address), n->numbers.used);
}

static int compare(const void *a, const void *b)
{
	return (*(const size_t *)a > *(const size_t *)b) -
	       (*(const size_t *)a < *(const size_t *)b);
}

const struct server_set *server_sets_new(const struct config *c, struct arena *scratch)
{
	struct numbering n = {arena_array(c->arena, c->n_backends, sizeof(*n.sets)),
		{.arena = scratch}, {.arena = scratch}};

	for (unsigned i = 0; i < c->n_backends; i++) {
		const struct config_backend *b = &c->backends[i];
		size_t *addresses = arena_array(c->arena, b->n_servers + 1, sizeof(*addresses));

		n.sets[i] = (struct server_set){i, addresses, b->n_servers + (b->members != NULL),
			b, text_starts(b->name, CONFIG_DISCOVERED_PREFIX), is_local(b)};
		for (size_t k = 0; k < b->n_servers; k++)
			addresses[k] = number_of(&n, key_of(scratch, &b->servers[k]), i);
		if (b->members)
			addresses[b->n_servers] =
				number_of(&n, arena_printf(scratch, "members %s", b->members), i);
		qsort(addresses, n.sets[i].n, sizeof(*addresses), compare);
	}
	for (unsigned i = 0; i < c->n_backends; i++)
		n.sets[i].group = root_of(n.sets, i);
	return n.sets;
}

bool server_sets_overlap(const struct server_set *a, const struct server_set *b)
{
	for (size_t i = 0, k = 0; a->group == b->group && i < a->n && k < b->n;) {
		if (a->addresses[i] == b->addresses[k])
			return true;
		++*(a->addresses[i] < b->addresses[k] ? &i : &k);
	}
	return a == b;
}

bool server_sets_lead_to(const struct server_set *all, const struct config_route *r, int backend,
	bool sees_containers)
{
	for (size_t i = 0; i < config_route_n_backends(r); i++) {
		int own = config_route_backend(r, i);

		if (own == backend ||
			(server_sets_overlap(&all[own], &all[backend]) &&
				(sees_containers ||
					(!all[own].is_discovered && !all[backend].is_discovered))))
			return true;
	}
	return false;
}

bool server_sets_are_shared(
	const struct server_set *all, const struct config_route *a, const struct config_route *b)
{
	for (size_t i = 0; server_sets_backend(a, i) != CONFIG_NO_BACKEND; i++)
		for (size_t k = 0; server_sets_backend(b, k) != CONFIG_NO_BACKEND; k++)
			if (server_sets_overlap(&all[server_sets_backend(a, i)],
				    &all[server_sets_backend(b, k)]))
				return true;
	return false;
}
