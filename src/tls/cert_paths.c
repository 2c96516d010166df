#include "tls/cert_paths.h"

#include "base/span.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

static const char *base_name(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? slash + 1 : path;
}

/* Returns the dot of the extension, or the end of a name that has none. */
static const char *extension(const char *name)
{
	const char *dot = strrchr(name, '.');

	return dot ? dot : name + strlen(name);
}

/* A dangling symbolic link counts: a renewal may be in progress. */
static bool exists(const char *directory, const char *name)
{
	char path[PATH_MAX];
	struct stat st;

	errno = ENAMETOOLONG;
	return snprintf(path, sizeof(path), "%s/%s", directory, name) < PATH_MAX &&
	       lstat(path, &st) == 0;
}

/* Names a file after its directory. acme.sh appends "_ecc" to the directory only. */
static const char *site_file(const char *directory, const char *suffix, char buf[PATH_MAX])
{
	const char *site = base_name(directory);
	size_t n = strlen(site) - (text_ends(site, "_ecc") ? strlen("_ecc") : 0);

	snprintf(buf, PATH_MAX, "%.*s%s", (int)n, site, suffix);
	return buf;
}

/* Adds the path that consists of `path` up to `end`, followed by `suffix`. */
static void add_key(
	struct cert_paths_companions *c, const char *path, const char *end, const char *suffix)
{
	if (c->n_keys < CERT_PATHS_KEYS_MAX && snprintf(c->keys[c->n_keys], PATH_MAX, "%.*s%s",
						       (int)(end - path), path, suffix) < PATH_MAX)
		c->n_keys++;
}

static void add_site_keys(struct cert_paths_companions *c, const char *path, const char *name)
{
	char directory[PATH_MAX], buf[PATH_MAX];

	snprintf(directory, sizeof(directory), "%.*s", name > path ? (int)(name - path) - 1 : 0,
		path);
	add_key(c, path, name, "privkey.pem");
	add_key(c, path, name, "key.pem");
	add_key(c, path, name, "private.key");
	add_key(c, path, name, site_file(directory, ".key", buf));
}

void cert_paths_companions(
	const char *path, const char *key_path, struct cert_paths_companions *ret)
{
	const char *name = base_name(path), *dot = extension(name), *end = name + strlen(name);

	ret->n_keys = 0;
	if (snprintf(ret->ocsp, PATH_MAX, "%s.ocsp", path) >= PATH_MAX)
		ret->ocsp[0] = '\0';
	if (key_path) {
		add_key(ret, path, path, key_path);
		return;
	}
	add_key(ret, path, dot, ".key");
	add_key(ret, path, end, ".key");
	add_key(ret, path, dot, "-key.pem");
	if (text_starts(name, "fullchain.") || text_starts(name, "cert.") ||
		text_starts(name, "certificate."))
		add_site_keys(ret, path, name);
	else if (text_ends(name, "cert.pem"))
		add_key(ret, path, end - strlen("cert.pem"), "key.pem");
}

/* Matches STEM.pem, and dehydrated's versions STEM-TIMESTAMP.pem. */
static bool is_version_of(const char *name, const char *stem)
{
	if (!text_starts(name, stem))
		return false;
	name += strlen(stem);
	return strcmp(name + strspn(name, "-0123456789"), ".pem") == 0;
}

static bool is_redundant_pem(const char *directory, const char *name)
{
	bool is_part = is_version_of(name, "cert") || is_version_of(name, "chain") ||
		       (is_version_of(name, "fullchain") && strcmp(name, "fullchain.pem") != 0);

	return is_part && exists(directory, "fullchain.pem") &&
	       (exists(directory, "privkey.pem") || exists(directory, "key.pem"));
}

static bool is_redundant_crt(const char *directory, const char *name)
{
	char buf[PATH_MAX];

	if (strcmp(name, "ca.crt") == 0 || strcmp(name, "ca.cer") == 0 ||
		text_ends(name, ".issuer.crt"))
		return true;
	if (strcmp(name, site_file(directory, ".cer", buf)) == 0 &&
		exists(directory, "fullchain.cer"))
		return true;
	snprintf(buf, sizeof(buf), "%.*s.pem", (int)(extension(name) - name), name);
	return exists(directory, buf);
}

enum cert_paths_entry cert_paths_classify(const char *directory, const char *name)
{
	if (name[0] == '.' || strcmp(name, "lost+found") == 0)
		return CERT_PATHS_SKIP;
	if (text_ends(name, ".pem"))
		return is_redundant_pem(directory, name) ? CERT_PATHS_SKIP : CERT_PATHS_PEM;
	if (text_ends(name, ".crt") || text_ends(name, ".cer") || text_ends(name, ".cert"))
		return is_redundant_crt(directory, name) ? CERT_PATHS_SKIP : CERT_PATHS_CRT;
	return CERT_PATHS_OTHER;
}

bool cert_paths_find_site_certificate(const char *directory, char ret_path[PATH_MAX])
{
	char buf[PATH_MAX];
	const char *const names[] = {"fullchain.pem", "fullchain.cer", "tls.crt",
		site_file(directory, ".crt", buf), "cert.pem"};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (exists(directory, names[i]) || errno == EACCES)
			return snprintf(ret_path, PATH_MAX, "%s/%s", directory, names[i]) <
			       PATH_MAX;
	return false;
}
