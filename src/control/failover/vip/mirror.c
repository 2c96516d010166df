/* Tells failover/mirror which VIPs this node holds, and lets a planned move wait for it. */
#include "control/failover/vip/internal.h"

#include "control/failover/mirror/mirror.h"

enum {
	DRAIN_MS = 750, /* for requests in flight */
	POLL_MS = 5,
};

uint32_t vip_drain_ms(const struct vip *v, struct mono now)
{
	uint32_t open = atomic_load(&v->deps.load->connections);
	const struct mirror *m = v->deps.mirror;

	/* After a hot upgrade, the old process may have connections that `open` does not count. */
	if (!v->upgraded && open == 0)
		return 0;
	if (!mirror_has_heir(m))
		return DRAIN_MS;
	/* Wait until the switches have finished and the peers have replied to the new records. */
	if (v->hurry_since.us == 0 || !mirror_is_settled(m))
		return MIRROR_HURRY_MS;
	/* Connections that cannot move still get the usual time to finish their requests. */
	if (mono_reached(now, mono_add_ms(v->hurry_since, DRAIN_MS)))
		return 0;
	return v->upgraded || mirror_counts(m).confirmed < open ? MIRROR_HURRY_MS : 0;
}

struct mono vip_mirror_due(struct vip *v, struct mono now)
{
	struct mirror *m = v->deps.mirror;
	struct addr held[ELECT_VIPS_MAX];
	bool is_leaving = vip_is_releasing(v), hurries, is_ready = true;
	size_t n = 0;

	for (size_t i = 0; i < v->n_slots; i++) {
		struct elect_vip_status status;

		if (!v->slots[i].held)
			continue;
		elect_vip(v->elect, i, &status);
		held[n++] = v->slots[i].conf->addr;
		is_ready = is_ready && v->slots[i].announce_step > 0;
		is_leaving |= status.moving || v->stops[0].done || v->track_failed_at.us != 0;
	}
	/* A worker probes both peers of each connection that it adopts. Until the VIP has been
	 * announced, their replies may not reach this node. */
	if (is_ready)
		mirror_set_vips(m, held, n);
	/* Before a planned move, connections of any age are mirrored, so that they survive it. */
	hurries = is_leaving && mirror_has_heir(m);
	mirror_set_hurry(m, hurries);
	if (!hurries || v->hurry_since.us == 0)
		v->hurry_since.us = hurries ? now.us : 0;
	if (hurries)
		v->flush_until = mono_add_ms(now, MIRROR_HURRY_MS);
	else if (mirror_is_flushed(m) || mono_reached(now, v->flush_until))
		v->flush_until.us = 0;
	return v->flush_until.us != 0 ? mono_add_ms(now, POLL_MS) : MONO_NEVER;
}
