#include "config/sections.h"

#include "base/wire.h"
#include "config/digest.h"
#include "config/reader/keys.h"
#include "config/sites/fallback.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <strings.h>

enum { VERSION = 1, NAME_BYTES = 100, CLUSTER_SECTIONS = 5 };

struct section {
	struct span name;
	uint64_t digest;
};

static int compare_names(struct span a, struct span b)
{
	int order = memcmp(a.p, b.p, a.n < b.n ? a.n : b.n);

	return order ? order : (a.n > b.n) - (a.n < b.n);
}

static bool is_printable(uint8_t c)
{
	return c >= ' ' && c <= '~';
}

/* --- making a list --- */

struct list {
	struct config_reader *r;
	struct section *all;
	size_t n;
};

/* A single value counts as a list of one. Returns NULL past the end. */
static const config_setting_t *element(const config_setting_t *s, unsigned i)
{
	if (s && config_setting_is_scalar(s))
		return i == 0 ? s : NULL;
	return s ? config_setting_get_elem(s, i) : NULL;
}

static size_t length(const config_setting_t *list)
{
	return list ? (size_t)config_setting_length(list) : 0;
}

static const char *text_of(struct list *l, const config_setting_t *s)
{
	const char *text = s ? config_scalar_text(l->r, s) : NULL;

	return text ? text : "";
}

/* Sections of one name are added up later. */
static void add(struct list *l, const char *kind, const char *name, uint64_t digest)
{
	char *text = arena_printf(l->r->scratch, "%s%.*s", kind, NAME_BYTES, name);

	for (char *c = text; *c; c++)
		*c = is_printable((uint8_t)*c) ? *c : '?';
	l->all[l->n++] = (struct section){span_str(text), digest};
}

/* Routes without a host have the host "". */
static bool share_host(struct list *l, const config_setting_t *a, const config_setting_t *b)
{
	const config_setting_t *x, *y;

	for (unsigned i = 0; (x = element(config_member(a, "host"), i)) != NULL || i == 0; i++)
		for (unsigned k = 0; (y = element(config_member(b, "host"), k)) != NULL || k == 0;
			k++)
			if (strcasecmp(text_of(l, x), text_of(l, y)) == 0)
				return true;
	return false;
}

static bool same_text(
	struct list *l, const config_setting_t *a, const config_setting_t *b, const char *key)
{
	return strcmp(text_of(l, element(config_member(a, key), 0)),
		       text_of(l, element(config_member(b, key), 0))) == 0;
}

/* The order in the file decides between routes that differ only in `match`, so it must count. */
static unsigned count_earlier_rivals(struct list *l, const config_setting_t *routes, unsigned index)
{
	const config_setting_t *route = element(routes, index);
	unsigned n = 0;

	for (unsigned i = 0; config_member(route, "match") && i < index; i++) {
		const config_setting_t *other = element(routes, i);

		n += config_member(other, "match") && same_text(l, route, other, "path") &&
		     same_text(l, route, other, "path_prefix") && share_host(l, route, other);
	}
	return n;
}

static void add_listener(struct list *l, const config_setting_t *listener)
{
	const config_setting_t *routes = config_member(listener, "routes"), *route;
	const char *name = text_of(l, config_member(listener, "name"));

	add(l, "listener ", name, config_digest_entry(listener));
	for (unsigned i = 0;
		(route = element(routes, i)) != NULL && !config_is_added_fallback(route); i++) {
		const config_setting_t *host = element(
			config_member(route, config_member(route, "sni") ? "sni" : "host"), 0);
		char value[48];

		snprintf(value, sizeof(value), "%" PRIx64 " %u", config_digest_entry(route),
			count_earlier_rivals(l, routes, i));
		add(l, host ? CONFIG_SECTION_HOST : "listener ", host ? text_of(l, host) : name,
			config_hash(name, value));
	}
}

static void add_entries(struct list *l, const char *kind, const config_setting_t *entries)
{
	const config_setting_t *s;

	for (unsigned i = 0; (s = element(entries, i)) != NULL; i++)
		add(l, kind, text_of(l, config_member(s, "name")), config_digest_entry(s));
}

