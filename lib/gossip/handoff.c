/* Serializes members, sessions and records for a hot upgrade. Votes, repairs and challenges are
 * omitted, because the next heartbeats restore them. */
#include "gossip/private.h"

enum entry { ENTRY_SELF = 1, ENTRY_MEMBER, ENTRY_FORGOTTEN, ENTRY_RECORD };

enum { FLAG_BALANCER = 1, FLAG_SESSION = 2, FLAG_DEAD_LOCALLY = 4 };

/* --- Export --- */

static void put_self(const struct gossip *g, struct wire_writer *w)
{
	wire_put_u8(w, ENTRY_SELF);
	wire_put_u48(w, g->self->epoch);
	wire_put_u32(w, g->self->incarnation);
	wire_put_string(w, g->self->version);
	wire_put_u64(w, g->sequence);
	wire_put_mono(w, g->heard_any_at);
	wire_put_mono(w, g->reconnected_at);
	wire_put_mono(w, g->next_heartbeat);
}

static void put_session(struct wire_writer *w, const struct member *m)
{
	wire_put_mono(w, m->session_at);
	wire_put_mono(w, m->epoch_at);
	wire_put_mono(w, m->heard_at);
	wire_put_mono(w, m->sighted_at);
	wire_put_mono(w, m->hears_us_at);
	wire_put_u32(w, m->its_stamp);
	wire_put_mono(w, m->its_stamp_at);
	wire_put_u64(w, (uint64_t)m->rtt_us);
	wire_put_u64(w, m->sequence);
	wire_put_u64(w, m->window.top);
	for (size_t i = 0; i < REPLAY_BITS / 64; i++)
		wire_put_u64(w, m->window.bits[i]);
}

static void put_member(struct wire_writer *w, const struct member *m)
{
	wire_put_u8(w, ENTRY_MEMBER);
	wire_put_u64(w, m->id);
	wire_put_u48(w, m->epoch);
	wire_put_u32(w, m->incarnation);
	wire_put_u8(w, (uint8_t)m->status);
	wire_put_u8(w,
		(uint8_t)((m->balancer ? FLAG_BALANCER : 0) | (m->has_session ? FLAG_SESSION : 0) |
			  (m->dead_locally ? FLAG_DEAD_LOCALLY : 0)));
	wire_put_u8(w, m->protocol_min);
	wire_put_u8(w, m->protocol_max);
	wire_put_bytes(w, span_of(m->addr.ip, sizeof(m->addr.ip)));
	wire_put_u16(w, m->addr.port);
	wire_put_string(w, m->name);
	wire_put_string(w, m->version);
	wire_put_mono(w, m->since);
	put_session(w, m);
}

static void put_forgotten(struct wire_writer *w, const struct forgotten *f)
{
	wire_put_u8(w, ENTRY_FORGOTTEN);
	wire_put_u64(w, f->id);
	wire_put_u48(w, f->epoch);
}

struct exporter {
	gossip_export_cb *put;
	void *arg;
	uint8_t bytes[GOSSIP_HANDOFF_MAX];
	struct wire_writer w;
};

static void begin(struct exporter *c)
{
	c->w = wire_write(c->bytes, sizeof(c->bytes));
}

static bool end(struct exporter *c)
{
	return !c->w.failed && c->put(c->arg, span_of(c->bytes, wire_written(&c->w)));
}

static bool put_records(const struct gossip *g, struct exporter *c, const struct member *m)
{
	struct records_entry e = {m->id, m->epoch, 0};
	struct record r;

	while (records_after(g->records, &e, &r)) {
		begin(c);
		wire_put_u8(&c->w, ENTRY_RECORD);
		record_encode(&c->w, &r);
		if (!end(c))
			return false;
		e.epoch = r.epoch;
		e.version = r.version;
	}
	return true;
}

bool gossip_export(const struct gossip *g, gossip_export_cb *put, void *arg)
{
	struct exporter c = {.put = put, .arg = arg};
	bool ok;

	begin(&c);
	put_self(g, &c.w);
	ok = end(&c);
	for (size_t i = 0; ok && i < g->n_members; i++) {
		if (g->members[i] == g->self)
			continue;
		begin(&c);
		put_member(&c.w, g->members[i]);
		ok = end(&c);
	}
	for (size_t i = 0; ok && i < g->n_forgotten; i++) {
		begin(&c);
		put_forgotten(&c.w, &g->forgotten[i]);
		ok = end(&c);
	}
	for (size_t i = 0; ok && i < g->n_members; i++)
		ok = put_records(g, &c, g->members[i]);
	return ok;
}

/* --- Import --- */

/* Reads the time of a past event, clamped to `now`. */
static struct mono get_past(struct wire_reader *r, struct mono now)
{
	return mono_min(wire_mono(r), now);
}

static bool get_string(struct wire_reader *r, char *ret, size_t size)
{
	size_t n = wire_u8(r);
	struct span text = wire_bytes(r, n);

	if (r->failed || n >= size)
		return false;
	if (n > 0)
		memcpy(ret, text.p, n);
	ret[n] = '\0';
	return true;
}

