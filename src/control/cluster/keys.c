#include "control/cluster/keys_internal.h"

#include "log/log.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct cluster_keys {
	char *path;
	struct seal_ring *file;	      /* last valid file contents */
	struct seal_ring *ring;	      /* keys in use */
	bool settled;		      /* `ring` matches `file` */
	char waits[256], logged[256]; /* current and last logged reason to wait */
	char refused[256];	      /* last logged file error */
	char clash[160];	      /* error for a reused key ID */

	/* owner: the caller of cluster_keys_read() */
	struct stat seen;	/* file status at the last successful read */
	struct seal_ring *read; /* new contents, or NULL */
	char read_error[512];
};

/* --- the file --- */

static bool same_file(const struct stat *a, const struct stat *b)
{
	return a->st_ino == b->st_ino && a->st_dev == b->st_dev && a->st_size == b->st_size &&
	       a->st_mtim.tv_sec == b->st_mtim.tv_sec && a->st_mtim.tv_nsec == b->st_mtim.tv_nsec &&
	       a->st_ctim.tv_sec == b->st_ctim.tv_sec && a->st_ctim.tv_nsec == b->st_ctim.tv_nsec;
}

/* An ID must keep its key, or datagrams in flight would fail authentication. */
static bool keeps_ids(struct cluster_keys *k, const struct seal_ring *next)
{
	const struct seal_ring *now = k->ring;

	k->clash[0] = '\0';
	for (size_t i = 0; i < seal_ring_count(next); i++) {
		uint32_t id = seal_ring_id(next, i);
		const uint8_t *old = seal_ring_key(now, id);

		if (!old || sodium_memcmp(old, seal_ring_key(next, id), SEAL_KEY_BYTES) == 0)
			continue;
		snprintf(k->clash, sizeof(k->clash),
			"key %08x differs from the loaded key with that ID: keeping the current "
			"keys; create a key with a unique ID with aegislb --genkey",
			id);
		log_error("cluster", "%s: %s", k->path, k->clash);
		return false;
	}
	return true;
}

void cluster_keys_read(struct cluster_keys *k)
{
	struct stat st = {0};

	k->read_error[0] = '\0';
	if (stat(k->path, &st) == 0 && same_file(&st, &k->seen))
		return;
	k->read = seal_ring_load(k->path, k->read_error, sizeof(k->read_error));
	k->seen = k->read ? st : (struct stat){0};
	if (!k->read && access(k->path, R_OK) < 0 && errno == EACCES)
		snprintf(k->read_error, sizeof(k->read_error),
			"%s cannot be read by the daemon's user; change its owner (chown), or "
			"restart after changing keys",
			k->path);
}

void cluster_keys_load(struct cluster_keys *k)
{
	struct seal_ring *next = k->read;

	if (!next && k->read_error[0] && strncmp(k->read_error, k->refused, 250) != 0) {
		log_error("cluster", "%s: keeping the current keys", k->read_error);
		snprintf(k->refused, sizeof(k->refused), "%.250s", k->read_error);
	}
	if (!next)
		return;
	k->read = NULL;
	k->refused[0] = '\0';
	if (!keeps_ids(k, next) || seal_ring_equal(next, k->file)) {
		seal_ring_free(next);
		return;
	}
	seal_ring_free(k->file);
	k->file = next;
	k->settled = false;
}

/* --- members that block a rotation --- */

/* Returns a live member that lacks the key, or NULL. */
static const struct cluster_keys_member *member_lacking(
	uint32_t key, const struct cluster_keys_member *members, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!members[i].node || !cluster_node_holds(members[i].node, key))
			return &members[i];
	return NULL;
}

/* Returns a live member that sends with the key, or NULL. */
static const struct cluster_keys_member *member_using(
	uint32_t key, const struct cluster_keys_member *members, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (members[i].node && members[i].node->n_keys > 0 &&
			members[i].node->active == key)
			return &members[i];
	return NULL;
}

/* --- the next ring --- */

/* A key ring in file format. The memory is wiped after use. */
struct draft {
	char *text; /* SEAL_FILE_MAX */
	size_t n;
	unsigned keys;
	uint32_t ids[SEAL_KEYS_MAX];
};

static bool has_key(const struct draft *d, uint32_t id)
{
	for (unsigned i = 0; i < d->keys; i++)
		if (d->ids[i] == id)
			return true;
	return false;
}

/* Skips duplicates, and does nothing if the draft is full. */
static void add_key(struct draft *d, const struct seal_ring *from, uint32_t id, bool active)
{
	char key[sodium_base64_ENCODED_LEN(SEAL_KEY_BYTES, sodium_base64_VARIANT_ORIGINAL)];

	if (d->keys == SEAL_KEYS_MAX || has_key(d, id))
		return;
	sodium_bin2base64(key, sizeof(key), seal_ring_key(from, id), SEAL_KEY_BYTES,
		sodium_base64_VARIANT_ORIGINAL);
	d->n += (size_t)snprintf(d->text + d->n, SEAL_FILE_MAX - d->n, "%08x %s %s\n", id, key,
		active ? "active" : "standby");
	d->ids[d->keys++] = id;
	sodium_memzero(key, sizeof(key));
}

