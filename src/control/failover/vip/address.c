/* VIPs on interfaces: leases, announcements and external changes. */
#include "control/failover/vip/internal.h"

#include "control/core/event_log.h"
#include "control/core/process.h"
#include "log/log.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

enum {
	ANNOUNCE_FOR_EVER_MS = 30000, /* refreshes neighbour caches */
	CONTRADICT_MS = 100,	      /* time for the new owner's claim to arrive */
	READY_WITHIN_MS = 250,	      /* for the kernel to route a new IPv6 address */
	/* A failed renewal is retried while the lease lasts. */
	OVERDUE_MS = VIP_LEASE_S * 1000 - 2 * VIP_RENEW_MS,
	PUT_BACK_MS = 100, /* minimum gap between restoring a removed VIP */
};

/* When an announcement is repeated, counted from the first one. */
static const uint16_t announce_after_ms[] = {50, 150, 400, 1000, 2000, 5000};

/* Limits repeated log lines to one per ten seconds. */
static bool may_log(struct vip_slot *s, struct mono now)
{
	if (!mono_reached(now, s->log_at))
		return false;
	s->log_at = mono_add_ms(now, VIP_LOG_INTERVAL_MS);
	return true;
}

static bool find_link(struct vip *v, struct vip_slot *s)
{
	s->has_link = vipaddr_link_by_name(v->addrs, s->conf->interface, &s->link) == 0;
	return s->has_link;
}

/* --- existing addresses --- */

static void set_others(struct vip_slot *s, bool others)
{
	if (others == s->others)
		return;
	s->others = others;
	if (!others) {
		s->warning[0] = '\0';
		log_notice("vip", "%s is no longer configured outside aegislb", s->text);
		return;
	}
	snprintf(s->warning, sizeof(s->warning),
		"%s is configured outside aegislb: this host answers for it when another node "
		"owns it; remove it from the network configuration",
		s->text);
	log_warning("vip", "%s", s->warning);
}

static void inspect_one(struct vip_slot *s, const struct vipaddr_entry *entries, int n)
{
	bool others = false;

	s->foreign = false;
	s->failed.prefix = 0;
	for (int i = 0; i < n; i++) {
		const struct vipaddr_entry *e = &entries[i];
		bool here = s->has_link && e->ifindex == s->link.ifindex;

		if (e->ours || e->valid_sec <= VIP_LEASE_S || !vipaddr_ip_eq(&e->ip, &s->ip))
			continue;
		if (here && e->failed)
			s->failed = *e;
		others = others || !e->failed;
		s->foreign = s->foreign || (here && !e->failed);
	}
	set_others(s, others);
}

/* Compares the VIP with the node's own addresses. */
static void inspect_network(
	struct vip *v, struct vip_slot *s, const struct vipaddr_entry *entries, int n)
{
	bool v4 = vipaddr_ip_is_v4(&s->ip);

	s->needs_route = s->conf->bits > 0 && s->conf->bits < (v4 ? 32 : 128);
	for (const struct vipaddr_entry *e = entries; e < entries + n; e++) {
		uint8_t bits = e->prefix < s->conf->bits ? e->prefix : s->conf->bits;
		struct vipaddr_ip theirs, ours;

		if (vipaddr_ip_is_v4(&e->ip) != v4 || vip_slot_of(v, &e->ip))
			continue;
		theirs = vipaddr_network(&e->ip, bits);
		ours = vipaddr_network(&s->ip, bits);
		s->needs_route = s->needs_route && !vipaddr_ip_eq(&theirs, &ours);
		s->has_own = s->has_own || e->ifindex == s->link.ifindex;
	}
}

static int set_route(struct vip *v, const struct vip_slot *s, bool present)
{
	const struct vipaddr_route route = {
		s->ip, s->link.ifindex, s->conf->bits, (uint8_t)(s - v->slots)};

	return vipaddr_set_route(v->addrs, &route, present);
}

void vip_address_drop_route(struct vip *v, const struct vip_slot *s)
{
	if (s->has_link)
		set_route(v, s, false);
}

static void inspect_addresses(struct vip *v)
{
	struct vipaddr_entry entries[VIPADDR_LIST_MAX];
	int n = vipaddr_list(v->addrs, entries, VIPADDR_LIST_MAX);

	if (n < 0 && !v->looks_again)
		log_warning("vip", "cannot list local addresses: %s; retrying", strerror(-n));
	v->looks_again = n < 0;
	for (size_t i = 0; i < v->n_slots && n >= 0; i++) {
		inspect_one(&v->slots[i], entries, n);
		inspect_network(v, &v->slots[i], entries, n);
	}
}

