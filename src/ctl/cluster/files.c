#include "ctl/cluster/files.h"

#include "base/textfile.h"
#include "ctl/cluster/admin_keys.h"
#include "ctl/conf_tokens.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { KEY_FILE, TLS_KEY_FILE, CONF_FILE, ADMIN_FILE, FILES, CONF_SIZE = 10 * TOKEN_FIELD_SIZE };
enum { SETTING_SIZE = 64 };

/* Nothing else shows that a node without public addresses belongs to such a cluster. */
#define PLACES_COMMENT                                                                             \
	"# The machines are in different places. \"aegisctl cluster token\" reads this line.\n"

static const char *const names[FILES] = {"cluster.key", "tls.key", "cluster.conf", ADMIN_KEY_FILE};

static const char *path_of(const char *dir, int file, char buf[PATH_MAX])
{
	snprintf(buf, PATH_MAX, "%s/%s", dir, names[file]);
	return buf;
}

bool cluster_files_fail(const char *verb, const char *path, int error)
{
	fprintf(stderr, "aegisctl: cannot %s %s: %s%s\n", verb, path,
		textfile_error(error, "it is too large"),
		error == EACCES && geteuid() != 0 ? "; run this command as root" : "");
	return false;
}

/* --- cluster.conf --- */

static char *put_list(char *out, const char *key, const char *words)
{
	if (!words[0])
		return out;
	out += sprintf(out, "    %-8s = [\"", key);
	for (const char *p = words; *p; p++)
		out = *p == ' ' ? stpcpy(out, "\", \"") : stpncpy(out, p, 1);
	return stpcpy(out, "\"];\n");
}

/* The key paths are relative to the file. A node finds its own address by itself. */
static const char *conf_text(
	const struct token *t, const struct admin_list *admins, char buf[CONF_SIZE])
{
	char setting[ADMIN_LIST_TEXT_SIZE];
	char *out = stpcpy(buf, "# Written by aegisctl. You can edit this file; see "
				"aegislb.conf(5).\n");
	bool has_places = t->fields[TOKEN_LAYOUT][0];

	out += sprintf(out, "%scluster = {\n", has_places ? PLACES_COMMENT : "");
	out = put_list(out, "peers", t->fields[TOKEN_PEERS]);
	out = put_list(out, "vips", t->fields[TOKEN_VIPS]);
	if (has_places)
		out = put_list(out, "public_addresses", t->fields[TOKEN_PUBLIC]);
	if (has_places && t->fields[TOKEN_ADVERTISE][0])
		out += sprintf(out, "    advertise = \"%s\";\n", t->fields[TOKEN_ADVERTISE]);
	if (t->fields[TOKEN_PROFILE][0])
		out += sprintf(out, "    profile  = \"%s\";\n", t->fields[TOKEN_PROFILE]);
	out += sprintf(out, "    keys     = \"cluster.key\";\n%s",
		t->fields[TOKEN_TLS_KEYS][0] ? "    tls_keys = \"tls.key\";\n" : "");
	if (admins->n > 0)
		out += sprintf(out, "    %s;\n", admin_list_format(admins, setting));
	memcpy(out, "};\n", 4);
	return buf;
}

void cluster_files_add_address(struct token *t, enum token_field field, const char *address)
{
	char *list = t->fields[field];
	size_t n = strlen(list), length = strlen(address);

	for (const char *p = list; (p = strstr(p, address)); p++)
		if ((p == list || p[-1] == ' ') && (!p[length] || p[length] == ' '))
			return;
	snprintf(list + n, TOKEN_FIELD_SIZE - n, "%s%s", n > 0 ? " " : "", address);
}

/* Collects the quoted addresses of the lists that put_list() writes. */
static void scan_list(const char *conf, const char *key, struct token *t, enum token_field field)
{
	const char *p = strstr(conf, key);
	char word[64];
	int n;

	for (p = p ? p + 1 + strcspn(p + 1, "\"\n") : "";
		sscanf(p, "\"%63[^\"]%n", word, &n) == 1 && p[n]; p += strcspn(p, "\"]")) {
		p += n + 1;
		if (token_is_address(field, word))
			cluster_files_add_address(t, field, word);
	}
}

/* Finds a string setting, which a user added, outside comments. */
static void scan_setting(const char *p, const char *key, char ret[SETTING_SIZE])
{
	size_t n = strlen(key);

	ret[0] = '\0';
	while (p && *p &&
		(strncmp(p, key, n) != 0 || sscanf(p + n, " %*[=:] \"%63[^\"]", ret) != 1))
		if (*p == '#' || strncmp(p, "//", 2) == 0)
			p = strchr(p, '\n');
		else
			p = strncmp(p, "/*", 2) == 0 ? strstr(p, "*/") : p + 1;
}

