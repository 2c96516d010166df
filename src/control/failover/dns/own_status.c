/* Finds out whether this node can serve at each of its public addresses, and tells the cluster. */
#include "control/failover/dns/internal.h"

#include "control/backends/health/descriptors.h"
#include "control/core/workers/workers.h"
#include "control/routing/announcements/announcements.h"
#include "net/local_addr.h"
#include "runtime/sockets/port_gaps.h"

enum { HTTPS_PORT = 443, HTTP_PORT = 80 };

_Static_assert((int)CONFIG_PUBLIC_ADDRESSES_MAX <= (int)DNSSYNC_PUBLIC_MAX, "they fit the status");

/* Behind a provider's NAT, visitors arrive at a private address. */
static bool may_receive(const struct config_bind *b, const struct addr *public)
{
	if (b->addr.family != public->family)
		return b->text[0] == '*';
	return addr_is_any(&b->addr) || addr_ip_eq(&b->addr, public) ||
	       (addr_is_private(&b->addr) && !addr_is_loopback(&b->addr) &&
		       !addr_is_routed_here(public));
}

static int rank_of(uint16_t port)
{
	return (port != 0) + (port == HTTP_PORT) + 2 * (port == HTTPS_PORT);
}

/* The port that most visitors use stands for the node. */
static struct dnssync_public describe(const struct dns_failover *f, const struct addr *public)
{
	const struct config *c = f->deps.process->config;
	struct dnssync_public p = {0};
	bool is_open = false;

	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners; l++)
		for (const struct config_bind *b = l->binds; b < l->binds + l->n_binds; b++) {
			if (rank_of(b->addr.port) <= rank_of(p.port) || !may_receive(b, public))
				continue;
			p.port = b->addr.port;
			p.has_tls = l->tls || l->mode == MODE_PASSTHROUGH;
			is_open = !port_gaps_has(f->deps.port_gaps, &b->addr, PORT_TCP);
		}
	addr_to_ipv6(public, p.ip.bytes);
	p.port = is_open ? p.port : 0;
	return p;
}

/* A shortage that visitors cause would follow them to the other members. */
static bool is_closed(const struct dns_failover_deps *deps)
{
	for (size_t i = 0; i < deps->workers->count; i++)
		if (deps->workers->handles[i].watchdog.stuck)
			return true;
	return descriptors_check(deps->workers, deps->servers, deps->load) == DESCRIPTORS_LACKING;
}

static bool lacks_certificate(const struct dns_failover_deps *deps)
{
	for (size_t i = 1; i < cluster_members(deps->cluster); i++) {
		const struct cluster_member *m = cluster_member_at(deps->cluster, i);

		if (cluster_is_live(m) && m->public_addresses.n > 0 &&
			announcements_lack_certificate_of(deps->announcements, m))
			return true;
	}
	return false;
}

void dns_failover_publish(struct dns_failover *f, struct mono now)
{
	const struct config_cluster *conf = &f->deps.process->config->cluster;
	uint64_t stopping_s = mono_diff_us(f->serving_at, now) / 1000000;
	struct dnssync_status s = {.n_addresses = conf->n_public_addresses};
	uint8_t buf[DNSSYNC_STATUS_BYTES_MAX];

	if (s.n_addresses == 0)
		return cluster_publish(
			f->deps.cluster, CLUSTER_RECORD_DNS_FAILOVER, span_of(NULL, 0));
	s.is_closed = is_closed(&f->deps);
	s.lacks_certificate = lacks_certificate(&f->deps);
	if (f->deps.process->phase != PROCESS_SERVING)
		s.stopping_s = stopping_s < UINT8_MAX ? (uint8_t)stopping_s : UINT8_MAX;
	for (size_t i = 0; i < s.n_addresses; i++)
		s.addresses[i] = describe(f, &conf->public_addresses[i]);
	if (f->sync)
		dnssync_fill_status(f->sync, &s);
	cluster_publish(
		f->deps.cluster, CLUSTER_RECORD_DNS_FAILOVER, dnssync_status_encode(&s, buf));
}
