#include "control/failover/mirror/bridges.h"

#include "control/failover/mirror/netlink.h"

#include <fcntl.h>
#include <linux/if_ether.h>
#include <linux/rtnetlink.h>
#include <net/if_arp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { DEVICES_STEP = 64, STACK_MAX = 8, REQUEST_WORDS = 16 };

static bool is_kind(const struct nlattr *info, const char *kind)
{
	const struct nlattr *a = mirror_netlink_nested(info, IFLA_INFO_KIND);

	return a && strcmp(mnl_attr_get_str(a), kind) == 0;
}

static bool is_set(const struct nlattr *data, uint16_t type)
{
	const struct nlattr *a = mirror_netlink_nested(data, type);

	return a && mnl_attr_get_u8(a) != 0;
}

static const struct nlattr *link_attribute(const struct nlmsghdr *message, uint16_t type)
{
	return mirror_netlink_attribute(message, sizeof(struct ifinfomsg), type);
}

static unsigned index_at(const struct nlmsghdr *message, uint16_t type)
{
	const struct nlattr *a = link_attribute(message, type);

	return a ? mnl_attr_get_u32(a) : 0;
}

static void read_kind(const struct nlmsghdr *message, struct mirror_device *device)
{
	const struct nlattr *info = link_attribute(message, IFLA_LINKINFO);
	const struct nlattr *data = mirror_netlink_nested(info, IFLA_INFO_DATA);

	device->is_bridge = is_kind(info, "bridge");
	device->calls_firewall =
		device->is_bridge &&
		(is_set(data, IFLA_BR_NF_CALL_IPTABLES) || is_set(data, IFLA_BR_NF_CALL_IP6TABLES));
	if ((is_kind(info, "vlan") || is_kind(info, "macvlan") || is_kind(info, "ipvlan")) &&
		!link_attribute(message, IFLA_LINK_NETNSID))
		device->lower = index_at(message, IFLA_LINK);
}

static int on_link(const struct nlmsghdr *message, void *arg)
{
	const struct ifinfomsg *head = mnl_nlmsg_get_payload(message);
	const struct nlattr *name = link_attribute(message, IFLA_IFNAME);
	const struct nlattr *mac = link_attribute(message, IFLA_ADDRESS);
	struct mirror_devices *d = arg;
	struct mirror_device *device;

	if (head->ifi_type != ARPHRD_ETHER || !name || !mac ||
		mnl_attr_get_payload_len(mac) != ETH_ALEN)
		return MNL_CB_OK;
	if (d->n % DEVICES_STEP == 0) {
		struct mirror_device *all = realloc(d->all, (d->n + DEVICES_STEP) * sizeof(*all));

		if (!all)
			return MNL_CB_ERROR;
		d->all = all;
	}
	device = &d->all[d->n++];
	*device = (struct mirror_device){
		.ifindex = (unsigned)head->ifi_index, .master = index_at(message, IFLA_MASTER)};
	snprintf(device->name, sizeof(device->name), "%s", mnl_attr_get_str(name));
	memcpy(&device->mac, mnl_attr_get_payload(mac), ETH_ALEN);
	read_kind(message, device);
	return MNL_CB_OK;
}

bool mirror_devices_init(struct mirror_devices *d)
{
	uint32_t buf[REQUEST_WORDS];
	struct nlmsghdr *request = mnl_nlmsg_put_header(buf);

	request->nlmsg_type = RTM_GETLINK;
	request->nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
	mnl_nlmsg_put_extra_header(request, sizeof(struct ifinfomsg));
	*d = (struct mirror_devices){0};
	if (mirror_netlink_exchange(request, on_link, d) == 0)
		return true;
	mirror_devices_release(d);
	return false;
}

void mirror_devices_release(struct mirror_devices *d)
{
	free(d->all);
	*d = (struct mirror_devices){0};
}

const struct mirror_device *mirror_devices_find(const struct mirror_devices *d, unsigned ifindex)
{
	for (size_t i = 0; i < d->n; i++)
		if (d->all[i].ifindex == ifindex)
			return &d->all[i];
	return NULL;
}

const struct mirror_device *mirror_devices_bridge_of(
	const struct mirror_devices *d, unsigned ifindex)
{
	const struct mirror_device *device = mirror_devices_find(d, ifindex);

	for (unsigned depth = 0; device && depth < STACK_MAX; depth++) {
		if (device->is_bridge)
			return device;
		device = mirror_devices_find(d, device->lower);
	}
	return NULL;
}

static bool is_on(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	char value = '0';
	bool has_value = fd >= 0 && read(fd, &value, 1) == 1;

	if (fd >= 0)
		close(fd);
	return has_value && value != '0';
}

bool mirror_bridges_call_firewall(void)
{
	return is_on("/proc/sys/net/bridge/bridge-nf-call-iptables") ||
	       is_on("/proc/sys/net/bridge/bridge-nf-call-ip6tables");
}
