#include "config/sections.h"

#include "base/wire.h"
#include "config/digest.h"
#include "config/shared.h"
#include "control/cluster/internal.h"

#include <sodium.h>
#include <stdlib.h>

/* An encrypted list is this byte, a nonce and the ciphertext. A plain one begins with its version. */
enum {
	ENCRYPTED = 128,
	NONCE = crypto_secretbox_NONCEBYTES,
	OVERHEAD = 1 + NONCE + crypto_secretbox_MACBYTES,
};

static void on_list(void *arg, uint64_t origin, unsigned page, struct span value)
{
	struct cluster *cl = arg;

	(void)origin;
	(void)page;
	(void)value;
	cl->digests_changed = true;
}

bool cluster_sections_open(struct cluster *cl)
{
	static const struct document_type type = {.body_key = CLUSTER_RECORD_SECTIONS,
		.message = CLUSTER_MESSAGE_SECTIONS,
		.changed = on_list};

	cl->sections.document = cluster_document(cl, &type, cl);
	return cl->sections.document != NULL;
}

/* Without memory, or with too long a list, only the names are missing from the warning. */
static void keep_list(struct cluster_sections *s, struct span list)
{
	free(s->own);
	s->own = list.n > 0 && list.n <= DOCUMENT_BLOB_MAX - OVERHEAD ? malloc(list.n) : NULL;
	s->own_size = s->own ? list.n : 0;
	if (s->own)
		memcpy(s->own, list.p, list.n);
}

static uint64_t hash_revision(const struct config_shared *shared)
{
	struct wire_reader r = wire_read(span_of(&shared->id, sizeof(shared->id)));

	return wire_u64(&r);
}

/* The names and digests of the sections could reveal a secret of an encrypted revision. */
static void set_key(struct cluster_sections *s, const struct config *c)
{
	static const char purpose[] = "sections";
	const struct config_tls_key *key = c->cluster.tls_keys.keys;

	s->is_secret = c->shared && c->shared->is_encrypted;
	s->has_key = c->cluster.tls_keys.n > 0;
	if (s->has_key)
		crypto_generichash(s->key, sizeof(s->key), (const uint8_t *)purpose,
			sizeof(purpose) - 1, (const uint8_t *)&key->revision,
			sizeof(key->revision));
}

void cluster_set_config(struct cluster *cl, const struct config *c)
{
	cl->setup.config = c;
	cl->conf = &c->cluster;
	keep_list(&cl->sections, c->sections);
	set_key(&cl->sections, c);
	if (c->shared && (cl->sections.has_key || !cl->sections.is_secret))
		cl->node.flags |= CLUSTER_FLAG_SHARED_SECTIONS;
	else
		cl->node.flags &= ~(uint32_t)CLUSTER_FLAG_SHARED_SECTIONS;
	cl->node.sections_digest = config_sections_digest(c->sections);
	cl->node.shared = c->shared ? config_hash("shared", c->shared->name) | 1 : 0;
	cl->node.revision = c->shared ? hash_revision(c->shared) : 0;
	cl->node.public_addresses.n = c->cluster.n_public_addresses;
	for (size_t i = 0; i < c->cluster.n_public_addresses; i++)
		cl->node.public_addresses.all[i] = c->cluster.public_addresses[i];
	cl->node.has_digest =
		false; /* the record must be published even if c->digest is the same */
	cluster_set_digest(cl, c->digest, config_common_digest(c));
	cl->digests_changed = true;
	if (cl->started)
		event_active(cl->hooks, 0, 0);
}

static void offer_encrypted(struct cluster_sections *s)
{
	uint8_t *page = s->has_key ? malloc(OVERHEAD + s->own_size) : NULL;

	if (page) {
		page[0] = ENCRYPTED;
		/* The nonce is a keyed hash of the list, so that an unchanged list is not sent again. */
		crypto_generichash(page + 1, NONCE, s->own, s->own_size, s->key, sizeof(s->key));
		crypto_secretbox_easy(page + 1 + NONCE, s->own, s->own_size, page + 1, s->key);
	}
	document_publish(s->document, 0, span_of(page, page ? OVERHEAD + s->own_size : 0));
	free(page);
}

void cluster_sections_offer(struct cluster *cl, bool is_offered)
{
	struct cluster_sections *s = &cl->sections;

	if (is_offered && s->own && s->is_secret)
		offer_encrypted(s);
	else
		document_publish(s->document, 0, span_of(s->own, is_offered ? s->own_size : 0));
}

/* Returns false if this node lacks the key. */
static bool decrypt(const struct cluster_sections *s, struct span page, struct textbuf *ret)
{
	uint8_t *list = s->has_key ? malloc(page.n) : NULL;
	bool ok = list && crypto_secretbox_open_easy(list, page.p + 1 + NONCE, page.n - 1 - NONCE,
				  page.p + 1, s->key) == 0;

	if (ok)
		textbuf_span(ret, span_of(list, page.n - OVERHEAD));
	free(list);
	return ok;
}

enum sections_result cluster_sections_of(
	struct cluster *cl, uint64_t id, uint64_t digest, struct textbuf *ret)
{
	const struct cluster_sections *s = &cl->sections;
	struct span page =
		id == cl->id ? span_of(s->own, s->own_size) : document_page(s->document, id, 0);

	if (page.n == 0)
		return SECTIONS_AWAITED;
	if (page.n <= OVERHEAD || page.p[0] != ENCRYPTED)
		textbuf_span(ret, page);
	else if (!decrypt(s, page, ret))
		return SECTIONS_UNREADABLE;
	if (digest != 0 && config_sections_digest(span_of(ret->buf, ret->len)) == digest)
		return SECTIONS_FOUND;
	textbuf_release(ret);
	return SECTIONS_AWAITED;
}