bool vip_address_open(struct vip *v, char *why, size_t why_size)
{
	for (size_t i = 0; i < v->n_slots; i++) {
		if (!find_link(v, &v->slots[i])) {
			const struct config_vip *conf = v->slots[i].conf;

			snprintf(why, why_size,
				"cluster.vips: %s: there is no %s%s on this machine", conf->text,
				conf->interface[0] ? "interface " : "route to it", conf->interface);
			return false;
		}
	}
	return true;
}

bool vip_address_sweep(struct vip *v, char *why, size_t why_size)
{
	struct vipaddr_ip ips[ELECT_VIPS_MAX], keep[ELECT_VIPS_MAX];
	size_t n_keep = 0;
	int swept;

	for (size_t i = 0; i < v->n_slots; i++) {
		ips[i] = v->slots[i].ip;
		if (v->slots[i].held)
			keep[n_keep++] = ips[i];
		else
			set_route(v, &v->slots[i], false);
	}
	swept = vipaddr_sweep(v->addrs, ips, v->n_slots, keep, n_keep);
	if (swept < 0) {
		snprintf(why, why_size,
			"cannot remove VIPs left by a previous run: %s; CAP_NET_ADMIN is needed "
			"for cluster.vips",
			strerror(-swept));
		return false;
	}
	if (swept > 0)
		log_notice("vip", "removed %d VIPs left by a previous run", swept);
	inspect_addresses(v);
	return true;
}

/* --- holding --- */

/* Adds the VIP to its interface, or renews its lease. */
static bool put(struct vip *v, struct vip_slot *s, struct mono now)
{
	int err;

	if (s->foreign)
		return true;
	/* The kernel never uses an address that has failed duplicate address detection, and that
	 * copy would block this one. */
	if (s->failed.prefix != 0) {
		log_notice("vip",
			"%s was added to %s outside aegislb and failed duplicate address "
			"detection; removing it",
			s->text, s->conf->interface);
		vipaddr_delete_entry(v->addrs, &s->failed);
		s->failed.prefix = 0;
	}
	/* An interface without an address needs the VIP as its source, if only for ARP requests.
	 * That ends once it has one, even if that address is later removed for a while. */
	if (s->is_source && s->has_own && vipaddr_ip_is_v4(&s->ip))
		vipaddr_delete(v->addrs, &s->ip, s->link.ifindex);
	s->is_source = !s->has_own;
	err = (s->is_source ? vipaddr_add_as_source : vipaddr_add)(
		v->addrs, &s->ip, s->link.ifindex, VIP_LEASE_S);
	if (err == 0) {
		s->put_at = now;
		err = set_route(v, s, s->needs_route);
		if (err < 0 && s->needs_route && may_log(s, now))
			log_warning("vip", "cannot add a route to the network of %s: %s",
				s->conf->text, strerror(-err));
		return true;
	}
	if (may_log(s, now))
		log_error("vip", "%s cannot be added to %s: %s%s", s->text, s->conf->interface,
			strerror(-err),
			err == -EACCES && !vipaddr_ip_is_v4(&s->ip)
				? "; IPv6 is disabled on it (sysctl disable_ipv6)"
				: "");
	return false;
}

bool vip_address_add(struct vip *v, struct vip_slot *s, struct mono now)
{
	if (!s->has_link || !s->link.up) {
		if (may_log(s, now))
			log_error("vip", "%s cannot be held: %s %s", s->text, s->conf->interface,
				s->has_link ? "is down" : "does not exist");
		return false;
	}
	if (!put(v, s, now))
		return false;
	s->held = true;
	s->has_stale = false;
	/* An unfinished release would remove the address again. */
	s->reset_at.us = s->delete_at.us = 0;
	s->ready_by = mono_add_ms(now, vipaddr_ip_is_v4(&s->ip) ? 0 : READY_WITHIN_MS);
	vip_address_announce(v, s, now);
	return true;
}

void vip_address_resume(struct vip_slot *s, struct mono now)
{
	s->held = true;
	s->put_at = now;
	s->announce_step = sizeof(announce_after_ms) / sizeof(announce_after_ms[0]);
	s->announce_at = mono_add_ms(now, ANNOUNCE_FOR_EVER_MS);
}

