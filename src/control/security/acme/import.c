/* Takes over certificates that this node did not order: those of Traefik's acme.json with its
 * account, and those of files that a reload has replaced by orders. */
#include "control/security/acme/internal.h"
#include "control/security/certs/certificates.h"
#include "tls/traefik_store.h"
#include "url/url.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

/* The file does not name the directory, but the account's URL has the same origin. */
static bool is_same_ca(const struct traefik_resolver *r, const char *directory)
{
	size_t n = (size_t)(url_split(directory).rest - directory);

	return !r->account_url ||
	       (strncasecmp(r->account_url, directory, n) == 0 && r->account_url[n] == '/');
}

static const struct cert *best_for(const struct config_acme *conf, const struct entry *e)
{
	int64_t latest = acme_now_ms() / 1000;
	const struct cert *best = NULL;

	for (size_t i = 0; i < conf->imported->n_resolvers; i++) {
		const struct traefik_resolver *r = &conf->imported->resolvers[i];

		for (size_t k = 0; is_same_ca(r, conf->directory) && k < r->n_certs; k++) {
			if (r->certs[k]->not_after <= latest ||
				!cert_covers_all(r->certs[k], e->wanted))
				continue;
			best = r->certs[k];
			latest = best->not_after;
		}
	}
	return best;
}

static void import_certificate(struct acme *a, struct entry *e)
{
	const struct cert *cert = best_for(acme_settings(a), e);
	char why[CERT_WHY_MAX];

	if (!cert)
		return;
	if (entry_set_cert(a, e, cert, cert->not_before * 1000, why))
		log_notice("acme", "%s: imported the certificate from %s", e->name, cert->path);
	else
		log_warning("acme", "%s: cannot import from %s: %s", e->name, cert->path, why);
}

static bool is_stored(const struct acme *a, const struct cert *cert)
{
	for (const struct entry *e = a->entries; e; e = e->next)
		if (e->cert && X509_cmp(e->cert->leaf, cert->leaf) == 0)
			return true;
	return false;
}

/* Stores a certificate under the hash of its PEM, which is the id of no order. */
static void store_copy(struct acme *a, const struct cert *cert)
{
	char *pem = cert_pem(cert, true), why[CERT_WHY_MAX] = "out of memory";
	struct entry *e = pem ? entry_get(a, acme_hash_of(span_str(pem))) : NULL;

	if (e) {
		e->is_from_file = cert->origin == CERT_FILE;
		snprintf(e->name, sizeof(e->name), "%s", cert->names[0]);
	}
	if (!e || !entry_set_pem(a, e, pem, cert->not_before * 1000, why))
		log_warning("acme", "cannot keep %s until its replacement is issued: %s",
			cert->path, why);
	if (pem)
		sodium_memzero(pem, strlen(pem));
	free(pem);
}

/* A container that relies on one of these may start after acme.import is removed. */
static void store_others(struct acme *a, const struct traefik_resolver *r)
{
	for (size_t i = 0; i < r->n_certs && entries_have_room(a, false); i++)
		if (r->certs[i]->n_names > 0 && acme_now_ms() / 1000 < r->certs[i]->not_after &&
			!is_stored(a, r->certs[i]))
			store_copy(a, r->certs[i]);
}

void import_apply(struct acme *a)
{
	const struct config_acme *conf = acme_settings(a);

	if (!conf->imported || text_eq(conf->directory, CONFIG_ACME_INTERNAL))
		return;
	for (size_t i = 0; i < conf->imported->n_resolvers && !account_current(a); i++) {
		const struct traefik_resolver *r = &conf->imported->resolvers[i];
		char url[256];

		if (!r->account_url)
			continue;
		format_printable(url, sizeof(url), r->account_url);
		if (!is_same_ca(r, conf->directory))
			log_warning("acme",
				"%s: the account %s is not from acme.directory, so its "
				"certificates "
				"are served only until new ones are issued",
				conf->imported->path, url);
		else if (account_set(a, conf->directory, r->account_key, r->account_url))
			log_notice("acme", "imported the account %s from %s", url,
				conf->imported->path);
	}
	for (size_t i = 0; i < a->n_wanted; i++)
		if (!a->wanted[i]->cert && !a->wanted[i]->is_internal)
			import_certificate(a, a->wanted[i]);
	for (size_t i = 0; i < conf->imported->n_resolvers; i++)
		store_others(a, &conf->imported->resolvers[i]);
}

/* certificates_prepare() has put them behind the listener's own files. They are stored, because the
 * node may restart before the order succeeds. */
void import_replaced_files(struct acme *a)
{
	const struct config *c = a->deps.process->config;

	for (size_t i = 0; i < c->n_listeners; i++) {
		const struct certs *certs = certificates_of(a->deps.certificates, i);

		if (!certs)
			continue;
		for (size_t k = certs_count(c->listeners[i].tls->certs); k < certs_count(certs);
			k++)
			if (certs_at(certs, k)->origin == CERT_FILE)
				store_copy(a, certs_at(certs, k));
	}
}
