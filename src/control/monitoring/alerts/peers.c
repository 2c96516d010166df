/* Publishes this node's targets and faults, and reads those of the other members. */
#include "base/wire.h"
#include "control/monitoring/alerts/internal.h"
#include "control/monitoring/alerts/records.h"

enum { FAULTS_VERSION = 1, FAULT_BYTES = 4, FAULTS_MAX = (CLUSTER_VALUE_MAX - 1) / FAULT_BYTES };

/* Even a withdrawn record uses one of the node's 256 keys, so an unused one is never written. */
static void publish(struct alerts *a, uint16_t key, struct span value)
{
	struct cluster *cl = a->deps.cluster;

	if (value.n > 0 || cluster_record(cl, cluster_self(cl), key).n > 0)
		cluster_publish(cl, key, value);
}

static bool own_targets(const struct alerts *a, struct targets_record *ret)
{
	const struct config_alerts *conf = &a->deps.process->config->alerts;

	*ret = (struct targets_record){.down_for_ms = (uint32_t)conf->down_for_ms,
		.up_for_ms = (uint32_t)conf->up_for_ms,
		.n_targets = a->n_targets};
	for (size_t i = 0; i < a->n_targets; i++) {
		const struct target *t = a->targets[i];

		ret->targets[i] = (struct targets_entry){t->id, t->conf->min_severity,
			t->post != NULL, t->conf->unusable ? UINT32_MAX : t->failures};
	}
	return a->n_targets > 0;
}

static bool targets_of(
	const struct alerts *a, const struct cluster_member *m, struct targets_record *ret)
{
	if (m->self)
		return own_targets(a, ret);
	return targets_record_decode(
		cluster_record(a->deps.cluster, m->id, CLUSTER_RECORD_ALERT_TARGETS), ret);
}

void peers_publish_targets(struct alerts *a)
{
	uint8_t buf[TARGETS_RECORD_BYTES_MAX];
	struct targets_record record;

	own_targets(a, &record);
	publish(a, CLUSTER_RECORD_ALERT_TARGETS, targets_record_encode(&record, buf));
}

static void add_to_policy(struct policy *p, const struct targets_entry *e)
{
	size_t i = 0;

	while (i < p->n_targets && p->targets[i].id != e->id)
		i++;
	if (i == ALERTS_CLUSTER_TARGETS_MAX)
		return;
	if (i == p->n_targets || e->min_severity < p->targets[i].min_severity)
		p->targets[i].min_severity = e->min_severity;
	p->targets[i].id = e->id;
	p->n_targets += i == p->n_targets;
}

/* Dead members count too: their queues wait for them. The delays are those of the first member
 * with targets, and this node is listed first. */
void peers_read_policy(struct alerts *a)
{
	struct targets_record record;

	a->policy.n_targets = 0;
	for (size_t i = 0; i < cluster_members(a->deps.cluster); i++) {
		if (!targets_of(a, cluster_member_at(a->deps.cluster, i), &record))
			continue;
		if (a->policy.n_targets == 0) {
			a->policy.down_for_ms = record.down_for_ms;
			a->policy.up_for_ms = record.up_for_ms;
		}
		for (size_t j = 0; j < record.n_targets; j++)
			add_to_policy(&a->policy, &record.targets[j]);
	}
}

/* A delivery in progress keeps its node in charge. Otherwise the node with the fewest failures
 * is, so the role passes on from a node that cannot reach the service. */
const struct cluster_member *peers_sender(struct alerts *a, uint64_t target)
{
	uint64_t best_rank = UINT64_MAX, best_id = 0;
	struct targets_record record;

	for (size_t i = 0; i < cluster_members(a->deps.cluster); i++) {
		const struct cluster_member *m = cluster_member_at(a->deps.cluster, i);

		if (!cluster_is_live(m) || !targets_of(a, m, &record))
			continue;
		for (size_t j = 0; j < record.n_targets; j++) {
			const struct targets_entry *e = &record.targets[j];
			uint64_t rank = e->busy ? 0 : e->failures + UINT64_C(1);

			if (e->id == target &&
				(rank < best_rank || (rank == best_rank && m->id < best_id))) {
				best_rank = rank;
				best_id = m->id;
			}
		}
	}
	return best_id ? cluster_find(a->deps.cluster, best_id) : NULL;
}

void peers_publish_faults(struct alerts *a)
{
	uint8_t buf[1 + FAULTS_MAX * FAULT_BYTES];
	struct wire_writer out = wire_write(buf, sizeof(buf));

	wire_put_u8(&out, FAULTS_VERSION);
	list_for_each (it, &a->watches) {
		const struct watch *w = container_of(it, struct watch, node);

		if (w->finding.verdict == VERDICT_BAD)
			wire_put_u32(&out, (uint32_t)w->key);
	}
	publish(a, CLUSTER_RECORD_ALERT_FAULTS,
		span_of(buf, wire_written(&out) > 1 ? wire_written(&out) : 0));
}

/* A full record may omit any fault. A late recovery is better than a false one. */
static bool reports_fault(const struct cluster *cl, uint64_t member, uint32_t fault)
{
	struct wire_reader r = wire_read(cluster_record(cl, member, CLUSTER_RECORD_ALERT_FAULTS));

	if (wire_u8(&r) != FAULTS_VERSION)
		return false;
	if (wire_left(&r) / FAULT_BYTES >= FAULTS_MAX)
		return true;
	while (wire_left(&r) >= FAULT_BYTES)
		if (wire_u32(&r) == fault)
			return true;
	return false;
}

bool peers_report_fault(struct alerts *a, uint64_t key)
{
	for (size_t i = 0; i < cluster_members(a->deps.cluster); i++) {
		const struct cluster_member *m = cluster_member_at(a->deps.cluster, i);

		if (!m->self && cluster_is_live(m) &&
			reports_fault(a->deps.cluster, m->id, (uint32_t)key))
			return true;
	}
	return false;
}

bool peers_member_reports_fault(struct alerts *a, uint64_t member, uint64_t key)
{
	return cluster_is_live(cluster_find(a->deps.cluster, member)) &&
	       reports_fault(a->deps.cluster, member, (uint32_t)key);
}
