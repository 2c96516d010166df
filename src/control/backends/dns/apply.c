#include "control/backends/dns/apply.h"

#include "base/wire.h"
#include "config/check.h"
#include "control/backends/servers/resolved.h"
#include "control/cluster/cluster.h"
#include "log/log.h"

#include <sodium.h>
#include <string.h>

/* An SRV name has no configured port. */
static struct addr with_port(const struct dns_record *r, const struct addr *configured)
{
	struct addr a = r->addr;

	if (configured->port)
		a.port = configured->port;
	return a;
}

static bool would_loop(const struct config *c, const struct backend *b, const struct addr *a)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (config_listens_at(c, &c->listeners[i], a) &&
			config_uses_backend(&c->listeners[i], (int)b->index))
			return true;
	return false;
}

static void apply_server(const struct dns_name *name, const struct config *c,
	struct servers *servers, struct backend *b, const struct config_server *conf)
{
	const struct dns_answer *a = &name->answer;
	struct server_target targets[DNS_RECORDS_MAX];
	struct server_targets set = {.all = targets, .error = name->error};

	for (size_t i = 0; i < dns_name_usable(name); i++) {
		struct addr addr = with_port(&a->records[i], &conf->addr);

		if (would_loop(c, b, &addr))
			set.error = "it points to the listener itself";
		else if (!dns_name_drops(name, &addr))
			targets[set.n++] = (struct server_target){.addr = addr,
				.weight = dns_answer_weight(a, i),
				.backup = a->records[i].priority > a->records[0].priority};
	}
	servers_set_targets(servers, b, conf, &set);
}

static void apply_redis(
	const struct resolver *r, const struct config_redis *conf, struct servers *servers)
{
	const struct dns_name *name =
		conf->host.lookup ? resolver_find(r, conf->host.lookup) : NULL;
	struct snapshot_redis redis = {.n = 0};

	for (; name && redis.n < dns_name_usable(name) && redis.n < SNAPSHOT_REDIS_MAX; redis.n++)
		redis.addrs[redis.n] = with_port(&name->answer.records[redis.n], &conf->addr);
	servers_set_redis(servers, &redis);
}

void dns_apply_servers(const struct resolver *r, const struct config *c, struct servers *servers,
	struct overrides *overrides)
{
	for (size_t i = 0; i < servers_backends(servers); i++) {
		struct backend *b = servers_backend(servers, i);

		for (size_t k = 0; k < b->conf->n_servers; k++) {
			const struct config_server *conf = &b->conf->servers[k];

			if (!conf->host.lookup)
				continue;
			apply_server(resolver_find(r, conf->host.lookup), c, servers, b, conf);
			if (overrides)
				overrides_apply_resolved(overrides, b, conf->name);
		}
	}
	apply_redis(r, &c->redis, servers);
}

/* --- cluster peers --- */

/* The PEER_NAMES record has a version, and then a name's key, an IP address and a port per entry. */
enum { NAMES_VERSION = 1, NAME_KEY_BYTES = 10, NAME_ENTRY_BYTES = NAME_KEY_BYTES + 18 };

static void add_peer(struct dns_peers *peers, struct addr a)
{
	for (size_t i = 0; i < peers->n; i++)
		if (addr_eq(&peers->addrs[i], &a))
			return;
	if (peers->n < GOSSIP_PEERS_MAX)
		peers->addrs[peers->n++] = a;
}

/* Returns an address in the discard prefix 100::/64 that is the same on all nodes. */
static struct addr placeholder(const char *name, uint16_t port)
{
	static const uint8_t key[crypto_shorthash_KEYBYTES];
	struct addr a = {.ip = {1}, .family = AF_INET6, .port = port ? port : 1};

	crypto_shorthash(a.ip + 8, (const uint8_t *)name, strlen(name), key);
	return a;
}

/* Debian's /etc/hosts maps a host's own name to 127.0.1.1. */
static bool is_own_name(const struct addr *a, const struct addr *bind)
{
	return a->family == AF_INET && a->ip[0] == 127 && a->port == bind->port &&
	       (bind->family != AF_INET || bind->ip[0] != 127);
}

/* Uses the last good answer even if the name is gone, because a stopped node remains a voter. */
static void add_resolved(struct dns_peers *peers, const struct dns_name *name,
	const struct addr *configured, const struct config_cluster *c)
{
	for (size_t i = 0; i < name->answer.n; i++) {
		struct addr a = with_port(&name->answer.records[i], configured);

		if (is_own_name(&a, &c->bind) || addr_eq(&a, &c->bind))
			a = c->advertise;
		if (a.family == c->bind.family)
			add_peer(peers, a);
	}
}

