/* A client's segments reach the server unchanged, so a mirroring listener offers no larger MSS than its
 * servers accept. */
#include "control/failover/mirror/internal.h"

#include "net/stream.h"
#include "runtime/mirror/mss.h"
#include "runtime/mirror/routes.h"
#include "runtime/mirror/source.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/param.h>

/* One server with a tiny MSS must not slow down all clients. TCP_MAXSEG has a maximum. */
enum { OFFER_MIN = MIRROR_MTU_MIN - 40, OFFER_MAX = 32767, PORTS = 65536 };

static bool is_mirrored(const struct server *s)
{
	return !s->backend->conf->tls && !addr_is_loopback(&s->addr) &&
	       (s->addr.family == AF_INET || s->addr.family == AF_INET6);
}

static uint32_t limit_of(const struct mirror *m, const struct backend *b, struct mono now)
{
	const struct config *c = m->deps.process->config;
	uint32_t lowest = UINT32_MAX;

	for (size_t i = 0; i < b->n_servers; i++) {
		const struct addr *server = &b->servers[i]->addr;
		const struct config_vip *source;
		uint32_t limit;

		if (!is_mirrored(b->servers[i]))
			continue;
		source = c->cluster.n_vips ? mirror_source_vip(c, c->cluster.vips, server) : NULL;
		limit = mirror_mss_limit(m->table, source ? &source->addr : NULL, server, now);
		if (b->servers[i]->last_check.mss >= OFFER_MIN)
			limit = MIN(limit, b->servers[i]->last_check.mss);
		if (limit >= OFFER_MIN)
			lowest = MIN(lowest, limit);
	}
	return lowest;
}

/* Returns the MSS for a listener, or 0 for the kernel's choice. */
static int offer_of(const struct mirror *m, const struct config_listener *l, struct mono now)
{
	bool *is_used = l->mirror ? calloc(m->deps.process->config->n_backends + 1, 1) : NULL;
	uint32_t lowest = UINT32_MAX;

	if (!is_used)
		return 0;
	mirror_flag_backends(l, is_used);
	for (size_t i = 0; i < servers_backends(m->deps.servers); i++) {
		const struct backend *b = servers_backend(m->deps.servers, i);
		uint32_t limit = is_used[b->index] ? limit_of(m, b, now) : UINT32_MAX;

		lowest = MIN(lowest, limit);
	}
	free(is_used);
	return lowest > OFFER_MAX ? 0 : (int)lowest;
}

static void apply(const struct mirror *m, uint16_t listener, int mss, uint16_t by_port[PORTS])
{
	const struct generation *g = m->deps.process->generation;

	for (const struct generation_socket *s = g->sockets; s < g->sockets + g->n_sockets; s++) {
		struct addr local;

		if (s->listener != listener || s->quic)
			continue;
		for (size_t i = 0; i < m->deps.workers->count; i++)
			setsockopt(s->fds[i], IPPROTO_TCP, TCP_MAXSEG, &mss, sizeof(mss));
		if (mss > 0 && stream_local(s->fds[0], &local) == 0 &&
			(by_port[local.port] == 0 || mss < by_port[local.port]))
			by_port[local.port] = (uint16_t)mss;
	}
}

static uint64_t mix(uint64_t hash, uint64_t value)
{
	hash = (hash ^ value) * UINT64_C(0x9e3779b97f4a7c15);
	return hash ^ hash >> 32;
}

/* The minute is included, because what a server has announced expires. */
static uint64_t hash_inputs(const struct mirror *m, struct mono now)
{
	const struct mirror_table *t = m->table;
	uint64_t hash = mix(m->deps.process->generation->number, now.us / 60000000);

	hash = mix(hash, mirror_routes_epoch(t, now));
	for (size_t i = 0; i < sizeof(t->server_mss) / sizeof(t->server_mss[0]); i++)
		hash = mix(hash, t->server_mss[i]);
	for (size_t i = 0; i < servers_backends(m->deps.servers); i++) {
		const struct backend *b = servers_backend(m->deps.servers, i);

		for (size_t k = 0; k < b->n_servers; k++) {
			uint64_t ip[2];

			memcpy(ip, b->servers[k]->addr.ip, sizeof(ip));
			hash = mix(mix(mix(hash, ip[0]), ip[1]), b->servers[k]->last_check.mss);
		}
	}
	return hash;
}

void mirror_offer_mss(struct mirror *m, struct mono now)
{
	const struct generation *g = m->deps.process->generation;
	uint64_t inputs = hash_inputs(m, now);
	uint16_t *by_port;

	/* A process that stops closes the generation's sockets. */
	if (inputs == m->mss_inputs || m->deps.process->phase != PROCESS_SERVING)
		return;
	by_port = calloc(PORTS, sizeof(*by_port));
	if (!by_port)
		return;
	m->mss_inputs = inputs;
	for (size_t i = 0; i < g->config->n_listeners; i++)
		apply(m, g->listener_slots[i], offer_of(m, &g->config->listeners[i], now), by_port);
	memcpy(&m->table->words[MIRROR_WORD_OFFERS], by_port, PORTS * sizeof(*by_port));
	free(by_port);
}