static bool self_input(struct gossip *g, struct gossip_time t, struct wire_reader *r)
{
	char version[GOSSIP_VERSION_MAX + 1];
	uint64_t epoch = wire_u48(r);
	uint32_t incarnation = wire_u32(r);

	if (!get_string(r, version, sizeof(version)) || !message_epoch_is_valid(epoch))
		return false;
	g->sequence = wire_u64(r);
	g->heard_any_at = get_past(r, t.now);
	g->reconnected_at = get_past(r, t.now);
	g->next_heartbeat = mono_min(wire_mono(r), mono_add_us(t.now, g->heartbeat_us));
	g->last_heartbeat = t.now;
	if (r->failed || wire_left(r) > 0)
		return false;
	g->self->epoch = epoch;
	g->self->incarnation = incarnation;
	g->self->epoch_at = g->listening_since = g->running_since = t.now;
	records_resume(g->records, epoch);
	/* Other nodes accept a new program version only with a higher incarnation. */
	if (strcmp(version, g->self->version) != 0 && incarnation < UINT32_MAX)
		g->self->incarnation++;
	member_announce(g, g->self);
	g->self->is_update = true; /* the very first heartbeats must carry the details */
	return true;
}

static bool get_session(struct wire_reader *r, struct mono now, struct member *m)
{
	m->session_at = get_past(r, now);
	m->epoch_at = get_past(r, now);
	m->heard_at = get_past(r, now);
	m->sighted_at = get_past(r, now);
	m->hears_us_at = get_past(r, now);
	m->its_stamp = wire_u32(r);
	m->its_stamp_at = get_past(r, now);
	m->rtt_us = (int64_t)wire_u64(r);
	m->sequence = wire_u64(r);
	m->window.top = wire_u64(r);
	for (size_t i = 0; i < REPLAY_BITS / 64; i++)
		m->window.bits[i] = wire_u64(r);
	return !r->failed && wire_left(r) == 0;
}

/* Reads the rest of an entry into a new member. Returns false if it is malformed. */
static bool get_member(struct wire_reader *r, struct mono now, struct member *m)
{
	uint8_t status, flags;
	struct span ip;

	m->epoch = wire_u48(r);
	m->incarnation = wire_u32(r);
	status = wire_u8(r);
	flags = wire_u8(r);
	m->protocol_min = wire_u8(r);
	m->protocol_max = wire_u8(r);
	ip = wire_bytes(r, sizeof(m->addr.ip));
	m->addr.port = wire_u16(r);
	if (r->failed || status > MEMBER_LEFT || !message_epoch_is_valid(m->epoch))
		return false;
	memcpy(m->addr.ip, ip.p, sizeof(m->addr.ip));
	m->status = (enum member_status)status;
	m->balancer = flags & FLAG_BALANCER;
	m->has_session = flags & FLAG_SESSION;
	m->dead_locally = status == MEMBER_DEAD && (flags & FLAG_DEAD_LOCALLY);
	if (!get_string(r, m->name, sizeof(m->name)) ||
		!get_string(r, m->version, sizeof(m->version)))
		return false;
	m->since = get_past(r, now);
	return get_session(r, now, m);
}

static bool member_resume(struct gossip *g, struct gossip_time t, struct wire_reader *r)
{
	static const enum gossip_state reported[] = {
		[MEMBER_ALIVE] = GOSSIP_ALIVE,
		[MEMBER_DEAD] = GOSSIP_DEAD,
		[MEMBER_LEFT] = GOSSIP_LEFT,
	};
	uint64_t id = wire_u64(r);
	struct member *m;

	if (r->failed || id == 0 || member_find(g, id))
		return false;
	m = member_add(g, id, t.now);
	if (!m)
		return false;
	if (!get_member(r, t.now, m)) {
		member_remove(g, m);
		return false;
	}
	m->reported = reported[m->status];
	m->addr_since = m->epoch_at;
	g->self->addr_since = mono_min(g->self->addr_since, m->epoch_at);
	m->heartbeat_due = true;
	g->hash_stale = g->neighbours_stale = true;
	gossip_event_member(g, GOSSIP_EVENT_DETAILS, m);
	return true;
}

static bool forgotten_resume(struct gossip *g, struct wire_reader *r)
{
	struct forgotten f = {.id = wire_u64(r), .epoch = wire_u48(r)};

	if (r->failed || wire_left(r) > 0 || f.id == 0 || g->n_forgotten == FORGOTTEN_MAX)
		return false;
	g->forgotten[g->n_forgotten++] = f;
	g->next_forgotten = g->n_forgotten % FORGOTTEN_MAX;
	return true;
}

static bool record_resume(struct gossip *g, struct span body)
{
	struct record r;

	if (!record_decode(body, &r) || !member_find(g, r.origin))
		return false;
	if (r.origin == g->self->id)
		return records_restore(g->records, &r) == RECORDS_STORED;
	return records_merge(g->records, &r) >= 0;
}

bool gossip_import(struct gossip *g, struct gossip_time t, struct span entry)
{
	struct wire_reader r = wire_read(entry);

	switch (wire_u8(&r)) {
	case ENTRY_SELF:
		return self_input(g, t, &r);
	case ENTRY_MEMBER:
		return member_resume(g, t, &r);
	case ENTRY_FORGOTTEN:
		return forgotten_resume(g, &r);
	case ENTRY_RECORD:
		return record_resume(g, span_of(entry.p + 1, entry.n - 1));
	default:
		return false;
	}
}
