#include "config-build.h"

#include "ctl/shared/trust.h"

#include "base/escape.h"
#include "ctl/cluster/admin_keys.h"
#include "ctl/cluster/own_file.h"
#include "ctl/conf_tokens.h"
#include "paths/guarded.h"
#include "paths/paths.h"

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

static bool accepts(const struct trust_request *q, const char *path)
{
	if (is_protected(q, path))
		return true;
	if (access(path, F_OK) == 0)
		warn_ignored(q, path, "another user can change it or a directory above it");
	return false;
}

/* Takes the file's cluster.tls_keys if the daemon uses that one. */
static void find_tls_keys(
	const struct trust_request *q, const char *file, struct span text, struct trust *t)
{
	struct conf_tokens tokens = {.rest = text};
	char buf[PATH_MAX], path[PATH_MAX];
	struct conf_token token;

	while (q->tls_keys && conf_next_token(&tokens, &token))
		if (token.kind == CONF_STRING && conf_is_one_of(token.key, " tls_keys ") &&
			snprintf(path, sizeof(path), "%s/%.*s",
				token.text.p[0] == '/' ? "" : dir_of(file, buf), (int)token.text.n,
				(const char *)token.text.p) < PATH_MAX &&
			is_same_file(path, q->tls_keys))
			memcpy(t->tls_keys, path, strlen(path) + 1);
}

/* Returns whether the file lists admin keys. */
static bool read_file(const struct trust_request *q, const char *path, struct trust *t)
{
	struct textfile f;

	if (!accepts(q, path) ||
		textfile_read(path, REVISION_CONTENT_MAX, TEXTFILE_NORMALIZE, &f) != 0)
		return false;
	admin_list_read(span_of(f.text, f.size), &t->admins);
	t->admins.setting = (struct span){0};
	find_tls_keys(q, path, span_of(f.text, f.size), t);
	textfile_release(&f);
	return t->admins.n > 0;
}

/* As in the daemon, a cluster group in the node's own file takes precedence. */
static bool read_settings(const struct trust_request *q, const char *dir, struct trust *t)
{
	char own[PATH_MAX], conf[PATH_MAX + 16];

	snprintf(conf, sizeof(conf), "%s/cluster.conf", dir);
	return read_file(q, own_file_default(dir, own), t) || read_file(q, conf, t);
}

void trust_find(const struct trust_request *q, struct trust *ret)
{
	char buf[PATH_MAX];
	const char *dir = q->keys ? dir_of(q->keys, buf) : NULL;
	bool is_default = !dir || is_same_file(dir, PATHS_CLUSTER_DIR) || !accepts(q, dir);

	*ret = (struct trust){0};
	snprintf(ret->dir, sizeof(ret->dir), "%s", is_default ? PATHS_CLUSTER_DIR : dir);
	if (!read_settings(q, ret->dir, ret) && !is_default)
		read_settings(q, PATHS_CLUSTER_DIR, ret);
	if (!q->tls_keys || ret->tls_keys[0])
		return;
	/* A balancer could otherwise have a revision encrypted with a key that it has, such as cluster.key. */
	if (is_own_daemon(q) ||
		(text_ends(q->tls_keys, "/tls.key") && is_protected(q, dir_of(q->tls_keys, buf))))
		snprintf(ret->tls_keys, sizeof(ret->tls_keys), "%s", q->tls_keys);
	else
		warn_ignored(q, q->tls_keys, "cluster.conf does not name it as tls_keys");
}

size_t trust_position(const struct trust *t, const struct admin_public *key)
{
	for (size_t i = 0; i < t->admins.n; i++)
		if (admin_public_is_in(key, &t->admins.keys[i], 1))
			return i + 1;
	return 0;
}
