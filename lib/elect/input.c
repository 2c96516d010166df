/* The public input functions. Each records a fact and calls elect_decide(), which no other file
 * calls. */
#include "elect/private.h"

/* --- Cluster --- */

void elect_member(struct elect *e, struct mono now, const struct elect_member *m)
{
	if (elect_update_member(e, m))
		elect_decide(e, now);
}

void elect_forgotten(struct elect *e, struct mono now, uint64_t id)
{
	struct node *n = elect_find(e, id);

	if (!n || n == elect_self(e))
		return;
	n->member = n->balancer = n->role_known = n->has_digest = false;
	n->state = ELECT_UNHEARD;
	elect_drop_record(n);
	elect_decide(e, now);
}

void elect_item(struct elect *e, struct mono now, struct span key, struct span value)
{
	if (elect_apply_item(e, now, key, value))
		elect_decide(e, now);
}

void elect_record(struct elect *e, struct mono now, uint64_t from, struct span value)
{
	struct node *n = elect_find_or_add(e, from);
	struct wire_reader r = wire_read(value);

	if (!n || n == elect_self(e))
		return;
	if (value.n == 0)
		elect_drop_record(n);
	else
		elect_decode_record(e, n, &r);
	elect_decide(e, now);
}

void elect_message(struct elect *e, struct mono now, uint64_t from, uint8_t kind, struct span value)
{
	struct node *n = elect_find(e, from);

	if (!n || n == elect_self(e))
		return; /* the sender must be reported as a member first */
	switch (kind) {
	case ELECT_OFFER:
		elect_on_offer(e, now, n, value);
		break;
	case ELECT_ACCEPT:
		elect_on_accept(e, n, value);
		break;
	case ELECT_MOVE:
		elect_on_move(e, n, value);
		break;
	case ELECT_REFUSE:
		elect_on_refuse(e, now, n, value);
		break;
	case ELECT_SYNC:
		elect_on_sync(n, value);
		break;
	case ELECT_CLAIM:
		elect_on_claim(e, n, value);
		break;
	case ELECT_GRANT:
		elect_on_grant(e, n, value);
		break;
	case ELECT_DENY:
		elect_on_deny(e, now, n, value);
		break;
	case ELECT_SYNCED:
		elect_on_synced(e, n, value);
		break;
	default:
		return;
	}
	elect_decide(e, now);
}

/* --- This node --- */

void elect_start(struct elect *e, struct mono now)
{
	e->begun = e->ever_begun = true;
	elect_classify_voters(e);
	elect_decide(e, now);
}

void elect_tick(struct elect *e, struct mono now)
{
	elect_decide(e, now);
}

void elect_gateway(struct elect *e, struct mono now)
{
	elect_note_gateway_response(e, now);
	elect_decide(e, now);
}

void elect_vip_heard(struct elect *e, struct mono now)
{
	e->vip_heard_at = now;
	elect_decide(e, now);
}

void elect_link_packet(
	struct elect *e, struct mono now, size_t vip, uint64_t from, enum elect_packet kind)
{
	struct node *n = elect_find(e, from);

	BUG_ON(vip >= e->n_vips);
	if ((!n && from != 0) || n == elect_self(e) || !e->begun)
		return;
	elect_on_link_packet(e, now, &e->vips[vip], n, kind);
	elect_decide(e, now);
}

void elect_set_gateway(struct elect *e, struct mono now, bool has_gateway)
{
	if (!has_gateway)
		e->gateway_responded = false;
	e->has_gateway = has_gateway;
	elect_decide(e, now);
}

void elect_set_isolated(struct elect *e, struct mono now, bool isolated)
{
	if (e->isolated && !isolated)
		e->reconnected_at = now;
	e->isolated = isolated;
	elect_decide(e, now);
}

void elect_set_healthy(struct elect *e, struct mono now, bool healthy)
{
	if (healthy == e->healthy)
		return;
	e->healthy = healthy;
	elect_decide(e, now);
}

void elect_set_priority(struct elect *e, struct mono now, uint16_t priority)
{
	if (priority == elect_self(e)->priority)
		return;
	elect_self(e)->priority = priority;
	elect_decide(e, now);
}

