/* Creates and configures an instance, and reports its status. */
#include "elect/elect.h"

#include "elect/private.h"

#include <stdlib.h>

static uint32_t key_of(const struct elect_vip *c)
{
	return elect_vip_key(c->ip, false);
}

bool elect_vips_clash(const struct elect_vip *vips, size_t n_vips)
{
	for (size_t i = 0; i < n_vips; i++)
		for (size_t j = 0; j < i; j++)
			if (key_of(&vips[i]) == key_of(&vips[j]))
				return true;
	return false;
}

/* Moves the state of the VIP at index `from` to `to`, and the reverse. */
static void swap_vips(struct elect *e, size_t from, size_t to)
{
	struct vip v = e->vips[to];

	e->vips[to] = e->vips[from];
	e->vips[from] = v;
	for (struct node *n = e->nodes; n < e->nodes + e->n_nodes; n++) {
		struct claim c = n->claims[to];

		n->claims[to] = n->claims[from];
		n->claims[from] = c;
	}
}

static bool is_listed(const struct elect_vip *vips, size_t n_vips, uint32_t key)
{
	for (size_t i = 0; i < n_vips; i++)
		if (key_of(&vips[i]) == key)
			return true;
	return false;
}

bool elect_set_vips(struct elect *e, struct mono now, const struct elect_vip *vips, size_t n_vips)
{
	if (n_vips > ELECT_VIPS_MAX || elect_vips_clash(vips, n_vips))
		return false;
	for (size_t i = e->n_vips; i-- > 0;)
		if (!is_listed(vips, n_vips, e->vips[i].key))
			swap_vips(e, i, --e->n_vips);
	for (size_t i = 0; i < n_vips; i++) {
		struct vip *v = elect_vip_by_key(e, key_of(&vips[i]));

		if (!v) {
			v = &e->vips[e->n_vips++];
			*v = (struct vip){.key = key_of(&vips[i]), .free_since = now};
			for (size_t k = 0; k < e->n_nodes; k++)
				e->nodes[k].claims[v - e->vips] = (struct claim){0};
		}
		v->c = vips[i];
		swap_vips(e, (size_t)(v - e->vips), i);
	}
	elect_link_groups(e);
	e->begun = false;
	return true;
}

static struct peer peer_of(struct elect *e, const struct elect_peer *p)
{
	const struct peer *before = elect_peer_at(e, &p->addr);
	struct peer peer = {.addr = p->addr, .late = p->late || (e->ever_begun && e->had_quorum)};

	if (before)
		peer = *before;
	peer.text = p->text;
	return peer;
}

static bool is_named(const struct peer *peers, size_t n, const struct elect_addr *addr)
{
	for (size_t i = 0; i < n; i++)
		if (elect_addr_eq(&peers[i].addr, addr))
			return true;
	return false;
}

static void fill_peers(struct elect *e, const struct elect_peer *peers, size_t n_peers)
{
	struct peer next[PEERS_MAX] = {0};
	size_t n = 0;

	for (size_t i = 0; i < n_peers && n < PEERS_MAX; i++)
		if (!elect_addr_eq(&peers[i].addr, &elect_self(e)->addr) &&
			!is_named(next, n, &peers[i].addr))
			next[n++] = peer_of(e, &peers[i]);
	/* Keep pending admissions even for addresses that are not configured. */
	for (size_t i = 0; i < e->n_peers && n < PEERS_MAX; i++) {
		if (!e->peers[i].awaited || is_named(next, n, &e->peers[i].addr))
			continue;
		next[n] = e->peers[i];
		next[n++].text = "";
	}
	memcpy(e->peers, next, n * sizeof(next[0]));
	elect_index_peers(e, n);
}

void elect_set_peers(struct elect *e, const struct elect_peer *peers, size_t n_peers)
{
	fill_peers(e, peers, n_peers);
	e->begun = false;
}

void elect_set_alone_delay(struct elect *e, uint32_t ms)
{
	e->alone_ms = ms;
}

