/* To open the ports of a new feature, write an add_...() function and call it from
 * firewall_rules(). */
#include "daemon/firewall_rules.h"

#include "control/routing/member_servers/roster.h"

#include <stdlib.h>
#include <string.h>

enum { TAILSCALE_PORT = 41641, BGP_PORT = 179, BFD_PORT = 3784, BFD_MULTIHOP_PORT = 4784 };

struct builder {
	const struct config *config;
	struct arena *arena;
	const struct firewall_rule *first;
	struct firewall_rule *last;
};

static void add_rule(struct builder *b, struct firewall_rule rule)
{
	struct firewall_rule *copy = arena_alloc(b->arena, sizeof(*copy));

	*copy = rule;
	if (b->last)
		b->last->next = copy;
	else
		b->first = copy;
	b->last = copy;
}

/* --- sets of networks --- */

static struct firewall_networks networks(const struct addr_prefix *all, size_t n)
{
	return (struct firewall_networks){all, n};
}

static void append(struct builder *b, struct firewall_networks *set, struct addr_prefix p)
{
	struct addr_prefix *all = arena_array(b->arena, set->n + 1, sizeof(*all));

	for (size_t i = 0; i < set->n; i++)
		all[i] = set->all[i];
	all[set->n++] = p;
	set->all = all;
}

static bool is_remote(const struct addr *a)
{
	return (a->family == AF_INET || a->family == AF_INET6) && !addr_is_loopback(a);
}

static void append_host(struct builder *b, struct firewall_networks *set, const struct addr *a)
{
	if (is_remote(a) && !addr_is_any(a) && !addr_in_any(a, set->all, set->n))
		append(b, set, (struct addr_prefix){*a, a->family == AF_INET ? 32 : 128});
}

struct firewall_networks firewall_admin(const struct config *c)
{
	static const struct addr_prefix tailscale[] = {
		{{.family = AF_INET, .ip = {100, 64}}, 10},
		{{.family = AF_INET6, .ip = {0xfd, 0x7a, 0x11, 0x5c, 0xa1, 0xe0}}, 48},
	};

	return c->firewall.admin ? networks(c->firewall.admin, c->firewall.n_admin)
				 : networks(tailscale, 2);
}

/* Adds what the daemon has learned from the cluster. */
static void append_learned(struct builder *b, struct firewall_networks *set, enum roster_kind kind)
{
	enum { SET_MAX = 2048 }; /* the unprivileged daemon writes the file */
	struct roster roster = roster_load(b->config->state_dir, b->config->user);

	for (size_t i = 0; i < roster.n && set->n < SET_MAX; i++)
		if (roster.all[i].kind == kind)
			append_host(b, set, &roster.all[i].addr);
	free(roster.all);
}

/* Any member may become a balancer, and the daemon cannot change the rules when one does. */
static void append_cluster(struct builder *b, struct firewall_networks *set)
{
	const struct config *c = b->config;

	for (size_t i = 0; c->firewall.members && i < c->firewall.n_members; i++)
		append(b, set, c->firewall.members[i]);
	for (size_t i = 0; i < c->cluster.n_peers; i++)
		append_host(b, set, &c->cluster.peers[i]);
	append_learned(b, set, ROSTER_BALANCER);
	append_learned(b, set, ROSTER_VIP);
}

/* Returns the other machines that may send PROXY headers to one of `n` listeners. */
static struct firewall_networks proxies_of(
	struct builder *b, const struct config_listener *listeners, size_t n)
{
	struct firewall_networks set = {0};
	bool has_cluster = false;

	for (size_t i = 0; i < n; i++) {
		has_cluster = has_cluster || listeners[i].accept_cluster;
		for (size_t j = 0; j < listeners[i].n_accept_proxy; j++)
			if (is_remote(&listeners[i].accept_proxy[j].addr))
				append(b, &set, listeners[i].accept_proxy[j]);
	}
	if (has_cluster)
		append_cluster(b, &set);
	return set;
}

