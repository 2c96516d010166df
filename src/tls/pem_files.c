#include "tls/pem_files.h"

#include "tls/cert_paths.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
	FILES_MAX = 100000, /* per listener */
	READS_MAX = 5,	    /* attempts, because a renewal may be replacing the files */
};

/* --- listing --- */

/* The state of one scan. */
struct listing {
	struct pem_files *files;
	const struct config_tls *conf;
	const struct pem_files *previous, *known;
	pem_files_report_cb *report;
	void *arg;
	size_t next_previous; /* where find_before() continues */
	bool has_result;      /* the current entry gave a certificate or a message */
};

static void report_problem(struct listing *l, const char *path, const char *why, bool kept)
{
	l->has_result = true;
	if (l->report)
		l->report(l->arg, path, why, kept);
}

static bool add_file(
	struct pem_files *files, const char *path, size_t entry, enum pem_file_source source)
{
	struct pem_file *all;

	if ((files->n & (files->n + 1)) == 0) {
		all = realloc(files->all, (files->n + 1) * 2 * sizeof(*all));
		if (!all)
			return false;
		files->all = all;
	}
	files->all[files->n] =
		(struct pem_file){.path = strdup(path), .entry = entry, .source = source};
	return files->all[files->n++].path != NULL;
}

/* Users choose the default certificate by naming it before its directory. An entry with hosts needs
 * all of its files, and takes none from another entry. */
static bool is_named_before(const struct config_tls *conf, size_t entry, const char *path)
{
	for (size_t i = 0; i < entry && config_tls_hosts(conf, entry).n == 0; i++)
		if (strcmp(conf->certificates[i], path) == 0 && config_tls_hosts(conf, i).n == 0)
			return true;
	return false;
}

static bool had_folder(const struct pem_files *previous, size_t entry)
{
	for (size_t i = 0; previous && i < previous->n; i++)
		if (previous->all[i].entry == entry && previous->all[i].source != PEM_FILE_NAMED)
			return true;
	return false;
}

/* Keeps the certificates of a directory that is being replaced, or that became unreadable when
 * the process dropped its privileges. */
static bool keep_folder(struct listing *l, size_t entry)
{
	const char *why = strerror(errno);
	bool kept = had_folder(l->previous, entry), ok = true;

	report_problem(l, l->conf->certificates[entry], why, kept);
	for (size_t i = 0; kept && ok && i < l->previous->n; i++)
		if (l->previous->all[i].entry == entry)
			ok = add_file(l->files, l->previous->all[i].path, entry, PEM_FILE_KEPT);
	return ok;
}

/* A site keeps its file while that is briefly missing or unreadable, as during a renewal. */
static bool find_site_file(const struct listing *l, const char *site, char ret_path[PATH_MAX])
{
	const struct pem_files *earlier;
	size_t n = strlen(site);
	struct stat st;
	bool found;

	if (stat(site, &st) < 0 || !S_ISDIR(st.st_mode))
		return false;
	found = cert_paths_find_site_certificate(site, ret_path);
	if (found && lstat(ret_path, &st) == 0)
		return true;
	earlier = found && l->known ? l->known : l->previous; /* a reload drops a missing file */
	for (size_t i = 0; earlier && i < earlier->n; i++) {
		const char *path = earlier->all[i].path;

		if (strncmp(path, site, n) == 0 && path[n] == '/')
			return snprintf(ret_path, PATH_MAX, "%s", path) < PATH_MAX;
	}
	return found;
}

static bool add_found(struct listing *l, size_t entry, const char *name, enum cert_paths_entry kind)
{
	enum pem_file_source source = kind == CERT_PATHS_PEM ? PEM_FILE_LISTED : PEM_FILE_CRT;
	char joined[PATH_MAX], in_site[PATH_MAX];
	const char *path = joined;

	if (snprintf(joined, sizeof(joined), "%s/%s", l->conf->certificates[entry], name) >=
		PATH_MAX) {
		report_problem(l, name, "the path is too long", false);
		return true;
	}
	if (kind == CERT_PATHS_OTHER) {
		if (!find_site_file(l, joined, in_site))
			return true;
		path = in_site;
		source = PEM_FILE_SITE;
	}
	if (is_named_before(l->conf, entry, path)) {
		l->has_result = true;
		return true;
	}
	return add_file(l->files, path, entry, source);
}

