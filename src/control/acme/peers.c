/* Exchanges state with the other nodes that use ACME (doc/internals/certificates.md).
 *
 * Each node announces the hash of its manifest in a cluster record. Its peers fetch the manifest,
 * and then the certificates, account and challenges in it that they lack. */
#include "control/acme/internal.h"
#include "control/cluster/cluster.h"
#include "control/core/event_log.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

enum {
	RESEND_MS = 150,
	STALLED_MS = 10000, /* a peer that sends no data for this long is not waited for */
	GONE_MS = 60000,    /* a dead peer's challenges are served for this long */
};

_Static_assert((int)TRANSFER_MESSAGE_MAX <= (int)CLUSTER_VALUE_MAX, "a message fits");
_Static_assert((int)TRANSFER_KEY_BYTES == (int)CONFIG_TLS_KEY_BYTES &&
		       (int)TRANSFER_KEY_BYTES == (int)CLUSTER_SECRET_BYTES,
	"one size of key");

enum blob_kind { BLOB_MANIFEST, BLOB_CHALLENGE, BLOB_ACCOUNT, BLOB_CERTIFICATE };

struct peer {
	struct peer *next;
	uint64_t id;
	char name[128];
	bool is_live;	  /* the member is alive, and its announcement decrypts */
	bool is_foreign;  /* its announcement does not decrypt */
	struct mono seen; /* when the member was last alive */
	struct acme_hash announced, fetched;
	struct manifest manifest;
	bool is_merged; /* nothing in the manifest is newer than this node's state */

	struct fetch fetch;
	enum blob_kind kind;
	size_t index;	     /* in the manifest's list of that kind */
	uint32_t window_end; /* of the last request */
	struct mono requested, progressed;
};

static struct peer *find_peer(const struct acme *a, uint64_t id)
{
	struct peer *p = a->peers;

	while (p && p->id != id)
		p = p->next;
	return p;
}

static void send_message(const struct acme *a, uint64_t to, const struct transfer_message *m)
{
	uint8_t buf[TRANSFER_MESSAGE_MAX];

	cluster_send(a->deps.cluster, to, CLUSTER_MESSAGE_ACME,
		transfer_seal(&a->keys, cluster_self(a->deps.cluster), to, m, buf));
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
	if (account) {
		m->account = account->blob.hash;
		m->account_ms = format_number(account->json, "updated_ms");
	}
}

static bool build_manifest(struct acme *a)
{
	size_t n_entries = 1, n_challenges = 1;
	struct manifest m = {0};
	bool ok;

	for (const struct entry *e = a->entries; e; e = e->next)
		n_entries++;
	for (const struct challenge *x = a->challenges; x; x = x->next)
		n_challenges++;
	m.offers = calloc(n_entries, sizeof(*m.offers));
	m.challenges.all = calloc(n_challenges, sizeof(struct acme_hash));
	m.serving.all = calloc(n_challenges, sizeof(struct acme_hash));
	ok = m.offers && m.challenges.all && m.serving.all;
	for (const struct challenge *x = a->challenges; ok && x; x = x->next) {
		struct hash_list *list = x->job ? &m.challenges : &m.serving;

		list->all[list->n++] = x->blob.hash;
	}
	if (ok && a->shares_keys)
		add_offers(a, &m);
	ok = ok && blob_set_json(&a->manifest, manifest_json(&m));
	manifest_release(&m);
	return ok;
}

/* Reading the record back also detects a key rotation, and the record of a process before an upgrade. */
bool peers_announce(struct acme *a, bool has_changed)
{
	struct cluster *cl = a->deps.cluster;
	uint64_t self = cluster_self(cl);
	uint8_t buf[TRANSFER_MESSAGE_MAX];
	struct transfer_message m;

	if (a->keys.n == 0)
		return true;
	if (has_changed && !build_manifest(a))
		return false;
	if (transfer_open(&a->keys, self, 0, cluster_record(cl, self, CLUSTER_RECORD_ACME), &m) ==
			0 &&
		acme_hash_eq(m.hash, a->manifest.hash))
		return true;
	m = (struct transfer_message){.type = TRANSFER_ANNOUNCE, .hash = a->manifest.hash};
	cluster_publish(cl, CLUSTER_RECORD_ACME, transfer_seal(&a->keys, self, 0, &m, buf));
	return true;
}

/* Private keys leave this node only under cluster.tls_keys. */
static const struct blob *find_blob(const struct acme *a, struct acme_hash hash)
{
	const struct challenge *challenge = challenge_find(a, hash);
	const struct account *account = account_current(a);

	if (acme_hash_eq(hash, a->manifest.hash))
		return &a->manifest;
	if (challenge)
		return &challenge->blob;
	if (!a->shares_keys)
		return NULL;
	if (account && acme_hash_eq(hash, account->blob.hash))
		return &account->blob;
	for (const struct entry *e = a->entries; e; e = e->next)
		if (acme_hash_eq(hash, e->blob.hash))
			return &e->blob;
	return NULL;
}