/* --- listeners --- */

static bool is_balancer(const struct config *c)
{
	return config_has_listener(c, MODE_PASSTHROUGH) || c->cluster.n_vips > 0 ||
	       c->cluster.n_public_addresses > 0 || c->anycast.n_addresses > 0;
}

/* On a backend node, port 80 has no accept_proxy but also belongs behind the balancers. */
static struct firewall_networks clients_of(struct builder *b, const struct config_listener *l)
{
	const struct config *c = b->config;
	bool is_http = l->mode == MODE_HTTP;
	struct firewall_networks set = proxies_of(b, l, 1);

	if (c->firewall.balancers && (is_http || set.n > 0))
		set = networks(c->firewall.balancers, c->firewall.n_balancers);
	else if (set.n == 0 && l->n_allow == 0 && is_http && !is_balancer(c))
		set = proxies_of(b, c->listeners, c->n_listeners);
	/* A mirrored connection comes from the VIP. */
	if (l->accept_cluster && set.n > 0)
		append_learned(b, &set, ROSTER_VIP);
	/* Behind a proxy, `allow` names the proxy's clients and not the peers. */
	return set.n > 0 || l->n_accept_proxy > 0 ? set : networks(l->allow, l->n_allow);
}

static void add_listener(struct builder *b, const struct config_listener *l)
{
	struct firewall_rule rule = {.comment = arena_printf(b->arena, "listener %s", l->name),
		.protocols = l->quic || l->lacks_http3 ? FIREWALL_BOTH : FIREWALL_TCP,
		.from = clients_of(b, l)};

	for (size_t i = 0; i < l->n_binds; i++) {
		rule.to = l->binds[i].addr;
		rule.ports.first = rule.to.port;
		rule.ports.last = (uint16_t)(rule.to.port + l->binds[i].extra_ports);
		if (is_remote(&rule.to))
			add_rule(b, rule);
	}
}

/* --- administration --- */

static void add_ssh(struct builder *b)
{
	for (size_t i = 0; i < b->config->firewall.n_ssh_ports; i++)
		add_rule(b, (struct firewall_rule){.comment = "ssh",
				    .protocols = FIREWALL_TCP,
				    .ports = b->config->firewall.ssh_ports[i],
				    .from = firewall_admin(b->config)});
}

/* status.http.allow adds hosts such as a Prometheus server, but never the whole Internet. */
static void add_status(struct builder *b)
{
	const struct config_status *s = &b->config->status;
	struct firewall_rule rule = {
		.comment = "status", .protocols = FIREWALL_TCP, .from = firewall_admin(b->config)};

	for (size_t i = 0; i < s->n_http_allow; i++)
		if (s->http_allow[i].bits > 0 && is_remote(&s->http_allow[i].addr))
			append(b, &rule.from, s->http_allow[i]);
	for (size_t i = 0; i < s->n_http_binds; i++) {
		rule.to = s->http_binds[i];
		rule.ports = (struct config_port_range){rule.to.port, rule.to.port};
		if (is_remote(&rule.to))
			add_rule(b, rule);
	}
}

/* --- the cluster --- */

/* A backend node's proxies and a balancer's servers are usually members. */
static struct firewall_networks likely_members(struct builder *b)
{
	const struct config *c = b->config;
	struct firewall_networks set = proxies_of(b, c->listeners, c->n_listeners);

	for (size_t i = 0; is_balancer(c) && i < c->n_backends; i++)
		for (size_t j = 0; j < c->backends[i].n_servers; j++)
			append_host(b, &set, &c->backends[i].servers[j].addr);
	return set;
}

bool firewall_has_public_member(const struct config *c)
{
	struct roster roster = roster_load(c->state_dir, c->user);
	bool has_public = roster_has(&roster, ROSTER_PUBLIC, NULL);

	free(roster.all);
	return has_public;
}

