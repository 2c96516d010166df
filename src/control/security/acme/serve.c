/* Selects the certificates and challenges that the workers serve. */
#include "config/digest.h"
#include "control/security/acme/internal.h"
#include "control/security/certs/certificates.h"
#include "runtime/forwarding/table.h"
#include "tls/placeholder.h"
#include "tls/traefik_store.h"

#include <stdlib.h>

/* --- certificates --- */

enum { SELECTED_MAX = 3 * CONFIG_ACME_CERTIFICATES_MAX };

/* The managed certificates of one listener, the preferred first. */
struct selection {
	const struct acme *acme;
	size_t listener;
	int64_t now;
	const struct certs *files;
	struct cert *certs[SELECTED_MAX + 1]; /* one more for the placeholder */
	size_t n, n_unused;		      /* the unused ones follow the first n */
	struct cert *spare[SELECTED_MAX]; /* valid, and from before a change of names or settings */
	size_t n_spare;
	size_t n_not_internal; /* the spares after these are from the internal CA */
	const char *missing[CERT_NAMES_MAX];
	size_t n_missing;
};

static void add_spare(struct selection *s, struct cert *cert)
{
	if (cert && s->now < cert->not_after && s->n_spare < SELECTED_MAX)
		s->spare[s->n_spare++] = cert;
}

static void list_other_entries(struct selection *s, bool internal, bool only_unused)
{
	for (const struct entry *e = s->acme->entries; e; e = e->next)
		if (!(e->listeners[s->listener / 64] >> s->listener % 64 & 1) &&
			e->is_internal == internal &&
			!(only_unused && (e->wanted.n > 0 || e->is_from_file)))
			add_spare(s, e->cert);
}

static void list_spares(struct selection *s, bool only_unused)
{
	const struct traefik_store *imported = acme_settings(s->acme)->imported;

	s->n_spare = 0;
	list_other_entries(s, false, only_unused);
	for (size_t i = 0; imported && i < imported->n_resolvers; i++)
		for (size_t k = 0; k < imported->resolvers[i].n_certs; k++)
			add_spare(s, imported->resolvers[i].certs[k]);
	s->n_not_internal = s->n_spare;
	list_other_entries(s, true, only_unused);
}

static bool is_covered(const struct selection *s, const char *name)
{
	for (size_t i = 0; i < s->n; i++)
		if (cert_covers(s->certs[i], name))
			return true;
	return certs_cover(s->files, span_str(name));
}

/* Returns the spare for `name` that expires last among those from `first` to before `end`, or NULL. */
static struct cert *best_spare(
	const struct selection *s, const char *name, size_t first, size_t end)
{
	struct cert *best = NULL;

	for (size_t i = first; i < end; i++)
		if ((!best || s->spare[i]->not_after > best->not_after) &&
			cert_covers(s->spare[i], name))
			best = s->spare[i];
	return best;
}

static bool was_issued_by_acme(const struct acme *a, const char *name)
{
	for (size_t i = 0; i < a->n_wanted; i++)
		if (!a->wanted[i]->is_internal && a->wanted[i]->cert && acme_covers(a, i, name))
			return true;
	return false;
}

/* The copy of a removed file serves a name only until the certificate that a peer renews for it has arrived. Returns
 * that certificate, or else `cert`. */
static struct cert *replace_file_copy(
	const struct selection *s, struct cert *cert, const char *name)
{
	const struct entry *e = s->acme->entries;

	while (e && !(e->is_from_file && e->cert == cert))
		e = e->next;
	for (e = e ? s->acme->entries : NULL; e; e = e->next)
		if (e->cert && s->now < e->cert->not_after && cert_covers(e->cert, name) &&
			peers_want(s->acme, e))
			return e->cert;
	return cert;
}

/* Selects a spare certificate for `name`, if the name has none yet. An internal one serves only
 * until the first order succeeds, and never stands in for a failed renewal. */
static void cover_name(struct selection *s, const char *name)
{
	struct cert *best = best_spare(s, name, 0, s->n_not_internal);

	if (!best && s->n_spare > s->n_not_internal && !was_issued_by_acme(s->acme, name))
		best = best_spare(s, name, s->n_not_internal, s->n_spare);
	if (best && s->n < SELECTED_MAX && !is_covered(s, name))
		s->certs[s->n++] = replace_file_copy(s, best, name);
}

