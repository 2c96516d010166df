/* Exchanges state with the other nodes that use ACME (doc/internals/certificates.md).
 *
 * Each node publishes its manifest as the body of a secret document (gossip/document.h). The
 * certificates, roots, account and challenges are attachments, which its peers fetch if they lack them. */
#include "control/cluster/cluster.h"
#include "control/core/event_log.h"
#include "control/security/acme/internal.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

enum {
	MANIFEST_PAGE = 0,
	STALLED_MS = 10000, /* a peer that sends no data for this long is not waited for */
	GONE_MS = 60000,    /* a dead peer's challenges are served for this long */
};

_Static_assert(sizeof(struct acme_hash) == DOCUMENT_HASH_BYTES, "one size of hash");
_Static_assert((int)DOCUMENT_KEY_BYTES == (int)CONFIG_TLS_KEY_BYTES &&
		       (int)DOCUMENT_KEY_BYTES == (int)CLUSTER_SECRET_BYTES,
	"one size of key");

enum blob_kind { BLOB_CHALLENGE, BLOB_ROOT, BLOB_ACCOUNT, BLOB_CERTIFICATE };

struct peer {
	struct peer *next;
	uint64_t id;
	char name[128];
	bool is_live;	  /* the member is alive, and its announcement decrypts */
	bool is_foreign;  /* its announcement does not decrypt */
	struct mono seen; /* when the member was last alive */
	struct manifest manifest;
	bool is_parsed;	     /* `manifest` matches the peer's body */
	int64_t early_until; /* its manifest has an internal certificate that is not valid before then */
	bool is_merged;	     /* nothing in the manifest is newer than this node's state */

	enum blob_kind kind; /* of the attachment being fetched */
	size_t index;	     /* in the manifest's list of that kind */
	struct mono progressed;
};

static struct peer *find_peer(const struct acme *a, uint64_t id)
{
	struct peer *p = a->peers;

	while (p && p->id != id)
		p = p->next;
	return p;
}

/* --- this node's blobs --- */

static void add_offers(const struct acme *a, struct manifest *m)
{
	const struct account *account = account_current(a);

	for (const struct entry *e = a->entries; e; e = e->next)
		m->offers[m->n_offers++] = (struct offer){.id = e->id,
			.cert = e->blob.hash,
			.issued_ms = e->issued_ms,
			.is_wanted = e->wanted.n > 0,
			.phase = e->phase,
			.schedule = e->schedule};
	for (size_t i = 0; i < a->roots.n; i++)
		m->roots.all[m->roots.n++] = a->roots.all[i].blob.hash;
	if (account) {
		m->account = account->blob.hash;
		m->account_ms = format_number(account->json, "updated_ms");
	}
}

bool peers_announce(struct acme *a)
{
	size_t n_entries = 1, n_challenges = 1;
	struct manifest m = {0};
	struct blob b = {0};
	bool ok;

	if (!cluster_enabled(a->deps.cluster))
		return true;
	for (const struct entry *e = a->entries; e; e = e->next)
		n_entries++;
	for (const struct challenge *x = a->challenges; x; x = x->next)
		n_challenges++;
	m.offers = calloc(n_entries, sizeof(*m.offers));
	m.challenges.all = calloc(n_challenges, sizeof(struct acme_hash));
	m.serving.all = calloc(n_challenges, sizeof(struct acme_hash));
	m.roots.all = calloc(ACME_ROOTS_MAX, sizeof(struct acme_hash));
	ok = m.offers && m.challenges.all && m.serving.all && m.roots.all;
	for (const struct challenge *x = a->challenges; ok && x; x = x->next) {
		struct hash_list *list = x->job ? &m.challenges : &m.serving;

		list->all[list->n++] = x->blob.hash;
	}
	if (ok && a->shares_keys)
		add_offers(a, &m);
	ok = ok && blob_set_json(&b, manifest_json(&m)) &&
	     document_publish(a->document, MANIFEST_PAGE, span_of(b.text, b.size));
	blob_clear(&b);
	manifest_release(&m);
	return ok;
}

static bool has_hash(const struct blob *b, const uint8_t *hash)
{
	return memcmp(b->hash.bytes, hash, sizeof(b->hash.bytes)) == 0;
}

