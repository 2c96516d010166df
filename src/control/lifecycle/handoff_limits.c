/* The "limits" member of the upgrade handoff:
 *
 *	{"format": 1, "key": BASE64, "buckets": {TABLE: BASE64}, "failures": BASE64,
 *	 "signed_out": [EXPIRY]}
 *
 * Both processes share the monotonic clock, and the new one adopts the key that hashes clients.
 * Versions without this member, or with another format, start with full buckets. */
#include "control/lifecycle/handoff_state.h"

#include "control/core/process.h"
#include "control/security/bans/auto_bans.h"
#include "control/security/bans/window.h"
#include "runtime/load_counters.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

enum { FORMAT = 1, BASE64 = sodium_base64_VARIANT_ORIGINAL };

/* Returns NULL, which no setter stores, if `bytes` is NULL or memory is short. */
static json_t *encode(const uint8_t *bytes, size_t n)
{
	size_t size = sodium_base64_encoded_len(n, BASE64);
	char *text = bytes ? malloc(size) : NULL;
	json_t *string = text ? json_string(sodium_bin2base64(text, size, bytes, n, BASE64)) : NULL;

	free(text);
	return string;
}

/* Returns malloc'd bytes, or NULL if the string is absent or invalid. */
static uint8_t *decode(const json_t *string, size_t *ret_n)
{
	size_t n = json_string_length(string);
	uint8_t *bytes = n > 0 ? malloc(n) : NULL;

	if (bytes && sodium_base642bin(bytes, n, json_string_value(string), n, NULL, ret_n, NULL,
			     BASE64) == 0)
		return bytes;
	free(bytes);
	return NULL;
}

/* --- token buckets --- */

typedef void table_fn(json_t *buckets, const char *name, struct sources *table);

static void save_table(json_t *buckets, const char *name, struct sources *table)
{
	size_t n = 0;
	uint8_t *bytes = sources_save(table, mono_now(), &n);

	json_object_set_new(buckets, name, encode(bytes, n));
	free(bytes);
}

static void restore_table(json_t *buckets, const char *name, struct sources *table)
{
	size_t n;
	uint8_t *bytes = decode(json_object_get(buckets, name), &n);

	if (bytes)
		sources_restore(table, span_of(bytes, n));
	free(bytes);
}

/* A slot's name may contain any bytes, and JSON requires UTF-8. */
static void visit_slots(
	json_t *buckets, table_fn *visit, const struct slots *slots, load_sources *tables)
{
	for (uint32_t i = 0; i < slots->n; i++) {
		struct span slot = span_str(slots_name(slots, i));
		json_t *name = load_sources_of(&tables[i]) ? encode(slot.p, slot.n) : NULL;

		if (name)
			visit(buckets, json_string_value(name), load_sources_of(&tables[i]));
		json_decref(name);
	}
}

static void visit_tables(const struct handoff_deps *deps, json_t *buckets, table_fn *visit)
{
	const struct generations *all = deps->process->generation->all;
	struct load *load = deps->load;

	if (load_sources_of(&load->per_password))
		visit(buckets, "passwords", load_sources_of(&load->per_password));
	if (load_sources_of(&load->per_challenge))
		visit(buckets, "challenges", load_sources_of(&load->per_challenge));
	visit_slots(buckets, visit, &all->listeners, load->per_listener);
	visit_slots(buckets, visit, &all->limits, load->per_limit);
}

/* --- dashboard sessions --- */

static bool is_known_format(const json_t *limits)
{
	return json_integer_value(json_object_get(limits, "format")) == FORMAT;
}

static void visit_logins(const json_t *limits, const struct handoff_login *login, table_fn *visit)
{
	visit(json_object_get(limits, "buckets"), "logins", login->per_source);
	visit(json_object_get(limits, "buckets"), "all-logins", login->total);
}

bool handoff_save_login(json_t *limits, const struct handoff_login *login)
{
	uint64_t now_s = mono_now().us / 1000000;
	json_t *all = json_array();

	visit_logins(limits, login, save_table);
	for (size_t i = 0; i < HANDOFF_SESSIONS; i++)
		if (login->signed_out[i] > now_s)
			json_array_append_new(all, json_integer((json_int_t)login->signed_out[i]));
	return json_object_set_new(limits, "signed_out", all) == 0 && json_array_size(all) > 0;
}

void handoff_restore_login(const json_t *limits, struct handoff_login *login)
{
	const json_t *all = json_object_get(limits, "signed_out");

	if (!is_known_format(limits))
		return;
	visit_logins(limits, login, restore_table);
	for (size_t i = 0; i < json_array_size(all); i++) {
		uint64_t expires_s = (uint64_t)json_integer_value(json_array_get(all, i));

		login->signed_out[expires_s % HANDOFF_SESSIONS] = expires_s;
	}
}

/* --- the whole member --- */

json_t *handoff_save_limits(const struct handoff_deps *deps)
{
	const struct windows *windows = auto_bans_windows(deps->auto_bans, false);
	json_t *buckets = json_object(), *limits;
	size_t n = 0;
	uint8_t *failures = windows ? windows_save(windows, &n) : NULL;

	visit_tables(deps, buckets, save_table);
	limits = json_pack("{s:i,s:o,s:o,s:o?}", "format", FORMAT, "key",
		encode(deps->load->hash_key, sizeof(deps->load->hash_key)), "buckets", buckets,
		"failures", encode(failures, n));
	free(failures);
	return limits;
}

void handoff_restore_hash_key(struct load *load, const json_t *limits)
{
	size_t n;
	uint8_t *key = is_known_format(limits) ? decode(json_object_get(limits, "key"), &n) : NULL;

	if (key && n == sizeof(load->hash_key))
		memcpy(load->hash_key, key, n);
	free(key);
}

void handoff_restore_limits(const struct handoff_deps *deps, const json_t *limits)
{
	struct windows *windows;
	uint8_t *failures;
	size_t n;

	if (!is_known_format(limits))
		return;
	visit_tables(deps, json_object_get(limits, "buckets"), restore_table);
	failures = decode(json_object_get(limits, "failures"), &n);
	windows = failures ? auto_bans_windows(deps->auto_bans, true) : NULL;
	if (windows)
		windows_restore(windows, span_of(failures, n), mono_now());
	free(failures);
}
