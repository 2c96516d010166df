/* The DNS provider. Its API applies a batch completely or not at all. Each record then reaches or leaves
 * the nameservers after its own delay. Name i is in zone i modulo the number of zones. */
#include "world.h"

#include "base/bug.h"

#include <stdio.h>

enum { PROPAGATION_S = 5 };

/* Half of the delays are the shortest or the longest, which reorder the most. */
static uint64_t propagate(struct world *w)
{
	uint64_t max = PROPAGATION_S * SECOND;
	uint64_t at = w->now + (world_between(w, 0, 1) ? world_between(w, 0, max)
						       : max * world_between(w, 0, 1));

	world_at(w, at, ON_PROPAGATED, 0, 0);
	return at;
}

static struct stored *add(struct world *w, struct name *name, const struct dnssync_record *r)
{
	struct stored *slot = name->records;

	while (slot < name->records + name->n && slot->hidden > w->now)
		slot++;
	name->n += slot == name->records + name->n;
	BUG_ON(name->n > STORED_MAX);
	*slot = (struct stored){*r, r->ip.bytes[15], true, propagate(w), FOREVER};
	snprintf(slot->r.id, sizeof(slot->r.id), "%u", ++w->last_id);
	return slot;
}

static struct stored *add_by_hand(struct world *w, struct name *name, uint32_t address)
{
	return add(w, name,
		&(struct dnssync_record){.ip = address_ip(address),
			.ttl = name->ttl,
			.is_proxied = name->is_proxied});
}

static void delete_record(struct world *w, struct stored *r)
{
	r->exists = false;
	r->hidden = propagate(w);
}

/* Finds a record by its id, or else by its address. */
static struct stored *find(struct name *name, const char *id, uint32_t address)
{
	for (struct stored *r = name->records; r < name->records + name->n; r++)
		if (r->exists && (id ? strcmp(r->r.id, id) == 0 : r->address == address))
			return r;
	return NULL;
}

/* Each name begins with the IPv4 address of one machine, and some of the other addresses. */
void provider_init(struct world *w)
{
	for (struct name *name = w->names; name < w->names + w->plan.n_names; name++) {
		uint64_t first = world_between(w, 1, w->plan.n_machines);

		name->ttl = world_between(w, 0, 1) ? 60 : 600;
		name->is_proxied = world_between(w, 0, 3) == 0;
		for (uint32_t address = 1; address < ADDRESSES; address++)
			if (w->owners[address] && (address == first || world_between(w, 0, 1)))
				add_by_hand(w, name, address)->shown = 0;
	}
}

void provider_count_call(struct world *w)
{
	while (w->oldest_call < w->n_calls &&
		(w->n_calls - w->oldest_call == CALLS_LIMIT ||
			w->calls[w->oldest_call % CALLS_LIMIT] + 5 * MINUTE <= w->now))
		w->oldest_call++;
	w->calls[w->n_calls++ % CALLS_LIMIT] = w->now;
	if (w->n_calls - w->oldest_call == CALLS_LIMIT)
		world_fail(w, "the account is blocked");
	if (w->now >= w->plan.begin && w->figures.calls < w->n_calls - w->oldest_call)
		w->figures.calls = w->n_calls - w->oldest_call;
}

void provider_read(struct world *w, uint32_t zone, struct listing listings[NAMES_MAX])
{
	for (uint32_t i = zone; i < w->plan.n_names; i += w->plan.n_zones) {
		const struct name *name = &w->names[i];
		struct listing *l = &listings[i];

		l->is_known = true;
		l->n = 0;
		for (const struct stored *r = name->records; r < name->records + name->n; r++)
			if (r->exists && l->n < DNSSYNC_RECORDS_MAX)
				l->records[l->n++] = r->r;
	}
}

bool provider_is_in_call(const struct world *w, struct call call, const struct dnssync_change *c)
{
	return c->name % w->plan.n_zones == call.zone &&
	       call.kind == (c->action == DNSSYNC_ADD ? CALL_ADD : CALL_CHANGE);
}

static void apply(struct world *w, const struct machine *m, const struct dnssync_change *c)
{
	static const char *const verbs[] = {"adds", "marks", "deletes"};
	struct name *name = &w->names[c->name];
	struct stored *r = find(name, c->record.id, 0);

	world_trace(w, m, "%s .%u of name %zu: %s", verbs[c->action], c->record.ip.bytes[15],
		c->name, c->record.comment);
	oracle_change(w, c, r);
	if (c->action == DNSSYNC_ADD)
		add(w, name, &c->record);
	else if (!r)
		world_fail(w, "a batch changes a record that it deletes");
	else if (c->action == DNSSYNC_DELETE)
		delete_record(w, r);
	else
		memcpy(r->r.comment, c->record.comment, sizeof(r->r.comment));
}

bool provider_batch(struct world *w, const struct machine *m, struct call call)
{
	const struct dnssync_change *first = m->pass.changes, *end = first + m->pass.n_changes;

	for (const struct dnssync_change *c = first; c < end; c++) {
		struct name *name = &w->names[c->name];
		bool conflicts = c->action == DNSSYNC_ADD
					 ? find(name, NULL, c->record.ip.bytes[15]) != NULL
					 : !find(name, c->record.id, 0);

		if (conflicts && provider_is_in_call(w, call, c)) {
			world_trace(w, m, "has a conflict about .%u of name %zu",
				c->record.ip.bytes[15], c->name);
			return false;
		}
	}
	for (int deletes = 1; deletes >= 0; deletes--)
		for (const struct dnssync_change *c = first; c < end; c++)
			if (provider_is_in_call(w, call, c) &&
				(c->action == DNSSYNC_DELETE) == deletes)
				apply(w, m, c);
	oracle_check(w);
	return true;
}

/* --- an operator at the provider's dashboard --- */

static bool has_other_ipv4(
	const struct world *w, const struct name *name, const struct stored * not )
{
	for (const struct stored *r = name->records; r < name->records + name->n; r++)
		if (r != not &&r->exists && r->shown <= w->now && r->address < ADDRESS_IPV6)
			return true;
	return false;
}

void provider_edit(struct world *w, const struct machine *m, enum edit edit)
{
	struct name *name = &w->names[world_between(w, 0, w->plan.n_names - 1)];
	struct stored *r = find(name, NULL, m->addresses[0]);

	if (r && edit == EDIT_DELETE && has_other_ipv4(w, name, r)) {
		delete_record(w, r);
	} else if (r && edit == EDIT_ADDRESS) {
		r->address = ++w->last_address;
		r->r.ip = address_ip(r->address);
	} else if (r && edit == EDIT_COMMENT) {
		snprintf(r->r.comment, sizeof(r->r.comment), "by hand");
	}
}

void provider_add_foreign(struct world *w)
{
	struct stored *r = add_by_hand(w, &w->names[world_between(w, 0, w->plan.n_names - 1)],
		++w->last_address | ADDRESS_FOREIGN);

	if (world_between(w, 0, 1))
		snprintf(r->r.comment, sizeof(r->r.comment), "aegislb 0badf00d/3 n0");
}