static void scan_places(const char *conf, struct token *t)
{
	struct conf_tokens tokens = {.rest = span_str(conf)};
	char word[SETTING_SIZE];
	struct conf_token c;

	while (conf_next_token(&tokens, &c)) {
		snprintf(word, sizeof(word), "%.*s", (int)c.text.n, (const char *)c.text.p);
		if (c.kind == CONF_STRING && conf_is_one_of(c.key, " public_addresses ") &&
			token_is_address(TOKEN_PEERS, word))
			cluster_files_add_address(t, TOKEN_PUBLIC, word);
	}
	if (!t->fields[TOKEN_VIPS][0] && t->fields[TOKEN_TLS_KEYS][0] &&
		(t->fields[TOKEN_PUBLIC][0] || strstr(conf, PLACES_COMMENT)))
		memcpy(t->fields[TOKEN_LAYOUT], TOKEN_PLACES, sizeof(TOKEN_PLACES));
}

/* --- reading --- */

bool cluster_files_read(const char *dir, struct token *ret)
{
	char path[PATH_MAX], expected[CONF_SIZE], profile[SETTING_SIZE];
	struct admin_list admins;
	struct textfile f;

	for (int i = 0; i < FILES; i++) {
		int error = textfile_read(path_of(dir, i, path), SEAL_FILE_MAX,
			TEXTFILE_NORMALIZE * (i != CONF_FILE), &f);

		if (error == ENOENT && i == KEY_FILE) {
			cluster_files_fail("read", path, error);
			fputs("Run this command on a node of the cluster, or create one with "
			      "\"aegisctl cluster init --vip ADDRESS/BITS --shared web\".\n",
				stderr);
			return false;
		}
		if (error && (i != TLS_KEY_FILE || error != ENOENT))
			return cluster_files_fail("read", path, error);
		if (i == CONF_FILE)
			break;
		snprintf(ret->fields[TOKEN_KEYS + i], TOKEN_FIELD_SIZE, "%s", error ? "" : f.text);
		textfile_release(&f);
	}
	scan_list(f.text, "\n    peers ", ret, TOKEN_PEERS);
	scan_list(f.text, "\n    vips ", ret, TOKEN_VIPS);
	scan_setting(f.text, "advertise", ret->fields[TOKEN_ADVERTISE]);
	scan_places(f.text, ret);
	scan_setting(f.text, "profile", profile);
	sscanf(profile, "%15[a-z]", ret->fields[TOKEN_PROFILE]);
	admin_list_take(ret, &admins); /* only those of cluster.conf count */
	admin_list_read(span_str(f.text), &admins);
	if (strcmp(f.text, conf_text(ret, &admins, expected)) != 0)
		fprintf(stderr,
			"aegisctl: %s was edited, and a token has only addresses, keys and the "
			"profile. Repeat other edits on the new node, except %sbind and "
			"advertise.\n",
			path, ret->fields[TOKEN_PUBLIC][0] ? "public_addresses, " : "");
	textfile_release(&f);
	return admin_list_put(ret, &admins) ||
	       cluster_files_fail("read", path_of(dir, KEY_FILE, path), EFBIG);
}

bool cluster_files_read_admin_key(const char *dir, struct token *t)
{
	char path[PATH_MAX];
	struct admin_key key;
	bool is_trusted;

	if (!admin_key_load(path_of(dir, ADMIN_FILE, path), &key))
		return false;
	is_trusted = !admin_keys_exclude(dir, &key.public);
	if (is_trusted)
		admin_key_format(&key, t->fields[TOKEN_ADMIN_KEY]);
	else
		fprintf(stderr,
			"aegisctl: the key in %s is not in cluster.admin_keys; see \"aegisctl "
			"cluster admin-key list\"\n",
			path);
	sodium_memzero(&key, sizeof(key));
	return is_trusted;
}

/* --- writing --- */

/* Only its owner may read a key file, and the daemon reads it again after it has dropped root. */
static struct file_access access_of(int file)
{
	const struct passwd *user =
		file == KEY_FILE || file == TLS_KEY_FILE ? getpwnam("aegislb") : NULL;

	return (struct file_access){file == CONF_FILE ? 0644 : 0600,
		user ? user->pw_uid : (uid_t)-1, user ? user->pw_gid : (gid_t)-1};
}

static bool set_access(int fd, struct file_access access)
{
	return fchmod(fd, access.mode) == 0 &&
	       (geteuid() != 0 || fchown(fd, access.owner, access.group) == 0);
}

static bool write_all(int fd, struct span data)
{
	for (ssize_t n; data.n > 0; data = span_of(data.p + n, data.n - (size_t)n))
		if ((n = write(fd, data.p, data.n)) < 0)
			return false;
	return true;
}

/* Without this, a power failure could keep a later file and lose one that it depends on. */
static void sync_name(const char *path)
{
	char copy[PATH_MAX];
	int fd;

	snprintf(copy, sizeof(copy), "%s", path);
	fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return;
	fsync(fd);
	close(fd);
}

