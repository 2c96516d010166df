#include "config-build.h"

#include "daemon/privilege.h"

#include "log/log.h"
#include "paths/guarded.h"

#include <cap-ng.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

struct identity {
	uid_t uid;
	gid_t gid;
};

/* Returns the configured IDs, or the current ones. A name deleted since validation gives -1. */
static struct identity configured(const struct config *c)
{
	struct identity id = {getuid(), getgid()};

	if (c->user) {
		const struct passwd *pw = getpwnam(c->user);

		id.uid = pw ? pw->pw_uid : (uid_t)-1;
		id.gid = pw ? pw->pw_gid : (gid_t)-1;
	}
	if (c->group) {
		const struct group *gr = getgrnam(c->group);

		id.gid = gr ? gr->gr_gid : (gid_t)-1;
	}
	return id;
}

bool privilege_make_dir(const struct config *c, const char *dir)
{
	struct identity id = configured(c);
	struct stat st;

	/* The directory may keep its owner; a later write reports any problem. */
	return guarded_make_dir(dir, 0750, id.uid, id.gid) ||
	       (stat(dir, &st) == 0 && S_ISDIR(st.st_mode));
}

static bool is_other(const struct identity *id)
{
	return id->uid != getuid() && id->uid != (uid_t)-1;
}

/* Changes the owner of a regular file that we own and that has one link. Does not follow
 * symlinks, because others may write to the directory. Returns false and sets errno on failure. */
static bool give(const struct identity *id, int dir, const char *name)
{
	int fd = openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	struct stat st;
	bool given = true;

	if (fd < 0)
		return true;
	if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_uid == getuid() && st.st_nlink == 1)
		given = fchownat(fd, "", id->uid, id->gid, AT_EMPTY_PATH) == 0;
	close(fd);
	return given;
}

void privilege_give_log(const struct config *c, const char *path)
{
	struct identity id = configured(c);
	const char *slash = strrchr(path, '/');
	int dir = slash && is_other(&id) ? guarded_open_parent(path, id.uid) : -1;

	if (dir < 0)
		return;
	id.gid = (gid_t)-1; /* keep the log readers' group */
	if (!give(&id, dir, slash + 1))
		log_warning("log", "cannot chown %s to user %s: %s; reopening it will fail", path,
			c->user ? c->user : "root", strerror(errno));
	close(dir);
}

uid_t privilege_next_user(const struct config *c)
{
	struct identity id = configured(c);

	return is_other(&id) ? id.uid : (uid_t)-1;
}

void privilege_give_state(const struct config *c)
{
	struct identity id = configured(c);
	DIR *dir = is_other(&id) ? opendir(c->state_dir) : NULL;
	const struct dirent *entry;
	struct stat st;

	if (!dir)
		return;
	if (fstat(dirfd(dir), &st) == 0 && st.st_uid == id.uid)
		while ((entry = readdir(dir)) != NULL)
			if (!give(&id, dirfd(dir), entry->d_name))
				log_warning("state", "cannot chown %s/%s to user %s: %s",
					c->state_dir, entry->d_name, c->user, strerror(errno));
	closedir(dir);
}

static bool refused(const char *what, char *why, size_t why_size)
{
	snprintf(why, why_size, "%s: %s", what, strerror(errno));
	return false;
}

/* Names the first capability that the change of user needs and this process lacks, or returns NULL. */
static const char *missing_capability(const struct config *c)
{
	const struct {
		unsigned number;
		const char *name;
		bool is_needed;
	} all[] = {
		{CAP_SETUID, "CAP_SETUID", true},
		{CAP_SETGID, "CAP_SETGID", true},
		{CAP_NET_BIND_SERVICE, "CAP_NET_BIND_SERVICE", true},
		{CAP_NET_ADMIN, "CAP_NET_ADMIN", c->cluster.n_vips + c->anycast.n_addresses > 0},
		{CAP_NET_RAW, "CAP_NET_RAW", c->cluster.n_vips > 0},
		{CAP_SETPCAP, "CAP_SETPCAP", true},
	};

	if (capng_get_caps_process() < 0)
		return NULL;
	for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++)
		if (all[i].is_needed && capng_have_capability(CAPNG_PERMITTED, all[i].number) != 1)
			return all[i].name;
	return NULL;
}

