/* Releases a VIP without leaving its clients and servers waiting: first its connections end, then
 * the address goes. A client that only receives would otherwise never learn of the move. */
#include "control/failover/vip/internal.h"

#include "control/core/workers/workers.h"
#include "log/log.h"

enum {
	IN_FLIGHT_MS = 3,	 /* for packets in flight, after the move */
	RESET_LIMIT_MS = 1000,	 /* less than the lease has left */
	RESETS_PER_WAKEUP = 256, /* bounds one loop iteration */
};

void vip_release(struct vip_slot *s, struct mono now)
{
	vip_address_disown(s);
	s->has_stale = false;
	s->n_reset = 0;
	s->reset_at = mono_add_ms(now, IN_FLIGHT_MS);
	s->delete_at = mono_add_ms(now, RESET_LIMIT_MS);
}

bool vip_is_releasing(const struct vip *v)
{
	for (size_t i = 0; i < VIP_SLOTS; i++)
		if (v->slots[i].delete_at.us != 0)
			return true;
	return false;
}

static void ask_workers(struct vip *v, struct vip_slot *s)
{
	const struct worker_command command = {.kind = WORKER_RESET_ADDRESS,
		.address = s->conf->addr,
		.tag = elect_vip_key(s->ip.bytes, false)};

	s->resetting += v->deps.workers->count;
	workers_broadcast(v->deps.workers, &command);
}

/* A reload may have moved or removed the slot since the workers were asked. */
void vip_on_address_reset(struct vip *v, uint64_t tag, size_t n)
{
	for (struct vip_slot *s = v->slots; s < v->slots + VIP_SLOTS; s++) {
		if (s->resetting == 0 || elect_vip_key(s->ip.bytes, false) != tag)
			continue;
		s->n_reset += n;
		if (--s->resetting == 0 && s->delete_at.us != 0)
			vip_done(v, vip_enter(v));
		return;
	}
}

/* Runs the next step of a release. Returns when to call again. */
static struct mono advance_release(struct vip *v, struct vip_slot *s, struct mono now)
{
	if (!mono_reached(now, s->reset_at))
		return s->reset_at;
	if (s->reset_at.us != 0)
		ask_workers(v, s);
	s->reset_at.us = 0;
	if (!mono_reached(now, s->delete_at)) {
		int n;

		if (s->resetting > 0) /* the last worker's reply ends this wait */
			return s->delete_at;
		/* The connections that remain are in accept queues, in an old process or in other
		 * programs. */
		n = vipaddr_reset_connections(&s->ip, RESETS_PER_WAKEUP);
		if (n < 0)
			log_info("vip", "%s: cannot reset the connections of other processes: %s",
				s->text, strerror(-n));
		else
			s->n_reset += (size_t)n;
		if (n >= RESETS_PER_WAKEUP)
			return now;
	}
	vip_address_drop(v, s);
	ask_workers(v, s); /* for clients that connected meanwhile */
	if (s->n_reset > 0)
		log_notice("vip", "%s left this node: reset %zu connections that cannot follow it",
			s->text, s->n_reset);
	return MONO_NEVER;
}

/* A member that returns from a partition is first seen with its earlier claim. Where a majority
 * decides, that claim has ended. One that lasts is real, because terms begin anew after restarts. */
static bool has_other_owner(const struct vip *v, size_t i, struct mono now)
{
	const struct vip_slot *s = &v->slots[i];
	struct elect_vip_status status;
	struct elect_quorum q;

	elect_vip(v->elect, i, &status);
	elect_quorum(v->elect, &q);
	if (q.rule == ELECT_MAJORITY && q.voters > 2 && status.term < s->held_term &&
		mono_diff_us(s->owner_since, now) < vip_news_us(v))
		return false;
	return status.owner != 0 && status.owner != cluster_self(v->deps.cluster);
}

struct mono vip_release_due(struct vip *v, struct mono now)
{
	struct mono next = MONO_NEVER;

	for (size_t i = 0; i < v->n_slots; i++)
		if (v->slots[i].has_stale && has_other_owner(v, i, now))
			vip_release(&v->slots[i], now);
	for (struct vip_slot *s = v->slots; s < v->slots + VIP_SLOTS; s++)
		if (s->delete_at.us != 0)
			next = mono_min(next, advance_release(v, s, now));
	return next;
}

/* The new process cannot reset QUIC connections, nor any connection on some kernels. */
void vip_follow_removals(struct vip *v)
{
	struct vipaddr_event e;

	for (int n = 0; n < VIP_EVENTS_PER_WAKEUP && vipaddr_event(v->addrs, &e); n++) {
		struct vip_slot *s = vip_slot_of(v, &e.entry.ip);

		if (e.kind == VIPADDR_REMOVED && s && e.entry.ifindex == s->link.ifindex)
			ask_workers(v, s);
	}
}