/* link() makes the complete file appear, and fails if the name is taken. */
bool cluster_files_create(const char *path, struct span data, struct file_access access)
{
	char temporary[PATH_MAX + 8];
	int fd, error = 0;

	snprintf(temporary, sizeof(temporary), "%s.XXXXXX", path);
	fd = mkstemp(temporary);
	if (fd < 0)
		return cluster_files_fail("write", path, errno);
	if (!set_access(fd, access) || !write_all(fd, data) || fsync(fd) < 0 ||
		link(temporary, path) < 0)
		error = errno;
	close(fd);
	unlink(temporary);
	sync_name(path);
	return error == 0 || cluster_files_fail("write", path, error);
}

/* Returns false if the file exists with other contents. */
static bool check_existing(const char *path, const char *text, bool *ret_is_missing)
{
	struct textfile f;
	int error = textfile_read(path, CONF_SIZE, 0, &f);
	bool is_same = error == 0 && strcmp(f.text, text) == 0;

	textfile_release(&f);
	*ret_is_missing = error == ENOENT;
	if (error)
		return error == ENOENT || cluster_files_fail("read", path, error);
	if (!is_same)
		fprintf(stderr,
			"aegisctl: %s already exists with other contents, so nothing was written. "
			"Move it away to replace it.\n",
			path);
	return is_same;
}

bool cluster_files_are_absent(const char *dir)
{
	char path[PATH_MAX];

	if (access(path_of(dir, KEY_FILE, path), F_OK) < 0)
		return true;
	fprintf(stderr,
		"aegisctl: %s already exists, so nothing was written. \"aegisctl cluster token\" "
		"prints its cluster's tokens. To make a new cluster, move these files away:\n",
		path);
	for (int i = 0; i < FILES; i++)
		if (access(path_of(dir, i, path), F_OK) == 0)
			fprintf(stderr, "  %s\n", path);
	return false;
}

static bool make_dir(const char *dir)
{
	return (mkdir(dir, 0755) == 0 ? chmod(dir, 0755) == 0 : errno == EEXIST) ||
	       cluster_files_fail("create", dir, errno);
}

static bool write_files(const char *dir, const struct token *t, const struct admin_list *admins)
{
	char conf[CONF_SIZE], path[PATH_MAX];
	const char *texts[FILES] = {t->fields[TOKEN_KEYS], t->fields[TOKEN_TLS_KEYS],
		conf_text(t, admins, conf), t->fields[TOKEN_ADMIN_KEY]};
	bool is_missing[FILES] = {false}, is_free = true;

	for (int i = 0; i < FILES; i++)
		if (texts[i][0] && !check_existing(path_of(dir, i, path), texts[i], &is_missing[i]))
			is_free = false;
	if (!is_free || !make_dir(dir))
		return false;
	for (int i = 0; i < FILES; i++) {
		if (!is_missing[i] || cluster_files_create(path_of(dir, i, path),
					      span_str(texts[i]), access_of(i)))
			continue;
		while (i-- > 0)
			if (is_missing[i])
				unlink(path_of(dir, i, path));
		return false;
	}
	return true;
}

bool cluster_files_write(const char *dir, const struct token *t)
{
	struct admin_list admins;
	struct token rest = *t;

	admin_list_take(&rest, &admins);
	return write_files(dir, &rest, &admins);
}

bool cluster_files_write_admin_key(const char *dir, const struct admin_key *key)
{
	char path[PATH_MAX], text[ADMIN_KEY_TEXT_SIZE];
	bool is_missing, ok;

	snprintf(path, sizeof(path), "%s/" ADMIN_KEY_FILE, dir);
	admin_key_format(key, text);
	ok = check_existing(path, text, &is_missing) && make_dir(dir) &&
	     cluster_files_create(path, span_str(text), access_of(ADMIN_FILE));
	sodium_memzero(text, sizeof(text));
	return ok;
}

/* A new time on cluster.conf would let a node that has left join again. */
bool cluster_files_replace(const char *path, const char *text, const struct stat *old)
{
	char real[PATH_MAX], temporary[PATH_MAX + 8];
	int fd, error = 0;

	if (!realpath(path, real))
		return cluster_files_fail("write", path, errno);
	snprintf(temporary, sizeof(temporary), "%s.XXXXXX", real);
	fd = mkstemp(temporary);
	if (fd < 0)
		return cluster_files_fail("write", path, errno);
	if (dprintf(fd, "%s", text) < 0 || fchmod(fd, old->st_mode & 0777) < 0 ||
		(geteuid() == 0 && fchown(fd, old->st_uid, old->st_gid) < 0) ||
		futimens(fd, (struct timespec[]){old->st_atim, old->st_mtim}) < 0 ||
		fsync(fd) < 0 || rename(temporary, real) < 0)
		error = errno;
	close(fd);
	if (error)
		unlink(temporary);
	sync_name(real);
	return error == 0 || cluster_files_fail("write", path, error);
}

void cluster_files_touch(const char *dir)
{
	char path[PATH_MAX];

	if (utimensat(AT_FDCWD, path_of(dir, CONF_FILE, path), NULL, 0) < 0)
		cluster_files_fail("update the time of", path, errno);
}