/* Finds the blob that a peer requests. Private keys leave this node only under cluster.tls_keys. */
static struct span find_blob(void *arg, const uint8_t *hash)
{
	const struct acme *a = arg;
	const struct account *account = a->shares_keys ? account_current(a) : NULL;
	const struct blob *b = account && has_hash(&account->blob, hash) ? &account->blob : NULL;

	for (const struct challenge *x = a->challenges; x && !b; x = x->next)
		if (has_hash(&x->blob, hash))
			b = &x->blob;
	for (size_t i = 0; a->shares_keys && i < a->roots.n && !b; i++)
		if (has_hash(&a->roots.all[i].blob, hash))
			b = &a->roots.all[i].blob;
	for (const struct entry *e = a->entries; a->shares_keys && e && !b; e = e->next)
		if (!e->is_local && has_hash(&e->blob, hash))
			b = &e->blob;
	return b ? span_of(b->text, b->size) : span_of(NULL, 0);
}

/* --- the peers' blobs --- */

/* Only a newer version replaces a certificate or account, so a replay cannot roll one back. */
static bool is_newer(int64_t stamp, struct acme_hash hash, int64_t own_stamp, struct acme_hash own)
{
	if (!acme_hash_is_set(hash))
		return false;
	return stamp != own_stamp ? stamp > own_stamp : memcmp(&hash, &own, sizeof(hash)) > 0;
}

static bool wants_account(const struct acme *a, const struct manifest *m)
{
	const struct account *own = account_current(a);

	return is_newer(m->account_ms, m->account, own ? format_number(own->json, "updated_ms") : 0,
		own ? own->blob.hash : (struct acme_hash){0});
}

/* An offer has no names, so a node that may need one of a peer's certificates keeps all that the peer renews. */
static bool wants_offer(const struct acme *a, const struct offer *o)
{
	const struct entry *e = entry_find(a, o->id);
	bool is_shared = a->keeps_peer_certificates && o->is_wanted && acme_hash_is_set(o->cert);

	if (!e)
		return is_shared && entries_have_room(a, true);
	/* After a wrong clock is corrected, the peer's certificate has the older stamp but valid dates. */
	if (e->is_internal && e->wanted.n > 0 && e->cert && !acme_is_in_date(e->cert))
		return acme_hash_is_set(o->cert) && !acme_hash_eq(o->cert, e->blob.hash);
	return (e->wanted.n > 0 || is_shared) &&
	       is_newer(o->issued_ms, o->cert, e->issued_ms, e->blob.hash);
}

static void merge_schedules(struct acme *a, const struct manifest *m)
{
	for (size_t i = 0; i < m->n_offers; i++) {
		const struct offer *o = &m->offers[i];
		struct entry *e = entry_find(a, o->id);

		if (e && acme_hash_eq(o->cert, e->blob.hash) &&
			schedule_merge(&e->schedule, &o->schedule, acme_now_ms()))
			acme_changed(a, CHANGED_ENTRY);
	}
}

/* Returns the hash of the next blob to fetch, or none. */
static struct acme_hash next_blob(const struct acme *a, struct peer *p)
{
	const struct manifest *m = &p->manifest;

	p->kind = BLOB_CHALLENGE;
	for (p->index = 0; p->index < m->challenges.n; p->index++) {
		struct acme_hash hash = m->challenges.all[p->index];

		if (acme_hash_is_set(hash) && !challenge_find(a, hash))
			return hash;
	}
	p->kind = BLOB_ROOT;
	for (p->index = 0; p->index < m->roots.n; p->index++) {
		struct acme_hash hash = m->roots.all[p->index];

		if (acme_hash_is_set(hash) && !root_find(a, hash))
			return hash;
	}
	p->kind = BLOB_ACCOUNT;
	if (wants_account(a, m))
		return m->account;
	p->kind = BLOB_CERTIFICATE;
	for (p->index = 0; p->index < m->n_offers; p->index++)
		if (wants_offer(a, &m->offers[p->index]))
			return m->offers[p->index].cert;
	return (struct acme_hash){0};
}

