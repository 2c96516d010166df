/* Virtual addresses and quorum for `show cluster`, the API and the metrics. */
#include "control/failover/vip/internal.h"

#include "control/cluster/cluster.h"
#include "control/core/json.h"

#include <stdio.h>
#include <string.h>

void vip_quorum(const struct vip *v, struct elect_quorum *ret)
{
	const char *rejection = cluster_rejection_reason(v->deps.cluster);

	elect_quorum(v->elect, ret);
	/* The missing voter may be alive and hold the VIPs, so the usual advice to forget it is harmful. */
	if (!ret->met && rejection[0])
		snprintf(ret->text, sizeof(ret->text), "%s", rejection);
}

const char *vip_next_absent(const struct vip *v, size_t *cursor)
{
	struct elect_voter_status voter;

	while (elect_voter_at(v->elect, (*cursor)++, &voter))
		if (voter.state == ELECT_DEAD || voter.state == ELECT_LEFT)
			return voter.name;
	return NULL;
}

const char *vip_next_unheard(const struct vip *v, size_t *cursor)
{
	struct elect_voter_status voter;

	while (elect_voter_at(v->elect, (*cursor)++, &voter))
		if (voter.state == ELECT_UNHEARD)
			return voter.name;
	return NULL;
}

bool vip_silent_gateway(const struct vip *v, char ret[ADDR_TEXT_MAX])
{
	const struct vipaddr_ip *ip = &v->gateway.ip;
	bool v4 = vipaddr_ip_is_v4(ip);
	struct addr addr = {.family = v4 ? AF_INET : AF_INET6};
	struct elect_quorum q;

	elect_quorum(v->elect, &q);
	memcpy(addr.ip, ip->bytes + (v4 ? 12 : 0), v4 ? 4 : 16);
	addr_format_ip(&addr, ret);
	return q.gateway_silent;
}

bool vip_lacks_gateway(const struct vip *v)
{
	struct elect_quorum q;

	elect_quorum(v->elect, &q);
	return q.rule == ELECT_MAJORITY && q.voters == 2 && q.alive == 2 && !v->gateway.known;
}

const char *vip_track_failure(const struct vip *v)
{
	const char *failure = tracks_failure(&v->tracks);

	return failure ? failure : tracks_optional_failure(&v->tracks);
}

size_t vip_count(const struct vip *v)
{
	return v ? v->n_slots : 0;
}

void vip_status(const struct vip *v, size_t i, struct vip_status *ret)
{
	const struct vip_slot *s = &v->slots[i];
	const struct cluster_member *owner;
	struct elect_vip_status e;

	elect_vip(v->elect, i, &e);
	if (!e.owner)
		e.owner = e.answered_by;
	owner = e.owner ? cluster_find(v->deps.cluster, e.owner) : NULL;
	*ret = (struct vip_status){
		.conf = s->conf,
		.address = s->text,
		.owner = owner ? owner->name : NULL,
		.term = e.term,
		.since_wall_us = s->since_wall_us,
		.mine = e.mine,
		.pinned = e.pinned,
		.moving = e.moving,
		.contested = e.contested,
		.taken = s->taken,
		.dropped = s->dropped,
		.moves = s->moves,
		.warning = s->warning[0] ? s->warning : vip_track_failure(v),
		.decided_by = vip_line_name(e.rank.line),
	};
	vip_describe_rank(v, &e.rank, ret->rank);
}

bool vip_find(const struct vip *v, const char *address, size_t *ret)
{
	for (size_t i = 0; i < v->n_slots; i++) {
		if (strcmp(address, v->slots[i].text) != 0 &&
			strcmp(address, v->slots[i].conf->text) != 0)
			continue;
		*ret = i;
		return true;
	}
	return false;
}

/* --- JSON --- */

json_t *vip_status_json(const struct vip_status *status)
{
	return json_pack("{s:s,s:s,s:o,s:I,s:o,s:b,s:b,s:b,s:s?}", "address", status->address,
		"interface", status->conf->interface, "owner", json_escaped(status->owner), "term",
		(json_int_t)status->term, "since", json_time(status->since_wall_us), "pinned",
		status->pinned, "moving", status->moving, "contested", status->contested,
		"decided_by", status->decided_by);
}

json_t *vip_json(const struct vip *v)
{
	json_t *list = json_array();

	for (size_t i = 0; list && i < vip_count(v); i++) {
		struct vip_status status;

		vip_status(v, i, &status);
		json_array_append_new(list, vip_status_json(&status));
	}
	return list;
}

json_t *vip_quorum_json(const struct vip *v)
{
	struct elect_quorum q;

	vip_quorum(v, &q);
	return json_pack("{s:s,s:I,s:I,s:b,s:I,s:s,s:b}", "rule",
		q.rule == ELECT_NONE ? "none" : "majority", "voters", (json_int_t)q.voters, "alive",
		(json_int_t)q.alive, "met", q.met, "needed", (json_int_t)q.needed, "reason", q.text,
		"in_sync", q.in_sync);
}
