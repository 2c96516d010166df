/* Caches the members for other subsystems: this node first, then the others by name. */
#include "control/cluster/internal.h"

#include "control/cluster/config_agreement.h"
#include "log/log.h"

#include <stdlib.h>
#include <string.h>

/* --- addresses; lib/gossip stores IPv4 as mapped IPv6 --- */

struct addr cluster_addr_from(const struct gossip_addr *a)
{
	struct addr addr = addr_from_ipv6(a->ip, 0);

	addr.port = a->port;
	return addr;
}

struct gossip_addr cluster_addr_to(const struct addr *a)
{
	struct gossip_addr addr = {.port = a->port};

	addr_to_ipv6(a, addr.ip);
	return addr;
}

/* --- the cache --- */

_Static_assert(CLUSTER_SUSPECT == (int)GOSSIP_SUSPECT && CLUSTER_DEAD == (int)GOSSIP_DEAD &&
		       CLUSTER_LEFT == (int)GOSSIP_LEFT,
	"the states have the same values");

static void read_node(struct cluster *cl, struct cluster_entry *e)
{
	struct span body = gossip_record(cl->gossip, e->m.id, CLUSTER_RECORD_NODE);

	if (e->m.self)
		e->node = cl->node;
	else if (body.n == 0 || !cluster_node_decode(body, &e->node))
		e->node = (struct cluster_node){0};
	e->m.flags = e->node.flags;
	e->m.public_addresses = e->node.public_addresses;
	e->m.has_digest = e->node.has_digest;
	e->m.config_digest = cluster_differs_only_in_order(&e->node, &cl->node) ? cl->node.digest
										: e->node.digest;
	e->m.common_digest = e->node.common_digest;
}

static void fill(struct cluster *cl, struct cluster_entry *e, const struct gossip_member *g)
{
	uint64_t for_us = mono_diff_us(g->since, mono_now());

	cl->reorder = cl->reorder || strcmp(e->name, g->name) != 0;
	memcpy(e->name, g->name, strlen(g->name) + 1);
	memcpy(e->version, g->version, strlen(g->version) + 1);
	e->m = (struct cluster_member){
		.id = g->id,
		.name = e->name,
		.addr = cluster_addr_from(&g->addr),
		.state = (enum cluster_state)g->state,
		.self = g->self,
		.epoch = g->epoch,
		.balancer = g->balancer,
		.has_exited = g->has_exited,
		.incarnation = g->incarnation,
		.since_wall_us = log_wall_us() - for_us,
		.rtt_us = g->rtt_us,
		.version = e->version,
	};
	if (!cluster_enabled(cl))
		e->m.addr = (struct addr){0};
	e->revision = cl->revision;
	read_node(cl, e);
}

static int by_name(const void *a, const void *b)
{
	const struct cluster_entry *x = a, *y = b;

	if (x->m.self != y->m.self)
		return x->m.self ? -1 : 1;
	return strcmp(x->name, y->name);
}

static void collect(struct cluster *cl)
{
	struct gossip_member g;

	cl->n_entries = 0;
	for (size_t i = 0; i < gossip_count(cl->gossip); i++)
		if (gossip_member_at(cl->gossip, i, &g))
			fill(cl, &cl->entries[cl->n_entries++], &g);
	qsort(cl->entries, cl->n_entries, sizeof(*cl->entries), by_name);
	for (size_t i = 0; i < cl->n_entries; i++) { /* the strings moved with their entries */
		cl->entries[i].m.name = cl->entries[i].name;
		cl->entries[i].m.version = cl->entries[i].version;
	}
}

/* Rebuilds the sorted member list. Individual entries may be stale. */
static void sort_members(struct cluster *cl)
{
	if (cl->reorder || cl->n_entries != gossip_count(cl->gossip))
		collect(cl);
	cl->reorder = false;
}

static struct cluster_entry *refresh(struct cluster *cl, struct cluster_entry *e)
{
	struct gossip_member g;

	if (e->revision != cl->revision && gossip_find(cl->gossip, e->m.id, &g))
		fill(cl, e, &g);
	return e;
}

void cluster_entries_refresh(struct cluster *cl)
{
	sort_members(cl);
	for (size_t i = 0; i < cl->n_entries; i++)
		refresh(cl, &cl->entries[i]);
}

/* Returns NULL for an unknown member. */
static struct cluster_entry *find_entry(struct cluster *cl, uint64_t id)
{
	sort_members(cl);
	for (size_t i = 0; i < cl->n_entries; i++)
		if (cl->entries[i].m.id == id)
			return refresh(cl, &cl->entries[i]);
	return NULL;
}

/* One datagram may add many members. The first event inserts them all. */
void cluster_entry_changed(struct cluster *cl, uint64_t id)
{
	cl->revision++;
	if (!find_entry(cl, id))
		cl->reorder = true;
}

/* --- lookups --- */

size_t cluster_members(struct cluster *cl)
{
	sort_members(cl);
	return cl->n_entries;
}

const struct cluster_member *cluster_member_at(struct cluster *cl, size_t i)
{
	sort_members(cl);
	return i < cl->n_entries ? &refresh(cl, &cl->entries[i])->m : NULL;
}

const struct cluster_member *cluster_find(struct cluster *cl, uint64_t id)
{
	const struct cluster_entry *e = find_entry(cl, id);

	return e ? &e->m : NULL;
}

bool cluster_lacks_shared(struct cluster *cl, uint64_t id)
{
	const struct cluster_entry *e = find_entry(cl, id);

	return e && e->node.has_digest && e->node.shared == 0;
}

const char *cluster_member_name(struct cluster *cl, uint64_t id)
{
	const struct cluster_member *m = cluster_find(cl, id);

	return m ? m->name : "?";
}

const struct cluster_member *cluster_find_name(struct cluster *cl, const char *name)
{
	sort_members(cl);
	for (size_t i = 0; i < cl->n_entries; i++)
		if (strcmp(cl->entries[i].name, name) == 0)
			return &refresh(cl, &cl->entries[i])->m;
	return NULL;
}

const char *cluster_state_name(enum cluster_state state)
{
	static const char *const names[] = {
		[CLUSTER_ALIVE] = "alive",
		[CLUSTER_SUSPECT] = "suspect",
		[CLUSTER_DEAD] = "dead",
		[CLUSTER_LEFT] = "left",
	};

	return names[state];
}

bool cluster_is_in_contact(const struct cluster *cl, const struct cluster_member *m)
{
	struct gossip_member g;

	return cluster_is_live(m) && gossip_find(cl->gossip, m->id, &g) &&
	       (g.hears_us || !g.observed);
}

struct gossip_self cluster_connectivity(const struct cluster *cl)
{
	struct gossip_self self;

	gossip_self(cl->gossip, &self);
	return self;
}
