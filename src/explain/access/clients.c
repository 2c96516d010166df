/* Compares whom two routes admit. */
#include "explain/access/internal.h"

#include "config/routing/addr_set.h"
#include "config/routing/condition.h"
#include "config/users.h"
#include "tls/certs.h"
#include "tls/mtls_policy.h"

#include <sys/socket.h>

enum { NETWORKS_TRIED = 16 };

struct chain {
	const struct config_middleware *all[CONFIG_CHAIN_MAX];
	size_t n;
};

static struct chain chain_of(struct route_ref w)
{
	struct chain c;

	c.n = config_middleware_chain(w.listener, w.route, c.all);
	return c;
}

/* A refusal for a whole host is a default response, and a 5xx is a maintenance page. */
static bool is_block(const struct config_route *r)
{
	return config_route_refuses(r) && r->respond.status < 500 &&
	       (r->path[0] || r->exact || r->match);
}

bool audit_is_restricted(struct route_ref w)
{
	const struct config_middleware *of_listener = w.listener->middleware;

	return is_block(w.route) || (w.route->middleware && w.route->middleware->protects) ||
	       (of_listener && of_listener->protects);
}

bool audit_has_login(struct route_ref w)
{
	struct chain c = chain_of(w);

	for (size_t i = 0; i < c.n; i++)
		if (config_has_login(c.all[i]))
			return true;
	return false;
}

bool audit_has_allow_list(struct route_ref w)
{
	struct chain c = chain_of(w);

	for (size_t i = 0; i < c.n; i++)
		if (c.all[i]->n_allow > 0 && audit_restricts(c.all[i]->allow_set))
			return true;
	return false;
}

bool audit_admits(struct route_ref w, const struct addr *client)
{
	struct chain c = chain_of(w);

	for (size_t i = 0; i < c.n; i++)
		if ((c.all[i]->n_allow > 0 && !addr_set_has(c.all[i]->allow_set, client)) ||
			addr_set_has(c.all[i]->deny_set, client))
			return false;
	return true;
}

bool audit_restricts(const struct addr_set *allow)
{
	return allow && !addr_set_covers(allow, &(struct addr_prefix){.addr.family = AF_INET}) &&
	       !addr_set_covers(allow, &(struct addr_prefix){.addr.family = AF_INET6});
}

bool audit_listener_is_closed(const struct config_listener *l, const char *host)
{
	const struct mtls_policies *all = l->tls ? certs_policies(l->tls->certs) : NULL;
	const struct mtls_policy *policy =
		all && all->n > 0 ? mtls_policy_for(all, span_str(host)) : NULL;
	bool is_local = l->n_trusted_proxies == 0 && l->n_accept_proxy == 0 && !l->accept_cluster;

	for (size_t i = 0; i < l->n_binds; i++)
		is_local &= addr_is_loopback(&l->binds[i].addr);
	/* Behind a proxy, the listener's list tests only that proxy. */
	return is_local || (audit_restricts(l->allow_set) && l->n_trusted_proxies == 0) ||
	       (policy && policy->mode == CLIENT_AUTH_REQUIRED);
}

/* --- two routes --- */

enum part { PART_AUTH, PART_FORWARD_AUTH, PART_ALLOW, PART_DENY };

static bool has_part(const struct config_middleware *m, enum part part)
{
	const bool has[] = {
		m->auth.users != NULL, m->forward_auth.url != NULL, m->n_allow > 0, m->n_deny > 0};

	return has[part];
}

static bool is_label(const struct config_middleware *m)
{
	return m->name && !m->place.file;
}

/* Two files that are equal now can come to differ without a reload. A label cannot name a file. */
static bool have_same_users(const struct config_middleware *a, const struct config_middleware *b)
{
	return (text_eq(a->auth.file, b->auth.file) || is_label(a) || is_label(b)) &&
	       users_digest(a->auth.users) == users_digest(b->auth.users);
}

