/* Passes members, claims, voters and messages from the cluster to lib/elect. */
#include "base/prng.h"
#include "config/digest.h"
#include "control/cluster/cluster.h"
#include "control/cluster/faults.h"
#include "control/core/process.h"
#include "control/failover/vip/internal.h"

static void sync_member(struct vip *v, struct mono now, const struct cluster_member *m)
{
	static const enum elect_state states[] = {
		[CLUSTER_ALIVE] = ELECT_ALIVE,
		[CLUSTER_SUSPECT] = ELECT_SUSPECT,
		[CLUSTER_DEAD] = ELECT_DEAD,
		[CLUSTER_LEFT] = ELECT_LEFT,
	};
	struct elect_member member = {
		.id = m->id,
		.name = m->name,
		.addr = vip_elect_addr(&m->addr),
		.state = states[m->state],
		.balancer = m->balancer,
		.role_known = m->name[0] != '\0',
		.has_digest = m->has_digest,
		.digest = m->config_digest,
		.has_exited = m->has_exited,
	};

	elect_member(v->elect, now, &member);
}

static void on_member(void *arg, const struct cluster_member *m)
{
	struct vip *v = arg;
	struct mono now = vip_enter(v);

	vip_monitor_connectivity(v, now);
	sync_member(v, now, m);
	vip_pause_on_member(v, now);
	vip_done(v, now);
	vip_monitor_alone(v);
}

static void on_forgotten(void *arg, uint64_t id)
{
	struct vip *v = arg;
	struct mono now = vip_enter(v);

	elect_forgotten(v->elect, now, id);
	vip_done(v, now);
}

static void on_record(void *arg, uint64_t origin, uint16_t key, struct span value)
{
	struct vip *v = arg;
	struct mono now;

	if (key != CLUSTER_RECORD_CLAIMS)
		return;
	now = vip_enter(v);
	elect_record(v->elect, now, origin, value);
	vip_done(v, now);
}

static void on_item(void *arg, const struct item *item)
{
	struct vip *v = arg;
	struct mono now;

	if (item->kind != CLUSTER_ITEM_VOTER)
		return;
	now = vip_enter(v);
	elect_item(v->elect, now, item->key, item->value);
	vip_done(v, now);
}

static void on_message(void *arg, uint64_t from, uint8_t kind, struct span value)
{
	struct vip *v = arg;
	struct mono now;

	if (kind >= CLUSTER_MESSAGE_CONNECT_FAILED)
		return;
	now = vip_enter(v);
	elect_message(v->elect, now, from, kind, value);
	vip_done(v, now);
}

static void on_beat(void *arg)
{
	struct vip *v = arg;
	struct mono now = mono_now();

	if (!mono_reached(mono_add_ms(now, v->deps.process->config->cluster.beat_ms), v->poll_at))
		return;
	now = vip_enter(v);
	vip_poll(v, now);
	vip_done(v, now);
}

static const struct cluster_hooks hooks = {
	.member = on_member,
	.forgotten = on_forgotten,
	.record = on_record,
	.item = on_item,
	.message = on_message,
	.beat = on_beat,
};

/* Loads the existing state, for which no hooks run. */
void vip_sync(struct vip *v, struct mono now)
{
	struct cluster *cl = v->deps.cluster;
	struct item item;
	size_t cursor = 0;

	while (cluster_item_next(cl, CLUSTER_ITEM_VOTER, &cursor, &item))
		elect_item(v->elect, now, item.key, item.value);
	for (size_t i = 0; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);
		uint64_t id = m->id;

		sync_member(v, now, m);
		elect_record(v->elect, now, id, cluster_record(cl, id, CLUSTER_RECORD_CLAIMS));
	}
}

/* A peer that has never been seen is known only by its address. */
void vip_share_voters(const struct vip *v)
{
	bool has_quorum_rule = v->deps.process->config->cluster.quorum != QUORUM_NONE;
	struct elect_voter_status voter;
	const char *unseen = "";
	uint64_t digest = 0;
	unsigned n = 0;

	for (; has_quorum_rule && elect_voter_at(v->elect, n, &voter); n++) {
		digest += voter.id ? prng_mix(voter.id) : config_hash("peer", voter.name);
		unseen = voter.id ? unseen : voter.name;
	}
	cluster_set_voters(v->deps.cluster, n, digest, unseen);
}

void vip_listen(struct vip *v, struct mono now)
{
	cluster_subscribe(v->deps.cluster, &v->subscriber, &hooks, v);
	vip_sync(v, now);
}
