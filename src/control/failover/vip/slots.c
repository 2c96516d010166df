/* Keeps the slots in step with cluster.vips, at startup and after each reload. A VIP that stays
 * keeps its slot's state, and with it its address, its lease and its connections. */
#include "control/cluster/cluster.h"
#include "control/core/process.h"
#include "control/failover/vip/internal.h"

#include <stdio.h>

static bool is_configured(const struct config_cluster *conf, const struct vip_slot *s)
{
	for (size_t i = 0; i < conf->n_vips; i++)
		if (addr_ip_eq(&conf->vips[i].addr, &s->conf->addr))
			return true;
	return false;
}

/* Moves a removed VIP to a spare slot, in which its connections end as in any planned move. */
static void retire(struct vip *v, struct vip_slot *s, struct mono now)
{
	struct vip_slot *spare = &v->slots[ELECT_VIPS_MAX + (s - v->slots)];

	vip_log_removed(v, s);
	vip_complete_moves(v, s, false, "a reload removed the VIP");
	if (!s->held && !s->has_stale && s->delete_at.us == 0)
		return;
	if (spare->delete_at.us != 0)
		vip_address_drop(v, spare);
	*spare = *s;
	spare->last_conf = (struct config_vip){.text = spare->text,
		.addr = s->conf->addr,
		.bits = s->conf->bits,
		.interface = spare->link.name};
	spare->conf = &spare->last_conf;
	vip_release(spare, now);
}

static struct vip_slot slot_for(struct vip *v, const struct config_vip *conf)
{
	struct vip_slot s = {.ip = vip_ip_of(&conf->addr), .announce_at = MONO_NEVER};
	const struct vip_slot *before = vip_slot_of(v, &s.ip);

	if (before)
		s = *before;
	else
		snprintf(s.link.name, sizeof(s.link.name), "%s", conf->interface);
	s.conf = conf;
	addr_format_ip(&conf->addr, s.text);
	return s;
}

/* The VIPs of a group share the `prefer` and `preempt_delay` that any of them sets. */
static struct elect_vip describe(const struct vip *v, const struct vip_slot *s)
{
	const struct config_vip *policy = s->conf;
	struct elect_vip e = {.preempt_ms = ELECT_PREEMPT_OFF};

	memcpy(e.ip, s->ip.bytes, sizeof(e.ip));
	for (size_t i = 0; s->conf->group && i < v->n_slots; i++) {
		if (!text_eq(v->slots[i].conf->group, s->conf->group))
			continue;
		e.group = (uint32_t)i + 1;
		if (v->slots[i].conf->prefer)
			policy = v->slots[i].conf;
	}
	e.prefer = policy->prefer ? cluster_node_id(v->deps.cluster, policy->prefer) : 0;
	if (policy->preempt && policy->preempt_delay_ms < ELECT_PREEMPT_OFF)
		e.preempt_ms = (uint32_t)policy->preempt_delay_ms;
	return e;
}

void vip_slots_configure(struct vip *v, struct mono now, struct elect_vip ret[ELECT_VIPS_MAX])
{
	const struct config_cluster *conf = &v->deps.process->config->cluster;
	struct vip_slot next[ELECT_VIPS_MAX] = {0};

	for (size_t i = 0; i < conf->n_vips; i++)
		next[i] = slot_for(v, &conf->vips[i]);
	for (size_t i = 0; i < v->n_slots; i++) {
		if (!vipaddr_ip_eq(&v->slots[i].ip, &next[i].ip))
			vip_address_drop_route(v, &v->slots[i]);
		if (!is_configured(conf, &v->slots[i]))
			retire(v, &v->slots[i], now);
	}
	memcpy(v->slots, next, sizeof(next));
	v->n_slots = conf->n_vips;
	for (size_t i = 0; i < v->n_slots; i++)
		ret[i] = describe(v, &v->slots[i]);
	/* A VIP that returns must not be deleted later by its unfinished release. */
	for (struct vip_slot *s = v->slots + ELECT_VIPS_MAX; s < v->slots + VIP_SLOTS; s++)
		if (s->delete_at.us != 0 && is_configured(conf, s))
			vip_address_drop(v, s);
}
