/* The table of certificates and accounts. */
#include "control/security/acme/internal.h"
#include "control/security/certs/certificates.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

enum {
	UNWANTED_MAX = CONFIG_ACME_CERTIFICATES_MAX,
	BACKOFF_KEPT_S = 24 * 60 * 60,
	INFORMED_MS = 10000, /* for containers and peers to show which certificates are in use */
	EXPIRED_KEPT_MS = 7 * 24 * 60 * 60 * 1000,
};

/* --- certificates --- */

struct entry *entry_find(const struct acme *a, struct acme_hash id)
{
	struct entry *e = a->entries;

	while (e && !acme_hash_eq(e->id, id))
		e = e->next;
	return e;
}

struct entry *entry_get(struct acme *a, struct acme_hash id)
{
	struct entry **at = &a->entries;

	while (*at && !acme_hash_eq((*at)->id, id))
		at = &(*at)->next;
	if (!*at && (*at = calloc(1, sizeof(**at)))) {
		(*at)->id = id;
		acme_hash_text(id, (*at)->id_text);
	}
	return *at;
}

bool cert_covers_all(const struct cert *cert, struct config_cert_names names)
{
	for (size_t i = 0; i < names.n; i++)
		if (!cert_covers(cert, names.names[i]))
			return false;
	return true;
}

bool acme_names_cover(struct config_cert_names names, const char *name)
{
	for (size_t i = 0; i < names.n; i++)
		if (cert_name_covers(names.names[i], name))
			return true;
	return false;
}

/* The label must be unique, because metrics use it. */
static struct cert *cert_of(const struct entry *e, const json_t *json, char why[CERT_WHY_MAX])
{
	char name[HOSTNAME_SIZE], label[HOSTNAME_SIZE + 16];
	struct cert *cert;

	snprintf(why, CERT_WHY_MAX, "it is for other names");
	if (strcmp(json_text_of(json, "certificate"), e->id_text) != 0)
		return NULL;
	format_printable(name, sizeof(name), json_text_of(json, "name"));
	snprintf(label, sizeof(label), "acme:%s/%.8s", name, e->id_text);
	cert = cert_parse(label, json_text_of(json, "pem"), why);
	if (!cert || cert_covers_all(cert, e->wanted))
		return cert;
	snprintf(why, CERT_WHY_MAX, "it does not cover all the names");
	cert_drop(cert);
	return NULL;
}

bool entry_load(struct acme *a, struct entry *e, struct span blob, char why[CERT_WHY_MAX])
{
	json_t *json = json_loadb((const char *)blob.p, blob.n, 0, NULL);
	struct cert *cert = cert_of(e, json, why);
	int64_t issued_ms = format_number(json, "issued_ms");
	bool is_internal = json_is_true(json_object_get(json, "internal"));
	bool is_from_file = json_is_true(json_object_get(json, "from_file"));
	bool is_copy = acme_hash_eq(e->id, acme_hash_of(span_str(json_text_of(json, "pem"))));

	if (cert && !e->name[0])
		format_printable(e->name, sizeof(e->name), json_text_of(json, "name"));
	json_decref(json);
	if (!cert)
		return false;
	if (!blob_set(&e->blob, blob)) {
		snprintf(why, CERT_WHY_MAX, "out of memory");
		cert_drop(cert);
		return false;
	}
	cert_drop(e->cert);
	e->cert = cert;
	e->issued_ms = issued_ms;
	e->loaded = mono_now();
	/* A stamp from a clock that was ahead would put off the renewal beyond the expiry. */
	e->obtained = (issued_ms < acme_now_ms() ? issued_ms : acme_now_ms()) / 1000;
	e->ask_again = 0;
	e->is_internal = is_internal;
	e->is_from_file = is_from_file;
	e->is_local = is_from_file || is_copy;
	e->schedule = (struct schedule){0};
	e->waiting_since = e->ask_due_since = (struct mono){0};
	acme_changed(a, CHANGED_ENTRY | CHANGED_SERVED);
	return true;
}

bool entry_set_pem(
	struct acme *a, struct entry *e, const char *pem, int64_t issued_ms, char why[CERT_WHY_MAX])
{
	struct blob b = {0};
	bool ok;

	snprintf(why, CERT_WHY_MAX, "out of memory");
	ok = blob_set_json(&b, json_pack("{s:s,s:s,s:I,s:s,s:o*,s:o*}", "certificate", e->id_text,
				       "name", e->name, "issued_ms", (json_int_t)issued_ms, "pem",
				       pem, "internal", e->is_internal ? json_true() : NULL,
				       "from_file", e->is_from_file ? json_true() : NULL)) &&
	     entry_load(a, e, span_of(b.text, b.size), why);
	blob_clear(&b);
	return ok;
}

bool entry_set_cert(struct acme *a, struct entry *e, const struct cert *cert, int64_t issued_ms,
	char why[CERT_WHY_MAX])
{
	char *pem = cert_pem(cert, true);
	bool ok;

	snprintf(why, CERT_WHY_MAX, "out of memory");
	if (!pem)
		return false;
	ok = entry_set_pem(a, e, pem, issued_ms, why);
	sodium_memzero(pem, strlen(pem));
	free(pem);
	return ok;
}

struct schedule_validity entry_validity(const struct entry *e)
{
	if (!e->cert)
		return (struct schedule_validity){0};
	return (struct schedule_validity){e->cert->not_before, e->cert->not_after, e->obtained};
}

static void remove_entry(struct entry **at)
{
	struct entry *e = *at;

	*at = e->next;
	cert_drop(e->cert);
	blob_clear(&e->blob);
	free(e);
}

