/* Decides when a pass runs, and keeps the records that the passes read and write. */
#include "dnssync/private.h"

#include "base/fnv.h"
#include "base/prng.h"

#include <stdio.h>
#include <stdlib.h>

enum {
	/* The members take turns at reading, so that a zone is read about once a minute in all. */
	TURN_MS = 55000,
	OWN_TURN_AGAIN_MS = 10000,
	OWN_PASS_MAX_MS = 600000, /* so that each member finds out whether its token works */
	RANK_MS = 3000,		  /* a member leaves this much time to the one before it */
	PAUSE_MS = 2000,
	PAUSE_PER_NAME_MS = 200,
	/* A pass that fails may have made four calls for each name. */
	RETRY_FIRST_MS = 2000,
	RETRY_FIRST_PER_NAME_MS = 1000,
	RETRY_MAX_MS = 25000,
	RETRY_MAX_PER_NAME_MS = 3000,
	RETRY_AFTER_MAX_S = 300,
};

static uint64_t digest_names(const char *const *names, size_t n)
{
	uint64_t digest = 0;

	for (size_t i = 0; i < n; i++)
		digest = prng_mix(digest ^ fnv64(FNV64_START, span_str(names[i])));
	return digest;
}

struct dnssync *dnssync_new(const struct dnssync_config *config)
{
	struct dnssync *d = calloc(1, sizeof(*d) + config->n_names * sizeof(*d->names));

	if (!d)
		return NULL;
	d->config = *config;
	d->config.names = NULL;
	d->names_digest = digest_names(config->names, config->n_names);
	return d;
}

void dnssync_free(struct dnssync *d)
{
	free(d);
}

bool dnssync_has_names(const struct dnssync *d, const char *const *names, size_t n)
{
	return d->config.n_names == n && d->names_digest == digest_names(names, n);
}

/* --- members --- */

static void follow_passes(struct dnssync *d, struct mono now, const struct dnssync_member *m)
{
	struct dnssync_status s;

	if (!m->is_live || !dnssync_status_decode(m->status, &s) ||
		s.names_digest != d->names_digest)
		return;
	d->is_alone = false;
	d->rank += strcmp(m->name, d->node) < 0;
	if (s.pass <= d->last_pass)
		return;
	d->last_pass = s.pass;
	d->last_pass_at = now;
	d->is_stale |= s.records_digest != d->records_digest;
}

void dnssync_update(struct dnssync *d, struct mono now, uint32_t cluster,
	const struct dnssync_member *members, size_t n)
{
	d->cluster = cluster;
	snprintf(d->node, sizeof(d->node), "%s", members[0].name);
	d->rank = 0;
	d->is_alone = true;
	for (size_t i = 1; i < n; i++)
		follow_passes(d, now, &members[i]);
	dnssync_assess(d, now, members, n);
}

void dnssync_fill_status(const struct dnssync *d, struct dnssync_status *s)
{
	s->names_digest = d->names_digest;
	s->records_digest = d->records_digest;
	s->pass = d->own_pass;
	s->heartbeat = d->heartbeat;
}

/* --- passes --- */

static bool is_due(struct dnssync *d, struct mono now)
{
	uint64_t rank_ms = (uint64_t)d->rank * RANK_MS;
	uint64_t turn_ms = TURN_MS + (d->last_pass == d->own_pass ? OWN_TURN_AGAIN_MS : rank_ms);

	/* A deleted member that adds itself again waits only this long for a heartbeat. */
	if (d->is_alone && d->contested_at.us != 0 && 2 * dnssync_heartbeat_ms(d) < turn_ms)
		turn_ms = 2 * dnssync_heartbeat_ms(d);
	dnssync_make_plan(d, now, now);
	if (d->n_changes == 0)
		d->pending_since = (struct mono){0};
	else if (d->pending_since.us == 0)
		d->pending_since = now;
	return d->failures > 0 || d->is_stale ||
	       (d->n_changes > 0 && dnssync_has_passed(now, d->pending_since, rank_ms)) ||
	       dnssync_has_passed(now, d->last_pass_at, turn_ms) ||
	       dnssync_has_passed(now, d->own_pass_at, OWN_PASS_MAX_MS);
}

bool dnssync_begin(struct dnssync *d, struct mono now)
{
	if (d->phase != DNSSYNC_IDLE || !is_due(d, now) || !mono_reached(now, d->not_before))
		return false;
	d->phase = DNSSYNC_READING;
	d->began_at = now;
	d->is_stale = false;
	return true;
}

static void report(struct dnssync *d, const struct dnssync_record *r, struct dnssync_event event)
{
	event.ip = r->ip;
	event.of = dnssync_owner(d, r);
	d->config.changed(d->config.arg, &event);
}

void dnssync_set_records(struct dnssync *d, struct mono now, size_t i,
	const struct dnssync_record *records, size_t n)
{
	struct dnssync_name *name = &d->names[i];
	struct mono seen_at[DNSSYNC_RECORDS_MAX];

	for (size_t k = 0; k < name->n; k++)
		if (!dnssync_find(records, n, name->records[k].ip))
			report(d, &name->records[k], (struct dnssync_event){.name = i});
	for (size_t k = 0; k < n; k++) {
		const struct dnssync_record *old =
			dnssync_find(name->records, name->n, records[k].ip);
		bool is_same = old && (!old->id[0] || strcmp(old->id, records[k].id) == 0);

		seen_at[k] = is_same ? old->_seen_at : now;
		dnssync_note_mark(d, now, &records[k]);
		if (!old && name->is_known)
			report(d, &records[k], (struct dnssync_event){.name = i, .is_added = true});
	}
	for (size_t k = 0; k < n; k++) {
		name->records[k] = records[k];
		name->records[k]._seen_at = seen_at[k];
	}
	name->n = n;
	name->is_known = true;
}

