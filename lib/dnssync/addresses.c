/* Judges each address by the state of its member and, while that is lost, by its signs of life. */
#include "dnssync/private.h"

#include <stdio.h>

enum {
	/* With the failure timeout and three calls of 3 s, this is below 30 s. A restart is shorter. */
	LOST_MS = 15000,
	STOPPING_MAX_S = 30, /* the default of limits.graceful_stop, which a restart may add */
	CLOSED_MS = 10000,
	PROBE_MS = 5000,
	/* Early enough for the other side to read the heartbeat before its LOST_MS end. */
	FIRST_HEARTBEAT_MS = 3000,
	HEARTBEAT_MS = 20000,
	HEARTBEAT_PER_NAME_MS = 700, /* keeps many zones within the API's limit */
	CONTESTED_MS = 120000, /* a member that was deleted has returned by then, if it runs */
	/* When a node's own network returns, the API may respond before its peers do. */
	READABLE_MS = 10000,
};

const char *dnssync_standing_text(enum dnssync_standing standing)
{
	static const char *const texts[] = {
		[DNSSYNC_SERVING] = "can serve",
		[DNSSYNC_WAITING] = "is waiting for a certificate",
		[DNSSYNC_DRAINED] = "is drained",
		[DNSSYNC_CLOSED] = "cannot accept connections there",
		[DNSSYNC_LOST] = "does not respond",
		[DNSSYNC_FORGOTTEN] = "is no longer a member",
		[DNSSYNC_OBSOLETE] = "no longer has that address",
	};

	return texts[standing];
}

static bool is_lost(enum dnssync_standing standing)
{
	return standing == DNSSYNC_LOST || standing == DNSSYNC_FORGOTTEN;
}

static size_t index_of(const struct dnssync_entry *entries, size_t n, struct dnssync_ip ip)
{
	size_t i = 0;

	while (i < n && !dnssync_ip_eq(entries[i].a.ip, ip))
		i++;
	return i;
}

static bool read_own_mark(
	const struct dnssync *d, const struct dnssync_record *r, struct dnssync_mark *ret)
{
	return dnssync_mark_read(r->comment, ret) && ret->cluster == d->cluster;
}

const struct dnssync_entry *dnssync_entry_of(
	const struct dnssync *d, const struct dnssync_record *r)
{
	size_t i = index_of(d->entries, d->n_entries, r->ip);
	struct dnssync_mark mark;

	return i < d->n_entries && (d->entries[i].is_announced || read_own_mark(d, r, &mark))
		       ? &d->entries[i]
		       : NULL;
}

const struct dnssync_record *dnssync_find(
	const struct dnssync_record *records, size_t n, struct dnssync_ip ip)
{
	for (size_t i = 0; i < n; i++)
		if (dnssync_ip_eq(records[i].ip, ip))
			return &records[i];
	return NULL;
}

const struct dnssync_name *dnssync_first_name(const struct dnssync *d, struct dnssync_ip ip)
{
	for (size_t i = 0; i < d->config.n_names; i++)
		if (dnssync_find(d->names[i].records, d->names[i].n, ip))
			return &d->names[i];
	return NULL;
}

/* --- the entries --- */

/* The entries as the members and the records describe them now, without their history. */
struct survey {
	struct dnssync_entry all[DNSSYNC_ADDRESSES_MAX];
	size_t n;
};

/* Several members may share an address, as behind one router. The one in the best state counts. */
static void offer(struct survey *s, struct dnssync_entry e, const char *node)
{
	size_t i = index_of(s->all, s->n, e.a.ip);

	snprintf(e.a.node, sizeof(e.a.node), "%s", node);
	if (i == s->n && s->n < DNSSYNC_ADDRESSES_MAX)
		s->all[s->n++] = e;
	else if (i < s->n && e.is_announced &&
		 (e.a.standing < s->all[i].a.standing ||
			 (e.a.standing == s->all[i].a.standing &&
				 strcmp(node, s->all[i].a.node) < 0)))
		s->all[i] = e;
}

static enum dnssync_standing lost_standing(const struct dnssync *d, const char *node)
{
	return d->config.is_removed(d->config.arg, node) ? DNSSYNC_FORGOTTEN : DNSSYNC_LOST;
}

