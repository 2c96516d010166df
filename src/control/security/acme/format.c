#include "control/security/acme/format.h"

#include <sodium.h>
#include <stdlib.h>

#define NUMBER_MAX (INT64_C(1) << 48)

/* --- hashes and blobs --- */

struct acme_hash acme_hash_of(struct span bytes)
{
	struct acme_hash hash;

	crypto_generichash(hash.bytes, sizeof(hash.bytes), bytes.p, bytes.n, NULL, 0);
	return hash;
}

const char *acme_hash_text(struct acme_hash hash, char buf[ACME_HASH_TEXT])
{
	return sodium_bin2hex(buf, ACME_HASH_TEXT, hash.bytes, sizeof(hash.bytes));
}

bool acme_hash_read(const json_t *string, struct acme_hash *ret)
{
	return json_string_length(string) == ACME_HASH_TEXT - 1 &&
	       sodium_hex2bin(ret->bytes, sizeof(ret->bytes), json_string_value(string),
		       ACME_HASH_TEXT - 1, NULL, NULL, NULL) == 0;
}

static json_t *hash_json(struct acme_hash hash)
{
	char text[ACME_HASH_TEXT];

	return json_string(acme_hash_text(hash, text));
}

static bool take_text(struct blob *b, char *text)
{
	if (!text)
		return false;
	blob_clear(b);
	*b = (struct blob){text, strlen(text), acme_hash_of(span_str(text))};
	return true;
}

bool blob_set(struct blob *b, struct span text)
{
	return text.n > 0 && !memchr(text.p, '\n', text.n) &&
	       take_text(b, strndup((const char *)text.p, text.n));
}

bool blob_set_json(struct blob *b, json_t *json)
{
	char *text = json ? json_dumps(json, JSON_COMPACT) : NULL;

	json_decref(json);
	return take_text(b, text);
}

void blob_clear(struct blob *b)
{
	if (b->text)
		sodium_memzero(b->text, b->size);
	free(b->text);
	*b = (struct blob){0};
}

/* --- members --- */

int64_t format_number(const json_t *object, const char *name)
{
	json_int_t n = json_integer_value(json_object_get(object, name));

	return n > 0 && n < NUMBER_MAX ? n : 0;
}

void format_printable(char *to, size_t size, const char *text)
{
	size_t n = 0;

	for (; text[n] && n + 1 < size; n++)
		to[n] = text[n] >= ' ' && text[n] <= '~' ? text[n] : '?';
	to[n] = '\0';
}

/* --- schedules --- */

json_t *schedule_json(const struct schedule *s)
{
	return json_pack("{s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:b,s:b,s:s}", "updated_ms",
		(json_int_t)s->updated_ms, "renew_at", (json_int_t)s->renew_at, "ask_at",
		(json_int_t)s->ask_at, "retry_at", (json_int_t)s->retry_at, "hold_until",
		(json_int_t)s->hold_until, "failing_since", (json_int_t)s->failing_since,
		"attempts", (json_int_t)s->attempts, "faults", (json_int_t)s->faults, "running",
		s->is_running, "forced", s->is_forced, "error", s->error);
}

void schedule_read(const json_t *json, struct schedule *ret)
{
	*ret = (struct schedule){
		.updated_ms = format_number(json, "updated_ms"),
		.renew_at = format_number(json, "renew_at"),
		.ask_at = format_number(json, "ask_at"),
		.retry_at = format_number(json, "retry_at"),
		.hold_until = format_number(json, "hold_until"),
		.failing_since = format_number(json, "failing_since"),
		.attempts = (uint32_t)(format_number(json, "attempts") & INT32_MAX),
		.faults = (uint32_t)(format_number(json, "faults") & INT32_MAX),
		.is_running = json_is_true(json_object_get(json, "running")),
		.is_forced = json_is_true(json_object_get(json, "forced")),
	};
	format_printable(ret->error, sizeof(ret->error), json_text_of(json, "error"));
}

/* --- manifests --- */