static bool add_folder(struct listing *l, size_t entry)
{
	static const enum cert_paths_entry order[] = {
		CERT_PATHS_PEM, CERT_PATHS_CRT, CERT_PATHS_OTHER};
	const char *folder = l->conf->certificates[entry];
	struct dirent **names;
	int n = scandir(folder, &names, NULL, alphasort);
	bool ok = true;

	if (n < 0)
		return keep_folder(l, entry);
	for (size_t k = 0; k < sizeof(order) / sizeof(order[0]); k++)
		for (int i = 0; ok && i < n && l->files->n <= FILES_MAX; i++)
			if (cert_paths_classify(folder, names[i]->d_name) == order[k])
				ok = add_found(l, entry, names[i]->d_name, order[k]);
	for (int i = 0; i < n; i++)
		free(names[i]);
	free(names);
	if (l->files->n > FILES_MAX)
		report_problem(
			l, folder, "a listener can have at most 100000 certificate files", false);
	return ok;
}

static const char *key_path_of(const struct config_tls *conf, size_t entry)
{
	return conf->keys ? conf->keys[entry] : NULL;
}

static bool list_entry(struct listing *l, size_t entry)
{
	const char *path = l->conf->certificates[entry];
	struct stat st;
	bool is_folder =
		stat(path, &st) == 0 ? S_ISDIR(st.st_mode) : had_folder(l->previous, entry);

	if (is_folder && !key_path_of(l->conf, entry))
		return add_folder(l, entry);
	return add_file(l->files, path, entry, PEM_FILE_NAMED);
}

/* --- reading --- */

static uint64_t mix(uint64_t hash, uint64_t value)
{
	hash = (hash ^ value) * 0x9e3779b97f4a7c15u;
	return hash ^ hash >> 32;
}

/* stat() follows symbolic links, so a link that is pointed at a new file counts as a change. */
uint64_t pem_files_stamp(uint64_t hash, const char *path)
{
	struct stat st;

	if (!path || stat(path, &st) < 0)
		return mix(hash, 1);
	hash = mix(hash, (uint64_t)st.st_ino);
	hash = mix(hash, (uint64_t)st.st_size);
	hash = mix(hash, (uint64_t)st.st_mtim.tv_sec);
	hash = mix(hash, (uint64_t)st.st_mtim.tv_nsec);
	hash = mix(hash, (uint64_t)st.st_ctim.tv_sec); /* changes with the permissions */
	return mix(hash, (uint64_t)st.st_ctim.tv_nsec);
}

static uint64_t stamp_of(const struct config_tls *conf, const struct pem_file *f)
{
	struct cert_paths_companions files;
	uint64_t hash = pem_files_stamp(0, f->path);

	cert_paths_companions(f->path, key_path_of(conf, f->entry), &files);
	for (unsigned i = 0; i < files.n_keys; i++)
		hash = pem_files_stamp(hash, files.keys[i]);
	return pem_files_stamp(hash, files.ocsp);
}

/* Returns the previously loaded version of a file, or NULL. The order rarely changes, so the
 * search starts after the last match. */
static const struct pem_file *find_before(
	const struct pem_files *previous, const char *path, size_t *next)
{
	for (size_t i = 0; previous && i < previous->n; i++) {
		const struct pem_file *f = &previous->all[(*next + i) % previous->n];

		if (strcmp(f->path, path) != 0)
			continue;
		*next += i + 1;
		return f->cert ? f : NULL;
	}
	return NULL;
}

static bool is_listed(const struct pem_file *f)
{
	return f->source == PEM_FILE_LISTED || f->source == PEM_FILE_CRT;
}

/* A file that was deleted after the directory was listed is not an error. */
static bool has_gone(const struct pem_file *f)
{
	struct stat st;

	return is_listed(f) && lstat(f->path, &st) < 0 && errno == ENOENT;
}

static void keep_file(struct pem_file *f, const struct pem_file *before)
{
	f->stamp = before->stamp;
	f->cert = cert_use(before->cert);
	f->is_broken = before->is_broken;
}

/* Returns the known version of a file if reading it again would give the same result. The process
 * may have dropped the privileges with which it read the file. */
static const struct pem_file *find_known(
	struct listing *l, const struct pem_file *f, bool is_fallback)
{
	const struct pem_file *known = find_before(l->known, f->path, &l->next_previous);