static void on_request(const struct acme *a, uint64_t from, const struct transfer_message *request)
{
	const struct blob *b = find_blob(a, request->hash);
	struct transfer_message m;

	for (size_t n = 0; b && n < TRANSFER_WINDOW && transfer_chunk(b, request->offset + n, &m);
		n += TRANSFER_CHUNK)
		send_message(a, from, &m);
	sodium_memzero(&m, sizeof(m));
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

static struct entry *wanting_entry(const struct acme *a, const struct offer *o)
{
	struct entry *e = entry_find(a, o->id);

	return e && e->wanted.n > 0 && is_newer(o->issued_ms, o->cert, e->issued_ms, e->blob.hash)
		       ? e
		       : NULL;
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

	p->kind = BLOB_MANIFEST;
	if (!acme_hash_eq(p->announced, p->fetched))
		return p->announced;
	p->kind = BLOB_CHALLENGE;
	for (p->index = 0; p->index < m->challenges.n; p->index++) {
		struct acme_hash hash = m->challenges.all[p->index];

		if (acme_hash_is_set(hash) && !challenge_find(a, hash))
			return hash;
	}
	p->kind = BLOB_ACCOUNT;
	if (wants_account(a, m))
		return m->account;
	p->kind = BLOB_CERTIFICATE;
	for (p->index = 0; p->index < m->n_offers; p->index++)
		if (wanting_entry(a, &m->offers[p->index]))
			return m->offers[p->index].cert;
	return (struct acme_hash){0};
}

static void request(const struct acme *a, struct peer *p)
{
	p->window_end = p->fetch.size + TRANSFER_WINDOW;
	p->requested = mono_now();
	send_message(a, p->id,
		&(struct transfer_message){
			.type = TRANSFER_REQUEST, .hash = p->fetch.hash, .offset = p->fetch.size});
}

static void sync_peer(struct acme *a, struct peer *p)
{
	bool was_fetching = acme_hash_is_set(p->fetch.hash);
	struct acme_hash next = next_blob(a, p);

	if (!acme_hash_eq(next, p->fetch.hash)) {
		fetch_clear(&p->fetch);
		p->fetch.hash = next;
		p->requested = (struct mono){0};
	}
	p->is_merged = !acme_hash_is_set(next);
	if (p->is_merged)
		merge_schedules(a, &p->manifest);
	else if (acme_is_older(p->requested, RESEND_MS))
		request(a, p);
	if (!was_fetching)
		p->progressed = mono_now();
}

static void receive_manifest(struct acme *a, struct peer *p, struct span text)
{
	manifest_release(&p->manifest);
	p->fetched = p->fetch.hash;
	if (!manifest_parse(text, &p->manifest))
		log_warning("acme", "cannot read the certificate list of node %s", p->name);
	if (!a->shares_keys) {
		p->manifest.n_offers = 0;
		p->manifest.account = (struct acme_hash){0};
	}
	challenges_remove(a, NULL, p->id, &p->manifest.challenges);
}

/* A node with another directory has an account that is of no use here. */
static bool receive_account(struct acme *a, const struct peer *p, struct span text)
{
	json_t *json = json_loadb((const char *)text.p, text.n, 0, NULL);
	bool fits = text_eq(format_text(json, "account"), acme_settings(a)->directory);

	json_decref(json);
	return fits && (!wants_account(a, &p->manifest) || account_load(a, text));
}

static bool receive_certificate(struct acme *a, const struct peer *p, struct span text)
{
	struct entry *e = wanting_entry(a, &p->manifest.offers[p->index]);
	char why[CERT_WHY_MAX], until[LOG_TIME_MAX];

	if (!e)
		return true;
	if (!entry_load(a, e, text, why)) {
		log_warning("acme", "%s: cannot use the certificate of node %s: %s", e->name,
			p->name, why);
		return false;
	}
	log_notice("acme", "%s: certificate received from node %s, valid until %s", e->name,
		p->name, log_time((uint64_t)e->cert->not_after * 1000000, until));
	event_log_add(a->deps.events, "certificate for %s received from %s", e->name, p->name);
	return true;
}

/* An unusable blob is removed from the copy of the manifest, so that it is not fetched again. */
static void receive(struct acme *a, struct peer *p, struct span text)
{
	struct manifest *m = &p->manifest;

	switch (p->kind) {
	case BLOB_MANIFEST:
		receive_manifest(a, p, text);
		break;
	case BLOB_CHALLENGE:
		if (!challenge_add(a, text, NULL, p->id))
			m->challenges.all[p->index] = (struct acme_hash){0};
		break;
	case BLOB_ACCOUNT:
		if (!receive_account(a, p, text))
			m->account = (struct acme_hash){0};
		break;
	case BLOB_CERTIFICATE:
		if (!receive_certificate(a, p, text))
			m->offers[p->index].cert = (struct acme_hash){0};
		break;
	}
}

static void on_data(struct acme *a, struct peer *p, const struct transfer_message *m)
{
	enum fetch_result result = fetch_add(&p->fetch, m);

	if (result == FETCH_IGNORED)
		return;
	p->progressed = mono_now();
	if (result == FETCH_DONE) {
		receive(a, p, span_of(p->fetch.bytes, p->fetch.size));
		fetch_clear(&p->fetch);
		acme_changed(a, 0);
	} else if (p->fetch.size >= p->window_end) {
		request(a, p);
	}
}

/* --- membership --- */

static void on_message(void *arg, uint64_t from, uint8_t kind, struct span value)
{
	struct acme *a = arg;
	struct transfer_message m;
	struct peer *p = find_peer(a, from);

	if (kind != CLUSTER_MESSAGE_ACME ||
		transfer_open(&a->keys, from, cluster_self(a->deps.cluster), value, &m) < 0)
		return;
	if (m.type == TRANSFER_REQUEST)
		on_request(a, from, &m);
	else if (m.type == TRANSFER_DATA && p)
		on_data(a, p, &m);
	sodium_memzero(&m, sizeof(m));
}

static void on_record(void *arg, uint64_t origin, uint16_t key, struct span value)
{
	(void)origin;
	(void)value;
	if (key == CLUSTER_RECORD_ACME)
		acme_changed(arg, 0);
}

void peers_subscribe(struct acme *a)
{
	static const struct cluster_hooks hooks = {.record = on_record, .message = on_message};

	cluster_subscribe(a->deps.cluster, &hooks, a);
}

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
	fetch_clear(&p->fetch);
	free(p);
}

