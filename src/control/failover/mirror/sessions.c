/* Translates between the workers' sessions, which use this process's numbers, and records, which use names. */
#include "control/failover/mirror/internal.h"

#include "control/backends/servers/resolved.h"
#include "log/log.h"

#include <stdio.h>
#include <stdlib.h>

enum { BATCH = 64 };

/* --- from the workers --- */

static void on_joined(struct mirror *m, const struct mirror_session *s, struct mono now)
{
	const struct generations *all = m->deps.process->generations;
	const struct server *server = servers_by_id(m->deps.servers, s->server_id);
	char name[SERVER_ADDRESS_NAME_MAX];
	uint8_t bytes[MIRROR_DETAILS_MAX];
	struct mirror_message message = {.id = mirror_id(s->slot), .age_ms = s->age_ms};
	struct mirror_details d = {
		.client_port = s->client.port,
		.hello_us = s->hello_us,
		.connect_us = s->connect_us,
		.first_byte_us = s->first_byte_us,
		.retries = s->retries,
		.mss = s->mss,
		.names = {span_str(generations_listener_name(all, s->listener)),
			span_str(generations_backend_name(all, s->backend)),
			span_str(server ? server_address_name(server, name) : ""),
			span_of(s->names, s->sni_len), span_of(s->names + s->sni_len, s->alpn_len)},
	};

	addr_to_ipv6(&s->client, d.client_ip);
	message.details = span_of(bytes, mirror_details_encode(&d, bytes));
	if (!replica_on_joined(m->replica, now, s->slot, &message))
		log_error("mirror", "out of memory: a connection is not replicated");
}

void mirror_on_worker_event(struct mirror *m, const struct worker_event *e, struct mono now)
{
	for (const struct mirror_session *s = e->items.mirrored; s && s < e->items.mirrored + e->n;
		s++) {
		if (e->kind == WORKER_EVENT_MIRROR_JOINED)
			on_joined(m, s, now);
		else if (e->kind == WORKER_EVENT_MIRROR_ENDED)
			replica_on_ended(m->replica, now, s->slot);
		else
			replica_on_released(m->replica, now, s->slot, s->counted);
	}
	m->releasing -= e->kind == WORKER_EVENT_MIRROR_IDLE;
	mirror_wake(m);
}

/* --- to the workers --- */

static bool binds(const struct config_listener *l, const struct addr *local)
{
	for (const struct config_bind *b = l->binds; b < l->binds + l->n_binds; b++)
		if (local->port >= b->addr.port && local->port <= b->addr.port + b->extra_ports &&
			(addr_is_any(&b->addr) || addr_ip_eq(&b->addr, local)))
			return l->mode != MODE_HTTP;
	return false;
}

/* Finds the listener by its name or, after a rename, by its address. Returns UINT16_MAX if a reload
 * has removed it. */
static uint16_t find_listener(
	const struct generation *g, struct span name, const struct mirror_slot *slot)
{
	const struct config *c = g->config;
	struct addr local = mirror_local_addr(&slot->end[MIRROR_CLIENT].tuple);
	uint16_t renamed = UINT16_MAX;

	for (size_t i = 0; i < c->n_listeners; i++) {
		if (span_eq(span_str(c->listeners[i].name), name))
			return g->listener_slots[i];
		if (binds(&c->listeners[i], &local))
			renamed = g->listener_slots[i];
	}
	return renamed;
}

static const char *text_of(struct span name, char buf[UINT8_MAX + 1])
{
	snprintf(buf, UINT8_MAX + 1, "%.*s", (int)name.n, (const char *)name.p);
	return buf;
}

static void find_server(
	const struct mirror *m, const struct mirror_details *d, struct mirror_session *s)
{
	char name[UINT8_MAX + 1];
	const struct backend *b =
		servers_find_backend(m->deps.servers, text_of(d->names[MIRROR_NAME_BACKEND], name));
	const struct server *server =
		b ? servers_find(b, text_of(d->names[MIRROR_NAME_SERVER], name)) : NULL;

	s->backend = b ? b->slot : UINT16_MAX;
	s->server_id = server ? server->id : UINT32_MAX;
}

void mirror_send_batch(struct mirror *m)
{
	const struct workers *workers = m->deps.workers;

	if (m->batch)
		mailbox_send(workers->handles[m->next_worker++ % workers->count].mailbox,
			&m->batch->mail);
	m->batch = NULL;
}

bool mirror_adopt(void *arg, struct mirror_slot *slot, const struct mirror_message *message)
{
	struct mirror *m = arg;
	const struct process *p = m->deps.process;
	struct mirror_session *s;
	struct mirror_details d;
	char client[ADDR_TEXT_MAX], name[UINT8_MAX + 1];

	if (m->phase != MIRROR_RUNNING || !mirror_details_decode(message->details, &d))
		return false;
	if (m->batch && m->batch->max == BATCH)
		mirror_send_batch(m);
	if (!m->batch) {
		m->batch = malloc(sizeof(*m->batch) + BATCH * sizeof(*s));
		if (!m->batch)
			return false;
		*m->batch = (struct worker_command){
			.kind = WORKER_MIRROR_ADOPT, .sessions = (void *)(m->batch + 1)};
	}
	s = &m->batch->sessions[m->batch->max++];
	*s = (struct mirror_session){
		.slot = slot,
		.client = addr_from_ipv6(d.client_ip, 0),
		.age_ms = message->age_ms,
		.hello_us = d.hello_us,
		.connect_us = d.connect_us,
		.first_byte_us = d.first_byte_us,
		.counted = {message->counted[0], message->counted[1]},
		.listener = find_listener(p->generation, d.names[MIRROR_NAME_LISTENER], slot),
		.retries = d.retries,
		.sni_len = (uint8_t)d.names[MIRROR_NAME_SNI].n,
		.alpn_len = (uint8_t)d.names[MIRROR_NAME_ALPN].n,
	};
	s->client.port = d.client_port;
	memcpy(s->names, d.names[MIRROR_NAME_SNI].p, s->sni_len);
	memcpy(s->names + s->sni_len, d.names[MIRROR_NAME_ALPN].p, s->alpn_len);
	find_server(m, &d, s);
	if (s->listener == UINT16_MAX)
		log_notice("mirror", "reset the connection of %s: this node has no listener %s",
			addr_format(&s->client, client),
			text_of(d.names[MIRROR_NAME_LISTENER], name));
	return true;
}