void elect_set_stranded(struct elect *e, bool is_stranded)
{
	e->is_stranded = is_stranded;
}

void elect_set_drain(struct elect *e, uint32_t ms)
{
	e->drain_ms = ms;
}

struct elect *elect_new(const struct elect_config *config, struct mono now)
{
	struct elect *e;
	struct node *self;

	BUG_ON(config->id == 0 || config->heartbeat_ms == 0);
	e = calloc(1, sizeof(*e));
	if (!e)
		return NULL;
	e->rule = config->rule;
	e->spread = config->spread;
	e->heartbeat_ms = config->heartbeat_ms;
	e->failure_timeout_ms = config->failure_timeout_ms;
	e->alone_ms = config->alone_ms;
	e->run = config->run;
	e->started = now;
	e->deadline = now;
	e->has_gateway = config->has_gateway;
	e->may_serve_alone = config->resumed;
	e->other_left = config->resumed && config->other_left;
	e->was_alone = config->was_alone;
	e->healthy = true;
	e->had_quorum = config->was_quorate;
	self = elect_self(e);
	e->n_nodes = 1;
	self->id = config->id;
	self->addr = config->addr;
	self->member = self->balancer = self->role_known = true;
	self->state = ELECT_ALIVE;
	self->priority = ELECT_PRIORITY_FULL;
	strncpy(self->name, config->name, sizeof(self->name) - 1);
	fill_peers(e, config->peers, config->n_peers);
	if (elect_set_vips(e, now, config->vips, config->n_vips))
		return e;
	free(e);
	return NULL;
}

void elect_free(struct elect *e)
{
	free(e);
}

struct mono elect_deadline(const struct elect *e)
{
	return e->deadline;
}

bool elect_remains_voter(const struct elect *e)
{
	return e->nodes[0].voter == ELECT_JOINED;
}

bool elect_may_renew(const struct elect *e)
{
	return e->synced;
}

void elect_quorum(const struct elect *e, struct elect_quorum *ret)
{
	*ret = e->quorum;
	ret->in_sync = e->synced;
}

bool elect_voter_at(const struct elect *e, size_t i, struct elect_voter_status *ret)
{
	for (size_t n = 0; n < e->n_nodes; n++) {
		const struct node *node = &e->nodes[n];

		if ((n == 0 ? !e->quorum.returning : elect_is_voter(node)) && i-- == 0) {
			*ret = (struct elect_voter_status){node->id, node->name,
				n == 0	       ? ELECT_ALIVE
				: node->member ? node->state
					       : ELECT_UNHEARD};
			return true;
		}
	}
	for (size_t p = 0; p < e->n_peers; p++) {
		if (elect_peer_counts(e, &e->peers[p]) && i-- == 0) {
			*ret = (struct elect_voter_status){0, e->peers[p].text, ELECT_UNHEARD};
			return true;
		}
	}
	return false;
}

void elect_vip(const struct elect *e, size_t vip, struct elect_vip_status *ret)
{
	const struct vip *v = &e->vips[vip];
	const struct node *owner = NULL;

	BUG_ON(vip >= e->n_vips);
	for (size_t i = 1; i < e->n_nodes && v->owner != 0; i++)
		if (e->nodes[i].id == v->owner)
			owner = &e->nodes[i];
	*ret = (struct elect_vip_status){
		.owner = v->owner,
		.term = v->owner_term,
		.mine = v->phase == PHASE_HOLDING,
		.pinned = owner ? owner->claims[vip].pinned : v->pinned,
		.moving = v->offer.to != 0 || v->request_to != 0,
		.offered = v->offer.to != 0 && v->offer.end.us != MONO_NEVER.us,
		.contested = v->contested,
		.is_probed = v->probing.is_running,
		.answered_by = v->probing.answered_by,
		.rank = elect_compare_owner(e, v),
	};
	for (const struct node *n = e->nodes + 1; n < e->nodes + e->n_nodes; n++)
		if (elect_is_heard(e, n) && n->balancer && n->has_record &&
			!n->claims[vip].configured)
			ret->missing_on = n->id;
}