static void survey_member(const struct dnssync *d, struct survey *s, const struct dnssync_member *m)
{
	struct dnssync_status status;
	uint32_t stopping_s;

	if (m->is_private || !dnssync_status_decode(m->status, &status))
		return;
	stopping_s = status.stopping_s < STOPPING_MAX_S ? status.stopping_s : STOPPING_MAX_S;
	for (size_t i = 0; i < status.n_addresses; i++) {
		const struct dnssync_public *p = &status.addresses[i];
		struct dnssync_entry e = {.a.ip = p->ip,
			.is_announced = true,
			.has_exited = m->has_exited,
			.marks_itself = m->is_live && status.names_digest == d->names_digest,
			.grace_ms = m->is_drained ? 0 : LOST_MS + 1000 * stopping_s,
			.port = p->port,
			.has_tls = p->has_tls,
			.heartbeat = status.heartbeat};

		if (!m->is_live)
			e.a.standing = lost_standing(d, m->name);
		else if (m->is_drained)
			e.a.standing = DNSSYNC_DRAINED;
		else if (status.is_closed || p->port == 0)
			e.a.standing = DNSSYNC_CLOSED;
		else
			e.a.standing = status.lacks_certificate ? DNSSYNC_WAITING : DNSSYNC_SERVING;
		offer(s, e, m->name);
	}
}

/* Judges an address that only a record knows, by the member that its mark names. */
static enum dnssync_standing marked_standing(
	const struct dnssync *d, const char *node, const struct dnssync_member *members, size_t n)
{
	struct dnssync_status status;

	for (const struct dnssync_member *m = members; m < members + n; m++)
		if (m->is_live && strcmp(m->name, node) == 0)
			return m->is_private || dnssync_status_decode(m->status, &status)
				       ? DNSSYNC_OBSOLETE
				       : DNSSYNC_WAITING;
	return lost_standing(d, node);
}

static void survey_records(const struct dnssync *d, struct survey *s,
	const struct dnssync_member *members, size_t n_members)
{
	struct dnssync_entry e = {0};
	struct dnssync_mark mark;

	/* An unknown member is probed at a port that the others use. */
	for (size_t i = 0; i < s->n && e.port == 0; i++)
		e = (struct dnssync_entry){.port = s->all[i].port, .has_tls = s->all[i].has_tls};
	for (const struct dnssync_name *name = d->names; name < d->names + d->config.n_names;
		name++)
		for (const struct dnssync_record *r = name->records; r < name->records + name->n;
			r++) {
			if (index_of(s->all, s->n, r->ip) < s->n || !read_own_mark(d, r, &mark))
				continue;
			e.a.ip = r->ip;
			e.grace_ms = LOST_MS;
			e.a.standing = marked_standing(d, mark.node, members, n_members);
			offer(s, e, mark.node);
		}
}

static void keep_history(struct dnssync_entry *e, const struct dnssync_entry *old)
{
	/* A third member may pass on a lost one's status, which must not hide its next heartbeat. */
	if (e->heartbeat < old->heartbeat || is_lost(old->a.standing))
		e->heartbeat = old->heartbeat;
	if (e->a.standing != old->a.standing &&
		!(is_lost(e->a.standing) && is_lost(old->a.standing)))
		return;
	e->since = old->since;
	e->probe_at = old->probe_at;
	e->replied_at = old->replied_at;
	e->heartbeat_at = old->heartbeat_at;
}

/* A lost member that still runs may be about to delete this node's records. One whose port replies
 * probably gets replies too, and needless heartbeats would keep this node in DNS after its death. */
static bool may_delete_ours(struct mono now, const struct dnssync_entry *e)
{
	bool is_unreachable = !e->has_exited &&
			      dnssync_has_passed(now, e->replied_at, PROBE_MS + FIRST_HEARTBEAT_MS);

	return is_lost(e->a.standing) && (is_unreachable || e->heartbeat_at.us != 0) &&
	       dnssync_has_passed(now, e->since, FIRST_HEARTBEAT_MS);
}

void dnssync_assess(
	struct dnssync *d, struct mono now, const struct dnssync_member *members, size_t n)
{
	struct survey s;

