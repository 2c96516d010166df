#include "config/schema/certificates.h"

#include "config/config.h"
#include "config/schema/listener.h"
#include "tls/certs.h"

#include <openssl/x509v3.h>
#include <string.h>

static void read_host(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_host_name(r, s, "a host name", to);
}

static const struct config_key entry_keys[] = {
	CONFIG_KEY_PATH("certificate", config_certificate, certificate, CONFIG_PEM_EXPECTED,
		.required = true),
	CONFIG_KEY_PATH("key", config_certificate, key, CONFIG_PEM_EXPECTED),
	{.name = "host",
		.type = CONFIG_LIST,
		.read = read_host,
		.max = CONFIG_HOST_NAMES_MAX,
		.expected = "a list of host names",
		CONFIG_ELEMENTS(config_certificate, hosts.names, hosts.n)},
	{0},
};

void config_read_certificate(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_certificate *e = to;
	size_t n;

	e->setting = s;
	if (config_setting_is_group(s))
		config_read_group(r, s, entry_keys, e);
	else
		config_read_path(r, s, PATH_MAX - 1, CONFIG_CERTIFICATE_EXPECTED, &e->certificate);
	if (!e->certificate)
		return;
	for (n = strlen(e->certificate); n > 1 && e->certificate[n - 1] == '/';)
		n--;
	e->certificate = arena_printf(r->arena, "%.*s", (int)n, e->certificate);
	config_need(r->errors, NEED_CERTIFICATES, e->certificate);
}

struct loading {
	struct config_reader *r;
	const config_setting_t *list;
	const struct config_certificate *entries;
	size_t n;
};

/* Returns the entry's index in `tls`. Entries with hosts share one if they name the same files, so
 * that those are read once. */
static size_t add_entry(
	struct config_tls *tls, struct config_index *seen, const struct config_certificate *e)
{
	struct span files =
		span_str(arena_printf(seen->arena, "%s\n%s", e->certificate, e->key ? e->key : ""));
	size_t at = e->hosts.n > 0 ? config_index_find(seen, 0, files) : CONFIG_INDEX_NONE;

	if (at != CONFIG_INDEX_NONE)
		return at;
	at = tls->n_certificates++;
	tls->certificates[at] = e->certificate;
	tls->keys[at] = e->key;
	if (e->hosts.n > 0)
		config_index_add(seen, 0, files, at);
	return at;
}

static void add_entries(const struct loading *l, struct config_tls *tls)
{
	struct arena *a = l->r->arena;
	struct config_cert_names *hosts = arena_array(a, l->n, sizeof(*hosts));
	size_t *index = arena_array(l->r->scratch, l->n, sizeof(*index));
	struct config_index seen = {.arena = l->r->scratch};

	tls->certificates = arena_array(a, l->n, sizeof(char *));
	tls->keys = arena_array(a, l->n, sizeof(char *));
	tls->hosts = hosts;
	for (size_t i = 0; i < l->n; i++) {
		index[i] = add_entry(tls, &seen, &l->entries[i]);
		hosts[index[i]].n += l->entries[i].hosts.n;
	}
	for (size_t i = 0; i < tls->n_certificates; i++)
		hosts[i] =
			(struct config_cert_names){arena_array(a, hosts[i].n, sizeof(char *)), 0};
	for (size_t i = 0; i < l->n; i++)
		for (size_t k = 0; k < l->entries[i].hosts.n; k++)
			hosts[index[i]].names[hosts[index[i]].n++] = l->entries[i].hosts.names[k];
}

/* An entry with hosts may come from a site, which is far from the list. */
static const config_setting_t *setting_of(const struct loading *l, const char *path)
{
	for (size_t i = 0; i < l->n; i++) {
		const struct config_certificate *e = &l->entries[i];

		if (text_starts(path, e->certificate) && strchr("/", path[strlen(e->certificate)]))
			return e->hosts.n > 0 ? e->setting : l->list;
	}
	return l->list;
}

static void on_file_problem(void *arg, const char *path, const char *why, bool is_warning)
{
	const struct loading *l = arg;
	const config_setting_t *at = setting_of(l, path);
	char quoted[CONFIG_QUOTED_MAX];

	config_quoted(path, quoted);
	if (is_warning)
		config_warning_unlisted(l->r, at, "skipped %s: %s", quoted, why);
	else
		config_error(l->r, at,
			"%s: %s; expected a certificate, its chain and its key in PEM%s", quoted,
			why, config_note(l->r, at)->path ? "" : config_sandbox_hint(l->r, path));
}

/* Returns the running certificates of the listener that has this `tls` group, or NULL. */
static const struct certs *running_certs(const struct config_reader *r, const config_setting_t *s)
{
	const char *name = NULL;

	config_setting_lookup_string(config_setting_parent(s), "name", &name);
	for (size_t i = 0; r->served && i < r->running->n_listeners; i++)
		if (text_eq(r->running->listeners[i].name, name))
			return r->served[i];
	return NULL;
}

static void check_host(struct config_reader *r, const config_setting_t *s,
	const struct certs *certs, const char *host)
{
	const struct cert *first = certs_at(certs, 0);

	if (!hostname_is_address(span_str(host))) {
		if (!certs_have_assigned(certs, host))
			config_warning_unlisted(r, s,
				"does not cover \"%s\", which gets no automatic certificate "
				"either; add a file for it, or give it a site of its own",
				host);
	} else if (cert_open(first) && X509_check_ip_asc(first->leaf, host, 0) == 0) {
		config_warning_unlisted(r, s,
			"clients of \"%s\" send no name and get the listener's first certificate, "
			"which lacks that address; put one with the address first",
			host);
	}
}

void config_load_certificates(struct config_reader *r, const config_setting_t *s,
	const struct config_certificate *entries, size_t n, struct config_tls *tls)
{
	struct loading l = {r, config_member(s, "certificates"), entries, n};
	size_t errors = r->errors->n_errors;
	char why[CERT_WHY_MAX];

	add_entries(&l, tls);
	if (r->is_survey)
		return;
	if (r->certs) {
		tls->certs = certs_use(
			certs_files(r->certs[config_setting_index(config_setting_parent(s))]));
		return;
	}
	tls->certs = certs_load(tls, running_certs(r, s), on_file_problem, &l, why);
	if (!tls->certs && why[0])
		config_error(r, l.list ? l.list : s, "%s", why);
	if (!tls->certs || certs_count(tls->certs) == 0 || r->errors->n_errors > errors)
		return;
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < entries[i].hosts.n; k++)
			check_host(r, entries[i].setting, tls->certs, entries[i].hosts.names[k]);
}

bool config_has_own_certificate(const struct config_tls *tls, const char *host)
{
	for (size_t i = 0; i < tls->n_certificates; i++)
		for (size_t k = 0; k < tls->hosts[i].n; k++)
			if (text_eq(tls->hosts[i].names[k], host))
				return true;
	return false;
}
