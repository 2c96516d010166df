#include "control/failover/mirror/filters.h"

#include "control/failover/mirror/netlink.h"

#include <errno.h>
#include <linux/if_ether.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>
#include <netinet/in.h>
#include <string.h>
#include <unistd.h>

#define NAME_PREFIX "aegislb_"

/* Filters run in ascending order of priority. `tc filter add` counts down from 49152. */
enum { PRIORITY = 7946, REQUEST_WORDS = 64 };

static const struct direction {
	uint32_t parent;
	int program;
	const char *name;
} directions[] = {
	/* A connection is switched only where the egress program runs, so that one comes second. */
	{TC_H_MAKE(TC_H_CLSACT, TC_H_MIN_INGRESS), MIRROR_FD_INGRESS, NAME_PREFIX "ingress"},
	{TC_H_MAKE(TC_H_CLSACT, TC_H_MIN_EGRESS), MIRROR_FD_EGRESS, NAME_PREFIX "egress"},
};

/* --- netlink --- */

static struct nlmsghdr *start(uint32_t *buf, uint16_t type, uint16_t flags, struct tcmsg head)
{
	struct nlmsghdr *request = mnl_nlmsg_put_header(buf);

	request->nlmsg_type = type;
	request->nlmsg_flags = NLM_F_REQUEST | flags;
	memcpy(mnl_nlmsg_put_extra_header(request, sizeof(head)), &head, sizeof(head));
	return request;
}

static const struct nlattr *tc_attribute(const struct nlmsghdr *message, uint16_t type)
{
	return mirror_netlink_attribute(message, sizeof(struct tcmsg), type);
}

static bool begins_with(const struct nlattr *a, const char *prefix)
{
	return a && mnl_attr_get_payload_len(a) >= strlen(prefix) &&
	       memcmp(mnl_attr_get_payload(a), prefix, strlen(prefix)) == 0;
}

/* --- the qdisc --- */

static int on_qdisc(const struct nlmsghdr *message, void *arg)
{
	const struct tcmsg *head = mnl_nlmsg_get_payload(message);
	struct mirror_filters *f = arg;

	if ((unsigned)head->tcm_ifindex == f->ifindex &&
		begins_with(tc_attribute(message, TCA_KIND), "ingress"))
		f->refusal = MIRROR_REFUSAL_QDISC;
	return MNL_CB_OK;
}

/* An ingress qdisc takes the place of clsact. It would accept the egress filter too, and run it on
 * incoming packets. Replacing it would break the commands of the program that added it. */
static int ensure_qdisc(struct mirror_filters *f)
{
	uint32_t buf[REQUEST_WORDS];
	struct nlmsghdr *request = start(buf, RTM_NEWQDISC, NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL,
		(struct tcmsg){.tcm_ifindex = (int)f->ifindex,
			.tcm_handle = TC_H_MAKE(TC_H_CLSACT, 0),
			.tcm_parent = TC_H_CLSACT});
	int error;

	mnl_attr_put_strz(request, TCA_KIND, "clsact");
	error = mirror_netlink_exchange(request, NULL, NULL);
	if (error != EEXIST)
		return error;
	if (f->is_port) /* its only filter works on either qdisc */
		return 0;
	return mirror_netlink_exchange(
		start(buf, RTM_GETQDISC, NLM_F_DUMP, (struct tcmsg){0}), on_qdisc, f);
}

/* --- the filters of one direction --- */

struct listing {
	uint32_t handle;
	uint32_t own, other; /* the priorities of our filter and of the first other one, or 0 */
};

static bool runs_packet_path(const struct nlmsghdr *message)
{
	const struct nlattr *options = tc_attribute(message, TCA_OPTIONS);

	return begins_with(tc_attribute(message, TCA_KIND), "bpf") &&
	       begins_with(mirror_netlink_nested(options, TCA_BPF_NAME), NAME_PREFIX);
}

