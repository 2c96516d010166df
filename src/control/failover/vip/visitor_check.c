/* Notices a firewall that drops all IP where the gateway ignores pings. Visitors' SYNs then reach
 * the interface, and no SYN-ACK leaves it. The owner watches only while a balancer that it cannot
 * reach is probing for a VIP. */
#include "control/core/process.h"
#include "control/core/workers/workers.h"
#include "control/failover/vip/internal.h"

#include <unistd.h>

enum {
	UNANSWERED_MS = 750, /* from the first SYN to a later one; a client repeats it after 1 s */
	BREAK_MS = 3000,     /* between two SYNs, after which the earlier one is forgotten */
	REMEMBER_MS = 60000, /* without the VIP, the node gets no more evidence */
	PACKETS_PER_ROUND = 256,
};

/* A firewall rightly drops the SYNs of a port scan. */
static bool is_for_a_listener(const struct config *c, const struct vipaddr_handshake *h)
{
	struct addr to = addr_from_ipv6(h->ip.bytes, 0);

	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners; l++)
		for (const struct config_bind *b = l->binds; b < l->binds + l->n_binds; b++)
			if (h->port >= b->addr.port && h->port <= b->addr.port + b->extra_ports &&
				(addr_is_any(&b->addr) || addr_ip_eq(&b->addr, &to)))
				return true;
	return false;
}

/* One connection proves little, because the firewall may have banned its client. */
static void note_syn(struct vip_visitor_check *c, struct mono now, uint16_t client_port)
{
	if (c->since.us == 0 || mono_reached(now, mono_add_ms(c->last, BREAK_MS))) {
		c->since = now;
		c->first_port = client_port;
		c->has_second_port = false;
	}
	c->last = now;
	c->has_second_port = c->has_second_port || client_port != c->first_port;
	if (c->has_second_port && mono_reached(now, mono_add_ms(c->since, UNANSWERED_MS)))
		c->failed_until = mono_add_ms(now, REMEMBER_MS);
}

static void read_handshakes(struct vip *v, struct mono now)
{
	struct vip_visitor_check *c = &v->fitness.visitors;
	struct vipaddr_handshake h;
	int result;

	for (int i = 0; i < PACKETS_PER_ROUND && (result = vipaddr_handshakes_read(c->fd, &h)) >= 0;
		i++) {
		const struct vip_slot *s = result > 0 ? vip_slot_of(v, &h.ip) : NULL;

		if (s && h.is_reply)
			c->has_replied = c->has_replied || h.ifindex != VIPADDR_LOOPBACK_INDEX;
		else if (s && s->held && h.ifindex == s->link.ifindex &&
			 is_for_a_listener(v->deps.process->config, &h))
			note_syn(c, now, h.client_port);
	}
	/* A full backlog drops SYNs too. */
	if (c->has_replied || v->deps.workers->paused > 0)
		c->since.us = c->failed_until.us = 0;
}

void vip_check_visitors(struct vip *v, struct mono now, bool is_isolated, struct vip_results *r)
{
	struct vip_visitor_check *c = &v->fitness.visitors;
	bool is_in_doubt = is_isolated && !(r->passed & ELECT_HAS_PING_REPLIES);
	bool is_probed = !mono_reached(now, v->fitness.probed_until);

	c->has_replied = c->has_replied && is_isolated;
	if (is_in_doubt && is_probed && !c->has_replied && vip_holds_any(v)) {
		if (c->fd < 0)
			c->fd = vipaddr_handshakes_open();
		else
			read_handshakes(v, now);
	} else if (c->fd >= 0) {
		close(c->fd);
		c->fd = -1;
	}
	if (!is_in_doubt)
		c->since.us = c->failed_until.us = 0;
	if (!mono_reached(now, c->failed_until))
		r->failed |= ELECT_CHECK_IP;
}