/* Lists all addresses of a name or none, because a part of them could give a minority quorum. */
static void put_name(struct wire_writer *w, const struct addr *key, const struct dns_peers *found)
{
	uint8_t ip[16];

	if (wire_written(w) + found->n * NAME_ENTRY_BYTES > CLUSTER_VALUE_MAX)
		return;
	for (size_t i = 0; i < found->n; i++) {
		addr_to_ipv6(&found->addrs[i], ip);
		wire_put_bytes(w, span_of(key->ip + 8, 8));
		wire_put_u16(w, key->port);
		wire_put_bytes(w, span_of(ip, sizeof(ip)));
		wire_put_u16(w, found->addrs[i].port);
	}
}

void dns_read_peer_names(
	struct span record, const struct addr *key, int family, struct dns_peers *found)
{
	struct wire_reader r = wire_read(record);
	bool is_readable = wire_u8(&r) == NAMES_VERSION;

	while (is_readable && wire_left(&r) >= NAME_ENTRY_BYTES) {
		struct span hash = wire_bytes(&r, 8);
		uint16_t port = wire_u16(&r);
		struct addr a = addr_from_ipv6(wire_bytes(&r, 16).p, 0);

		a.port = wire_u16(&r);
		if (memcmp(hash.p, key->ip + 8, 8) == 0 && port == key->port && a.family == family)
			add_peer(found, a);
	}
}

/* Uses the answer of the first member that has one. A node that cannot resolve its peers still meets
 * them when they contact it. It would then count each of them twice, and never have quorum. */
static void add_from_members(struct dns_peers *found, struct cluster *cl, const struct addr *key,
	const struct config_cluster *c)
{
	for (size_t i = 1; i < cluster_members(cl) && found->n == 0; i++)
		dns_read_peer_names(
			cluster_record(cl, cluster_member_at(cl, i)->id, CLUSTER_RECORD_PEER_NAMES),
			key, c->bind.family, found);
}

/* A name that all nodes share may list only the running or reachable ones. Returns such a name if it
 * would make this node the only voter. */
static const char *isolating_name(const struct config_cluster *c, const struct dns_peers *peers)
{
	if (c->n_vips == 0 || c->quorum == QUORUM_NONE || peers->n != 1 ||
		!addr_eq(&peers->addrs[0], &c->advertise))
		return NULL;
	for (size_t i = 0; c->peer_hosts && i < c->n_peers; i++)
		if (c->peer_hosts[i].lookup)
			return c->peer_hosts[i].lookup;
	return NULL;
}

static void warn_about_quorum(
	const struct config_cluster *c, const struct dns_peers *peers, const char *isolating)
{
	if (isolating)
		log_warning("dns",
			"cluster.peers: %s resolves only to this node; counting one unreachable "
			"peer",
			isolating);
	else if (c->n_vips > 0 && peers->n > c->n_peers)
		log_warning("dns",
			"cluster.peers: a name has several addresses, so a partial DNS "
			"answer could give a minority quorum; list one name for each node");
}

bool dns_update_peers(const struct resolver *r, const struct config_cluster *c, struct cluster *cl,
	struct dns_peers *peers)
{
	struct dns_peers next = {.n = 0}, missing = {.n = 0}, found;
	uint8_t record[CLUSTER_VALUE_MAX];
	struct wire_writer w = wire_write(record, sizeof(record));
	const char *isolating;
	bool changed;

	wire_put_u8(&w, NAMES_VERSION);
	for (size_t i = 0; i < c->n_peers; i++) {
		const char *name = c->peer_hosts ? c->peer_hosts[i].lookup : NULL;
		struct addr key;

		if (!name) {
			add_peer(&next, c->peers[i]);
			continue;
		}
		key = placeholder(name, c->peers[i].port);
		found.n = 0;
		add_resolved(&found, resolver_find(r, name), &c->peers[i], c);
		put_name(&w, &key, &found);
		add_from_members(&found, cl, &key, c);
		if (found.n == 0)
			add_peer(&missing, key);
		for (size_t k = 0; k < found.n; k++)
			add_peer(&next, found.addrs[k]);
	}
	cluster_publish(cl, CLUSTER_RECORD_PEER_NAMES,
		span_of(record, wire_written(&w) > 1 ? wire_written(&w) : 0));
	next.n_real = next.n;
	for (size_t i = 0; i < missing.n; i++)
		add_peer(&next, missing.addrs[i]);
	isolating = isolating_name(c, &next);
	if (isolating)
		add_peer(&next, placeholder(isolating, c->bind.port));
	changed = next.n != peers->n;
	for (size_t i = 0; i < next.n && !changed; i++)
		changed = !addr_eq(&next.addrs[i], &peers->addrs[i]);
	if (changed)
		warn_about_quorum(c, &next, isolating);
	*peers = next;
	return changed;
}