bool hash_list_has(const struct hash_list *list, struct acme_hash hash)
{
	for (size_t i = 0; i < list->n; i++)
		if (acme_hash_eq(list->all[i], hash))
			return true;
	return false;
}

/* Releases the array and returns NULL on failure. */
static json_t *append(json_t *array, json_t *value)
{
	if (json_array_append_new(array, value) == 0)
		return array;
	json_decref(array);
	return NULL;
}

static json_t *hash_list_json(const struct hash_list *list)
{
	json_t *array = json_array();

	for (size_t i = 0; array && i < list->n; i++)
		array = append(array, hash_json(list->all[i]));
	return array;
}

static json_t *offer_json(const struct offer *o)
{
	return json_pack("{s:o,s:o,s:I,s:b,s:i,s:o}", "id", hash_json(o->id), "hash",
		hash_json(o->cert), "issued_ms", (json_int_t)o->issued_ms, "wanted", o->is_wanted,
		"phase", (int)o->phase, "schedule", schedule_json(&o->schedule));
}

json_t *manifest_json(const struct manifest *m)
{
	json_t *offers = json_array();

	for (size_t i = 0; offers && i < m->n_offers; i++)
		offers = append(offers, offer_json(&m->offers[i]));
	return json_pack("{s:o,s:o,s:I,s:o,s:o,s:o}", "certificates", offers, "account",
		hash_json(m->account), "account_ms", (json_int_t)m->account_ms, "challenges",
		hash_list_json(&m->challenges), "serving", hash_list_json(&m->serving), "roots",
		hash_list_json(&m->roots));
}

/* Allocates one element for each of the array's. */
static void *elements_for(const json_t *array, size_t size, size_t *ret_n)
{
	if (!json_is_array(array) || json_array_size(array) > MANIFEST_ITEMS_MAX)
		return NULL;
	*ret_n = json_array_size(array);
	return calloc(*ret_n + 1, size);
}

static bool read_hash_list(const json_t *array, struct hash_list *ret)
{
	ret->all = elements_for(array, sizeof(*ret->all), &ret->n);
	for (size_t i = 0; ret->all && i < ret->n; i++)
		if (!acme_hash_read(json_array_get(array, i), &ret->all[i]))
			return false;
	return ret->all != NULL;
}

static bool read_offer(const json_t *json, struct offer *ret)
{
	int64_t phase = format_number(json, "phase");

	ret->issued_ms = format_number(json, "issued_ms");
	ret->is_wanted = json_is_true(json_object_get(json, "wanted"));
	ret->phase = phase < PHASE_ORDERING ? (enum acme_phase)phase : PHASE_ORDERING;
	schedule_read(json_object_get(json, "schedule"), &ret->schedule);
	return acme_hash_read(json_object_get(json, "id"), &ret->id) &&
	       acme_hash_read(json_object_get(json, "hash"), &ret->cert);
}

bool manifest_parse(struct span text, struct manifest *ret)
{
	json_t *json = text.n > 0 ? json_loadb((const char *)text.p, text.n, 0, NULL) : NULL;
	const json_t *offers = json_object_get(json, "certificates");
	bool ok;

	*ret = (struct manifest){.account_ms = format_number(json, "account_ms")};
	ret->offers = elements_for(offers, sizeof(*ret->offers), &ret->n_offers);
	ok = ret->offers && acme_hash_read(json_object_get(json, "account"), &ret->account) &&
	     read_hash_list(json_object_get(json, "challenges"), &ret->challenges) &&
	     read_hash_list(json_object_get(json, "serving"), &ret->serving) &&
	     read_hash_list(json_object_get(json, "roots"), &ret->roots);
	for (size_t i = 0; ok && i < ret->n_offers; i++)
		ok = read_offer(json_array_get(offers, i), &ret->offers[i]);
	json_decref(json);
	if (!ok)
		manifest_release(ret);
	return ok;
}

void manifest_release(struct manifest *m)
{
	free(m->offers);
	free(m->challenges.all);
	free(m->serving.all);
	free(m->roots.all);
	*m = (struct manifest){0};
}