/* Until a wildcard has a certificate, the hosts below it keep their own. */
static void cover_meanwhile(struct selection *s, const char *name)
{
	cover_name(s, name);
	if (name[0] != '*' || is_covered(s, name))
		return;
	for (size_t i = 0; i < s->n_spare; i++)
		for (size_t k = 0; k < s->spare[i]->n_names; k++)
			if (cert_name_covers(name, s->spare[i]->names[k]))
				cover_name(s, s->spare[i]->names[k]);
}

/* Returns wanted entry `i` if it is this listener's and has no valid certificate, or NULL. */
static const struct entry *waiting_entry(const struct selection *s, size_t i)
{
	const struct entry *e = s->acme->wanted[i];
	bool is_valid = e->cert && s->now < e->cert->not_after;

	return !is_valid && acme_is_for_listener(s->acme, i, s->listener) ? e : NULL;
}

/* An imported certificate may have other entries' names too, and must not hide their renewals. */
static void select_issued(struct selection *s, bool internal, bool with_other_names)
{
	for (size_t i = 0; i < s->acme->n_wanted; i++) {
		const struct entry *e = s->acme->wanted[i];

		if (acme_is_for_listener(s->acme, i, s->listener) && !waiting_entry(s, i) &&
			e->is_internal == internal &&
			(e->cert->n_names > e->wanted.n) == with_other_names)
			s->certs[s->n++] = e->cert;
	}
}

/* A routed host keeps its certificate even if the new lists leave it out. */
static void select_spares(struct selection *s, const struct config_listener *l)
{
	list_spares(s, false);
	for (size_t i = 0; i < s->acme->n_wanted; i++) {
		const struct entry *e = waiting_entry(s, i);

		for (size_t k = 0; e && k < e->wanted.n; k++)
			cover_meanwhile(s, e->wanted.names[k]);
	}
	for (size_t i = 0; i < l->n_routes; i++)
		for (size_t k = 0; l->routes[i].acme.mode != ACME_OFF && k < l->routes[i].n_names;
			k++)
			if (!config_route_lacks_container(
				    &l->routes[i])) /* select_unused() covers it, without alarms */
				cover_meanwhile(s, l->routes[i].names[k]);
}

static const struct forwarding_overlay *overlay_of(const struct acme *a, size_t listener)
{
	const struct generation *g = a->deps.process->generation;
	const struct config_tls *tls = g->config->listeners[listener].tls;
	const struct forwarding *f = certificates_forwarding(a->deps.certificates);
	uint16_t slot = g->listener_slots[listener];

	if (!f || slot >= f->n_overlays || !a->shares_keys || !tls ||
		!config_acme_is_on(&tls->acme))
		return NULL;
	return &f->overlays[slot];
}

static void select_foreign(struct selection *s)
{
	const struct forwarding_overlay *o = overlay_of(s->acme, s->listener);

	for (size_t i = 0; o && i < o->n_foreign; i++)
		cover_meanwhile(s, o->foreign[i]);
}

void serve_watch_foreign(struct acme *a)
{
	uint64_t digest = 0;

	for (size_t i = 0; i < a->deps.process->config->n_listeners; i++) {
		const struct forwarding_overlay *o = overlay_of(a, i);

		for (size_t k = 0; o && k < o->n_foreign; k++)
			digest += config_hash(
				a->deps.process->config->listeners[i].name, o->foreign[k]);
	}
	if (digest != a->foreign_digest)
		a->changes |= CHANGED_SERVED | CHANGED_MANIFEST;
	a->foreign_digest = digest;
}

/* An expired certificate stays only if it hides no valid one. Clients accept it if this node's clock is ahead. */
static void select_expired(struct selection *s, struct cert *cert)
{
	for (size_t i = 0; i < cert->n_names; i++)
		if (is_covered(s, cert->names[i]))
			return;
	if (s->n < SELECTED_MAX)
		s->certs[s->n++] = cert;
}