static void parse_manifest(struct acme *a, struct peer *p)
{
	manifest_release(&p->manifest);
	p->is_parsed = true;
	p->early_until = 0;
	if (!manifest_parse(document_page(a->document, p->id, MANIFEST_PAGE), &p->manifest))
		log_warning("acme", "cannot read the certificate list of node %s", p->name);
	if (!a->shares_keys) {
		p->manifest.n_offers = p->manifest.roots.n = 0;
		p->manifest.account = (struct acme_hash){0};
	}
	challenges_remove(a, NULL, p->id, &p->manifest.challenges);
	acme_changed(a, CHANGED_USAGE);
}

/* Requests the next blob that this node lacks, or merges the schedules if there is none. */
static void sync_peer(struct acme *a, struct peer *p)
{
	const struct document_status *status = document_status(a->document, p->id);
	struct acme_hash next;

	if (status->is_current) {
		if (!p->is_parsed)
			parse_manifest(a, p);
		next = next_blob(a, p);
		document_fetch(a->document, p->id, next.bytes);
		p->is_merged = !acme_hash_is_set(next);
	}
	if (p->is_merged)
		merge_schedules(a, &p->manifest);
	p->progressed = status->progressed;
}

/* A node with another directory has an account that is of no use here. */
static bool receive_account(struct acme *a, const struct peer *p, struct span text)
{
	json_t *json = json_loadb((const char *)text.p, text.n, 0, NULL);
	bool fits = text_eq(json_text_of(json, "account"), acme_settings(a)->directory);

	json_decref(json);
	return fits && (!wants_account(a, &p->manifest) || account_load(a, text));
}

/* A peer's certificate may have the higher stamp and yet be worse. An internal one may be valid only under the
 * peer's root, or by the peer's clock. Any other may be older, with a stamp from a clock that was ahead. */
static bool is_worse(const struct acme *a, struct peer *p, const struct entry *e, struct span text)
{
	json_auto_t *json = e->cert ? json_loadb((const char *)text.p, text.n, 0, NULL) : NULL;
	char why[CERT_WHY_MAX];
	struct cert *cert = json ? cert_parse("offered", json_text_of(json, "pem"), why) : NULL;
	bool worse;

	if (!cert)
		return false;
	worse = e->is_internal
			? !roots_vouch_for(a, cert)
			: acme_is_in_date(e->cert) && cert->not_before < e->cert->not_before &&
				  cert->not_after < e->cert->not_after;
	if (e->is_internal && acme_now_ms() / 1000 < cert->not_before)
		p->early_until = cert->not_before;
	cert_drop(cert);
	return worse;
}

static bool receive_certificate(struct acme *a, struct peer *p, struct span text)
{
	const struct offer *o = &p->manifest.offers[p->index];
	struct entry *e = wants_offer(a, o) ? entry_get(a, o->id) : NULL;
	char why[CERT_WHY_MAX], until[LOG_TIME_MAX];

	if (!e)
		return true;
	if (is_worse(a, p, e, text)) {
		/* With a higher stamp, the peer fetches this node's certificate. */
		if (!e->is_internal && e->wanted.n > 0 &&
			entry_set_cert(a, e, e->cert, o->issued_ms + 1, why))
			acme_serve_now(a);
		return false;
	}
	if (!entry_load(a, e, text, why)) {
		log_warning("acme", "%s: cannot use the certificate of node %s: %s", e->name,
			p->name, why);
		return false;
	}
	if (e->wanted.n > 0) /* the others have no status, and the pass selects them */
		acme_serve_now(a);
	log_notice("acme", "%s: certificate received from node %s, valid until %s", e->name,
		p->name, log_time((uint64_t)e->cert->not_after * 1000000, until));
	event_log_add(a->deps.event_log, "certificate for %s received from %s", e->name, p->name);
	return e->wanted.n > 0 || acme_now_ms() / 1000 < e->cert->not_after;
}

