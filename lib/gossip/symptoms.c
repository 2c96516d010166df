#include "gossip/symptoms.h"

#include "gossip/private.h"

/* Repairs back off to 16 heartbeats, and a failure timeout has at least 12. */
static bool is_recent(const struct gossip *g, struct mono at, struct mono now)
{
	return is_set(at) && !passed(at, now, 2 * (uint64_t)g->failure_timeout_us + 1000000);
}

static bool same_ip(const struct gossip_addr *a, const struct gossip_addr *b)
{
	return memcmp(a->ip, b->ip, sizeof(a->ip)) == 0;
}

/* --- Address translation --- */

static bool is_translated(const struct gossip *g, struct mono now, const struct member *m)
{
	const struct symptoms *s = &m->symptoms;

	return is_recent(g, s->source_at, now) && s->source_epoch == m->epoch &&
	       !same_ip(&s->source, &m->addr);
}

void symptoms_note_source(struct mono now, struct member *m, const struct gossip_addr *source)
{
	m->symptoms.source = *source;
	m->symptoms.source_epoch = m->epoch;
	m->symptoms.source_at = now;
}

void symptoms_put_source(
	const struct gossip *g, struct mono now, struct wire_writer *w, const struct member *m)
{
	uint8_t *begun;

	if (!is_translated(g, now, m))
		return;
	begun = message_begin(w, MESSAGE_SOURCE);
	wire_put_bytes(w, span_of(m->symptoms.source.ip, sizeof(m->symptoms.source.ip)));
	wire_put_u16(w, m->symptoms.source.port);
	message_end(w, begun);
}

void symptoms_on_source(struct gossip *g, struct mono now, struct member *from, struct span body)
{
	struct symptoms *s = &from->symptoms;
	struct wire_reader r = wire_read(body);
	struct span ip = wire_bytes(&r, sizeof(s->own_source.ip));
	uint16_t port = wire_u16(&r);

	if (r.failed) {
		g->stats.refused[GOSSIP_REFUSED_MALFORMED]++;
		return;
	}
	memcpy(s->own_source.ip, ip.p, ip.n);
	s->own_source.port = port;
	s->own_source_at = now;
}

/* --- Replication --- */

void symptoms_note_behind(const struct gossip *g, struct mono now, struct member *origin,
	const struct records_entry *have)
{
	struct symptoms *s = &origin->symptoms;

	if (!is_recent(g, s->behind_at, now) || s->have.epoch != have->epoch ||
		s->have.version != have->version)
		s->behind_since = now;
	s->have = *have;
	s->behind_at = now;
}

struct gossip_symptoms gossip_symptoms(const struct gossip *g, struct mono now, uint64_t id)
{
	const struct member *m = member_find(g, id);
	const struct symptoms *s = m ? &m->symptoms : NULL;

	if (!m)
		return (struct gossip_symptoms){0};
	return (struct gossip_symptoms){
		.is_translated = is_translated(g, now, m),
		.source = s->source,
		.sees_translated = is_recent(g, s->own_source_at, now) &&
				   !same_ip(&s->own_source, &g->self->addr),
		.own_source = s->own_source,
		.stalled_ms = is_recent(g, s->behind_at, now)
				      ? mono_diff_us(s->behind_since, s->behind_at) / 1000
				      : 0,
	};
}

uint64_t gossip_items_hash(const struct gossip *g, uint8_t kind)
{
	return items_kind_hash(g->items, kind);
}

size_t gossip_items_rewind(struct gossip *g, struct gossip_time t)
{
	struct item item;
	size_t n = 0;

	for (size_t i = 0; items_rewind(g->items, t.wall_ms, &i, &item); n++)
		gossip_event_add(g,
			&(struct queued_event){.event = GOSSIP_EVENT_ITEM, .kind = item.kind},
			item.key);
	return n;
}
