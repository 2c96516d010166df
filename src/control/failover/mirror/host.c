#include "config-build.h"

#include "control/failover/mirror/host.h"

#include "control/failover/mirror/bridges.h"
#include "log/log.h"

#include <errno.h>
#include <ifaddrs.h>
#include <net/if_arp.h>
#include <netpacket/packet.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include <zlib.h>

/* --- the table --- */

bool mirror_is_wanted(const struct config *c)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].mirror)
			return true;
	return false;
}

/* A seccomp filter may kill the caller instead of returning an error, so a child process tries. */
static bool survives_bpf(void)
{
	int status = 0;
	pid_t pid;

	if (prctl(PR_GET_SECCOMP, 0, 0, 0, 0) <= 0)
		return true;
	pid = fork();
	if (pid == 0) {
		prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
		syscall(SYS_bpf, -1, NULL, 0);
		_exit(0);
	}
	return pid > 0 && waitpid(pid, &status, 0) == pid && WIFEXITED(status);
}

struct mirror_table *mirror_host_open(const struct config *c, struct inherit *inherit,
	char why[MIRROR_WHY_MAX], bool *ret_needs_restart, bool *ret_is_outdated)
{
	int fds[MIRROR_FDS], link_fd = -1;

	*ret_needs_restart = *ret_is_outdated = false;
	why[0] = '\0';
#ifndef HAVE_MIRROR
	snprintf(why, MIRROR_WHY_MAX, "this build has no libbpf");
	return NULL;
#endif
	if (inherit_take(inherit, MIRROR_LAYOUT, fds, MIRROR_FDS)) {
		inherit_take(inherit, MIRROR_LINK_NAME, &link_fd, 1);
		return mirror_table_inherit(fds, link_fd, why, MIRROR_WHY_MAX, ret_is_outdated);
	}
	if (inherit || !mirror_is_wanted(c)) {
		snprintf(why, MIRROR_WHY_MAX,
			"the packet path is loaded only at startup: restart aegislb");
		*ret_needs_restart = true;
		return NULL;
	}
	if (survives_bpf())
		return mirror_table_open(c->limits.mirrored_connections, why, MIRROR_WHY_MAX);
	snprintf(why, MIRROR_WHY_MAX,
		"a system call filter forbids bpf(): add bpf to SystemCallFilter= and restart");
	return NULL;
}

/* --- interfaces --- */

uint32_t mirror_host_handle(const struct config *c)
{
	return (uint32_t)crc32(0, (const Bytef *)c->status.socket, (uInt)strlen(c->status.socket)) |
	       1;
}

/* Returns the index of an Ethernet or loopback interface's own entry, or 0 for any other entry. */
static unsigned ethernet_index(const struct ifaddrs *a)
{
	const struct sockaddr_ll *link = (const void *)a->ifa_addr;

	return link && link->sll_family == AF_PACKET &&
			       (link->sll_hatype == ARPHRD_ETHER ||
				       link->sll_hatype == ARPHRD_LOOPBACK)
		       ? (unsigned)link->sll_ifindex
		       : 0;
}

/* Link-local addresses do not count, because every container's interface has one. */
static bool has_address(const struct ifaddrs *a)
{
	struct addr ip;

	if (!a->ifa_addr ||
		(a->ifa_addr->sa_family != AF_INET && a->ifa_addr->sa_family != AF_INET6))
		return false;
	ip = addr_from_sockaddr(a->ifa_addr);
	return !addr_is_link_local(&ip);
}

const struct mirror_link *mirror_link_by_index(const struct mirror_links *links, unsigned index)
{
	for (size_t i = 0; i < links->n; i++)
		if (links->all[i].filters.ifindex == index)
			return &links->all[i];
	return NULL;
}

const struct mirror_link *mirror_link_by_name(const struct mirror_links *links, const char *name)
{
	for (size_t i = 0; i < links->n; i++)
		if (strcmp(links->all[i].name, name) == 0)
			return &links->all[i];
	return NULL;
}

/* Returns 0 if the interface is gone. */
static uint32_t mtu_of(const char name[IF_NAMESIZE])
{
	struct ifreq request = {.ifr_mtu = 0};
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return 0;
	memcpy(request.ifr_name, name, IF_NAMESIZE);
	ioctl(fd, SIOCGIFMTU, &request);
	close(fd);
	return (uint32_t)request.ifr_mtu;
}

struct scan {
	const struct mirror_table *table;
	const struct ifaddrs *all;
	const struct mirror_links *before;
	struct mirror_links after;
	bool has_changed;
};

/* `name` may be an address label such as "eth0:1". */
static void attach(struct scan *s, const char *name)
{
	struct mirror_link link = {.filters.handle = s->after.handle};
	struct mirror_filters *f = &link.filters;
	const struct mirror_link *known;

	snprintf(link.name, sizeof(link.name), "%.*s", (int)strcspn(name, ":"), name);
	for (const struct ifaddrs *a = s->all; a && !f->ifindex; a = a->ifa_next) {
		if (strcmp(a->ifa_name, link.name) == 0)
			f->ifindex = ethernet_index(a);
		link.is_up = a->ifa_flags & IFF_RUNNING;
	}
	if (!f->ifindex || mirror_link_by_index(&s->after, f->ifindex))
		return;
	if (s->after.n == MIRROR_LINKS_MAX) {
		memcpy(s->after.left_out, link.name, sizeof(link.name));
		return;
	}
	link.mtu = mtu_of(link.name);
	known = mirror_link_by_index(s->before, f->ifindex);
	if (known)
		*f = known->filters;
	if (mirror_filters_ensure(f, s->table, !known) && known)
		log_warning("mirror",
			"repaired the tc filters of %s, which another program changed", link.name);
	s->has_changed |= !known || known->filters.refusal != f->refusal || known->mtu != link.mtu;
	if (f->error != ENODEV)
		s->after.all[s->after.n++] = link;
}

