/* Derives the changes from the known records. A name never loses its last address, because each deletion
 * is planned together with a mark on an anchor: a record that stays, and that has had time to propagate.
 * If two nodes delete each other's records at once, the second mark fails, and so does its deletion. */
#include "dnssync/private.h"

enum {
	AUTOMATIC_TTL = 1,
	DEFAULT_TTL_S = 60,
	STEADY_MS = 15000, /* a member that keeps crashing is not added each time it starts */
	PROPAGATION_MS = 10000,
};

/* The plan for one name. The arrays are indexed like its records. */
struct draft {
	const struct dnssync *d;
	struct mono now;
	const struct dnssync_name *name;
	const struct dnssync_entry *entries[DNSSYNC_RECORDS_MAX]; /* NULL: it is left alone */
	bool deletes[DNSSYNC_RECORDS_MAX], anchors[DNSSYNC_RECORDS_MAX];
};

static bool serves(const struct dnssync_entry *e)
{
	return e && e->a.standing == DNSSYNC_SERVING;
}

static bool is_same_family(struct dnssync_ip a, struct dnssync_ip b)
{
	return dnssync_is_ipv4(a) == dnssync_is_ipv4(b);
}

/* Resolvers remember for long that a name has no record of a type. So one stays if a member can serve that
 * type. Most visitors need IPv4, so its last record also stays while the address may return. */
static bool needs_anchor_of_its_family(const struct dnssync *d, const struct dnssync_entry *e)
{
	for (const struct dnssync_entry *o = d->entries; o < d->entries + d->n_entries; o++)
		if (serves(o) && is_same_family(o->a.ip, e->a.ip))
			return true;
	return dnssync_is_ipv4(e->a.ip) && e->a.standing < DNSSYNC_FORGOTTEN;
}

/* Only a node that has a record itself may delete another node's. */
static void plan_deletion(struct draft *p, size_t i)
{
	const struct dnssync_entry *e = p->entries[i];
	bool needs_family = needs_anchor_of_its_family(p->d, e);

	for (size_t k = 0; k < p->name->n && !p->deletes[i]; k++) {
		const struct dnssync_entry *anchor = p->entries[k];

		if (serves(anchor) && (anchor->is_own || e->is_own) &&
			(!needs_family || is_same_family(anchor->a.ip, e->a.ip)) &&
			dnssync_has_passed(p->now, p->name->records[k]._seen_at, PROPAGATION_MS))
			p->deletes[i] = p->anchors[k] = true;
	}
}

static void add_change(struct dnssync *d, const struct draft *p, enum dnssync_action action,
	const struct dnssync_record *r, const struct dnssync_mark *mark)
{
	if (d->n_changes < DNSSYNC_CHANGES_MAX) {
		struct dnssync_change *c = &d->changes[d->n_changes];

		*c = (struct dnssync_change){action, (size_t)(p->name - d->names), *r};
		if (mark)
			dnssync_mark_write(c->record.comment, mark);
	}
	d->n_changes++;
}

static struct dnssync_mark mark_for(const struct dnssync *d, const struct dnssync_entry *e)
{
	struct dnssync_mark mark = {d->cluster, e->is_own ? d->heartbeat + 1 : 0, ""};

	memcpy(mark.node, e->a.node, sizeof(mark.node));
	return mark;
}

/* Each node writes one heartbeat at the start, which shows early whether its token may write. */
static void plan_mark(struct dnssync *d, const struct draft *p, size_t i, bool owes_heartbeat)
{
	const struct dnssync_record *r = &p->name->records[i];
	const struct dnssync_entry *e = p->entries[i];
	struct dnssync_mark old, mark = mark_for(d, e);
	bool is_marked = dnssync_mark_read(r->comment, &old) && old.cluster == mark.cluster &&
			 strcmp(old.node, mark.node) == 0;
	/* One name is enough for a heartbeat, because a pass reads them all. */
	bool beats = is_marked && (owes_heartbeat || old.heartbeat == 0) &&
		     dnssync_first_name(d, r->ip) == p->name;

	if (!e->is_own && e->marks_itself && !p->anchors[i])
		return;
	if (!is_marked || (e->is_own && dnssync_works(e) && (p->anchors[i] || beats)))
		add_change(d, p, DNSSYNC_MARK, r, &mark);
	else if (p->anchors[i])
		add_change(d, p, DNSSYNC_MARK, r, NULL);
}

static bool has_proxied_name(const struct dnssync *d)
{
	for (size_t i = 0; i < d->config.n_names; i++)
		if (d->names[i].n > 0 && d->names[i].records[0].is_proxied)
			return true;
	return false;
}

/* A new record has the TTL and the proxy setting of the others, preferably of one of its type. A name's
 * first record must not publish an address that the proxy hides for another name. */
static struct dnssync_record new_record(
	const struct dnssync *d, const struct dnssync_name *name, struct dnssync_ip ip)
{
	struct dnssync_record r = {
		.ip = ip, .ttl = AUTOMATIC_TTL, .is_proxied = has_proxied_name(d)};

	for (size_t i = 0; i < name->n; i++)
		if (i == 0 || is_same_family(name->records[i].ip, ip)) {
			r.ttl = name->records[i].ttl;
			r.is_proxied = name->records[i].is_proxied;
		}
	if (r.ttl == AUTOMATIC_TTL && !r.is_proxied)
		r.ttl = DEFAULT_TTL_S;
	return r;
}

static void plan_additions(struct dnssync *d, const struct draft *p)
{
	size_t room = DNSSYNC_RECORDS_MAX - p->name->n;
	bool is_served = false;

	for (size_t i = 0; i < p->name->n; i++)
		is_served |= !p->entries[i] || !dnssync_is_unwanted(d, p->now, p->entries[i]);
	for (const struct dnssync_entry *e = d->entries; e < d->entries + d->n_entries; e++) {
		struct dnssync_record r;
		struct dnssync_mark mark;

		if (!serves(e) || room == 0 ||
			dnssync_find(p->name->records, p->name->n, e->a.ip) ||
			(is_served && !dnssync_has_passed(p->now, e->since, STEADY_MS)))
			continue;
		r = new_record(d, p->name, e->a.ip);
		mark = mark_for(d, e);
		add_change(d, p, DNSSYNC_ADD, &r, &mark);
		room--;
	}
}

static void plan_name(
	struct dnssync *d, struct mono now, const struct dnssync_name *name, bool owes_heartbeat)
{
	struct draft p = {.d = d, .now = now, .name = name};
	size_t before = d->n_changes;

	for (size_t i = 0; i < name->n; i++)
		p.entries[i] = dnssync_entry_of(d, &name->records[i]);
	for (size_t i = 0; i < name->n; i++)
		if (p.entries[i] && dnssync_is_unwanted(d, now, p.entries[i]))
			plan_deletion(&p, i);
	for (size_t i = 0; i < name->n; i++)
		if (p.deletes[i])
			add_change(d, &p, DNSSYNC_DELETE, &name->records[i], NULL);
		else if (p.entries[i])
			plan_mark(d, &p, i, owes_heartbeat);
	plan_additions(d, &p);
	if (d->n_changes > DNSSYNC_CHANGES_MAX) /* the name waits for the next pass */
		d->n_changes = before;
}

void dnssync_make_plan(struct dnssync *d, struct mono now, struct mono read_at)
{
	bool owes_heartbeat = dnssync_owes_heartbeat(d, now);

	d->n_changes = 0;
	for (const struct dnssync_name *name = d->names; name < d->names + d->config.n_names;
		name++)
		if (name->is_known)
			plan_name(d, read_at, name, owes_heartbeat);
}