	if (!known || known->cert->is_fallback != is_fallback || access(f->path, R_OK) < 0 ||
		(known->cert->key_path && access(known->cert->key_path, R_OK) < 0))
		return NULL;
	return known;
}

/* Returns false if memory or file descriptors ran out. */
static bool read_file(
	struct listing *l, struct pem_file *f, const struct pem_file *before, bool is_fallback)
{
	const struct pem_file *same = before ? before : find_known(l, f, is_fallback);
	char why[CERT_WHY_MAX];
	enum cert_failure failure;

	for (unsigned i = 0; i < READS_MAX; i++) {
		f->stamp = stamp_of(l->conf, f);
		/* A broken file is read again, because each load must report all problems. */
		if (same && !same->is_broken && same->stamp == f->stamp) {
			keep_file(f, same);
			return true;
		}
		f->cert = cert_read(f->path, key_path_of(l->conf, f->entry), why, &failure);
		if (f->cert) {
			f->cert->is_fallback = is_fallback;
			return true;
		}
		if (failure == CERT_NO_RESOURCES)
			return false;
		if (has_gone(f) || (failure == CERT_AUXILIARY && is_listed(f) && !before))
			return true;
	}
	if (is_fallback && l->known) { /* the reload succeeds, so it must not end a site's TLS */
		before = find_before(l->known, f->path, &l->next_previous);
		if (before)
			f->stamp = 0; /* makes the next scan put the file on the problem list */
	}
	f->cert = before ? cert_use(before->cert) : NULL;
	f->is_broken = true;
	report_problem(l, f->path, why, l->previous ? f->cert != NULL : is_fallback);
	return true;
}

/* Lists and reads one file or directory of the settings. */
static bool read_entry(struct listing *l, size_t entry)
{
	size_t first = l->files->n;
	bool has_pem = false;

	l->has_result = false;
	if (!list_entry(l, entry))
		return false;
	for (size_t i = first; i < l->files->n; i++) {
		struct pem_file *f = &l->files->all[i];
		const struct pem_file *before =
			find_before(l->previous, f->path, &l->next_previous);

		if (f->source != PEM_FILE_KEPT) {
			if (!read_file(l, f, before, has_pem && f->source != PEM_FILE_LISTED))
				return false;
		} else if (before) {
			keep_file(f, before);
		}
		has_pem |= f->cert && f->source == PEM_FILE_LISTED;
		l->has_result |= f->cert != NULL;
	}
	if (!l->has_result)
		report_problem(l, l->conf->certificates[entry],
			"no certificate with a private key found (NAME.pem, NAME.crt with "
			"NAME.key, or NAME/fullchain.pem)",
			false);
	return true;
}

bool pem_files_read(struct pem_files *files, const struct config_tls *conf,
	const struct pem_files *previous, const struct pem_files *known,
	pem_files_report_cb *report, void *arg)
{
	struct listing l = {.files = files,
		.conf = conf,
		.previous = previous,
		.known = known,
		.report = report,
		.arg = arg};

	for (size_t i = 0; i < conf->n_certificates; i++)
		if (!read_entry(&l, i))
			return false;
	return true;
}

void pem_files_release(struct pem_files *files)
{
	for (size_t i = 0; i < files->n; i++) {
		cert_drop(files->all[i].cert);
		free(files->all[i].path);
	}
	free(files->all);
	*files = (struct pem_files){0};
}

static bool has_changed(
	const struct config_tls *conf, const struct pem_file *now, const struct pem_file *before)
{
	if (now->source != before->source || strcmp(now->path, before->path) != 0)
		return true;
	return now->source != PEM_FILE_KEPT && stamp_of(conf, now) != before->stamp;
}

bool pem_files_are_stale(const struct pem_files *files, const struct config_tls *conf)
{
	struct pem_files now = {0};
	struct listing l = {.files = &now, .conf = conf, .previous = files};
	bool stale = false;

	for (size_t i = 0; i < conf->n_certificates && !stale; i++)
		stale = !list_entry(&l, i);
	stale = stale || now.n != files->n;
	for (size_t i = 0; i < now.n && !stale; i++)
		stale = has_changed(conf, &now.all[i], &files->all[i]);
	pem_files_release(&now);
	return stale;
}