void vip_address_disown(struct vip_slot *s)
{
	s->held = false;
	s->announce_at = MONO_NEVER;
	s->contradict_at.us = 0;
}

void vip_address_drop(struct vip *v, struct vip_slot *s)
{
	int err = 0;

	s->has_stale = s->held;
	vip_address_disown(s);
	s->reset_at.us = s->delete_at.us = 0;
	vip_address_drop_route(v, s);
	if (!s->foreign && s->has_link)
		err = vipaddr_delete(v->addrs, &s->ip, s->link.ifindex);
	if (err < 0)
		log_error("vip", "%s cannot be removed from %s: %s; it expires within %d s",
			s->text, s->conf->interface, strerror(-err), VIP_LEASE_S);
}

/* Removes the VIP completely, because another node may now acquire it. */
static void give_up(struct vip *v, struct vip_slot *s, struct mono now)
{
	vip_address_drop(v, s);
	vip_log_released(v, s, 0, ELECT_ADD_FAILED);
	elect_held(v->elect, now, (size_t)(s - v->slots), false);
}

static void lose_link(struct vip *v, struct vip_slot *s, struct mono now)
{
	if (!s->held)
		return;
	log_warning("vip", "%s lost its interface: %s is down", s->text, s->conf->interface);
	give_up(v, s, now);
}

void vip_address_renew(struct vip *v, struct mono now)
{
	if (v->looks_again)
		inspect_addresses(v);
	/* A node that cannot hold one VIP of a group must not be offered the others. */
	for (size_t i = 0; i < v->n_slots; i++) {
		const struct vip_slot *s = &v->slots[i];

		if (s->conf->group && !s->held && !(s->has_link && s->link.up))
			elect_held(v->elect, now, i, false);
	}
	/* While this node is out of sync, as after a pause, another node may own the VIPs. */
	v->is_renewal_owed = !elect_may_renew(v->elect);
	if (v->is_renewal_owed)
		return;
	for (size_t i = 0; i < v->n_slots; i++) {
		struct vip_slot *s = &v->slots[i];

		if (s->held && !put(v, s, now) &&
			mono_reached(now, mono_add_ms(s->put_at, OVERDUE_MS)))
			give_up(v, s, now);
	}
}

void vip_address_refresh(struct vip *v, struct mono now)
{
	for (size_t i = 0; i < v->n_slots; i++)
		if (!v->slots[i].has_link)
			find_link(v, &v->slots[i]);
	inspect_addresses(v);
	vip_address_renew(v, now);
}

/* --- announcing --- */

void vip_address_announce_once(struct vip *v, struct vip_slot *s, struct mono now)
{
	int err = vipaddr_announce(v->addrs, &s->ip, &s->link);

	if (err < 0 && err != -ENETDOWN && may_log(s, now))
		log_warning("vip", "%s cannot be announced on %s: %s", s->text, s->conf->interface,
			strerror(-err));
}

static void announce_and_plan(struct vip *v, struct vip_slot *s, struct mono now)
{
	size_t n = sizeof(announce_after_ms) / sizeof(announce_after_ms[0]);
	uint32_t wait = ANNOUNCE_FOR_EVER_MS;

	/* The kernel adds the local route of an IPv6 address a moment after the address. Packets
	 * that an earlier announcement drew here could not be delivered. */
	if (s->announce_step == 0 && !mono_reached(now, s->ready_by) && !vipaddr_is_local(&s->ip)) {
		s->announce_at = mono_add_ms(now, 1);
		return;
	}
	vip_address_announce_once(v, s, now);
	if (s->announce_step < n) {
		wait = announce_after_ms[s->announce_step] -
		       (s->announce_step > 0 ? announce_after_ms[s->announce_step - 1] : 0);
		s->announce_step++;
	}
	s->announce_at = mono_add_ms(now, wait);
}

void vip_address_announce(struct vip *v, struct vip_slot *s, struct mono now)
{
	s->announce_step = 0;
	announce_and_plan(v, s, now);
}

struct mono vip_address_due(struct vip *v, struct mono now)
{
	struct mono next = MONO_NEVER;

	for (size_t i = 0; i < v->n_slots; i++) {
		struct vip_slot *s = &v->slots[i];
		struct elect_vip_status status;

		if (!s->held)
			continue;
		elect_vip(v->elect, i, &status);
		if (status.offered) /* an announcement would draw clients back from the new owner */
			continue;
		if (s->contradict_at.us != 0 && mono_reached(now, s->contradict_at)) {
			s->contradict_at.us = 0;
			vip_address_announce(v, s, now);
		} else if (mono_reached(now, s->announce_at)) {
			announce_and_plan(v, s, now);
		}
		next = mono_min(next, s->announce_at);
		if (s->contradict_at.us != 0)
			next = mono_min(next, s->contradict_at);
	}
	return next;
}

