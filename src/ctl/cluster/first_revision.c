#include "ctl/cluster/first_revision.h"

#include "ctl/shared/draft.h"
#include "rollout/history.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

/* The other nodes fetch only a revision that has a commit permit, which the history holds. */
static const char *commit(
	struct arena *a, const struct revision *r, const struct admin_key *key, struct span *ret)
{
	struct rollout_header header = {
		.ref = {.number = r->header.number, .time_ms = r->header.time_ms},
		.is_encrypted = r->is_encrypted};
	struct permit permit = {.kind = PERMIT_COMMIT};
	struct rollout_revision *entry;
	struct history history = {0};
	uint8_t *file;
	size_t size;

	memcpy(header.name, r->header.name, sizeof(header.name));
	memcpy(header.author, r->header.author, sizeof(header.author));
	memcpy(header.ref.id, r->id.bytes, sizeof(header.ref.id));
	memcpy(permit.name, header.name, sizeof(permit.name));
	permit.ref = header.ref;
	permit_sign(&permit, key->secret);
	entry = rollout_revision_new(&header, r->bytes);
	if (!entry)
		return "does not fit in memory";
	history_add(&history, entry, &permit);
	file = history_encode(&history, &size);
	history_release(&history);
	rollout_revision_set(&entry, NULL);
	if (!file)
		return "does not fit in memory";
	*ret = span_of(memcpy(arena_alloc(a, size), file, size), size);
	free(file);
	return NULL;
}

static const char *save(
	struct arena *a, const struct revision *r, const struct admin_key *key, struct span *ret)
{
	struct revision_content opened;
	const char *error = revision_open(r, &key->revision_key, key->has_revision_key, &opened);

	if (error)
		return error;
	*ret = revision_save(r, &opened, arena_alloc(a, revision_saved_size(r)));
	revision_content_release(&opened);
	return NULL;
}

/* Replaces the revision key of admin.key, which may be older than tls.key. */
static void use_tls_keys(struct admin_key *key, const char *text)
{
	char why[256];
	struct seal_ring *ring = seal_ring_parse(span_str(text), "", why, sizeof(why));

	key->has_revision_key = ring != NULL;
	if (ring)
		key->revision_key =
			revision_key_derive(seal_ring_key(ring, seal_ring_active(ring)));
	seal_ring_free(ring);
}

bool first_revision_make(struct arena *a, const struct token *own,
	const struct revision_content *content, struct first_revision *ret)
{
	enum draft_audience audience = draft_audience(content->files[0].data);
	struct revision_header header = {.number = 1};
	struct revision *r = NULL;
	struct admin_key key = {0};
	const char *error = admin_key_parse(span_str(own->fields[TOKEN_ADMIN_KEY]), &key);

	use_tls_keys(&key, own->fields[TOKEN_TLS_KEYS]);
	snprintf(header.name, sizeof(header.name), "%.*s", REVISION_NAME_SIZE - 1,
		own->fields[TOKEN_SHARED]);
	draft_stamp(&header);
	if (audience == DRAFT_FOR_TERMINATING_NODES && !key.has_revision_key)
		error = "is for nodes that terminate TLS, which a node of the role balancer does "
			"not; use --role both";
	if (!error)
		error = revision_make(&header, content->files, content->n_files, &key,
			key.has_revision_key && audience != DRAFT_FOR_BALANCERS ? &key.revision_key
										: NULL,
			&r);
	if (!error)
		error = save(a, r, &key, &ret->saved);
	if (!error)
		error = commit(a, r, &key, &ret->history);
	if (error)
		fprintf(stderr, "aegisctl: the revision %s\n", error);
	revision_free(r);
	sodium_memzero(&key, sizeof(key));
	return !error;
}