/* Names without even an expired certificate get the placeholder. */
static void select_last_resort(struct selection *s, const struct entry *e)
{
	if (e->cert)
		select_expired(s, e->cert);
	for (size_t i = 0; i < e->wanted.n; i++) {
		if (is_covered(s, e->wanted.names[i]))
			continue;
		if (s->n_missing < CERT_NAMES_MAX)
			s->missing[s->n_missing++] = e->wanted.names[i];
	}
}

static int by_later_expiry(const void *a, const void *b)
{
	const struct cert *x = *(struct cert *const *)a, *y = *(struct cert *const *)b;

	return (x->not_after < y->not_after) - (x->not_after > y->not_after);
}

/* Tests whether the spares that are not internal cover all names of `cert`. */
static bool is_superseded(const struct selection *s, const struct cert *cert)
{
	for (size_t i = 0; i < cert->n_names; i++)
		if (!best_spare(s, cert->names[i], 0, s->n_not_internal))
			return false;
	return true;
}

static bool routes_covered_host(const struct config_listener *l, const struct cert *cert)
{
	for (size_t i = 0; i < l->n_routes; i++)
		for (size_t k = 0; k < l->routes[i].n_names; k++)
			if (cert_covers(cert, l->routes[i].names[k]))
				return true;
	return false;
}

/* Does the same as select_last_resort() for the certificates that a peer renews. */
static void select_expired_of_peers(struct selection *s, const struct config_listener *l)
{
	const struct forwarding_overlay *o = overlay_of(s->acme, s->listener);

	for (const struct entry *e = s->acme->entries; e; e = e->next) {
		bool is_needed;

		if (!e->is_in_use || !e->cert || s->now < e->cert->not_after ||
			!peers_want(s->acme, e))
			continue;
		is_needed = routes_covered_host(l, e->cert);
		for (size_t i = 0; o && i < o->n_foreign; i++)
			is_needed |= cert_covers(e->cert, o->foreign[i]);
		if (is_needed)
			select_expired(s, e->cert);
	}
}

/* Tests whether the listener routes or orders this name of a certificate. A host below a wildcard
 * name does not count, because the certificate does not reveal it. */
static bool uses_name(const struct acme *a, size_t listener, const char *name)
{
	const struct config_listener *l = &a->deps.process->config->listeners[listener];

	for (size_t i = 0; i < l->n_routes; i++)
		for (size_t k = 0; k < l->routes[i].n_names; k++)
			if (cert_name_covers(l->routes[i].names[k], name))
				return true;
	for (size_t i = 0; i < a->n_wanted; i++)
		for (size_t k = 0;
			acme_is_for_listener(a, i, listener) && k < a->wanted[i]->wanted.n; k++)
			if (text_eq(a->wanted[i]->wanted.names[k], name))
				return true;
	return false;
}

static bool belongs_to_other_listener(const struct selection *s, const struct cert *cert)
{
	const struct config *c = s->acme->deps.process->config;

	for (size_t i = 0; i < c->n_listeners; i++)
		for (size_t k = 0; i != s->listener && c->listeners[i].tls && k < cert->n_names;
			k++)
			if (uses_name(s->acme, i, cert->names[k]) &&
				!uses_name(s->acme, s->listener, cert->names[k]))
				return !routes_covered_host(&c->listeners[s->listener], cert);
	return false;
}

/* A host keeps its certificate without a route, as while its container is away. The certificates that
 * another listener uses are left out, because they would reveal that listener's hosts. */
static void select_unused(struct selection *s)
{
	list_spares(s, true);
	qsort(s->spare, s->n_not_internal, sizeof(struct cert *), by_later_expiry);
	qsort(s->spare + s->n_not_internal, s->n_spare - s->n_not_internal, sizeof(struct cert *),
		by_later_expiry);
	for (size_t i = 0; i < s->n_spare && s->n + s->n_unused < SELECTED_MAX; i++)
		if (!s->spare[i]->has_addresses && !belongs_to_other_listener(s, s->spare[i]) &&
			(i < s->n_not_internal || !is_superseded(s, s->spare[i])))
			s->certs[s->n + s->n_unused++] = s->spare[i];
}

static void note_expiry(struct acme *a, struct cert *const *certs, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (certs[i]->not_after < a->next_expiry)
			a->next_expiry = certs[i]->not_after;
}