/* An unusable blob is removed from the copy of the manifest, so that it is not fetched again. */
static void on_blob(void *arg, uint64_t origin, struct span text)
{
	struct acme *a = arg;
	struct peer *p = find_peer(a, origin);

	if (!p || !p->is_parsed)
		return;
	acme_changed(a, 0);
	switch (p->kind) {
	case BLOB_CHALLENGE:
		if (!challenge_add(a, text, NULL, p->id))
			p->manifest.challenges.all[p->index] = (struct acme_hash){0};
		break;
	case BLOB_ROOT:
		if (!root_receive(a, text, p->name))
			p->manifest.roots.all[p->index] = (struct acme_hash){0};
		break;
	case BLOB_ACCOUNT:
		if (!receive_account(a, p, text))
			p->manifest.account = (struct acme_hash){0};
		break;
	case BLOB_CERTIFICATE:
		if (!receive_certificate(a, p, text))
			p->manifest.offers[p->index].cert = (struct acme_hash){0};
		break;
	}
}

static void on_manifest(void *arg, uint64_t origin, unsigned page, struct span text)
{
	struct peer *p = find_peer(arg, origin);

	(void)page;
	(void)text;
	if (p)
		p->is_parsed = false;
	acme_changed(arg, 0);
}

static void on_announcement(void *arg)
{
	acme_changed(arg, 0);
}

bool peers_init(struct acme *a)
{
	static const struct document_type type = {.body_key = CLUSTER_RECORD_ACME,
		.message = CLUSTER_MESSAGE_ACME,
		.is_secret = true,
		.changed = on_manifest,
		.announced = on_announcement,
		.find = find_blob,
		.fetched = on_blob};

	a->document = cluster_document(a->deps.cluster, &type, a);
	return a->document != NULL;
}

/* --- membership --- */

static struct peer *add_peer(struct acme *a, const struct cluster_member *member)
{
	struct peer *p = calloc(1, sizeof(*p));

	if (!p)
		return NULL;
	p->next = a->peers;
	p->id = member->id;
	snprintf(p->name, sizeof(p->name), "%s", member->name);
	a->peers = p;
	return p;
}

static void remove_peer(struct acme *a, struct peer **at)
{
	struct peer *p = *at;

	*at = p->next;
	challenges_remove(a, NULL, p->id, NULL);
	manifest_release(&p->manifest);
	free(p);
}

static void read_announcement(struct acme *a, const struct cluster_member *member)
{
	const struct document_status *status = document_status(a->document, member->id);
	struct peer *p = find_peer(a, member->id);

	if (!status || (!p && !(p = add_peer(a, member))))
		return;
	p->seen = mono_now();
	p->is_live = status->is_readable;
	if (!p->is_live && !p->is_foreign)
		log_warning("acme",
			"node %s does not have the same cluster.tls_keys, so it shares no "
			"certificates or challenges with this node",
			p->name);
	p->is_foreign = !p->is_live;
	if (!status->is_current || !p->is_parsed)
		p->is_merged = false;
}

/* Loads the keys and returns whether they changed. Without cluster.tls_keys, the cluster key
 * protects the challenges. */
static bool load_keys(struct acme *a)
{
	const struct config_tls_keys *conf = &a->deps.process->config->cluster.tls_keys;
	struct document_keys keys = {0};
	bool has_changed;

	a->shares_keys = a->is_on && conf->path;
	for (size_t i = 0; a->shares_keys && i < conf->n && i < DOCUMENT_KEYS_MAX; i++)
		memcpy(keys.all[keys.n++], conf->keys[i].sharing, DOCUMENT_KEY_BYTES);
	if (a->is_on && !a->shares_keys)
		keys.n = cluster_derive(a->deps.cluster, "acme....", keys.all, DOCUMENT_KEYS_MAX);
	has_changed = document_set_keys(a->document, &keys);
	sodium_memzero(&keys, sizeof(keys));
	return has_changed;
}

void peers_reconsider(struct acme *a)
{
	for (struct peer *p = a->peers; p; p = p->next)
		p->is_parsed = false;
}

void peers_configure(struct acme *a)
{
	if (load_keys(a))
		peers_free(a);
	peers_reconsider(a);
}

