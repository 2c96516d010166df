#include "config-build.h"

#include "ctl/shared/trust.h"

#include "base/escape.h"
#include "ctl/cluster/admin_keys.h"
#include "ctl/cluster/own_file.h"
#include "ctl/shared/key_settings.h"
#include "paths/guarded.h"
#include "paths/paths.h"
#include "paths/rights.h"

#include <glob.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* An ordinary user has nothing to protect from a daemon that runs as that user. */
static bool is_own_daemon(const struct trust_request *q)
{
	struct stat st;

	return geteuid() != 0 && lstat(q->socket, &st) == 0 && S_ISSOCK(st.st_mode) &&
	       st.st_uid == geteuid();
}

/* The owner of the admin key can sign anything anyway. */
static bool is_protected(const struct trust_request *q, const char *path)
{
	const char *key = q->key_file ? q->key_file : PATHS_CLUSTER_DIR "/" ADMIN_KEY_FILE;
	struct stat st;

	return is_own_daemon(q) || guarded_is_protected(path, stat(key, &st) == 0 ? st.st_uid : 0);
}

static const char *dir_of(const char *path, char buf[PATH_MAX])
{
	snprintf(buf, PATH_MAX, "%s", path);
	return dirname(buf);
}

static void warn_ignored(const struct trust_request *q, const char *path, const char *why)
{
	char escaped[PATH_MAX];

	escape_copy(escaped, sizeof(escaped), path);
	if (!q->is_quiet)
		fprintf(stderr, "warning: ignoring %s, because %s\n", escaped, why);
}