void dnssync_skip_name(struct dnssync *d, size_t name)
{
	d->names[name].is_known = false;
	d->names[name].n = 0;
}

size_t dnssync_plan(struct dnssync *d, struct mono now, const struct dnssync_change **ret)
{
	d->phase = DNSSYNC_CHANGING;
	if (d->readable_since.us == 0)
		d->readable_since = now;
	dnssync_make_plan(d, now, d->began_at);
	d->heartbeat += d->n_changes > 0;
	*ret = d->changes;
	return d->n_changes;
}

void dnssync_applied(struct dnssync *d, struct mono now, size_t i)
{
	const struct dnssync_change *c;
	const struct dnssync_entry *e;
	struct dnssync_name *name;
	size_t k = 0;

	if (d->phase != DNSSYNC_CHANGING || i >= d->n_changes)
		return;
	c = &d->changes[i];
	name = &d->names[c->name];
	e = dnssync_entry_of(d, &c->record);
	if (e && e->is_own && c->action != DNSSYNC_DELETE)
		d->heartbeat_at = now;
	if (c->action != DNSSYNC_MARK)
		report(d, &c->record,
			(struct dnssync_event){.name = c->name,
				.is_added = c->action == DNSSYNC_ADD,
				.is_own = true});
	while (k < name->n && strcmp(name->records[k].id, c->record.id) != 0)
		k++;
	if (c->action == DNSSYNC_ADD && name->n < DNSSYNC_RECORDS_MAX) {
		name->records[name->n] = c->record;
		name->records[name->n++]._seen_at = now;
	} else if (c->action == DNSSYNC_MARK && k < name->n) {
		name->records[k] = c->record;
	} else if (c->action == DNSSYNC_DELETE && k < name->n) {
		name->records[k] = name->records[--name->n];
	}
}

/* Comments are left out, so that a heartbeat makes no other member read. */
static uint64_t digest_records(const struct dnssync *d)
{
	uint64_t digest = 0;

	for (size_t i = 0; i < d->config.n_names; i++)
		for (size_t k = 0; k < d->names[i].n; k++) {
			const struct dnssync_record *r = &d->names[i].records[k];

			digest += prng_mix(
				prng_mix((uint64_t)i << 32 | r->ttl) ^
				fnv64(FNV64_START, span_of(r->ip.bytes, sizeof(r->ip.bytes))));
		}
	return digest;
}

static uint64_t retry_ms(const struct dnssync *d, unsigned retry_after_s)
{
	uint64_t first_ms = RETRY_FIRST_MS + d->config.n_names * RETRY_FIRST_PER_NAME_MS;
	uint64_t max_ms = RETRY_MAX_MS + d->config.n_names * RETRY_MAX_PER_NAME_MS;
	uint64_t ms = first_ms << (d->failures < 8 ? d->failures : 8);
	uint64_t asked_ms =
		1000 *
		(uint64_t)(retry_after_s < RETRY_AFTER_MAX_S ? retry_after_s : RETRY_AFTER_MAX_S);

	ms = ms < max_ms ? ms : max_ms;
	return ms > asked_ms ? ms : asked_ms;
}

void dnssync_end(
	struct dnssync *d, struct mono now, enum dnssync_result result, unsigned retry_after_s)
{
	uint64_t digest = digest_records(d);

	if (d->phase == DNSSYNC_READING)
		d->readable_since = (struct mono){0};
	d->phase = DNSSYNC_IDLE;
	d->pending_since = (struct mono){0};
	if (result == DNSSYNC_FAILED) {
		d->not_before = mono_add_ms(now, retry_ms(d, retry_after_s));
		d->failures++;
		return;
	}
	d->failures = 0;
	/* Members whose tokens see different zones must not make each other read without end. */
	if (digest != d->records_digest || dnssync_has_passed(now, d->last_pass_at, TURN_MS))
		d->own_pass = ++d->last_pass;
	d->records_digest = digest;
	d->own_pass_at = d->last_pass_at = now;
	d->not_before = mono_add_ms(now, PAUSE_MS + d->config.n_names * PAUSE_PER_NAME_MS);
}

/* --- status --- */

unsigned dnssync_failures(const struct dnssync *d)
{
	return d->failures;
}

const struct dnssync_record *dnssync_records(const struct dnssync *d, size_t name, size_t *ret_n)
{
	*ret_n = d->names[name].n;
	return d->names[name].is_known ? d->names[name].records : NULL;
}

const struct dnssync_address *dnssync_owner(
	const struct dnssync *d, const struct dnssync_record *record)
{
	const struct dnssync_entry *e = dnssync_entry_of(d, record);

	return e ? &e->a : NULL;
}

const struct dnssync_address *dnssync_announced(const struct dnssync *d, size_t i)
{
	return i < d->n_entries && d->entries[i].is_announced ? &d->entries[i].a : NULL;
}