/* Another instance of aegislb passes on the packets that are not its own. */
static int on_filter(const struct nlmsghdr *message, void *arg)
{
	const struct tcmsg *head = mnl_nlmsg_get_payload(message);
	const struct nlattr *chain = tc_attribute(message, TCA_CHAIN);
	uint16_t protocol = ntohs((uint16_t)TC_H_MIN(head->tcm_info));
	uint32_t priority = head->tcm_info >> 16;
	struct listing *l = arg;

	if (head->tcm_handle == 0 || (chain && mnl_attr_get_u32(chain) != 0) ||
		(protocol != ETH_P_ALL && protocol != ETH_P_IP && protocol != ETH_P_IPV6))
		return MNL_CB_OK;
	if (!runs_packet_path(message))
		l->other = l->other ? l->other : priority;
	else if (head->tcm_handle == l->handle && !l->own)
		l->own = priority;
	return MNL_CB_OK;
}

static struct listing list(const struct mirror_filters *f, const struct direction *d)
{
	const struct tcmsg head = {.tcm_ifindex = (int)f->ifindex, .tcm_parent = d->parent};
	struct listing l = {.handle = f->handle};
	uint32_t buf[REQUEST_WORDS];

	mirror_netlink_exchange(start(buf, RTM_GETTFILTER, NLM_F_DUMP, head), on_filter, &l);
	return l;
}

/* Adds or replaces the filter, or deletes it if `t` is NULL. */
static int set_filter(const struct mirror_filters *f, const struct direction *d,
	const struct mirror_table *t, uint32_t priority)
{
	uint32_t buf[REQUEST_WORDS];
	struct nlmsghdr *request = start(buf, t ? RTM_NEWTFILTER : RTM_DELTFILTER,
		NLM_F_ACK | (t ? NLM_F_CREATE | NLM_F_REPLACE : 0),
		(struct tcmsg){.tcm_ifindex = (int)f->ifindex,
			.tcm_handle = f->handle,
			.tcm_parent = d->parent,
			.tcm_info = priority << 16 | htons(ETH_P_ALL)});

	mnl_attr_put_strz(request, TCA_KIND, "bpf");
	if (t) {
		struct nlattr *options = mnl_attr_nest_start(request, TCA_OPTIONS);

		mnl_attr_put_u32(request, TCA_BPF_FD, (uint32_t)t->fds[d->program]);
		mnl_attr_put_strz(request, TCA_BPF_NAME, d->name);
		mnl_attr_put_u32(request, TCA_BPF_FLAGS, TCA_BPF_FLAG_ACT_DIRECT);
		mnl_attr_nest_end(request, options);
	}
	return mirror_netlink_exchange(request, NULL, NULL);
}

/* Nothing can run before priority 1. The filter there may still pass packets on. */
static uint32_t choose_priority(const struct listing *l)
{
	uint32_t priority = l->own ? l->own : PRIORITY;

	return l->other > 1 && l->other <= priority ? l->other - 1 : priority;
}

bool mirror_filters_ensure(struct mirror_filters *f, const struct mirror_table *t, bool replaces)
{
	const struct direction *end = directions + (f->is_port ? 1 : 2);
	bool has_changed = false;

	replaces |= f->refusal == MIRROR_REFUSAL_QDISC;
	f->refusal = MIRROR_REFUSAL_NONE;
	f->error = 0;
	for (const struct direction *d = directions; d < end && !f->error; d++) {
		struct listing l = list(f, d);
		uint32_t priority = choose_priority(&l);

		if (l.other == 1)
			f->refusal = MIRROR_REFUSAL_EARLIER_FILTER;
		if (l.own == priority && !replaces)
			continue;
		f->error = ensure_qdisc(f);
		if (f->error || f->refusal == MIRROR_REFUSAL_QDISC)
			break;
		f->error = set_filter(f, d, t, priority);
		if (!f->error && l.own && l.own != priority)
			set_filter(f, d, NULL, l.own);
		has_changed |= !f->error;
	}
	if (f->error)
		f->refusal = MIRROR_REFUSAL_NO_FILTER;
	return has_changed;
}

void mirror_filters_remove(const struct mirror_filters *f)
{
	for (const struct direction *d = directions; d < directions + 2; d++) {
		struct listing l = list(f, d);

		while (l.own && set_filter(f, d, NULL, l.own) == 0)
			l = list(f, d);
	}
}

int mirror_filters_watch(void)
{
	const struct sockaddr_nl groups = {.nl_family = AF_NETLINK,
		.nl_groups = RTMGRP_LINK | RTMGRP_TC | RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR};
	int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_ROUTE);

	if (fd < 0 || bind(fd, (const struct sockaddr *)&groups, sizeof(groups)) == 0)
		return fd;
	close(fd);
	return -1;
}