static void read_announcement(struct acme *a, const struct cluster_member *member)
{
	struct span record = cluster_record(a->deps.cluster, member->id, CLUSTER_RECORD_ACME);
	struct peer *p = find_peer(a, member->id);
	struct transfer_message m;

	if (record.n == 0 || (!p && !(p = add_peer(a, member))))
		return;
	p->seen = mono_now();
	p->is_live =
		transfer_open(&a->keys, p->id, 0, record, &m) >= 0 && m.type == TRANSFER_ANNOUNCE;
	if (!p->is_live && !p->is_foreign)
		log_warning("acme",
			"node %s does not have the same cluster.tls_keys, so it shares no "
			"certificates or challenges with this node",
			p->name);
	p->is_foreign = !p->is_live;
	if (p->is_live && !acme_hash_eq(m.hash, p->announced)) {
		p->announced = m.hash;
		p->is_merged = false;
	}
}

/* Without cluster.tls_keys, the cluster key protects the challenges. */
static void load_keys(struct acme *a)
{
	const struct config_tls_keys *conf = &a->deps.process->config->cluster.tls_keys;

	sodium_memzero(&a->keys, sizeof(a->keys));
	a->shares_keys = a->is_on && conf->path;
	for (size_t i = 0; a->shares_keys && i < conf->n && i < TRANSFER_KEYS_MAX; i++)
		memcpy(a->keys.all[a->keys.n++], conf->keys[i].sharing, TRANSFER_KEY_BYTES);
	if (a->is_on && !a->shares_keys)
		a->keys.n =
			cluster_derive(a->deps.cluster, "acme....", a->keys.all, TRANSFER_KEYS_MAX);
}

void peers_configure(struct acme *a)
{
	struct transfer_keys before = a->keys;

	load_keys(a);
	if (sodium_memcmp(&before, &a->keys, sizeof(before)) != 0)
		peers_free(a);
	if (before.n > 0 && a->keys.n == 0)
		cluster_publish(a->deps.cluster, CLUSTER_RECORD_ACME, span_of(NULL, 0));
	sodium_memzero(&before, sizeof(before));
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

		if (member->state == CLUSTER_ALIVE || member->state == CLUSTER_SUSPECT)
			read_announcement(a, member);
	}
	for (struct peer **at = &a->peers; *at;) {
		struct peer *p = *at;

		if (acme_is_older(p->seen, GONE_MS)) {
			remove_peer(a, at);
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

const char *peers_lacking(const struct acme *a, struct acme_hash challenge)
{
	for (const struct peer *p = a->peers; p; p = p->next)
		if (p->is_live && !hash_list_has(&p->manifest.serving, challenge) &&
			!hash_list_has(&p->manifest.challenges, challenge))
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