static bool serve_listener(struct acme *a, size_t index, const struct config_listener *l)
{
	struct selection s = {
		.acme = a, .listener = index, .now = acme_now_ms() / 1000, .files = l->tls->certs};
	struct cert *placeholder = NULL;
	char why[CERT_WHY_MAX] = "out of memory";
	bool ok = true;

	/* The first certificate is the default, which any scanner gets, so private names come last. */
	select_issued(&s, false, false);
	select_issued(&s, false, true);
	select_issued(&s, true, false);
	select_spares(&s, l);
	select_foreign(&s);
	note_expiry(a, s.certs, s.n);
	for (size_t i = 0; i < a->n_wanted; i++)
		if (waiting_entry(&s, i))
			select_last_resort(&s, a->wanted[i]);
	select_expired_of_peers(&s, l);
	if (s.n_missing > 0 || s.n + certs_count(s.files) == 0) {
		placeholder = placeholder_new(s.missing, s.n_missing, s.now);
		s.certs[s.n++] = placeholder;
		ok = placeholder != NULL;
	}
	select_unused(&s);
	note_expiry(a, s.certs + s.n, s.n_unused);
	ok = ok &&
	     certificates_set_managed(a->deps.certificates, index, s.certs, s.n, s.n_unused, why);
	if (!ok)
		log_error("acme", "listener %s keeps its current certificates: %s", l->name, why);
	cert_drop(placeholder);
	return ok;
}

bool serve_certificates(struct acme *a)
{
	const struct config *c = a->deps.process->config;
	bool ok = true;

	a->next_expiry = INT64_MAX;
	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].tls && config_acme_is_on(&c->listeners[i].tls->acme))
			ok &= serve_listener(a, i, &c->listeners[i]);
	return ok;
}

/* --- challenges --- */

bool serve_challenges(struct acme *a)
{
	struct challenges *set = a->challenges ? challenges_new() : NULL;
	bool ok = set || !a->challenges;

	for (const struct challenge *x = a->challenges; x && ok; x = x->next)
		ok = x->cert ? challenges_add_tls(set, json_text_of(x->json, "name"), x->cert)
			     : challenges_add_http(set, json_text_of(x->json, "token"),
				       json_text_of(x->json, "key_authorization"));
	ok = ok && certificates_set_challenges(a->deps.certificates, set);
	challenges_drop(set);
	return ok;
}

static void free_challenge(struct challenge *x)
{
	blob_clear(&x->blob);
	json_decref(x->json);
	cert_drop(x->cert);
	free(x);
}

static bool parse_challenge(struct challenge *x, struct span blob)
{
	char why[CERT_WHY_MAX];

	x->json = json_loadb((const char *)blob.p, blob.n, 0, NULL);
	if (strcmp(json_text_of(x->json, "challenge"), "http-01") == 0)
		return json_text_of(x->json, "token")[0] != '\0';
	if (strcmp(json_text_of(x->json, "challenge"), "tls-alpn-01") == 0)
		x->cert = cert_parse("challenge", json_text_of(x->json, "pem"), why);
	return x->cert != NULL;
}

bool challenge_add(struct acme *a, struct span blob, const struct job *job, uint64_t node)
{
	struct challenge *x = malloc(sizeof(*x));

	if (!x)
		return false;
	*x = (struct challenge){.next = a->challenges, .job = job, .node = node};
	if (!parse_challenge(x, blob) || !blob_set(&x->blob, blob)) {
		free_challenge(x);
		return false;
	}
	a->challenges = x;
	acme_changed(a, CHANGED_CHALLENGES | CHANGED_MANIFEST);
	return true;
}

const struct challenge *challenge_find(const struct acme *a, struct acme_hash hash)
{
	const struct challenge *x = a->challenges;

	while (x && !acme_hash_eq(x->blob.hash, hash))
		x = x->next;
	return x;
}

void challenges_remove(
	struct acme *a, const struct job *job, uint64_t node, const struct hash_list *keep)
{
	for (struct challenge **at = &a->challenges; *at;) {
		struct challenge *x = *at;

		if (x->job != job || x->node != node ||
			(keep && hash_list_has(keep, x->blob.hash))) {
			at = &x->next;
			continue;
		}
		*at = x->next;
		free_challenge(x);
		acme_changed(a, CHANGED_CHALLENGES | CHANGED_MANIFEST);
	}
}