/* --- external changes --- */

struct mono vip_address_await_carrier(struct vip *v, struct mono now)
{
	struct mono next = MONO_NEVER;

	for (struct vip_slot *s = v->slots; s < v->slots + v->n_slots; s++) {
		if (!s->held || !s->has_link || s->link.up)
			continue;
		if (mono_reached(now, s->carrier_due))
			lose_link(v, s, now);
		else
			next = mono_min(next, s->carrier_due);
	}
	return next;
}

struct vip_slot *vip_slot_of(struct vip *v, const struct vipaddr_ip *ip)
{
	for (size_t i = 0; i < v->n_slots; i++)
		if (vipaddr_ip_eq(&v->slots[i].ip, ip))
			return &v->slots[i];
	return NULL;
}

/* The VIP may have been added again since the event, as after the cleanup at startup. */
static bool is_there(struct vip *v, const struct vip_slot *s)
{
	struct vipaddr_entry entries[VIPADDR_LIST_MAX];
	int n = vipaddr_list(v->addrs, entries, VIPADDR_LIST_MAX);

	for (int i = 0; i < n; i++)
		if (entries[i].ifindex == s->link.ifindex && vipaddr_ip_eq(&entries[i].ip, &s->ip))
			return true;
	return false;
}

static void on_own_address(struct vip *v, const struct vipaddr_entry *e, struct mono now)
{
	for (size_t i = 0; i < v->n_slots; i++)
		if (v->slots[i].link.ifindex == e->ifindex) {
			inspect_addresses(v);
			vip_address_renew(v, now);
			return;
		}
}

static void on_removed(struct vip *v, const struct vipaddr_entry *e, struct mono now)
{
	struct vip_slot *s = vip_slot_of(v, &e->ip);
	/* The kernel rounds the lifetime, and may end it early. */
	bool has_expired = s && mono_reached(now, mono_add_ms(s->put_at, VIP_LEASE_S * 750));

	if (!s)
		return on_own_address(v, e, now);
	if (s->others || s->failed.prefix != 0)
		inspect_addresses(v);
	/* Ignore a removal on another interface, by clear_failed(), or before the last renewal. */
	if (!s->held || e->failed || e->ifindex != s->link.ifindex || !elect_may_renew(v->elect))
		return;
	if (!mono_reached(now, s->put_back_at) || is_there(v, s))
		return; /* if missing, the next renewal restores it */
	s->put_back_at = mono_add_ms(now, PUT_BACK_MS);
	if (!put(v, s, now)) {
		give_up(v, s, now);
		return;
	}
	if (may_log(s, now))
		log_warning("vip", "%s was removed from %s %s; restoring it", s->text,
			s->conf->interface,
			has_expired ? "because its lifetime ended during a pause"
				    : "by another program");
	vip_address_announce(v, s, now);
}

static void on_added(struct vip *v, const struct vipaddr_entry *e, struct mono now)
{
	if (!vip_slot_of(v, &e->ip))
		on_own_address(v, e, now);
	else if (!e->ours && e->valid_sec > VIP_LEASE_S)
		inspect_addresses(v);
}

/* Applies the new state of a VIP's interface. */
static void update_link(
	struct vip *v, struct vip_slot *s, const struct vipaddr_link *link, struct mono now)
{
	uint32_t carrier_wait_ms = v->deps.process->config->cluster.silent_ms * 3 / 4;
	bool was_up = s->has_link && s->link.up, is_replaced = s->link.ifindex != link->ifindex;
	bool has_new_mac = memcmp(s->link.mac, link->mac, sizeof(link->mac)) != 0;

