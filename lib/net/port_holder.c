#include "net/port_holder.h"

#include "base/textfile.h"
#include "net/sock_diag.h"

#include <dirent.h>
#include <glob.h>
#include <linux/rtnetlink.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Listening sockets are among the first descriptors, and a busy process has very many. */
enum { DESCRIPTORS_MAX = 256 };

struct search {
	const struct addr *addr;
	overlap_is_own *is_own; /* may be NULL */
	const void *arg;
	uint64_t inode, cgroup; /* of the socket; 0: unknown */
	unsigned uid;
	bool is_bound;
};

static void on_socket(const struct inet_diag_msg *socket, size_t n, void *arg)
{
	struct addr bound = {.family = socket->idiag_family, .port = ntohs(socket->id.idiag_sport)};
	struct search *s = arg;

	(void)n;
	memcpy(bound.ip, socket->id.idiag_src, bound.family == AF_INET ? 4 : sizeof(bound.ip));
	if (s->inode || bound.port != s->addr->port || (s->is_own && s->is_own(s->arg, &bound)) ||
		!(addr_is_any(&bound) || addr_is_any(s->addr) || addr_ip_eq(&bound, s->addr)))
		return;
	s->inode = socket->idiag_inode;
}

static void on_owner(const struct inet_diag_msg *socket, size_t n, void *arg)
{
	const struct rtattr *a = (const void *)(socket + 1);
	ssize_t left = (ssize_t)(n - sizeof(*socket));
	struct search *s = arg;

	if (socket->idiag_inode != s->inode)
		return;
	s->is_bound = true;
	s->uid = socket->idiag_uid;
	for (; RTA_OK(a, left); a = RTA_NEXT(a, left))
		if (a->rta_type == INET_DIAG_CGROUP_ID && RTA_PAYLOAD(a) == sizeof(s->cgroup))
			memcpy(&s->cgroup, RTA_DATA(a), sizeof(s->cgroup));
}

/* Names the process if `path`, its descriptor directory, has the socket. */
static void name_process(const char *path, const struct search *s, char buf[PORT_HOLDER_MAX])
{
	long pid = strtol(path + strlen("/proc/"), NULL, 10);
	char file[64], comm[32], name[32];
	DIR *dir = opendir(path);
	const struct dirent *e;
	bool found = false;

	for (int i = 0; dir && !found && i < DESCRIPTORS_MAX && (e = readdir(dir)); i++) {
		ssize_t n = readlinkat(dirfd(dir), e->d_name, file, sizeof(file) - 1);

		file[n > 0 ? n : 0] = '\0';
		found = strncmp(file, "socket:[", 8) == 0 &&
			strtoull(file + 8, NULL, 10) == s->inode;
	}
	if (dir)
		closedir(dir);
	snprintf(file, sizeof(file), "/proc/%ld/comm", pid);
	if (found && textfile_read_start(file, 0, comm, sizeof(comm)) == 0 &&
		sscanf(comm, "%31[ -~]", name) == 1)
		snprintf(buf, PORT_HOLDER_MAX, " (held by %s, pid %ld)", name, pid);
}

/* A cgroup's id is the inode number of its directory. */
static void name_unit(const char *path, const struct search *s, char buf[PORT_HOLDER_MAX])
{
	struct stat st;

	if (stat(path, &st) == 0 && st.st_ino == s->cgroup)
		snprintf(buf, PORT_HOLDER_MAX, " (held by %.100s)", strrchr(path, '/') + 1);
}

static void try_each(const char *pattern, void (*name)(const char *, const struct search *, char *),
	const struct search *s, char buf[PORT_HOLDER_MAX])
{
	glob_t paths = {0};

	if (!buf[0] && glob(pattern, 0, NULL, &paths) == 0)
		for (size_t i = 0; i < paths.gl_pathc && !buf[0]; i++)
			name(paths.gl_pathv[i], s, buf);
	globfree(&paths);
}

static void each_bound(
	bool udp, void (*visit)(const struct inet_diag_msg *, size_t, void *), struct search *s)
{
	sock_diag_each(
		udp ? IPPROTO_UDP : IPPROTO_TCP, udp ? UINT32_MAX : 1u << TCP_LISTEN, visit, s);
}

void port_holder_name(uint64_t inode, bool udp, char ret[PORT_HOLDER_MAX])
{
	struct search s = {.inode = inode};

	ret[0] = '\0';
	each_bound(udp, on_owner, &s);
	if (!s.is_bound)
		return;
	try_each("/proc/[0-9]*/fd", name_process, &s, ret);
	try_each("/sys/fs/cgroup/*.slice/*.s[ec]*", name_unit, &s, ret);
	if (!ret[0])
		snprintf(ret, PORT_HOLDER_MAX, " (held by a process of user id %u)", s.uid);
}

static port_holder_name_fn *name_holder = port_holder_name;

void port_holder_delegate(port_holder_name_fn *name)
{
	name_holder = name;
}

const char *port_holder_except(const struct addr *addr, bool udp, overlap_is_own *is_own,
	const void *arg, char buf[PORT_HOLDER_MAX])
{
	struct search s = {.addr = addr, .is_own = is_own, .arg = arg};

	buf[0] = '\0';
	each_bound(udp, on_socket, &s);
	if (s.inode)
		name_holder(s.inode, udp, buf);
	return buf;
}

const char *port_holder(const struct addr *addr, bool udp, char buf[PORT_HOLDER_MAX])
{
	return port_holder_except(addr, udp, NULL, NULL, buf);
}
