/* The JSON objects that nodes store and exchange (doc/internals/certificates.md). Readers ignore
 * unknown members. The functions are pure, and return false or NULL for invalid input or if
 * memory runs out. */
#ifndef CONTROL_SECURITY_ACME_FORMAT_H
#define CONTROL_SECURITY_ACME_FORMAT_H

#include "base/span.h"
#include "control/core/json.h"
#include "control/security/acme/schedule.h"

#include <jansson.h>

/* A BLAKE2b-128 hash. All zero means none. */
struct acme_hash {
	uint8_t bytes[16];
};

enum { ACME_HASH_TEXT = 33, MANIFEST_ITEMS_MAX = 2048 };

struct acme_hash acme_hash_of(struct span bytes);
const char *acme_hash_text(struct acme_hash hash, char buf[ACME_HASH_TEXT]);
bool acme_hash_read(const json_t *string, struct acme_hash *ret);

static inline bool acme_hash_eq(struct acme_hash a, struct acme_hash b)
{
	return memcmp(a.bytes, b.bytes, sizeof(a.bytes)) == 0;
}

static inline bool acme_hash_is_set(struct acme_hash hash)
{
	return !acme_hash_eq(hash, (struct acme_hash){0});
}

/* One line of JSON that other nodes fetch by its hash: a certificate, an account, a challenge or a
 * manifest. A zeroed blob is empty. */
struct blob {
	char *text;
	size_t size;
	struct acme_hash hash;
};

/* Replace the contents; on failure the blob is unchanged. blob_set_json() releases `json`, which
 * may be NULL. */
bool blob_set(struct blob *b, struct span text);
bool blob_set_json(struct blob *b, json_t *json);
void blob_clear(struct blob *b);

/* Returns an integer member, or 0 if it is missing, negative or too large for a time. */
int64_t format_number(const json_t *object, const char *name);

/* Copies a string, replacing all but printable ASCII. */
void format_printable(char *to, size_t size, const char *text);

json_t *schedule_json(const struct schedule *s);
void schedule_read(const json_t *json, struct schedule *ret);

/* A node announces CLAIMED for a moment before it orders, so that two nodes do not start at once. */
enum acme_phase { PHASE_IDLE, PHASE_CLAIMED, PHASE_ORDERING };

/* A node's state for one set of names. */
struct offer {
	struct acme_hash id, cert;
	int64_t issued_ms;
	bool is_wanted;
	enum acme_phase phase;
	struct schedule schedule;
};

struct hash_list {
	struct acme_hash *all;
	size_t n;
};

/* Everything that a node tells its peers. A zeroed manifest is empty. */
struct manifest {
	struct offer *offers;
	size_t n_offers;
	struct acme_hash account;
	int64_t account_ms;
	struct hash_list challenges; /* of its own orders */
	struct hash_list serving;    /* of other nodes' orders */
	struct hash_list roots;	     /* of the internal CA */
};

json_t *manifest_json(const struct manifest *m);
bool manifest_parse(struct span text, struct manifest *ret);
void manifest_release(struct manifest *m);

bool hash_list_has(const struct hash_list *list, struct acme_hash hash);

#endif