static bool is_served(const struct acme *a, const struct cert *cert)
{
	for (size_t i = 0; i < a->deps.process->config->n_listeners; i++) {
		const struct certs *certs = certificates_of(a->deps.certificates, i);

		for (size_t k = 0; certs && k < certs_count(certs); k++)
			if (certs_at(certs, k) == cert)
				return true;
	}
	return false;
}

/* Returns a time that has certainly passed, because a CA has issued a certificate since then. */
static int64_t latest_issue(const struct acme *a)
{
	int64_t latest = 0;

	for (const struct entry *e = a->entries; e; e = e->next)
		if (e->cert && !e->is_internal && e->cert->not_before > latest)
			latest = e->cert->not_before;
	return latest;
}

static bool is_useful(const struct acme *a, const struct entry *e, int64_t now, int64_t passed)
{
	if (e->is_from_file && !a->is_on)
		return false;
	/* This node's clock may be ahead, so it is not reason enough to delete a key. */
	if (e->expired_since.us && passed < e->cert->not_after &&
		!acme_is_older(e->expired_since, EXPIRED_KEPT_MS))
		return true;
	if (e->is_from_file)
		return (a->changes & CHANGED_SERVED) || is_served(a, e->cert);
	return (e->cert && now < e->cert->not_after) || now < e->schedule.hold_until ||
	       now < e->schedule.retry_at + BACKOFF_KEPT_S;
}

static size_t count_unwanted(const struct acme *a, bool only_in_use)
{
	size_t n = 0;

	for (const struct entry *e = a->entries; e; e = e->next)
		n += e->wanted.n == 0 && (e->is_in_use || !only_in_use);
	return n;
}

bool entries_have_room(const struct acme *a, bool is_in_use)
{
	return count_unwanted(a, is_in_use) < UNWANTED_MAX;
}

static int64_t useful_until(const struct entry *e)
{
	return e->cert ? e->cert->not_after : e->schedule.retry_at;
}

/* Removes the unused entry that expires first. A certificate that stands in for a missing one stays. */
static bool evict(struct acme *a, size_t limit)
{
	struct entry **first = NULL;

	for (struct entry **at = &a->entries; *at; at = &(*at)->next) {
		const struct entry *e = *at;

		if (!e->is_in_use && !e->job &&
			(!first || useful_until(e) < useful_until(*first)) &&
			!is_served(a, e->cert) && !peers_want(a, e))
			first = at;
	}
	if (!first)
		return false;
	if ((*first)->cert)
		log_info("acme", "deleted the unused certificate %s: the limit is %zu",
			(*first)->cert->path, limit);
	remove_entry(first);
	acme_changed(a, CHANGED_ENTRY | CHANGED_SERVED);
	return true;
}

/* A certificate may only seem unused after a start, or while a member is down or its manifest is missing. */
static size_t unwanted_limit(struct acme *a)
{
	if (!peers_are_known(a))
		a->informed = (struct mono){0};
	else if (!a->informed.us)
		a->informed = mono_now();
	else if (acme_is_older(a->informed, INFORMED_MS))
		return UNWANTED_MAX;
	return 2 * UNWANTED_MAX;
}

void entries_sweep(struct acme *a)
{
	int64_t now = acme_now_ms() / 1000, passed = latest_issue(a);
	size_t limit = unwanted_limit(a);

	for (struct entry **at = &a->entries; *at;) {
		struct entry *e = *at;

		if (e->is_in_use || !e->cert || now < e->cert->not_after)
			e->expired_since = (struct mono){0};
		else if (!e->expired_since.us)
			e->expired_since = mono_now();
		if (e->is_in_use || e->job || is_useful(a, e, now, passed)) {
			at = &e->next;
			continue;
		}
		remove_entry(at);
		acme_changed(a, CHANGED_ENTRY | CHANGED_SERVED);
	}
	for (size_t n = count_unwanted(a, false); n > limit && evict(a, limit);)
		n--;
}

/* --- accounts --- */

static struct account *find_account(const struct acme *a, const char *directory)
{
	struct account *x = a->accounts;

	while (x && !text_eq(json_text_of(x->json, "account"), directory))
		x = x->next;
	return x;
}

const struct account *account_current(const struct acme *a)
{
	return find_account(a, acme_settings(a)->directory);
}

bool account_load(struct acme *a, struct span blob)
{
	json_t *json = json_loadb((const char *)blob.p, blob.n, 0, NULL);
	struct account *known = find_account(a, json_text_of(json, "account"));
	struct account *x = known ? known : calloc(1, sizeof(*x));

	if (!x || !json_text_of(json, "account")[0] || !json_text_of(json, "key")[0] ||
		!blob_set(&x->blob, blob)) {
		if (!known)
			free(x);
		json_decref(json);
		return false;
	}
	json_decref(x->json);
	x->json = json;
	if (!known) {
		x->next = a->accounts;
		a->accounts = x;
	}
	acme_changed(a, CHANGED_ENTRY);
	return true;
}

bool account_set(struct acme *a, const char *directory, const char *key, const char *url)
{
	const struct account *before = find_account(a, directory);
	int64_t stamp = before ? format_number(before->json, "updated_ms") + 1 : 0;
	int64_t now_ms = acme_now_ms();
	struct blob b = {0};
	bool ok =
		blob_set_json(&b, json_pack("{s:s,s:I,s:s,s:s}", "account", directory, "updated_ms",
					  (json_int_t)(stamp > now_ms ? stamp : now_ms), "key", key,
					  "url", url)) &&
		account_load(a, span_of(b.text, b.size));

	blob_clear(&b);
	return ok;
}

void entries_free(struct acme *a)
{
	while (a->entries)
		remove_entry(&a->entries);
	while (a->accounts) {
		struct account *x = a->accounts;

		a->accounts = x->next;
		blob_clear(&x->blob);
		json_decref(x->json);
		free(x);
	}
	roots_free(a);
}