static void add_cluster(struct list *l, const struct config_cluster *c)
{
	add(l, "cluster.", "name", config_hash("name", c->name ? c->name : ""));
	add(l, "cluster.", "profile", (uint64_t)c->profile);
	add(l, "cluster.", "quorum", (uint64_t)c->quorum);
	add(l, "cluster.", "spread_vips", c->spread_vips);
	add(l, "cluster.", "vips", config_digest_vips(c));
}

static int by_name(const void *a, const void *b)
{
	return compare_names(((const struct section *)a)->name, ((const struct section *)b)->name);
}

static struct span encode(struct list *l)
{
	size_t size = 1;
	struct wire_writer w;

	qsort(l->all, l->n, sizeof(*l->all), by_name);
	for (size_t i = 0; i < l->n; i++)
		size += 1 + l->all[i].name.n + 8;
	w = wire_write(arena_alloc(l->r->arena, size), size);
	wire_put_u8(&w, VERSION);
	for (size_t i = 0; i < l->n; i++) {
		struct section s = l->all[i];

		while (i + 1 < l->n && span_eq(s.name, l->all[i + 1].name))
			s.digest += l->all[++i].digest;
		wire_put_u8(&w, (uint8_t)s.name.n);
		wire_put_bytes(&w, s.name);
		wire_put_u64(&w, s.digest);
	}
	return span_of(w.start, wire_written(&w));
}

struct span config_sections(struct config_reader *r, const config_setting_t *root)
{
	const config_setting_t *listeners = config_member(root, "listeners"), *s;
	size_t most = CLUSTER_SECTIONS + length(config_member(root, "backends")) +
		      length(config_member(root, "middleware"));
	struct list l = {.r = r};

	for (unsigned i = 0; (s = element(listeners, i)) != NULL; i++)
		most += 1 + length(config_member(s, "routes"));
	l.all = arena_array(r->scratch, most, sizeof(*l.all));
	for (unsigned i = 0; (s = element(listeners, i)) != NULL; i++)
		add_listener(&l, s);
	add_entries(&l, "backend ", config_member(root, "backends"));
	add_entries(&l, "middleware ", config_member(root, "middleware"));
	add_cluster(&l, &r->config->cluster);
	return encode(&l);
}

/* --- reading a list --- */

/* The name is empty at the end of the list. */
static struct section read_section(struct wire_reader *r)
{
	struct section s = {0};

	if (wire_left(r) > 0) {
		s.name = wire_bytes(r, wire_u8(r));
		s.digest = wire_u64(r);
	}
	return s;
}

uint64_t config_sections_digest(struct span list)
{
	struct wire_reader r = wire_read(list);
	uint8_t hash[crypto_generichash_BYTES_MIN];
	struct span previous = span_str("");

	if (wire_u8(&r) != VERSION)
		return 0;
	while (wire_left(&r) > 0) {
		struct span name = read_section(&r).name;

		if (r.failed || name.n == 0 || compare_names(previous, name) >= 0)
			return 0;
		for (size_t i = 0; i < name.n; i++)
			if (!is_printable(name.p[i]))
				return 0;
		previous = name;
	}
	crypto_generichash(hash, sizeof(hash), list.p, list.n, NULL, 0);
	r = wire_read(span_of(hash, sizeof(hash)));
	return wire_u64(&r) | 1;
}

void config_sections_compare(struct span a, struct span b, config_section_cb *differs, void *arg)
{
	struct wire_reader r[2] = {wire_read(a), wire_read(b)};
	struct section s[2];

	for (size_t i = 0; i < 2; i++) {
		wire_u8(&r[i]);
		s[i] = read_section(&r[i]);
	}
	while (s[0].name.n > 0 || s[1].name.n > 0) {
		int order = s[0].name.n == 0   ? 1
			    : s[1].name.n == 0 ? -1
					       : compare_names(s[0].name, s[1].name);
		const bool is_in[2] = {order <= 0, order >= 0};

		if (order != 0 || s[0].digest != s[1].digest)
			differs(arg, s[order > 0].name, is_in);
		for (size_t i = 0; i < 2; i++)
			if (is_in[i])
				s[i] = read_section(&r[i]);
	}
}