/* Tests whether the route has the same login as `m`, or the very same list. */
static bool includes(struct route_ref w, const struct config_middleware *m, enum part part)
{
	struct chain c = chain_of(w);

	for (size_t i = 0; i < c.n; i++) {
		const struct config_middleware *own = c.all[i];

		if (has_part(own, part) &&
			(part == PART_AUTH ? have_same_users(own, m)
				: part == PART_FORWARD_AUTH
					? text_eq(own->forward_auth.url, m->forward_auth.url)
				: part == PART_ALLOW ? own->allow == m->allow
						     : own->deny == m->deny))
			return true;
	}
	return false;
}

bool audit_has_allow(struct route_ref w, const struct config_middleware *m)
{
	return includes(w, m, PART_ALLOW);
}

/* Tests whether `m` has the part, and the route has not merely inherited it from its site. */
static bool is_own(struct route_ref w, const struct config_middleware *m, enum part part)
{
	return has_part(m, part) &&
	       (w.route->nesting == 0 ||
		       !includes((struct route_ref){w.listener, config_route_site(w.route)}, m,
			       part));
}

/* Tests whether `open` singles out some of the guard's paths. Its author then knew of the guard. */
static bool is_exception(struct route_ref restricted, struct route_ref open)
{
	return config_route_site(open.route) == restricted.route ||
	       (!restricted.route->match && text_starts(open.route->path, restricted.route->path));
}

static bool replaces(struct route_ref restricted, struct route_ref open, enum part part)
{
	struct route_ref site = {open.listener, config_route_site(open.route)};
	/* What an entry inherits from a site that is an exception itself counts as its own. */
	bool is_by_site =
		site.route != config_route_site(restricted.route) && is_exception(restricted, site);
	struct chain c = chain_of(open);

	for (size_t i = 0; i < c.n && is_exception(restricted, open); i++)
		if (is_own(is_by_site ? site : open, c.all[i], part) &&
			!includes(restricted, c.all[i], part) &&
			(part != PART_ALLOW || audit_restricts(c.all[i]->allow_set)))
			return true;
	return false;
}

static enum evaded evaded_in(const struct config_middleware *m, struct route_ref restricted,
	struct route_ref open, const struct addr *client)
{
	for (enum part login = PART_AUTH; login <= PART_FORWARD_AUTH; login++)
		if (is_own(restricted, m, login) && !includes(open, m, login) &&
			!replaces(restricted, open, PART_AUTH) &&
			!replaces(restricted, open, PART_FORWARD_AUTH))
			return EVADED_LOGIN;
	if (is_own(restricted, m, PART_ALLOW) && !addr_set_has(m->allow_set, client) &&
		!replaces(restricted, open, PART_ALLOW))
		return EVADED_ALLOW;
	return is_own(restricted, m, PART_DENY) && addr_set_has(m->deny_set, client)
		       ? EVADED_DENY
		       : EVADED_NOTHING;
}

enum evaded audit_evaded(
	struct route_ref restricted, struct route_ref open, const struct addr *client)
{
	enum evaded found = EVADED_NOTHING;
	struct chain c = chain_of(restricted);

	if (!audit_admits(open, client))
		return EVADED_NOTHING;
	/* A block with an exception for some clients is another way to write a guard. */
	if (is_block(restricted.route) && config_route_site(open.route) != restricted.route &&
		!(is_exception(restricted, open) &&
			(audit_has_login(open) || !addr_ip_eq(client, &sample_stranger))))
		return EVADED_BLOCK;
	for (size_t i = 0; i < c.n && found == EVADED_NOTHING; i++)
		found = evaded_in(c.all[i], restricted, open, client);
	return found;
}

/* --- comparing address lists --- */

/* How many clients of a network pass. SHARE_SOME can also mean that only its parts can tell. */
enum share { SHARE_NONE, SHARE_SOME, SHARE_ALL };

/* A NULL list refuses nobody. */
static enum share passing(
	const struct addr_set *allow, const struct addr_set *deny, const struct addr_prefix *p)
{
	if ((allow && !addr_set_overlaps(allow, p)) || addr_set_covers(deny, p))
		return SHARE_NONE;
	if ((allow && !addr_set_covers(allow, p)) || addr_set_overlaps(deny, p))
		return SHARE_SOME;
	return SHARE_ALL;
}

static enum share passing_chain(const struct chain *c, const struct addr_prefix *p)
{
	enum share least = SHARE_ALL;

