#include "config/digest.h"

#include "config/reader/keys.h"
#include "config/sites/fallback.h"
#include "config/value.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

/* No valid key is nested deeper than DEPTH_MAX. */
enum { DEPTH_MAX = 33, PATH_BYTES = 1024, VALUE_BYTES = 4096 };

/* The digest is a sum of these hashes, so the order of keys does not matter. */
uint64_t config_hash(const char *path, const char *value)
{
	uint8_t hash[crypto_generichash_BYTES_MIN];
	crypto_generichash_state state;
	uint64_t n;

	crypto_generichash_init(&state, NULL, 0, sizeof(hash));
	crypto_generichash_update(&state, (const uint8_t *)path, strlen(path) + 1);
	crypto_generichash_update(&state, (const uint8_t *)value, strlen(value));
	crypto_generichash_final(&state, hash, sizeof(hash));
	n = 0;
	for (unsigned i = 0; i < sizeof(n); i++)
		n = n << 8 | hash[i];
	return n;
}

/* --- listeners and backends: all that is written --- */

/* A depth-first walk: the stack of enclosing settings, each with its next child. */
struct walk {
	struct {
		const config_setting_t *s;
		unsigned next;
		size_t path; /* bytes of `path` that lead to it */
	} at[DEPTH_MAX];
	unsigned depth;
	bool is_entry; /* the walk starts at an entry of a list, and leaves out its routes */
	char path[PATH_BYTES];
	uint64_t sum;
};

/* A string such as "5s" is hashed as a duration under any key, and other spellings only under a duration
 * key. Changing this rule would make nodes of different versions disagree about equal files. */
static bool is_duration(const config_setting_t *s, const char *text)
{
	size_t digits = strspn(text, "0123456789");
	const char *unit = text + digits;

	return config_was_read_as_duration(s) ||
	       (digits <= 15 &&
		       (strcmp(unit, "ms") == 0 || (strlen(unit) <= 1 && strchr("smhd", unit[0]))));
}

static const char *value_of(const config_setting_t *s, char buf[VALUE_BYTES])
{
	const char *text = config_setting_get_string(s);
	uint64_t ms;

	if (text && is_duration(s, text) && config_duration(text, &ms))
		snprintf(buf, VALUE_BYTES, "%" PRIu64 " ms", ms);
	else if (text)
		snprintf(buf, VALUE_BYTES, "%s", text);
	else if (config_setting_type(s) == CONFIG_TYPE_BOOL)
		snprintf(buf, VALUE_BYTES, "%s", config_setting_get_bool(s) ? "true" : "false");
	else if (config_setting_type(s) == CONFIG_TYPE_FLOAT)
		snprintf(buf, VALUE_BYTES, "%.17g", config_setting_get_float(s));
	else
		snprintf(buf, VALUE_BYTES, "%lld", config_setting_get_int64(s));
	return buf;
}

static bool is_aggregate(const config_setting_t *s)
{
	int type = config_setting_type(s);

	return type == CONFIG_TYPE_GROUP || type == CONFIG_TYPE_LIST || type == CONFIG_TYPE_ARRAY;
}

/* A listener's bind addresses and a backend's source addresses differ between nodes. */
static bool is_left_out(const struct walk *w, const config_setting_t *s)
{
	const char *name = config_setting_name(s);

	return w->depth == (w->is_entry ? 1 : 2) && name &&
	       (strcmp(name, "bind") == 0 || strcmp(name, "source") == 0 ||
		       (w->is_entry && strcmp(name, "routes") == 0));
}

static void visit(struct walk *w, const config_setting_t *s, size_t path, unsigned index)
{
	const char *name = config_setting_name(s);
	char value[VALUE_BYTES];
	int n = name ? snprintf(w->path + path, PATH_BYTES - path, ".%s", name)
		     : snprintf(w->path + path, PATH_BYTES - path, "[%u]", index);

	if (n < 0 || (size_t)n >= PATH_BYTES - path || is_left_out(w, s) ||
		config_is_added_fallback(s))
		return;
	if (!is_aggregate(s)) {
		w->sum += config_hash(w->path, value_of(s, value));
	} else if (w->depth < DEPTH_MAX) {
		w->at[w->depth].s = s;
		w->at[w->depth].next = 0;
		w->at[w->depth++].path = path + (size_t)n;
	}
}

static uint64_t digest_of(const config_setting_t *setting, bool is_entry)
{
	struct walk w = {.is_entry = is_entry};

	if (!setting)
		return 0;
	visit(&w, setting, 0, 0);
	while (w.depth > 0) {
		const config_setting_t *s = w.at[w.depth - 1].s;
		unsigned i = w.at[w.depth - 1].next++;

		if (i < (unsigned)config_setting_length(s))
			visit(&w, config_setting_get_elem(s, i), w.at[w.depth - 1].path, i);
		else
			w.depth--;
	}
	return w.sum;
}

uint64_t config_digest_entry(const config_setting_t *entry)
{
	return digest_of(entry, true);
}

/* --- the cluster: what it means --- */

static uint64_t digest_of_vip(const struct config_vip *vip)
{
	char text[ADDR_TEXT_MAX], value[256];

	snprintf(value, sizeof(value), "%u %s %d %" PRIu64 "%s%s", vip->bits,
		vip->prefer ? vip->prefer : "", vip->preempt, vip->preempt_delay_ms,
		vip->group ? " " : "", vip->group ? vip->group : "");
	return config_hash(addr_format_ip(&vip->addr, text), value);
}

uint64_t config_digest_vips(const struct config_cluster *c)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < c->n_vips; i++)
		sum += digest_of_vip(&c->vips[i]);
	return sum;
}

static uint64_t digest_of_cluster(const struct config_cluster *c)
{
	char value[256];
	uint64_t sum;

	snprintf(value, sizeof(value), "%s %d %d", c->name ? c->name : "", c->profile, c->quorum);
	sum = config_hash("cluster", value);
	if (c->spread_vips)
		sum += config_hash("spread_vips", "true");
	return sum + config_digest_vips(c);
}

uint64_t config_digest(const struct config *c, const config_setting_t *root)
{
	uint64_t sum = digest_of(config_setting_get_member(root, "listeners"), false) +
		       digest_of(config_setting_get_member(root, "backends"), false) +
		       digest_of(config_setting_get_member(root, "middleware"), false) +
		       digest_of_cluster(&c->cluster);

	return (sum & ~(uint64_t)CONFIG_DIGEST_PASSES) |
	       (config_has_listener(c, MODE_PASSTHROUGH) ? CONFIG_DIGEST_PASSES : 0);
}

uint64_t config_common_digest(const struct config *c)
{
	bool passes = config_has_listener(c, MODE_PASSTHROUGH);

	for (size_t i = 0; passes && i < c->n_backends; i++)
		if (!c->backends[i].route_by_host)
			return 0;
	return passes || !config_has_listener(c, MODE_TCP) ? 1 + (uint64_t)c->cluster.profile : 0;
}