static uint32_t choose_active(
	struct cluster_keys *k, const struct cluster_keys_member *members, size_t n)
{
	uint32_t now = seal_ring_active(k->ring), wanted = seal_ring_active(k->file);
	const struct cluster_keys_member *m;

	if (now == wanted)
		return now;
	m = member_lacking(wanted, members, n);
	if (!m)
		return wanted;
	snprintf(k->waits, sizeof(k->waits),
		"key %08x is not activated yet: node %s %s; sending with %08x until then", wanted,
		m->name, m->node ? "does not have it" : "has not reported its keys", now);
	return now;
}

/* Keeps keys that a member still sends with, even if the file dropped them. */
static void keep_used(struct cluster_keys *k, struct draft *d,
	const struct cluster_keys_member *members, size_t n)
{
	for (size_t i = 0; i < seal_ring_count(k->ring); i++) {
		uint32_t id = seal_ring_id(k->ring, i);
		const struct cluster_keys_member *m = member_using(id, members, n);

		if (!m)
			continue;
		add_key(d, k->ring, id, false);
		if (!seal_ring_holds(k->file, id) && !k->waits[0])
			snprintf(k->waits, sizeof(k->waits),
				"key %08x is not removed yet: node %s still sends with it", id,
				m->name);
	}
}

/* Keys in use take priority. If the ring is full, unused new keys are added later. */
static struct seal_ring *next_ring(
	struct cluster_keys *k, const struct cluster_keys_member *members, size_t n)
{
	struct draft d = {.text = sodium_malloc(SEAL_FILE_MAX)};
	uint32_t active = choose_active(k, members, n);
	struct seal_ring *ring;
	char why[256];

	if (!d.text)
		return NULL;
	add_key(&d, seal_ring_holds(k->file, active) ? k->file : k->ring, active, true);
	keep_used(k, &d, members, n);
	for (size_t i = 0; i < seal_ring_count(k->file); i++)
		add_key(&d, k->file, seal_ring_id(k->file, i), false);
	ring = seal_ring_parse(span_of(d.text, d.n), k->path, why, sizeof(why));
	sodium_free(d.text);
	return ring;
}

/* --- applying changes --- */

static void log_change(const struct cluster_keys *k, const struct seal_ring *before)
{
	for (size_t i = 0; i < seal_ring_count(k->ring); i++)
		if (!seal_ring_holds(before, seal_ring_id(k->ring, i)))
			log_notice("cluster", "key %08x is accepted", seal_ring_id(k->ring, i));
	for (size_t i = 0; i < seal_ring_count(before); i++)
		if (!seal_ring_holds(k->ring, seal_ring_id(before, i)))
			log_notice("cluster", "key %08x is removed", seal_ring_id(before, i));
	if (seal_ring_active(before) != seal_ring_active(k->ring))
		log_notice("cluster", "key %08x is active: this node sends with it",
			seal_ring_active(k->ring));
}

/* Returns true if the ring changed. */
static bool apply_ring(struct cluster_keys *k, const struct cluster_keys_member *members, size_t n)
{
	struct seal_ring *before = k->ring, *next;

	k->waits[0] = '\0';
	next = next_ring(k, members, n);
	if (!next)
		return false; /* out of memory: retry in a second */
	k->settled = !k->waits[0];
	if (k->waits[0] && strcmp(k->waits, k->logged) != 0)
		log_warning("cluster", "%s: %s", k->path, k->waits);
	snprintf(k->logged, sizeof(k->logged), "%s", k->waits);
	if (seal_ring_equal(next, before)) {
		seal_ring_free(next);
		return false;
	}
	k->ring = next;
	log_change(k, before);
	seal_ring_free(before);
	return true;
}

bool cluster_keys_update(
	struct cluster_keys *k, const struct cluster_keys_member *members, size_t n_members)
{
	return !k->settled && apply_ring(k, members, n_members);
}

/* --- lifecycle --- */

struct cluster_keys *cluster_keys_new(const char *path, struct seal_ring *ring)
{
	struct cluster_keys *k = calloc(1, sizeof(*k));

	if (!k)
		return NULL;
	k->path = strdup(path);
	k->file = k->ring = ring;
	k->file = k->path ? next_ring(k, NULL, 0) : NULL; /* without members, this is a copy */
	if (!k->file) {
		free(k->path);
		free(k);
		return NULL;
	}
	k->settled = true;
	return k;
}

void cluster_keys_free(struct cluster_keys *k)
{
	if (!k)
		return;
	seal_ring_free(k->file);
	seal_ring_free(k->ring);
	seal_ring_free(k->read);
	free(k->path);
	free(k);
}

const struct seal_ring *cluster_keys_ring(const struct cluster_keys *k)
{
	return k->ring;
}

const char *cluster_keys_pending(const struct cluster_keys *k)
{
	return k->refused[0] ? k->refused : k->clash[0] ? k->clash : k->waits;
}