	for (size_t i = 0; i < c->n; i++) {
		const struct config_middleware *m = c->all[i];
		enum share share = passing(m->n_allow > 0 ? m->allow_set : NULL, m->deny_set, p);

		if (share < least)
			least = share;
	}
	return least;
}

/* Moves to the largest network that starts right after `p`. Returns false after the last address. */
static bool next_network(struct addr_prefix *p)
{
	for (; p->bits > 0; p->bits--) {
		unsigned last = p->bits - 1u, mask = 128u >> last % 8;

		p->addr.ip[last / 8] ^= (uint8_t)mask;
		if (p->addr.ip[last / 8] & mask)
			return true;
	}
	return false;
}

/* Walks through all addresses, and halves each network that the lists do not treat as a whole. */
bool audit_is_as_strict(struct audit *s, struct route_ref w, const struct addr_set *allow,
	const struct addr_set *deny)
{
	struct addr_prefix p = {.addr.family = AF_INET};
	struct chain c = chain_of(w);

	while (audit_spend(s, WORK_LOOK)) {
		enum share own = passing_chain(&c, &p), other = passing(allow, deny, &p);

		if (own != SHARE_NONE && other != SHARE_ALL) {
			if (own == SHARE_ALL)
				return false;
			p.bits++;
		} else if (!next_network(&p)) {
			if (p.addr.family == AF_INET6)
				return true;
			p.addr.family = AF_INET6;
		}
	}
	return false;
}

/* --- choosing a client --- */

/* Returns the first or the last usable address of a network. */
static struct addr address_in(const struct addr_prefix *p, bool is_last)
{
	unsigned size = p->addr.family == AF_INET ? 32 : 128;
	struct addr a = p->addr;

	for (unsigned bit = p->bits; bit < size; bit++) {
		a.ip[bit / 8] &= (uint8_t) ~(128 >> bit % 8);
		a.ip[bit / 8] |= is_last != (bit == size - 1) ? 128 >> bit % 8 : 0;
	}
	return a;
}

void audit_clients_of_networks(struct clients *to, const struct addr_prefix *all, size_t n)
{
	for (size_t i = 0; i < 2 * n && to->n < CLIENTS_MAX; i++)
		to->all[to->n++] = address_in(&all[i / 2], i % 2);
}

void audit_clients_of_condition(struct clients *to, const struct config_condition *c)
{
	if (c && c->kind == CONDITION_CLIENT)
		audit_clients_of_networks(to, &c->network, 1);
	for (size_t i = 0; c && i < c->n_children; i++)
		audit_clients_of_condition(to, &c->children[i]);
}

static bool is_suitable(
	struct route_ref restricted, struct route_ref open, const struct addr *client)
{
	return restricted.route ? audit_evaded(restricted, open, client) != EVADED_NOTHING
				: audit_admits(open, client);
}

static bool find_in(struct route_ref restricted, struct route_ref open,
	const struct addr_prefix *all, size_t n, struct addr *ret)
{
	for (size_t i = 0; i < 2 * n && i < 2 * NETWORKS_TRIED; i++) {
		*ret = address_in(&all[i / 2], i % 2);
		if (is_suitable(restricted, open, ret))
			return true;
	}
	return false;
}

bool audit_find_evader(struct route_ref restricted, struct route_ref open, struct addr *ret)
{
	/* The second is for lists that copy the first from documentation. */
	const struct addr_prefix strangers[] = {
		{sample_stranger, 32}, {{.family = AF_INET, .ip = {198, 18, 0, 7}}, 32}};
	struct chain of_restricted = chain_of(restricted), of_open = chain_of(open);
	bool found = find_in(restricted, open, strangers, 2, ret);

	for (size_t i = 0; i < of_open.n && !found; i++)
		found = find_in(
			restricted, open, of_open.all[i]->allow, of_open.all[i]->n_allow, ret);
	for (size_t i = 0; i < of_restricted.n && !found; i++)
		found = find_in(restricted, open, of_restricted.all[i]->deny,
			of_restricted.all[i]->n_deny, ret);
	return found;
}

bool audit_find_client(struct route_ref w, struct addr *ret)
{
	return audit_find_evader((struct route_ref){w.listener, NULL}, w, ret);
}
