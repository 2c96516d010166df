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

/* Resets the connections that no worker has: those in accept queues, in an old process and in other
 * programs. Returns false if there may be more. */
static bool reset_others(struct vip_slot *s)
{
	int n = vipaddr_reset_connections(&s->ip, RESETS_PER_WAKEUP);

	if (n < 0)
		log_info("vip", "%s: cannot reset the connections of other processes: %s", s->text,
			strerror(-n));
	else
		s->n_reset += (size_t)n;
	return n < RESETS_PER_WAKEUP;
}

/* Returns when to call again, or zero once no connection is left. */
static struct mono end_connections(struct vip *v, struct vip_slot *s, struct mono now)
{
	if (!mono_reached(now, s->reset_at))
		return s->reset_at;
	if (s->reset_at.us != 0)
		ask_workers(v, s);
	s->reset_at.us = 0;
	if (mono_reached(now, s->delete_at))
		return (struct mono){0};
	if (s->resetting > 0)
		return s->delete_at;
	if (!reset_others(s))
		return now;
	return (struct mono){0};
}

static void remove_address(struct vip *v, struct vip_slot *s)
{
	vip_address_drop(v, s);
	ask_workers(v, s); /* for clients that connected meanwhile */
	if (s->n_reset > 0)
		log_notice("vip", "%s left this node: reset %zu connections that cannot follow it",
			s->text, s->n_reset);
}

struct mono vip_release_due(struct vip *v, struct mono now)
{
	struct mono next = MONO_NEVER;

	for (size_t i = 0; i < VIP_SLOTS; i++) {
		struct vip_slot *s = &v->slots[i];
		struct mono again = s->delete_at.us != 0 ? end_connections(v, s, now) : MONO_NEVER;

		if (again.us == 0)
			remove_address(v, s);
		else
			next = mono_min(next, again);
	}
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