bool firewall_admits_known_members(const struct config *c)
{
	return !c->firewall.members &&
	       (c->cluster.n_public_addresses > 0 || firewall_has_public_member(c));
}

/* Returns the peers and the recorded members, without this node. */
static struct firewall_networks known_members(struct builder *b)
{
	const struct config_cluster *c = &b->config->cluster;
	struct firewall_networks all = {0}, others = {0};

	for (size_t i = 0; i < c->n_peers; i++)
		append_host(b, &all, &c->peers[i]);
	append_learned(b, &all, ROSTER_NODE);
	for (size_t i = 0; i < all.n; i++)
		if (!addr_ip_eq(&all.all[i].addr, &c->advertise))
			append(b, &others, all.all[i]);
	return others;
}

static void add_cluster(struct builder *b)
{
	const struct config *c = b->config;
	struct firewall_rule rule = {.comment = "cluster",
		.protocols = FIREWALL_BOTH,
		.to = c->cluster.bind,
		.ports = {c->cluster.bind.port, c->cluster.bind.port}};

	if (!c->cluster.name || !is_remote(&rule.to))
		return;
	if (firewall_admits_known_members(c)) {
		rule.from = known_members(b);
	} else {
		rule.from = c->firewall.members
				    ? networks(c->firewall.members, c->firewall.n_members)
				    : likely_members(b);
		for (size_t i = 0; i < c->cluster.n_peers; i++)
			append_host(b, &rule.from, &c->cluster.peers[i]);
	}
	if (rule.from.n > 0)
		add_rule(b, rule);
}

/* --- other programs --- */

static void add_neighbor(struct builder *b, const struct config_neighbor *n)
{
	uint16_t bfd_port = n->multihop > 0 ? BFD_MULTIHOP_PORT : BFD_PORT;
	struct firewall_networks router = {0};

	append_host(b, &router, &n->address);
	add_rule(b, (struct firewall_rule){.comment = "bgp",
			    .protocols = FIREWALL_TCP,
			    .ports = {BGP_PORT, BGP_PORT},
			    .from = router});
	if (n->bfd)
		add_rule(b, (struct firewall_rule){.comment = "bfd",
				    .protocols = FIREWALL_UDP,
				    .ports = {bfd_port, bfd_port},
				    .from = router});
}

static void add_other_ports(struct builder *b)
{
	const struct config_firewall *f = &b->config->firewall;

	if (f->tailscale)
		add_rule(b, (struct firewall_rule){.comment = "tailscale",
				    .protocols = FIREWALL_UDP,
				    .ports = {TAILSCALE_PORT, TAILSCALE_PORT}});
	for (size_t i = 0; i < f->n_ports; i++)
		add_rule(b, (struct firewall_rule){.comment = "firewall.ports",
				    .protocols = f->ports[i].protocols,
				    .ports = f->ports[i].ports,
				    .from = networks(f->ports[i].from, f->ports[i].n_from)});
}

const struct firewall_rule *firewall_rules(const struct config *c, struct arena *arena)
{
	struct builder b = {.config = c, .arena = arena};

	add_ssh(&b);
	add_status(&b);
	add_cluster(&b);
	for (size_t i = 0; i < c->n_listeners; i++)
		add_listener(&b, &c->listeners[i]);
	for (size_t i = 0; i < c->anycast.n_neighbors; i++)
		add_neighbor(&b, &c->anycast.neighbors[i]);
	add_other_ports(&b);
	return b.first;
}

bool firewall_allows(const struct firewall_rule *rules, uint16_t port, const struct addr *source)
{
	for (const struct firewall_rule *r = rules; r; r = r->next)
		if (r->protocols & FIREWALL_TCP && port >= r->ports.first &&
			port <= r->ports.last &&
			(!source || r->from.n == 0 || addr_in_any(source, r->from.all, r->from.n)))
			return true;
	return false;
}