	s->has_link = true;
	s->link = *link;
	if (is_replaced)
		inspect_addresses(v);
	if (was_up && !link->up) {
		/* Keep the VIP through a brief loss of carrier, if the other balancers cannot hear
		 * of a release anyway. They take over after the failure timeout in either case, so
		 * waiting delays no failover. The wait ends before this node loses its quorum, so
		 * that the log names the real cause. */
		if (s->held && link->lacks_carrier && vip_neighbors_share_link(v, link))
			s->carrier_due = mono_add_ms(now, carrier_wait_ms);
		else
			lose_link(v, s, now);
	} else if (!was_up && link->up) {
		vip_conflict_link_up(v, s, now);
		if (s->held) {
			log_notice("vip", "%s is kept: %s has its carrier again", s->text,
				s->conf->interface);
			/* The switch has forgotten this port's MAC address. */
			vip_address_announce(v, s, now);
		}
		elect_retry_hold(v->elect, now, (size_t)(s - v->slots));
	} else if (was_up && s->held && (is_replaced || has_new_mac)) {
		/* Neighbours still have the old MAC address cached, as after a bond failover. */
		log_notice("vip", "%s: %s has changed; announcing the VIP again", s->text,
			s->conf->interface);
		if (put(v, s, now))
			vip_address_announce(v, s, now);
		else
			give_up(v, s, now);
	}
}

/* Compares kernel names, because the configured name may be an altname. */
static void on_link(struct vip *v, const struct vipaddr_link *link, bool gone, struct mono now)
{
	bool has_returned = false;

	for (size_t i = 0; i < v->n_slots; i++) {
		struct vip_slot *s = &v->slots[i];
		bool is_same = s->has_link && s->link.ifindex == link->ifindex;

		if (!gone && strcmp(s->link.name, link->name) == 0) {
			has_returned |= is_same && !s->link.up && link->up;
			update_link(v, s, link, now);
		} else if (is_same) { /* removed or renamed */
			lose_link(v, s, now);
			s->has_link = false;
		}
	}
	if (has_returned)
		vip_neighbors_resolve(v, link);
}

/* Handles another host's reply or announcement, for the gateway's address or for a VIP. If this
 * node holds that VIP, the sender may be its new owner, whose claim is still in flight. An
 * immediate announcement would draw the clients back, so this node announces only if it still holds
 * the VIP after CONTRADICT_MS. */
static void on_heard(struct vip *v, const struct vipaddr_event *e, struct mono now)
{
	struct vip_slot *s = vip_slot_of(v, &e->ip);
	struct elect_vip_status status;

	if (e->to_us && v->gateway.known && vipaddr_ip_eq(&e->ip, &v->gateway.ip)) {
		elect_gateway(v->elect, now);
		vip_check_gateway_heard(v, now);
	}
	if (!s || !vip_conflict_heard(s, e, now))
		return;
	vip_conflict_due(v, now);
	elect_vip_heard(v->elect, now);
	if (!s->held)
		return;
	elect_vip(v->elect, (size_t)(s - v->slots), &status);
	if (status.moving || s->contradict_at.us != 0)
		return;
	if (!e->to_us) /* a reply to a probe misleads no other host */
		s->contradict_at = mono_add_ms(now, CONTRADICT_MS);
	if (may_log(s, now))
		log_warning("vip",
			"another host on %s (%02x:%02x:%02x:%02x:%02x:%02x) announces %s, "
			"which this node owns",
			s->conf->interface, e->mac[0], e->mac[1], e->mac[2], e->mac[3], e->mac[4],
			e->mac[5], s->text);
}

static void on_missed(struct vip *v, struct mono now)
{
	inspect_addresses(v);
	for (size_t i = 0; i < v->n_slots; i++) {
		struct vipaddr_link link = {0};
		struct vip_slot *s = &v->slots[i];
		int err = vipaddr_link_by_name(v->addrs, s->conf->interface, &link);

		if (err == 0)
			on_link(v, &link, false, now);
		else if (err == -ENODEV)
			on_link(v, &s->link, true, now);
	}
	vip_address_renew(v, now);
}

void vip_address_read_events(struct vip *v, struct mono now)
{
	struct vipaddr_event e;

	for (int n = 0; n < VIP_EVENTS_PER_WAKEUP && vipaddr_event(v->addrs, &e); n++) {
		switch (e.kind) {
		case VIPADDR_ADDED:
			on_added(v, &e.entry, now);
			break;
		case VIPADDR_REMOVED:
			on_removed(v, &e.entry, now);
			break;
		case VIPADDR_LINK:
		case VIPADDR_LINK_GONE:
			on_link(v, &e.link, e.kind == VIPADDR_LINK_GONE, now);
			break;
		case VIPADDR_HEARD:
			vip_neighbors_heard(v, &e, now);
			on_heard(v, &e, now);
			break;
		case VIPADDR_PROBED:
			vip_neighbors_heard(v, &e, now);
			break;
		case VIPADDR_MISSED:
			on_missed(v, now);
			break;
		}
	}
}
