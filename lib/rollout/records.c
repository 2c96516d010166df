#include "rollout/records.h"

#include "base/bug.h"
#include "rollout/fields.h"
#include "rollout/warning_text.h"

enum { VERSION = 1, ENTRY_LOST = 1, ENTRY_REPORTED = 2 };

const char *rollout_result_name(enum rollout_result result)
{
	static const char *const names[] = {"pending", "active", "valid", "refused", "rolled_back",
		"conflict", "abandoned", "incomplete"};

	return names[result];
}

static struct span finish(const struct wire_writer *w)
{
	BUG_ON(w->failed);
	return span_of(w->start, wire_written(w));
}

static unsigned read_enum(struct wire_reader *r, unsigned max)
{
	unsigned value = wire_u8(r);

	r->failed |= value > max;
	return r->failed ? 0 : value;
}

/* --- status --- */

uint8_t rollout_warnings_in(const char *text)
{
	return (strstr(text, WARNING_OF_MIRROR) ? ROLLOUT_WARNS_OF_MIRROR : 0) |
	       (strstr(text, WARNING_OF_CERTIFICATE) ? ROLLOUT_WARNS_OF_CERTIFICATE : 0);
}

/* The commit permit goes without its name, to leave room for the reason. */
struct span rollout_status_encode(const struct rollout_status *s, uint8_t buf[ROLLOUT_RECORD_MAX])
{
	struct wire_writer w = wire_write(buf, ROLLOUT_RECORD_MAX);

	if (!s->name[0])
		return finish(&w);
	wire_put_u8(&w, VERSION);
	wire_put_string(&w, s->name);
	field_put_ref(&w, &s->commit.ref);
	wire_put_bytes(&w, span_of(s->commit.signature, sizeof(s->commit.signature)));
	field_put_ref(&w, &s->running);
	wire_put_u8(&w, s->flags);
	wire_put_u8(&w, (uint8_t)s->step);
	wire_put_bytes(&w, span_of(s->proposal, sizeof(s->proposal)));
	wire_put_u64(&w, s->ticket);
	rollout_reason_put(&w, &s->reason);
	wire_put_u16(&w, s->gaps.ports);
	wire_put_u16(&w, s->gaps.others);
	return finish(&w);
}

bool rollout_status_decode(struct span value, struct rollout_status *ret)
{
	struct wire_reader r = wire_read(value);
	struct rollout_status s = {0};

	r.failed |= wire_u8(&r) != VERSION;
	field_read_string(&r, s.name, sizeof(s.name));
	field_read_ref(&r, &s.commit.ref);
	wire_copy(&r, s.commit.signature, sizeof(s.commit.signature));
	if (s.commit.ref.number > 0) {
		s.commit.kind = PERMIT_COMMIT;
		memcpy(s.commit.name, s.name, sizeof(s.name));
	}
	field_read_ref(&r, &s.running);
	s.flags = wire_u8(&r);
	s.step = read_enum(&r, ROLLOUT_FAILED);
	wire_copy(&r, s.proposal, sizeof(s.proposal));
	s.ticket = wire_u64(&r);
	rollout_reason_read(&r, &s.reason);
	s.gaps.ports = wire_u16(&r);
	s.gaps.others = wire_u16(&r);
	r.failed |= !s.name[0];
	if (r.failed)
		memset(&s, 0, sizeof(s));
	*ret = s;
	return !r.failed;
}

/* --- proposal --- */

struct span rollout_proposal_encode(
	const struct rollout_proposal *p, uint8_t buf[ROLLOUT_RECORD_MAX])
{
	struct wire_writer w = wire_write(buf, ROLLOUT_RECORD_MAX);

	if (p->phase == ROLLOUT_PHASE_NONE)
		return finish(&w);
	wire_put_u8(&w, VERSION);
	wire_put_u8(&w, (uint8_t)p->phase);
	wire_put_string(&w, p->name);
	field_put_ref(&w, &p->ref);
	if (p->phase == ROLLOUT_PHASE_FAILED) {
		wire_put_u8(&w, (uint8_t)p->result);
		rollout_reason_put(&w, &p->reason);
	} else {
		field_put_permit(&w, &p->permit);
	}
	return finish(&w);
}

bool rollout_proposal_decode(struct span value, struct rollout_proposal *ret)
{
	struct wire_reader r = wire_read(value);
	struct rollout_proposal p = {0};

	r.failed |= wire_u8(&r) != VERSION;
	p.phase = read_enum(&r, ROLLOUT_PHASE_FAILED);
	field_read_string(&r, p.name, sizeof(p.name));
	field_read_ref(&r, &p.ref);
	if (p.phase == ROLLOUT_PHASE_FAILED) {
		p.result = read_enum(&r, ROLLOUT_INCOMPLETE);
		rollout_reason_read(&r, &p.reason);
	} else {
		field_read_permit(&r, &p.permit);
	}
	r.failed |= p.phase == ROLLOUT_PHASE_NONE || !p.name[0] || p.ref.number == 0;
	if (r.failed)
		memset(&p, 0, sizeof(p));
	*ret = p;
	return !r.failed;
}

/* --- index --- */

void rollout_known_put(struct wire_writer *w, const struct rollout_known *known)
{
	wire_put_u8(w, (uint8_t)known->n);
	wire_put_bytes(w, span_of(known->ids, known->n * ROLLOUT_ID_BYTES));
}

void rollout_known_read(struct wire_reader *r, struct rollout_known *ret)
{
	ret->n = read_enum(r, ROLLOUT_KNOWN_MAX);
	wire_copy(r, ret->ids, ret->n * ROLLOUT_ID_BYTES);
}

struct span rollout_index_encode(const struct rollout_index *index, uint8_t buf[ROLLOUT_INDEX_MAX])
{
	struct wire_writer w = wire_write(buf, ROLLOUT_INDEX_MAX);

	wire_put_u8(&w, VERSION);
	wire_put_u8(&w, (uint8_t)index->n_entries);
	for (const struct rollout_entry *e = index->entries; e < index->entries + index->n_entries;
		e++) {
		field_put_permit(&w, &e->commit);
		wire_put_string(&w, e->author);
		wire_put_u32(&w, e->size);
		wire_put_u32(&w, e->restores);
		wire_put_u8(
			&w, (uint8_t)(ENTRY_LOST * e->is_lost | ENTRY_REPORTED * e->is_reported));
	}
	rollout_known_put(&w, &index->known);
	return finish(&w);
}

bool rollout_index_decode(struct span value, struct rollout_index *ret)
{
	struct wire_reader r = wire_read(value);

	memset(ret, 0, sizeof(*ret));
	r.failed |= wire_u8(&r) != VERSION;
	ret->n_entries = read_enum(&r, ROLLOUT_HISTORY_MAX);
	for (struct rollout_entry *e = ret->entries; e < ret->entries + ret->n_entries; e++) {
		unsigned flags;

		field_read_permit(&r, &e->commit);
		field_read_string(&r, e->author, sizeof(e->author));
		e->size = wire_u32(&r);
		e->restores = wire_u32(&r);
		flags = wire_u8(&r);
		e->is_lost = flags & ENTRY_LOST;
		e->is_reported = flags & ENTRY_REPORTED;
		r.failed |= e->commit.kind != PERMIT_COMMIT;
	}
	rollout_known_read(&r, &ret->known);
	if (r.failed)
		memset(ret, 0, sizeof(*ret));
	return !r.failed;
}
