/* The cluster's part of the metrics. */
#include "control/monitoring/stats/metrics.h"

#include "control/cluster/config_agreement.h"
#include "control/core/notifier.h"
#include "control/failover/vip/vip.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

/* --- members --- */

static void write_states(struct metrics_writer *w)
{
	static const struct textbuf_family family =
		GAUGE("cluster_members", "Members of the cluster, this node included, by state.");
	static const enum cluster_state states[] = {
		CLUSTER_ALIVE, CLUSTER_SUSPECT, CLUSTER_DEAD, CLUSTER_LEFT};
	uint64_t n[4] = {0};

	for (size_t i = 0; i < cluster_members(w->deps->cluster); i++)
		n[cluster_member_at(w->deps->cluster, i)->state]++;
	textbuf_family(w->out, &family, w->format);
	for (size_t i = 0; i < 4; i++)
		sample(w, &family, "state", cluster_state_name(states[i]), n[states[i]]);
}

static void write_round_trips(struct metrics_writer *w)
{
	static const struct textbuf_family family = GAUGE(
		"cluster_member_rtt_seconds", "Latest round-trip time to an observed member.");

	textbuf_family(w->out, &family, w->format);
	for (size_t i = 0; i < cluster_members(w->deps->cluster); i++) {
		const struct cluster_member *m = cluster_member_at(w->deps->cluster, i);
		struct textbuf_label labels[] = {label("member", m->name)};

		if (!m->self && m->rtt_us >= 0)
			textbuf_sample_seconds(w->out, &family, labels, 1, (uint64_t)m->rtt_us);
	}
}

static void write_agreement(struct metrics_writer *w)
{
	static const struct textbuf_family
		differs = GAUGE("cluster_config_digest_differs",
			"1 while live members with the same role have different configurations."),
		lag = GAUGE("cluster_loop_lag_max_seconds",
			"Longest delay in sending a heartbeat over the last one to two minutes.");
	unsigned unequal = 0;
	struct cluster_stats stats;

	for (enum cluster_role work = 0; work < CLUSTER_ROLES; work++) {
		struct cluster_agreement a;

		cluster_agreement(w->deps->cluster, work, &a);
		unequal += a.digests > 1;
	}
	plain(w, &differs, unequal > 0);
	cluster_stats(w->deps->cluster, &stats);
	textbuf_family(w->out, &lag, w->format);
	textbuf_sample_seconds(w->out, &lag, NULL, 0, stats.lag_max_us);
}

/* --- datagrams --- */

static void write_directions(
	struct metrics_writer *w, const struct textbuf_family *f, uint64_t in, uint64_t out)
{
	textbuf_family(w->out, f, w->format);
	sample(w, f, "direction", "in", in);
	sample(w, f, "direction", "out", out);
}

static void write_gossip(struct metrics_writer *w)
{
	static const struct textbuf_family
		packets = COUNTER("gossip_packets",
			"Cluster datagrams sent and received, including refused ones."),
		bytes = COUNTER(
			"gossip_bytes", "Bytes in cluster datagrams, without UDP and IP headers."),
		refused = COUNTER("gossip_refused", "Datagrams refused, by cause."),
		errors = COUNTER(
			"gossip_send_errors", "Datagrams that this machine could not send.");
	struct cluster_stats s;

	cluster_stats(w->deps->cluster, &s);
	write_directions(w, &packets, s.packets_in, s.packets_out);
	write_directions(w, &bytes, s.bytes_in, s.bytes_out);
	plain(w, &errors, s.send_errors);
	textbuf_family(w->out, &refused, w->format);
	for (unsigned i = 0; i < CLUSTER_REFUSALS; i++)
		sample(w, &refused, "cause", s.refused[i].cause, s.refused[i].count);
}

static void write_liveness(struct metrics_writer *w)
{
	static const struct textbuf_family family =
		GAUGE("cluster_lifelines", "Liveness connections to observed members; missing "
					   "means closed for several seconds.");
	struct cluster_stats s;

	cluster_stats(w->deps->cluster, &s);
	textbuf_family(w->out, &family, w->format);
	sample(w, &family, "state", "open", s.liveness_open);
	sample(w, &family, "state", "missing", s.liveness_missing);
}

/* --- keys --- */

static void write_keys(struct metrics_writer *w)
{
	static const struct textbuf_family
		info = GAUGE("cluster_key_info",
			"Always 1; one series per loaded cluster key, by ID and state."),
		waits = GAUGE(
			"cluster_key_change_waits", "1 while the key file has unapplied changes.");
	uint32_t ids[16];
	size_t n = cluster_key_ids(w->deps->cluster, ids, 16);

	textbuf_family(w->out, &info, w->format);
	for (size_t i = 0; i < n; i++) {
		struct textbuf_label labels[2];
		char id[16];

		snprintf(id, sizeof(id), "%08" PRIx32, ids[i]);
		labels[0] = label("id", id);
		labels[1] = label("state", i ? "standby" : "active");
		textbuf_sample_u64(w->out, &info, labels, 2, 1);
	}
	plain(w, &waits, cluster_pending_key_change(w->deps->cluster)[0] != '\0');
}

/* --- virtual addresses --- */

static void each_vip(struct metrics_writer *w, const struct textbuf_family *f, size_t offset)
{
	textbuf_family(w->out, f, w->format);
	for (size_t i = 0; i < vip_count(w->deps->vip); i++) {
		struct vip_status v;
		uint64_t n;

		vip_status(w->deps->vip, i, &v);
		memcpy(&n, (const char *)&v + offset, sizeof(n));
		sample(w, f, "address", v.address, n);
	}
}

static void write_vips(struct metrics_writer *w)
{
	static const struct textbuf_family
		met = GAUGE("cluster_quorum_met",
			"1 while this node has quorum or has no VIPs configured."),
		held = GAUGE("vip_held", "1 while this node holds the VIP."),
		tracked = GAUGE("vip_track_up", "1 while all tracked commands pass."),
		taken = COUNTER("vip_taken", "Times this node acquired the VIP."),
		dropped = COUNTER("vip_dropped", "Times this node released the VIP."),
		moves = COUNTER("vip_moves", "VIP owner changes seen by this node.");
	struct elect_quorum q = {.met = true};

	if (w->deps->vip)
		vip_quorum(w->deps->vip, &q);
	plain(w, &met, q.met);
	plain(w, &tracked, !w->deps->vip || !vip_track_failure(w->deps->vip));
	textbuf_family(w->out, &held, w->format);
	for (size_t i = 0; i < vip_count(w->deps->vip); i++) {
		struct vip_status v;

		vip_status(w->deps->vip, i, &v);
		sample(w, &held, "address", v.address, v.mine);
	}
	each_vip(w, &taken, offsetof(struct vip_status, taken));
	each_vip(w, &dropped, offsetof(struct vip_status, dropped));
	each_vip(w, &moves, offsetof(struct vip_status, moves));
}

void metrics_write_cluster(struct metrics_writer *w)
{
	static const struct textbuf_family dropped =
		COUNTER("notify_dropped", "Events dropped because cluster.notify was too slow.");

	write_states(w);
	write_round_trips(w);
	write_agreement(w);
	write_gossip(w);
	write_liveness(w);
	write_keys(w);
	write_vips(w);
	plain(w, &dropped, notifier_dropped(w->deps->notifier));
}
