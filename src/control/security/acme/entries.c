/* The table of certificates and accounts. */
#include "control/security/acme/internal.h"
#include "control/security/certs/certificates.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

enum { UNWANTED_MAX = CONFIG_ACME_CERTIFICATES_MAX, BACKOFF_KEPT_S = 24 * 60 * 60 };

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
	e->is_internal = is_internal;
	e->is_from_file = is_from_file;
	e->schedule = (struct schedule){0};
	e->waiting_since = (struct mono){0};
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

struct schedule_validity entry_validity(const struct entry *e)
{
	/* A stamp from a clock that was ahead would put off the renewal beyond the expiry. */
	int64_t loaded_ms = acme_now_ms() - (int64_t)(mono_diff_us(mono_now(), e->loaded) / 1000);

	if (!e->cert)
		return (struct schedule_validity){0};
	return (struct schedule_validity){e->cert->not_before, e->cert->not_after,
		(e->issued_ms < loaded_ms ? e->issued_ms : loaded_ms) / 1000};
}

static int by_text(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void hash_line(crypto_generichash_state *state, const char *text)
{
	crypto_generichash_update(state, (const uint8_t *)text, strlen(text));
	crypto_generichash_update(state, (const uint8_t *)"\n", 1);
}

/* Any setting that changes the certificate gives a new id, and so a new order. */
static struct acme_hash id_of(const struct config_acme *conf, const struct config_acme_request *r)
{
	const struct config_cert_names names = r->names;
	const char *sorted[CONFIG_ACME_NAMES_MAX];
	crypto_generichash_state state;
	struct acme_hash id;

	memcpy(sorted, names.names, names.n * sizeof(*sorted));
	qsort(sorted, names.n, sizeof(*sorted), by_text);
	crypto_generichash_init(&state, NULL, 0, sizeof(id.bytes));
	hash_line(&state, r->is_internal ? CONFIG_ACME_INTERNAL : conf->directory);
	hash_line(&state, conf->profile && !r->is_internal ? conf->profile : "");
	hash_line(&state, config_acme_key_type_name(conf->key_type));
	for (size_t i = 0; i < names.n; i++)
		hash_line(&state, sorted[i]);
	crypto_generichash_final(&state, id.bytes, sizeof(id.bytes));
	return id;
}

void entries_configure(struct acme *a)
{
	const struct config_acme *conf = acme_settings(a);

	for (struct entry *e = a->entries; e; e = e->next) {
		e->wanted = (struct config_cert_names){0};
		memset(e->listeners, 0, sizeof(e->listeners));
	}
	a->n_wanted = 0;
	for (size_t i = 0; i < conf->n_requests; i++) {
		const struct config_acme_request *r = &conf->requests[i];
		struct entry *e = entry_get(a, id_of(conf, r));

		if (!e) {
			log_error("acme", "%s: out of memory; reload to try again",
				r->names.names[0]);
			continue;
		}
		if (e->wanted.n == 0)
			a->wanted[a->n_wanted++] = e;
		e->wanted = r->names;
		e->is_internal = r->is_internal;
		e->listeners[r->listener / 64] |= UINT64_C(1) << r->listener % 64;
		snprintf(e->name, sizeof(e->name), "%s", r->names.names[0]);
	}
	for (struct entry *e = a->entries; e; e = e->next)
		if (e->wanted.n == 0 && e->phase == PHASE_CLAIMED)
			e->phase = PHASE_IDLE;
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

static bool is_useful(const struct acme *a, const struct entry *e, int64_t now)
{
	if (e->is_from_file)
		return a->is_on && ((a->changes & CHANGED_SERVED) || is_served(a, e->cert));
	return (e->cert && now < e->cert->not_after) || now < e->schedule.hold_until ||
	       now < e->schedule.retry_at + BACKOFF_KEPT_S;
}

bool entries_have_room(const struct acme *a)
{
	size_t unwanted = 0;

	for (const struct entry *e = a->entries; e; e = e->next)
		unwanted += e->wanted.n == 0;
	return unwanted < UNWANTED_MAX;
}

void entries_sweep(struct acme *a)
{
	int64_t now = acme_now_ms() / 1000;
	size_t unwanted = 0;

	for (const struct entry *e = a->entries; e; e = e->next)
		unwanted += e->wanted.n == 0;
	for (struct entry **at = &a->entries; *at;) {
		const struct entry *e = *at;

		if (e->wanted.n > 0 || e->job ||
			(is_useful(a, e, now) && unwanted <= UNWANTED_MAX)) {
			at = &(*at)->next;
			continue;
		}
		remove_entry(at);
		unwanted--;
		acme_changed(a, CHANGED_ENTRY | CHANGED_SERVED);
	}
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
