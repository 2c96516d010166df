#include "config-build.h"

#include "keeper/file_access.h"

#include "sandbox/sanitizer.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>

/* Other names in state_dir are denied. It may be the home directory of the hooks, or hold the configuration. */
static const char *const state_files[] = {"acme.jsonl", "alone", "anycast", "discovered.conf",
	"dns.json", "epoch", "freeze-test", "identity", "last-stop", "members", "peers",
	"protected-hosts", "shared.history", "shared.revision", "state.json", "sticky.key",
	"traffic.json", NULL};

static const char *const system_files[] = {
	"/dev/urandom",
	"/etc/gnutls/config",
	"/etc/host.conf",
	"/etc/hosts",
	"/etc/localtime",
	"/etc/nsswitch.conf",
	"/etc/resolv.conf",
	"/etc/services",
	"/proc/meminfo",
	"/proc/net/dev",
	"/proc/net/tcp",
	"/proc/net/tcp6",
	"/proc/self/cgroup", /* the keeper's own, which are the same */
	"/proc/self/mountinfo",
	"/proc/stat",
	"/proc/sys/crypto/fips_enabled",
	"/proc/sys/kernel/random/boot_id",
	"/proc/sys/net/bridge/bridge-nf-call-*",
	"/proc/sys/vm/overcommit_memory",
	"/sys/devices/system/cpu/online",
	"/sys/devices/system/cpu/possible",
	"/sys/fs/cgroup/*memory.high",
	"/sys/fs/cgroup/*memory.limit_in_bytes",
	"/sys/fs/cgroup/*memory.max",
	"/sys/kernel/mm/transparent_hugepage/*",
	"/usr/share/zoneinfo/*",
#ifdef SANDBOX_HAS_SANITIZER /* for the names in a stack trace */
	"/proc/self/exe",
	"*/lib*/*.so*",
	"/usr/lib/debug/*",
#endif
	NULL,
};

/* What tls/cert_paths.c can choose in a folder. */
static const char *const certificate_files[] = {
	"*.pem", "*.crt", "*.cer", "*.cert", "*.key", "*.ocsp", NULL};

static bool matches(const char *const *patterns, const char *text)
{
	while (*patterns && fnmatch(*patterns, text, 0) != 0)
		patterns++;
	return *patterns != NULL;
}

/* Returns the name of `path` if it is directly in `folder`, or NULL. */
static const char *name_in(struct span folder, const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash && span_eq(folder, span_of(path, (size_t)(slash - path))) ? slash + 1 : NULL;
}

/* --- state --- */

static bool is_copy(const char *suffix, const char *mark)
{
	return text_starts(suffix, mark) &&
	       !suffix[strlen(mark) + strspn(suffix + strlen(mark), "0123456789abcdef")];
}

static bool is_version_of(const char *name, const char *file)
{
	if (!text_starts(name, file))
		return false;
	name += strlen(file);
	return !name[0] || text_eq(name, ".new") || text_eq(name, ".bad") ||
	       is_copy(name, ".unread-") || is_copy(name, ".cluster-");
}

bool file_access_is_state(const struct keeper *k, const char *path)
{
	const char *name = name_in(span_str(k->state_dir), path);

	if (!name)
		return false;
	for (const char *const *file = state_files; *file; file++)
		if (is_version_of(name, *file))
			return true;
	return false;
}

/* --- reading --- */

static bool is_system_ca(const char *path)
{
	const char *file = getenv(X509_get_default_cert_file_env());
	const char *rest = getenv(X509_get_default_cert_dir_env());

	for (rest = rest ? rest : X509_get_default_cert_dir(); *rest; rest += strspn(rest, ":")) {
		struct span folder = span_of(rest, strcspn(rest, ":"));
		const char *name = name_in(folder, path);

		if (span_eq(folder, span_str(path)) ||
			(name && fnmatch("????????.[0-9]*", name, 0) == 0))
			return true;
		rest += folder.n;
	}
	return text_eq(path, file ? file : X509_get_default_cert_file());
}

static bool is_system_file(const char *path)
{
	return (!strstr(path, "/..") && matches(system_files, path)) || is_system_ca(path) ||
	       text_eq(path, getenv("HOSTALIASES")) ||
	       text_eq(path, getenv("GNUTLS_SYSTEM_PRIORITY_FILE"));
}

/* A folder of certificates may have one subfolder for each site. */
static bool is_in_certificate_folder(struct policy *p, const char *path)
{
	char folder[PATH_MAX];

	if (!matches(certificate_files, path))
		return false;
	snprintf(folder, sizeof(folder), "%s", path);
	for (int depth = 0; depth < 2; depth++) {
		char *slash = strrchr(folder, '/');

		if (!slash || slash[1] == '.')
			return false;
		*slash = '\0';
		if (policy_has(p, NEED_CERTIFICATES, folder))
			return true;
	}
	return false;
}

/* Tests whether glob() lists this folder for the pattern. */
static bool is_on_the_way(const char *pattern, const char *folder)
{
	char start[PATH_MAX], *slash;

	snprintf(start, sizeof(start), "%s", pattern);
	while (strpbrk(start, "*?[")) {
		slash = strrchr(start, '/');
		if (!slash || slash == start)
			return text_eq(folder, slash ? "/" : ".");
		slash[1] = '\0'; /* musl keeps the slash */
		if (fnmatch(start, folder, FNM_PATHNAME | FNM_PERIOD) == 0)
			return true;
		slash[0] = '\0';
		if (fnmatch(start, folder, FNM_PATHNAME | FNM_PERIOD) == 0)
			return true;
	}
	return false;
}

static bool is_listable(struct keeper *k, const char *folder)
{
	json_auto_t *patterns = policy_list(&k->policy, NEED_PATTERN);
	const char *pattern;
	json_t *unused;

	json_object_foreach(patterns, pattern, unused)
	{
		if (is_on_the_way(pattern, folder))
			return true;
	}
	return text_eq(folder, k->state_dir) || policy_has(&k->policy, NEED_READ, folder);
}

static enum file_class classify_read(struct keeper *k, const char *path, bool is_folder)
{
	struct policy *p = &k->policy;

	if (is_system_file(path))
		return FILE_SYSTEM;
	if (is_folder)
		return is_listable(k, path) ? FILE_FOLDER : FILE_DENIED;
	if (text_eq(path, k->file) || policy_has(p, NEED_READ, path) ||
		is_in_certificate_folder(p, path))
		return FILE_INPUT;
	return FILE_DENIED;
}

enum file_class file_access_open(struct keeper *k, const char *path, int flags)
{
	flags &= ~(O_CLOEXEC | O_NONBLOCK | O_NOCTTY | O_NOFOLLOW | O_LARGEFILE);
	if (strlen(path) >= PATH_MAX ||
		(flags != O_DIRECTORY && policy_has(&k->policy, NEED_SECRET, path)))
		return FILE_DENIED;
	if (!(flags & ~(O_WRONLY | O_CREAT | O_TRUNC | O_APPEND)) && file_access_is_state(k, path))
		return FILE_STATE;
	if ((flags == O_RDONLY || (flags & ~(O_ACCMODE | O_CREAT)) == O_APPEND) &&
		policy_has(&k->policy, NEED_LOG, path))
		return FILE_LOG;
	if (flags == O_RDWR && k->has_anycast && text_eq(path, "/dev/net/tun"))
		return FILE_SYSTEM;
	return flags == O_RDONLY || flags == O_DIRECTORY
		       ? classify_read(k, path, flags == O_DIRECTORY)
		       : FILE_DENIED;
}