static bool is_same_file(const char *a, const char *b)
{
	struct stat x, y;

	return stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

/* The status socket belongs to the daemon's user. */
static bool is_protected_from_daemon(const struct trust_request *q, const char *path)
{
	enum { UID_NOBODY = 65534 };
	uid_t service = rights_find_user("aegislb");
	struct stat st;

	return lstat(q->socket, &st) == 0 && S_ISSOCK(st.st_mode) &&
	       (st.st_uid == 0 || guarded_is_protected_from(path, st.st_uid)) &&
	       guarded_is_protected_from(path, service != (uid_t)-1 ? service : UID_NOBODY);
}

struct search {
	const struct trust_request *request;
	bool is_system; /* it began in the default directory, not in one that the daemon named */
	bool trusts_operators;	/* users other than the daemon's may be able to change its files */
	char ignored[PATH_MAX]; /* the first path that was refused */
	struct key_settings found;
};

static bool accepts(void *arg, const char *path)
{
	struct search *s = arg;

	if (is_protected(s->request, path) ||
		(s->trusts_operators && is_protected_from_daemon(s->request, path)))
		return true;
	if (!s->ignored[0] && access(path, F_OK) == 0)
		snprintf(s->ignored, sizeof(s->ignored), "%s", path);
	return false;
}

static bool is_same_list(const struct admin_list *a, const struct admin_list *b)
{
	return a->n == b->n && memcmp(a->keys, b->keys, a->n * sizeof(*a->keys)) == 0;
}

/* The node's own file may have any name. If the lists differ, one may be a copy that has a removed key. */
static void read_other_files(struct search *s, const char *dir)
{
	struct key_settings first = {0};
	char pattern[PATH_MAX + 16];
	glob_t files = {0};
	bool agree;

	snprintf(pattern, sizeof(pattern), "%s/*.conf", dir);
	agree = glob(pattern, 0, NULL, &files) == 0;
	for (size_t i = 0; agree && i < files.gl_pathc; i++) {
		struct key_settings next = {0};

		if (!key_settings_read(files.gl_pathv[i], accepts, s, &next))
			continue;
		if (first.admins.n == 0)
			first = next;
		agree = is_same_list(&first.admins, &next.admins);
	}
	globfree(&files);
	if (agree && first.admins.n > 0)
		s->found = first;
}

/* As in the daemon, a cluster group in the node's own file takes precedence. */
static void read_settings(struct search *s, const char *dir)
{
	char own[PATH_MAX], conf[PATH_MAX + 16], key[PATH_MAX + 16];

	snprintf(conf, sizeof(conf), "%s/cluster.conf", dir);
	snprintf(key, sizeof(key), "%s/" ADMIN_KEY_FILE, dir);
	if (!key_settings_read(own_file_default(dir, own), accepts, s, &s->found) &&
		!key_settings_read(conf, accepts, s, &s->found) && !s->ignored[0] &&
		(s->is_system || access(key, F_OK) == 0))
		read_other_files(s, dir);
}

/* The daemon could name the directory of an accomplice. Another user's directory must therefore hold the admin
 * key in use, and cannot replace the keys in the default directory. A reload runs unattended on machines without
 * any keys, so it accepts no such directory. */
static bool is_operators_dir(const struct search *system, const char *dir)
{
	const struct trust_request *q = system->request;
	char key[PATH_MAX + 16];
	struct stat st;

	snprintf(key, sizeof(key), "%s/" ADMIN_KEY_FILE, dir);
	if (q->is_quiet || !is_protected_from_daemon(q, dir) || !is_protected_from_daemon(q, key) ||
		lstat(key, &st) < 0 || !S_ISREG(st.st_mode))
		return false;
	if (q->key_file)
		return is_same_file(q->key_file, key);
	return system->found.admins.n == 0 &&
	       access(PATHS_CLUSTER_DIR "/" ADMIN_KEY_FILE, F_OK) < 0 &&
	       access(PATHS_CLUSTER_DIR "/cluster.key", F_OK) < 0;
}

/* Chooses the key directory, and returns the search whose settings count. */
static const struct search *choose(
	struct search *system, struct search *named, char ret_dir[PATH_MAX])
{
	const struct trust_request *q = system->request;
	char buf[PATH_MAX], configured_buf[PATH_MAX];
	const char *dir = q->keys ? dir_of(q->keys, buf) : PATHS_CLUSTER_DIR;
	const char *configured = dir_of(system->found.keys, configured_buf);

	named->trusts_operators = is_operators_dir(system, dir);
	if (!q->keys || is_same_file(dir, PATHS_CLUSTER_DIR)) {
		dir = PATHS_CLUSTER_DIR;
	} else if (accepts(named, dir)) {
		read_settings(named, dir);
	} else if (is_same_file(dir, configured) && accepts(system, configured)) {
		dir = configured;
		named->ignored[0] = '\0';
	} else {
		dir = PATHS_CLUSTER_DIR;
	}
	snprintf(ret_dir, PATH_MAX, "%s", dir);
	return named->found.admins.n > 0 ? named : system;
}

void trust_find(const struct trust_request *q, struct trust *ret)
{
	struct search system = {.request = q, .is_system = true, .trusts_operators = true};
	struct search named = {.request = q};
	const struct search *chosen;
	const char *ignored, *tls_dir;
	char buf[PATH_MAX];

	*ret = (struct trust){0};
	read_settings(&system, PATHS_CLUSTER_DIR);
	chosen = choose(&system, &named, ret->dir);
	ret->admins = chosen->found.admins;
	ignored = named.ignored[0] ? named.ignored : chosen->ignored;
	if (ignored[0])
		warn_ignored(q, ignored, "another user can change it or a directory above it");
	if (!q->tls_keys)
		return;
	if (is_same_file(chosen->found.tls_keys, q->tls_keys)) {
		memcpy(ret->tls_keys, chosen->found.tls_keys, sizeof(ret->tls_keys));
		return;
	}
	/* A balancer could otherwise have a revision encrypted with a key that it has, such as cluster.key. */
	tls_dir = dir_of(q->tls_keys, buf);
	if (is_own_daemon(q) || (text_ends(q->tls_keys, "/tls.key") &&
					(is_protected(q, tls_dir) ||
						(text_eq(tls_dir, ret->dir) &&
							is_protected_from_daemon(q, tls_dir)))))
		snprintf(ret->tls_keys, sizeof(ret->tls_keys), "%s", q->tls_keys);
	else
		warn_ignored(q, q->tls_keys, "cluster.conf does not name it as tls_keys");
}

bool trust_lists(const struct trust *t, const struct admin_public *key)
{
	return admin_public_is_in(key, t->admins.keys, t->admins.n);
}
