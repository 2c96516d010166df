/* Decides which records are right, from the true state of the machines and the network. It uses nothing
 * that lib/dnssync has concluded. */
#include "world.h"

/* A machine that a drain cannot reach does not count as drained. */
static bool works(const struct world *w, const struct machine *m)
{
	return machine_runs(m) && m->state == MACHINE_SERVING && !fault_has(w, m, FAULT_OFFLINE) &&
	       !fault_has(w, m, FAULT_CLOSED) && !cluster_has_item(m, ITEM_DRAINED, m->name);
}

static bool can_write(const struct world *w, const struct machine *m)
{
	return machine_runs(m) && m->state == MACHINE_SERVING && !fault_has(w, m, FAULT_OFFLINE) &&
	       !fault_of_api(w, m);
}

/* Tests whether a machine and all other running ones hear each other. */
static bool is_connected(const struct world *w, const struct machine *m)
{
	for (const struct machine *o = w->machines; o < w->machines + w->plan.n_machines; o++)
		if (machine_runs(o) && !fault_has(w, o, FAULT_OFFLINE) &&
			(!fault_passes(w, m, o, false) || !fault_passes(w, o, m, false)))
			return false;
	return true;
}

static bool is_current(const struct machine *m, uint32_t address)
{
	return m && (m->addresses[0] == address || m->addresses[1] == address);
}

/* A working machine belongs in DNS if it can use the API, or if one that hears it can. */
static bool must_be_present(const struct world *w, const struct machine *m)
{
	if (!works(w, m) || fault_has(w, m, FAULT_CERTIFICATE))
		return false;
	for (const struct machine *o = w->machines; o < w->machines + w->plan.n_machines; o++)
		if (can_write(w, o) && (o == m || is_connected(w, m)))
			return true;
	return false;
}

/* A deletion needs a working machine that can use the API. For IPv6, that must be each one. */
static bool can_be_deleted(const struct world *w, uint32_t address)
{
	bool has_writer = false;

	for (const struct machine *m = w->machines; m < w->machines + w->plan.n_machines; m++) {
		bool is_writer = can_write(w, m) && !fault_has(w, m, FAULT_CERTIFICATE);

		if (works(w, m) && !is_writer && (address & ADDRESS_IPV6) && m->addresses[1])
			return false;
		has_writer |= works(w, m) && is_writer;
	}
	return has_writer;
}

static bool is_marked(const struct stored *r)
{
	return strncmp(r->r.comment, "aegislb 1a2b3c4d/", 17) == 0;
}

/* Finds the machine that a mark names. */
static const struct machine *machine_of(const struct world *w, const struct stored *r)
{
	return &w->machines[strstr(r->r.comment, " n")[2] - '0'];
}

/* A stranger responds at a former address. Only its machine, or a `forget`, can tell the others so. */
static bool is_known_as_former(const struct world *w, const struct machine *m)
{
	for (const struct machine *o = w->machines; o < w->machines + w->plan.n_machines; o++)
		if (m->is_forgotten && works(w, o) && !cluster_has_item(o, ITEM_REMOVED, m->name))
			return false;
	return m->is_forgotten || (can_write(w, m) && (works(w, m) || is_connected(w, m)) &&
					  !fault_has(w, m, FAULT_CERTIFICATE));
}

/* Tests whether a record must go. Without a mark, only a running machine can claim its address. */
static bool must_be_absent(const struct world *w, const struct stored *r)
{
	const struct machine *m = w->owners[r->address];

	if (!can_be_deleted(w, r->address))
		return false;
	if (!is_current(m, r->address) || m->is_forgotten)
		return is_marked(r) && is_known_as_former(w, machine_of(w, r));
	if (works(w, m))
		return false;
	if (machine_runs(m) && !fault_has(w, m, FAULT_OFFLINE) && is_connected(w, m))
		return true;
	/* Behind a cut, a drained machine's port responds, and the others may not know of the drain. */
	return is_marked(r) && !(machine_runs(m) && cluster_has_item(m, ITEM_DRAINED, m->name));
}

static bool is_there(const struct world *w, const struct stored *r, bool at_nameservers)
{
	return at_nameservers ? r->shown <= w->now && w->now < r->hidden : r->exists;
}

/* Returns an address that is wrongly present or absent, or 0. */
static uint32_t find_wrong(struct world *w, const struct name *name, bool at_nameservers)
{
	bool has[ADDRESSES] = {false}, has_ipv4 = false;
	uint32_t wrong = 0;

	for (const struct stored *r = name->records; r < name->records + name->n; r++) {
		if (!is_there(w, r, at_nameservers))
			continue;
		has[r->address] = true;
		has_ipv4 |= r->address < ADDRESS_IPV6;
		if (must_be_absent(w, r))
			wrong = r->address;
	}
	if (!has_ipv4)
		world_fail(w, "name %td has no IPv4 address at the %s", name - w->names,
			at_nameservers ? "nameservers" : "API");
	for (const struct machine *m = w->machines; m < w->machines + w->plan.n_machines; m++)
		for (size_t i = 0; i < 2 && m->addresses[i]; i++)
			if (!has[m->addresses[i]] && must_be_present(w, m))
				wrong = m->addresses[i];
	return wrong;
}

void oracle_check(struct world *w)
{
	uint64_t *figures[] = {&w->figures.api_us, &w->figures.nameservers_us};

	for (size_t at = 0; at < 2; at++) {
		uint32_t wrong = 0;

		for (const struct name *name = w->names; name < w->names + w->plan.n_names;
			name++) {
			uint32_t address = find_wrong(w, name, at);

			wrong = address ? address : wrong;
		}
		if (w->now <= w->last_fault)
			*figures[at] = 0;
		else if (wrong || w->is_wrong[at])
			*figures[at] = w->now - w->last_fault;
		if (at == 0 && wrong && !w->is_wrong[at])
			world_trace(w, NULL, "the API is wrong about .%u", wrong);
		if (at == 0 && !wrong && w->is_wrong[at])
			world_trace(w, NULL, "the API is right");
		w->is_wrong[at] = wrong;
	}
}

void oracle_change(struct world *w, const struct dnssync_change *c, const struct stored *old)
{
	uint32_t address = c->record.ip.bytes[15];
	const struct machine *m = w->owners[address];
	const struct name *name = &w->names[c->name];
	uint8_t *removals = &w->removals[c->name][address];

	if (address & ADDRESS_FOREIGN)
		world_fail(w, "the foreign address .%u is changed", address);
	if (c->action == DNSSYNC_ADD &&
		(c->record.ttl != name->ttl || c->record.is_proxied != name->is_proxied))
		world_fail(w, "a new record does not have the settings of the others");
	if (c->action == DNSSYNC_ADD && !m)
		world_fail(w, ".%u is added, which no machine ever had", address);
	if (w->now < w->plan.begin) {
		if (c->action == DNSSYNC_DELETE)
			world_fail(w, ".%u is deleted before any fault", address);
		return;
	}
	/* A machine replaces another's mark on its record once, which may be long after the start. */
	w->figures.writes += c->action != DNSSYNC_MARK || !old || !strstr(old->r.comment, "/0 ");
	if (c->action == DNSSYNC_DELETE && is_current(m, address) && works(w, m) &&
		++*removals > w->figures.removals)
		w->figures.removals = *removals;
	if (c->action == DNSSYNC_ADD && m && w->plan.starts_uncertified &&
		fault_has(w, m, FAULT_CERTIFICATE))
		world_fail(w, "%s is added without its certificate", m->name);
}