/* --- the ports of bridges --- */

static const struct mirror_link *find_port(const struct mirror_ports *ports, unsigned index)
{
	for (size_t i = 0; i < ports->n; i++)
		if (ports->all[i].filters.ifindex == index)
			return &ports->all[i];
	return NULL;
}

static void attach_port(struct scan *s, const struct mirror_device *device)
{
	struct mirror_ports *ports = &s->after.ports;
	struct mirror_link port = {
		.filters = {
			.handle = s->after.handle, .ifindex = device->ifindex, .is_port = true}};

	if (mirror_link_by_index(&s->after, device->ifindex) || find_port(ports, device->ifindex))
		return;
	if (ports->n == MIRROR_LINKS_MAX) {
		memcpy(ports->left_out, device->name, IF_NAMESIZE);
		return;
	}
	memcpy(port.name, device->name, IF_NAMESIZE);
	mirror_filters_ensure(
		&port.filters, s->table, !find_port(&s->before->ports, device->ifindex));
	if (port.filters.error != ENODEV)
		ports->all[ports->n++] = port;
}

/* Tells the ingress program which frames on a port are for this host. Returns false if the list is full. */
static bool list_mac(uint64_t macs[MIRROR_MACS], uint64_t mac)
{
	for (size_t i = 0; i < MIRROR_MACS; i++) {
		if (macs[i] == 0)
			macs[i] = mac;
		if (macs[i] == mac)
			return true;
	}
	return false;
}

/* The first `n_vip_links` interfaces have VIPs. Their bridges count whatever br_netfilter does, because
 * nftables can also track connections there. The ports of a container bridge are left alone if possible. */
static void attach_ports(struct scan *s, const struct mirror_devices *devices, size_t n_vip_links)
{
	bool all_call_firewall = mirror_bridges_call_firewall();
	uint64_t macs[MIRROR_MACS] = {0};

	for (size_t i = 0; i < s->after.n; i++) {
		const struct mirror_link *link = &s->after.all[i];
		const struct mirror_device *bridge =
			mirror_devices_bridge_of(devices, link->filters.ifindex);

		if (!bridge || (i >= n_vip_links && !all_call_firewall && !bridge->calls_firewall))
			continue;
		if (!list_mac(macs, mirror_devices_find(devices, link->filters.ifindex)->mac)) {
			memcpy(s->after.ports.left_out, link->name, IF_NAMESIZE);
			continue;
		}
		for (size_t k = 0; k < devices->n; k++)
			if (devices->all[k].master == bridge->ifindex)
				attach_port(s, &devices->all[k]);
	}
	for (size_t i = 0; i < MIRROR_MACS; i++)
		MIRROR_STORE(s->table->words[MIRROR_WORD_MACS + i], macs[i]);
}

static void scan_ports(struct scan *s, size_t n_vip_links)
{
	const struct mirror_ports *before = &s->before->ports;
	struct mirror_devices devices;

	if (!mirror_devices_init(&devices)) {
		s->after.ports = *before;
		return;
	}
	attach_ports(s, &devices, n_vip_links);
	mirror_devices_release(&devices);
	for (const struct mirror_link *l = before->all; l < before->all + before->n; l++)
		if (!find_port(&s->after.ports, l->filters.ifindex) &&
			!mirror_link_by_index(&s->after, l->filters.ifindex))
			mirror_filters_remove(&l->filters);
}

/* --- all of them --- */

bool mirror_host_attach(
	struct mirror_links *links, const struct mirror_table *t, const struct config *c)
{
	struct scan s = {.table = t, .before = links, .after.handle = links->handle};
	bool uses_loopback = c->cluster.n_vips > 0;
	struct ifaddrs *all;
	size_t n_vip_links;

	if (getifaddrs(&all) < 0)
		return false;
	s.all = all;
	for (size_t i = 0; i < c->cluster.n_vips; i++)
		attach(&s, c->cluster.vips[i].interface);
	n_vip_links = s.after.n;
	for (const struct ifaddrs *a = all; a; a = a->ifa_next)
		if (has_address(a) && (uses_loopback || !(a->ifa_flags & IFF_LOOPBACK)))
			attach(&s, a->ifa_name);
	freeifaddrs(all);
	scan_ports(&s, n_vip_links);
	s.has_changed |= links->n != s.after.n;
	*links = s.after;
	return s.has_changed;
}

void mirror_host_detach(uint32_t handle)
{
	struct ifaddrs *all;

	if (getifaddrs(&all) < 0)
		return;
	for (const struct ifaddrs *a = all; a; a = a->ifa_next)
		if (ethernet_index(a))
			mirror_filters_remove(&(struct mirror_filters){
				.handle = handle, .ifindex = ethernet_index(a)});
	freeifaddrs(all);
}
