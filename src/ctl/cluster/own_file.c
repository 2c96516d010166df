#include "config-build.h"

#include "ctl/cluster/own_file.h"

#include "base/textfile.h"
#include "ctl/cluster/files.h"
#include "ctl/conf_tokens.h"

#include <errno.h>
#include <pwd.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* `b2sum -l 128` of each version of contrib/debian/aegislb.conf that a package has installed. */
static const char *const package_hashes[] = {
	"353817e29a597abda17ee734a605ef3c",
	"5906cd85e271353cecc6a83b01cbdcaf",
};

const char *own_file_default(const char *dir, char buf[PATH_MAX])
{
	char inside[PATH_MAX];
	int n = (int)strlen(dir);

	while (n > 1 && dir[n - 1] == '/')
		n--;
	snprintf(buf, PATH_MAX, "%.*s.conf", n, dir);
	snprintf(inside, sizeof(inside), "%.*s/aegislb.conf", n, dir);
	if (access(buf, F_OK) < 0 && access(inside, F_OK) == 0)
		memcpy(buf, inside, sizeof(inside));
	return buf;
}

bool own_file_shared_name(const char *file, char ret[REVISION_NAME_SIZE])
{
	struct conf_tokens tokens = {0};
	struct textfile f;
	struct conf_token t;

	ret[0] = '\0';
	if (textfile_read(file, REVISION_CONTENT_MAX, TEXTFILE_NORMALIZE, &f) != 0)
		return false;
	tokens.rest = span_of(f.text, f.size);
	while (!ret[0] && conf_next_token(&tokens, &t))
		if (t.kind == CONF_STRING && tokens.depth == 0 && conf_is_one_of(t.key, " shared "))
			snprintf(ret, REVISION_NAME_SIZE, "%.*s", (int)t.text.n,
				(const char *)t.text.p);
	textfile_release(&f);
	if (!revision_is_name(ret))
		ret[0] = '\0';
	return ret[0];
}

/* `shared` alone would find cluster.conf only in the usual places, and would change the default user. */
static void put_settings(struct textbuf *out, const char *dir, const char *name)
{
	char real[PATH_MAX];

	textbuf_fmt(out, "shared = \"%s\";\n@include \"%s/cluster.conf\"\n", name,
		realpath(dir, real) ? real : dir);
}

void own_file_put_head(struct textbuf *out, const char *dir, const char *name)
{
	textbuf_str(out, "# This node's own settings. The others are in the cluster's shared "
			 "configuration:\n"
			 "# \"aegisctl edit\" changes it on all nodes, and \"aegisctl export\" "
			 "prints it.\n");
	put_settings(out, dir, name);
}

static bool is_from_package(const struct textfile *f)
{
	uint8_t hash[crypto_generichash_BYTES_MIN];
	char hex[2 * sizeof(hash) + 1];

	crypto_generichash(hash, sizeof(hash), (const uint8_t *)f->text, f->size, NULL, 0);
	sodium_bin2hex(hex, sizeof(hex), hash, sizeof(hash));
	for (size_t i = 0; i < sizeof(package_hashes) / sizeof(package_hashes[0]); i++)
		if (strcmp(hex, package_hashes[i]) == 0)
			return true;
	return false;
}

/* `old` is NULL for a missing file. */
static bool write_file(const char *file, const struct stat *old, const char *dir, const char *name)
{
	struct textbuf text = {0};
	bool ok;

	own_file_put_head(&text, dir, name);
	/* In this case, the key files belong to that user. */
	if (geteuid() == 0 && getpwnam("aegislb"))
		textbuf_str(&text, "\nuser = \"aegislb\";\ngroup = \"aegislb\";\n");
	textbuf_terminated(&text, span_str(""));
	if (text.failed)
		ok = cluster_files_fail("write", file, ENOMEM);
	else if (old)
		ok = cluster_files_replace(file, text.buf, old);
	else
		ok = cluster_files_create(
			file, span_str(text.buf), (struct file_access){0644, (uid_t)-1, (gid_t)-1});
	textbuf_release(&text);
	if (ok)
		printf("%s now loads the shared configuration \"%s\".\n", file, name);
	return ok;
}

static bool has_cluster(const struct textfile *f)
{
	struct conf_tokens tokens = {.rest = span_of(f->text, f->size)};
	struct conf_token t;

	while (conf_next_token(&tokens, &t))
		if ((t.kind == CONF_KEY && tokens.depth == 0 &&
			    conf_is_one_of(t.key, " cluster ")) ||
			(t.kind == CONF_STRING && memmem(t.text.p, t.text.n, "cluster.conf", 12)))
			return true;
	return false;
}

static void advise(const char *file, const struct textfile *f, const char *dir, const char *name)
{
	char current[REVISION_NAME_SIZE];
	struct textbuf lines = {0};

	if (own_file_shared_name(file, current) && strcmp(current, name) == 0) {
		printf("%s already loads the shared configuration \"%s\".\n", file, name);
		return;
	}
	if (current[0] || (f->text && has_cluster(f)))
		textbuf_fmt(&lines, "shared = \"%s\";\n", name);
	else
		put_settings(&lines, dir, name);
	printf("\n%s is not the package's file, so it stays as it is. %s\n\n%.*s\n"
	       "Without that `shared` line, this node serves none of the cluster's sites.\n"
	       "Delete the file's other settings, except those of this node, such as `user` and "
	       "`group`.\n"
	       "If a site or a listener stays, such as the package's \"welcome\", the nodes warn "
	       "that they differ.\n",
		file,
		current[0] ? "Change its `shared` to:" : "Add all of this to it:", (int)lines.len,
		lines.buf ? lines.buf : "");
	textbuf_release(&lines);
}

bool own_file_use_shared(const char *file, const char *dir, const char *name)
{
	struct textfile f;
	int error = textfile_read(file, REVISION_CONTENT_MAX, 0, &f);
	bool ok = true;

	if (error == ENOENT || (!error && is_from_package(&f)))
		ok = write_file(file, error ? NULL : &f.stat, dir, name);
	else
		advise(file, &f, dir, name);
	textfile_release(&f);
	return ok;
}
