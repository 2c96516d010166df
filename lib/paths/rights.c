#include "paths/rights.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <sys/fsuid.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { ACCOUNT_SIZE = 4096, NO_GROUP = 65534 };

/* The C library's functions would change all threads. */
#ifdef SYS_setgroups32
enum { SET_GROUPS = SYS_setgroups32, SET_USERS = SYS_setresuid32 };
#else
enum { SET_GROUPS = SYS_setgroups, SET_USERS = SYS_setresuid };
#endif

uid_t rights_find_user(const char *name)
{
	struct passwd entry, *user = NULL;
	char buf[ACCOUNT_SIZE];

	if (name)
		getpwnam_r(name, &entry, buf, sizeof(buf), &user);
	return user ? user->pw_uid : (uid_t)-1;
}

bool rights_may_have_group(uid_t uid, gid_t gid)
{
	struct passwd entry, *user = NULL;
	gid_t groups[RIGHTS_GROUPS_MAX];
	int n = RIGHTS_GROUPS_MAX;
	char buf[ACCOUNT_SIZE];

	getpwuid_r(uid, &entry, buf, sizeof(buf), &user);
	if (!user || getgrouplist(user->pw_name, user->pw_gid, groups, &n) < 0)
		return true;
	for (int i = 0; i < n; i++)
		if (groups[i] == gid)
			return true;
	return false;
}

bool rights_assume(uid_t uid, gid_t gid, struct rights *ret_before)
{
	struct passwd entry, *user = NULL;
	gid_t groups[RIGHTS_GROUPS_MAX];
	int n = RIGHTS_GROUPS_MAX;
	char buf[ACCOUNT_SIZE];

	ret_before->_n_groups = getgroups(RIGHTS_GROUPS_MAX, ret_before->_groups);
	if (ret_before->_n_groups < 0)
		return false;
	getpwuid_r(uid, &entry, buf, sizeof(buf), &user);
	if (gid == (gid_t)-1)
		gid = user ? user->pw_gid : NO_GROUP;
	if (!user || getgrouplist(user->pw_name, gid, groups, &n) < 0)
		n = 0;
	syscall(SET_GROUPS, n, groups);
	setfsgid(gid);
	/* setfsuid() would not do, because /proc/sys tests the effective user. */
	return syscall(SET_USERS, (uid_t)-1, uid, (uid_t)-1) == 0;
}

void rights_restore(const struct rights *before)
{
	int error = errno;

	syscall(SET_USERS, (uid_t)-1, 0, (uid_t)-1);
	setfsgid(getegid());
	if (before->_n_groups >= 0)
		syscall(SET_GROUPS, before->_n_groups, before->_groups);
	errno = error;
}
