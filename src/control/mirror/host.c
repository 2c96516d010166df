#include "config-build.h"

#include "control/mirror/host.h"

#include <errno.h>
#include <ifaddrs.h>
#include <net/if_arp.h>
#include <netpacket/packet.h>
#include <stdio.h>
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

struct mirror_table *mirror_host_open(
	const struct config *c, struct inherit *inherit, char why[MIRROR_WHY_MAX])
{
	int fds[MIRROR_FDS];

	snprintf(why, MIRROR_WHY_MAX, "the packet path is loaded only at startup: restart aegislb");
#ifndef HAVE_MIRROR
	snprintf(why, MIRROR_WHY_MAX, "this build has no libbpf");
	return NULL;
#endif
	if (inherit_take(inherit, MIRROR_LAYOUT, fds, MIRROR_FDS))
		return mirror_table_inherit(fds, why, MIRROR_WHY_MAX);
	if (inherit || !mirror_is_wanted(c))
		return NULL;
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

/* Returns the index of an Ethernet interface's own entry, or 0 for any other entry. */
static unsigned ethernet_index(const struct ifaddrs *a)
{
	const struct sockaddr_ll *link = (const void *)a->ifa_addr;

	return link && link->sll_family == AF_PACKET && link->sll_hatype == ARPHRD_ETHER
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

static bool has_link(const struct mirror_links *links, unsigned index)
{
	for (size_t i = 0; i < links->n; i++)
		if (links->attached[i] == index)
			return true;
	return false;
}

struct scan {
	const struct mirror_table *table;
	const struct ifaddrs *all;
	const struct mirror_links *before;
	struct mirror_links after;
};

/* `name` may be an address label such as "eth0:1". */
static void attach(struct scan *s, const char *name)
{
	struct mirror_links *links = &s->after;
	char device[IF_NAMESIZE];
	unsigned index = 0;
	int error = -EMLINK;

	snprintf(device, sizeof(device), "%.*s", (int)strcspn(name, ":"), name);
	for (const struct ifaddrs *a = s->all; a && !index; a = a->ifa_next)
		if (strcmp(a->ifa_name, device) == 0)
			index = ethernet_index(a);
	if (!index || has_link(links, index))
		return;
	if (links->n < MIRROR_LINKS_MAX)
		error = has_link(s->before, index)
				? 0
				: mirror_table_attach(s->table, index, links->handle);
	if (error == 0) {
		links->attached[links->n++] = index;
	} else if (error != -ENODEV) {
		links->error = -error;
		memcpy(links->failed, device, sizeof(device));
	}
}

void mirror_host_attach(
	struct mirror_links *links, const struct mirror_table *t, const struct config *c)
{
	struct scan s = {.table = t, .before = links, .after.handle = links->handle};
	struct ifaddrs *all;

	if (getifaddrs(&all) < 0)
		return;
	s.all = all;
	for (size_t i = 0; i < c->cluster.n_vips; i++)
		attach(&s, c->cluster.vips[i].interface);
	for (const struct ifaddrs *a = all; a; a = a->ifa_next)
		if (has_address(a))
			attach(&s, a->ifa_name);
	freeifaddrs(all);
	*links = s.after;
}

void mirror_host_detach(uint32_t handle)
{
	struct ifaddrs *all;

	if (getifaddrs(&all) < 0)
		return;
	for (const struct ifaddrs *a = all; a; a = a->ifa_next)
		if (ethernet_index(a))
			mirror_table_attach(NULL, ethernet_index(a), handle);
	freeifaddrs(all);
}