void elect_set_standing(struct elect *e, struct mono now, unsigned failed)
{
	elect_note_standing(e, failed);
	elect_decide(e, now);
}

void elect_set_checks(struct elect *e, struct mono now, unsigned passed, unsigned failed)
{
	if (passed == elect_self(e)->passed && failed == e->failed)
		return;
	elect_self(e)->passed = (uint8_t)passed;
	e->failed = failed;
	elect_decide(e, now);
}

void elect_short_pause(struct elect *e, struct mono now)
{
	if (e->synced) {
		e->in_grace = true;
		e->grace_until = mono_add_ms(now, 2 * e->failure_timeout_ms);
	}
	e->synced = e->syncing = false;
	elect_decide(e, now);
}

/* Discards all evidence from before the pause. The other nodes may not have noticed it. */
void elect_long_pause(struct elect *e, struct mono now)
{
	for (size_t i = 0; i < e->n_vips; i++)
		elect_release(&e->vips[i], ELECT_PAUSED, 0);
	e->synced = e->syncing = e->in_grace = false;
	e->paused = true;
	e->gateway_responded = false;
	e->gateway_probed.us = 0;
	e->started = now;
	elect_decide(e, now);
}

void elect_held(struct elect *e, struct mono now, size_t vip, bool ok)
{
	BUG_ON(vip >= e->n_vips);
	elect_finish_adding(now, &e->vips[vip], ok);
	elect_decide(e, now);
}

void elect_set_withheld(struct elect *e, struct mono now, size_t vip, bool withheld)
{
	BUG_ON(vip >= e->n_vips);
	if (e->vips[vip].withheld == withheld)
		return;
	e->vips[vip].withheld = withheld;
	elect_decide(e, now);
}

void elect_set_notifying(struct elect *e, struct mono now, size_t vip, bool is_notifying)
{
	BUG_ON(vip >= e->n_vips);
	if (e->vips[vip].repeat.is_notifying == is_notifying)
		return;
	e->vips[vip].repeat.is_notifying = is_notifying;
	elect_decide(e, now);
}

void elect_retry_hold(struct elect *e, struct mono now, size_t vip)
{
	BUG_ON(vip >= e->n_vips);
	e->vips[vip].add_retry_at.us = 0;
	elect_note_gap_end(e, now, &e->vips[vip]);
	elect_decide(e, now);
}

/* --- Operator commands --- */

enum elect_result elect_move(struct elect *e, struct mono now, size_t vip, uint64_t to)
{
	enum elect_result result = elect_begin_move(e, now, vip, to);

	if (result == ELECT_STARTED)
		elect_decide(e, now);
	return result;
}

enum elect_result elect_forget(struct elect *e, struct mono now, uint64_t id)
{
	struct node *n = elect_find(e, id);

	if (!n)
		return ELECT_NO_NODE;
	if (n == elect_self(e) ||
		(n->member && (n->state == ELECT_ALIVE || n->state == ELECT_SUSPECT)))
		return ELECT_STILL_ALIVE;
	n->voter = ELECT_FORGOTTEN;
	n->item_due = true;
	elect_exclude_address_of(e, n);
	elect_decide(e, now);
	return ELECT_REMOVED;
}

enum elect_result elect_forget_peer(struct elect *e, struct mono now, const char *text)
{
	for (size_t i = 0; i < e->n_peers; i++) {
		struct peer *p = &e->peers[i];

		if (strcmp(p->text, text) != 0 || !elect_peer_counts(e, p))
			continue;
		elect_exclude(p);
		elect_decide(e, now);
		return ELECT_REMOVED;
	}
	return ELECT_NO_NODE;
}

void elect_stop(struct elect *e, struct mono now, bool permanent)
{
	if (!e->stopping) {
		e->stopping = true;
		e->stop_drain_until = mono_add_ms(now, e->drain_ms);
		e->stop_until = mono_add_ms(e->stop_drain_until, 2 * e->failure_timeout_ms);
		for (size_t i = 0; i < e->n_vips; i++)
			memset(e->vips[i].tried, 0, sizeof(e->vips[i].tried));
	}
	if (permanent && !e->permanent) {
		e->permanent = e->resigning = true;
		elect_begin_sync_round(e, now);
	}
	elect_decide(e, now);
}