bool peers_update(struct acme *a)
{
	struct cluster *cl = a->deps.cluster;
	bool is_fetching = false;

	load_keys(a);
	for (struct peer *p = a->peers; p; p = p->next)
		p->is_live = false;
	for (size_t i = 1; i < cluster_members(cl); i++) {
		const struct cluster_member *member = cluster_member_at(cl, i);

		if (cluster_is_live(member))
			read_announcement(a, member);
	}
	for (struct peer **at = &a->peers; *at;) {
		struct peer *p = *at;

		if (acme_is_older(p->seen, GONE_MS)) {
			remove_peer(a, at);
			acme_changed(a, CHANGED_USAGE);
			continue;
		}
		if (a->changes & CHANGED_MANIFEST)
			p->is_merged = false;
		if (p->is_live && !p->is_merged)
			sync_peer(a, p);
		is_fetching |= p->is_live && !p->is_merged;
		at = &p->next;
	}
	return is_fetching;
}

void peers_free(struct acme *a)
{
	while (a->peers)
		remove_peer(a, &a->peers);
}

/* --- decisions --- */

static bool responds(const struct peer *p)
{
	return p->is_live && (p->is_merged || !acme_is_older(p->progressed, STALLED_MS));
}

bool peers_are_synced(const struct acme *a)
{
	for (const struct peer *p = a->peers; p; p = p->next)
		if (responds(p) && !p->is_merged)
			return false;
	return true;
}

bool peers_are_known(const struct acme *a)
{
	struct cluster *cl = a->deps.cluster;

	if (!a->shares_keys)
		return true;
	for (size_t i = 1; i < cluster_members(cl); i++) {
		const struct cluster_member *member = cluster_member_at(cl, i);
		const struct peer *p = find_peer(a, member->id);

		if (!cluster_is_live(member) || !member->has_digest ||
			(p && p->is_live && !p->is_merged))
			return false;
	}
	return cluster_members(cl) > 1;
}

const char *peers_lacking(const struct acme *a, struct acme_hash challenge)
{
	for (const struct peer *p = a->peers; p; p = p->next)
		if (p->is_live && !hash_list_has(&p->manifest.serving, challenge) &&
			!hash_list_has(&p->manifest.challenges, challenge))
			return p->name;
	return NULL;
}

const char *peers_not_sharing(const struct acme *a)
{
	for (const struct peer *p = a->peers; p; p = p->next)
		if (!acme_is_older(p->seen, STALLED_MS) && (p->is_foreign || !a->shares_keys))
			return p->name;
	return NULL;
}

const char *peers_with_other_clock(const struct acme *a)
{
	for (const struct peer *p = a->peers; p; p = p->next)
		if (p->is_live && acme_now_ms() / 1000 < p->early_until)
			return p->name;
	return NULL;
}

static const struct offer *find_offer(const struct peer *p, struct acme_hash id)
{
	for (size_t i = 0; i < p->manifest.n_offers; i++)
		if (acme_hash_eq(p->manifest.offers[i].id, id))
			return &p->manifest.offers[i];
	return NULL;
}

bool peers_want(const struct acme *a, const struct entry *e)
{
	for (const struct peer *p = a->peers; p; p = p->next) {
		const struct offer *o = find_offer(p, e->id);

		if (o && o->is_wanted)
			return true;
	}
	return false;
}

bool peers_go_first(const struct acme *a)
{
	uint64_t self = cluster_self(a->deps.cluster);

	for (const struct peer *p = a->peers; p; p = p->next)
		for (size_t i = 0; responds(p) && i < p->manifest.n_offers; i++)
			if (p->manifest.offers[i].phase == PHASE_ORDERING ||
				(p->manifest.offers[i].phase == PHASE_CLAIMED && p->id < self))
				return true;
	return false;
}

/* The nodes that want a certificate take turns by id, one attempt each, because the cause of a
 * failure may be local. */
struct election peers_election(const struct acme *a, const struct entry *e)
{
	uint64_t self = cluster_self(a->deps.cluster);
	struct election result = {0};
	unsigned candidates = 1, rank = 0;

	for (const struct peer *p = a->peers; p; p = p->next) {
		const struct offer *o = responds(p) ? find_offer(p, e->id) : NULL;

		if (!o)
			continue;
		if (o->phase == PHASE_ORDERING)
			result.ordering = p->name;
		result.is_claimed |= o->phase == PHASE_CLAIMED;
		result.is_outranked |= o->phase == PHASE_CLAIMED && p->id < self;
		candidates += o->is_wanted;
		rank += o->is_wanted && p->id < self;
	}
	result.is_our_turn = e->schedule.attempts % candidates == rank;
	return result;
}