/* Before Linux 5.19, even the use of an open eBPF map needs CAP_BPF. */
static bool maps_need_capability(void)
{
	struct utsname host;

	return uname(&host) < 0 || strverscmp(host.release, "5.19") < 0;
}

/* Tests for the empty bounding set that root inherits in a hot upgrade. It then has only the
 * capabilities that its predecessor kept, and those do not allow a second drop. */
static bool has_dropped_root(void)
{
	int capability = 0, is_set;

	while ((is_set = prctl(PR_CAPBSET_READ, capability, 0, 0, 0)) == 0)
		capability++;
	return is_set < 0 && capability > 0;
}

static bool was_dumpable;

void privilege_forbid_dumps(void)
{
	was_dumpable = prctl(PR_GET_DUMPABLE, 0, 0, 0, 0) == 1;
	if (was_dumpable)
		prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
}

bool privilege_drop(const struct config *c, bool mirrors, char *why, size_t why_size)
{
	struct identity id = configured(c);
	const char *user = c->user ? c->user : "root", *missing;
	bool keeps_bpf;

	if (!c->user && !c->group) {
		if (was_dumpable)
			prctl(PR_SET_DUMPABLE, 1, 0, 0, 0);
		return true;
	}
	/* Already running as that user: keep the capabilities, but do not pass an upgrade's
	 * ambient ones on to child processes. */
	if (id.uid == getuid() && id.gid == getgid() && (id.uid != 0 || has_dropped_root()))
		return prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0) == 0 ||
		       refused("ambient capabilities", why, why_size);
	if (geteuid() != 0) {
		snprintf(why, why_size,
			"only root can become user %s: start as root or as that user",
			c->user ? c->user : "(unchanged)");
		return false;
	}
	missing = missing_capability(c);
	keeps_bpf = mirrors && maps_need_capability() &&
		    capng_have_capability(CAPNG_PERMITTED, CAP_BPF) == 1;
	capng_clear(CAPNG_SELECT_BOTH);
	/* Inheritable: so that an upgrade can give them to the next program. */
	capng_update(CAPNG_ADD, CAPNG_EFFECTIVE | CAPNG_PERMITTED | CAPNG_INHERITABLE,
		CAP_NET_BIND_SERVICE);
	/* VIPs are added and removed throughout the process's life. */
	if (c->cluster.n_vips > 0)
		capng_updatev(CAPNG_ADD, CAPNG_EFFECTIVE | CAPNG_PERMITTED | CAPNG_INHERITABLE,
			CAP_NET_ADMIN, CAP_NET_RAW, -1);
	if (keeps_bpf)
		capng_update(
			CAPNG_ADD, CAPNG_EFFECTIVE | CAPNG_PERMITTED | CAPNG_INHERITABLE, CAP_BPF);
	if (c->anycast.n_addresses > 0 || mirrors)
		capng_update(CAPNG_ADD, CAPNG_EFFECTIVE | CAPNG_PERMITTED | CAPNG_INHERITABLE,
			CAP_NET_ADMIN);
	if (capng_change_id((int)id.uid, (int)id.gid, CAPNG_INIT_SUPP_GRP | CAPNG_CLEAR_BOUNDING) <
		0) {
		if (missing)
			snprintf(why, why_size,
				"cannot become user %s without %s: grant it with "
				"CapabilityBoundingSet= or --cap-add",
				user, missing);
		else
			snprintf(why, why_size,
				"cannot become user %s: %s; in a container, check that its IDs are "
				"mapped",
				user, strerror(errno));
		return false;
	}
	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0)
		return refused("no_new_privs", why, why_size);
	return true;
}

size_t privilege_raise_descriptors(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
		return 1024;
	if (limit.rlim_cur < limit.rlim_max) {
		rlim_t before = limit.rlim_cur;

		limit.rlim_cur = limit.rlim_max;
		if (setrlimit(RLIMIT_NOFILE, &limit) < 0)
			limit.rlim_cur = before;
	}
	return limit.rlim_cur;
}

void privilege_reserve_descriptors(size_t n)
{
	int fd = open("/", O_RDONLY | O_CLOEXEC), high;

	if (fd < 0)
		return;
	high = fcntl(fd, F_DUPFD_CLOEXEC, (int)(n - 1));
	if (high >= 0)
		close(high);
	close(fd);
}
