/* VIP handoff format: the length-prefixed lib/elect state, then each VIP's ownership time and
 * counters in configuration order. If a `taken` notification has yet to succeed, a u32 follows with
 * one bit per VIP. */
#include "base/wire.h"
#include "control/core/notifier.h"
#include "control/failover/vip/internal.h"

size_t vip_save(const struct vip *v, uint8_t ret[VIP_SAVE_MAX])
{
	struct wire_writer w = wire_write(ret, VIP_SAVE_MAX);
	uint8_t elect[ELECT_HANDOFF_MAX];
	size_t n = elect_export(v->elect, elect);
	uint32_t pending = 0;

	wire_put_u16(&w, (uint16_t)n);
	wire_put_bytes(&w, span_of(elect, n));
	for (size_t i = 0; i < v->n_slots; i++) {
		wire_put_u64(&w, v->slots[i].since_wall_us);
		wire_put_u64(&w, v->slots[i].taken);
		wire_put_u64(&w, v->slots[i].dropped);
		wire_put_u64(&w, v->slots[i].moves);
		if (notifier_pending(v->deps.notifier, v->slots[i].conf->text))
			pending |= UINT32_C(1) << i;
	}
	if (pending != 0)
		wire_put_u32(&w, pending);
	return wire_written(&w);
}

bool vip_restore(struct vip *v, struct mono now, struct span saved)
{
	struct wire_reader r = wire_read(saved);
	uint16_t n = wire_u16(&r);
	struct span elect = wire_bytes(&r, n);
	bool has_pending = wire_left(&r) == 32 * v->n_slots + 4;
	uint32_t pending;

	if (r.failed || (!has_pending && wire_left(&r) != 32 * v->n_slots) ||
		!elect_import(v->elect, now, elect))
		return false;
	for (size_t i = 0; i < v->n_slots; i++) {
		struct vip_slot *s = &v->slots[i];
		struct elect_vip_status status;

		s->since_wall_us = wire_u64(&r);
		s->taken = wire_u64(&r);
		s->dropped = wire_u64(&r);
		s->moves = wire_u64(&r);
		elect_vip(v->elect, i, &status);
		s->held_term = status.mine ? status.term : 0;
		if (status.mine)
			vip_address_resume(s, now);
	}
	pending = has_pending ? wire_u32(&r) : 0;
	for (size_t i = 0; i < v->n_slots; i++)
		if (v->slots[i].held && (pending >> i & 1))
			vip_notify_taken(v, &v->slots[i], ELECT_CAUSE_NONE, now);
	return true;
}