	s.n = 0;
	for (size_t i = 0; i < n; i++)
		survey_member(d, &s, &members[i]);
	survey_records(d, &s, members, n);
	for (struct dnssync_entry *e = s.all; e < s.all + s.n; e++) {
		size_t old = index_of(d->entries, d->n_entries, e->a.ip);

		e->is_own = strcmp(e->a.node, d->node) == 0;
		e->since = now;
		if (old < d->n_entries)
			keep_history(e, &d->entries[old]);
		if (is_lost(e->a.standing) && !dnssync_first_name(d, e->a.ip))
			e->since = now;
		if (may_delete_ours(now, e))
			d->contested_at = now;
	}
	memcpy(d->entries, s.all, s.n * sizeof(*s.all));
	d->n_entries = s.n;
}

/* --- signs of life --- */

/* A new address counts as lost until the next dnssync_assess(), so that nothing is done about it yet. */
void dnssync_note_mark(struct dnssync *d, struct mono now, const struct dnssync_record *r)
{
	size_t i = index_of(d->entries, d->n_entries, r->ip);
	struct dnssync_entry *e = &d->entries[i];
	struct dnssync_mark mark;

	if (i == DNSSYNC_ADDRESSES_MAX || !read_own_mark(d, r, &mark))
		return;
	if (i == d->n_entries) {
		*e = (struct dnssync_entry){.a = {.ip = r->ip, .standing = DNSSYNC_LOST},
			.grace_ms = LOST_MS,
			.since = now};
		memcpy(e->a.node, mark.node, sizeof(e->a.node));
		d->n_entries++;
	}
	if (d->heartbeat < mark.heartbeat)
		d->heartbeat = mark.heartbeat;
	if (mark.heartbeat <= e->heartbeat)
		return;
	e->heartbeat = mark.heartbeat;
	if (is_lost(e->a.standing))
		e->heartbeat_at = now;
}

bool dnssync_next_probe(struct dnssync *d, struct mono now, struct dnssync_probe *ret)
{
	for (struct dnssync_entry *e = d->entries; e < d->entries + d->n_entries; e++) {
		if (e->a.standing != DNSSYNC_LOST || e->port == 0 ||
			!dnssync_has_passed(now, e->probe_at, PROBE_MS) ||
			!dnssync_first_name(d, e->a.ip))
			continue;
		e->probe_at = now;
		*ret = (struct dnssync_probe){e->a.ip, e->port, e->has_tls};
		return true;
	}
	return false;
}

void dnssync_probe_replied(struct dnssync *d, struct mono now, struct dnssync_ip ip)
{
	size_t i = index_of(d->entries, d->n_entries, ip);

	if (i < d->n_entries)
		d->entries[i].replied_at = now;
}

/* A forgotten member's address may belong to a stranger, so its port does not count. */
static bool is_silent(const struct dnssync_entry *e, struct mono now)
{
	return dnssync_has_passed(now, e->since, e->grace_ms) &&
	       (e->a.standing == DNSSYNC_FORGOTTEN ||
		       dnssync_has_passed(now, e->replied_at, e->grace_ms));
}

uint64_t dnssync_heartbeat_ms(const struct dnssync *d)
{
	return HEARTBEAT_MS + d->config.n_names * HEARTBEAT_PER_NAME_MS;
}

bool dnssync_is_unwanted(const struct dnssync *d, struct mono now, const struct dnssync_entry *e)
{
	if (e->a.standing == DNSSYNC_CLOSED)
		return dnssync_has_passed(now, e->since, CLOSED_MS);
	if (!is_lost(e->a.standing))
		return !dnssync_works(e);
	return is_silent(e, now) &&
	       dnssync_has_passed(now, e->heartbeat_at, 2 * dnssync_heartbeat_ms(d) + LOST_MS) &&
	       dnssync_has_passed(now, d->readable_since, READABLE_MS);
}

bool dnssync_owes_heartbeat(const struct dnssync *d, struct mono now)
{
	for (const struct dnssync_entry *e = d->entries; e < d->entries + d->n_entries; e++)
		if (may_delete_ours(now, e) && !mono_reached(d->heartbeat_at, e->since))
			return true;
	return !dnssync_has_passed(now, d->contested_at, CONTESTED_MS) &&
	       dnssync_has_passed(now, d->heartbeat_at, dnssync_heartbeat_ms(d));
}
