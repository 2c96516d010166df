#include "top/table.h"

#include "base/prng.h"
#include "base/redact.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdlib.h>

enum {
	MINUTE_US = 60 * 1000 * 1000,
	MINUTES = TOP_WINDOW_MINUTES + 1, /* and the current one */
	SETS = TOP_PATH_SETS + TOP_CLIENT_SETS,
};

struct entry {
	struct top_counts minutes[MINUTES];
	size_t room, host_n, name_n;
	uint8_t text[]; /* the host and the name */
};

/* A name is known by its hash alone. A free slot has no entry, and is worth 0. */
struct set {
	uint64_t hashes[TOP_WAYS], worths[TOP_WAYS];
	struct entry *entries[TOP_WAYS];
};

struct top_table {
	uint64_t seeds[2];
	uint64_t minute, exact_from_minute;
	size_t current;	       /* minute % MINUTES */
	struct set sets[SETS]; /* the paths, and then the clients */
};

struct top_table *top_table_new(uint64_t seed)
{
	struct top_table *t = calloc(1, sizeof(*t));

	if (t) {
		t->seeds[0] = prng_mix(seed);
		t->seeds[1] = prng_mix(~seed);
	}
	return t;
}

void top_table_free(struct top_table *t)
{
	for (size_t i = 0; t && i < SETS * TOP_WAYS; i++)
		free(t->sets[i / TOP_WAYS].entries[i % TOP_WAYS]);
	free(t);
}

/* --- counting --- */

/* A failure weighs as much as 16 requests, and a second of waiting as much as 250. */
static inline uint64_t worth_of(const struct top_counts *c, size_t set)
{
	return c->requests + (set < TOP_PATH_SETS ? c->errors * 16 + c->sum_us / 4096 : 0);
}

static void forget_old_minutes(struct top_table *t, uint64_t minute)
{
	for (size_t i = 0; i < SETS * TOP_WAYS; i++) {
		struct set *s = &t->sets[i / TOP_WAYS];
		struct entry *e = s->entries[i % TOP_WAYS];
		uint64_t worth = 0;

		for (size_t age = 0; e && age < MINUTES; age++) {
			struct top_counts *c = &e->minutes[(minute + MINUTES - age) % MINUTES];

			if (age < minute - t->minute)
				*c = (struct top_counts){0};
			worth += worth_of(c, i / TOP_WAYS);
		}
		s->worths[i % TOP_WAYS] = worth;
		if (e && worth == 0) {
			free(e);
			s->entries[i % TOP_WAYS] = NULL;
		}
	}
	t->minute = minute;
	t->current = minute % MINUTES;
}

static inline void advance(struct top_table *t, struct mono now)
{
	if (now.us / MINUTE_US > t->minute)
		forget_old_minutes(t, now.us / MINUTE_US);
}

static inline uint64_t word_at(const uint8_t *p)
{
	uint64_t word;

	memcpy(&word, p, sizeof(word));
	return word;
}

static inline uint64_t mix(uint64_t a, uint64_t b)
{
	unsigned __int128 product = (unsigned __int128)a * b;

	return (uint64_t)product ^ (uint64_t)(product >> 64);
}

/* Takes 16 bytes a step, because every request needs three hashes. SipHash would triple the cost of counting. */
static inline __attribute__((always_inline)) uint64_t hash_of(
	uint64_t seed, uint64_t hash, struct span s)
{
	uint64_t a = 0, b = 0;

	hash += s.n;
	for (size_t i = 0; i + 16 < s.n; i += 16)
		hash = mix(word_at(s.p + i) ^ seed, word_at(s.p + i + 8) ^ hash);
	for (size_t i = 0; s.n < 8 && i < s.n; i++)
		a = a << 8 | s.p[i];
	if (s.n >= 8) {
		a = word_at(s.n > 16 ? span_end(s) - 16 : s.p);
		b = word_at(span_end(s) - 8);
	}
	return mix(a ^ seed, b ^ hash);
}

/* Returns the way of the new entry, or TOP_WAYS if out of memory. */
static __attribute__((noinline)) size_t insert(
	struct top_table *t, struct set *s, uint64_t hash, struct span host, struct span name)
{
	size_t way = 0;
	struct entry *e;

	for (size_t i = 1; i < TOP_WAYS; i++)
		if (s->worths[i] < s->worths[way])
			way = i;
	e = s->entries[way];
	if (e)
		t->exact_from_minute = t->minute + MINUTES;
	if (!e || e->room < host.n + name.n) {
		e = realloc(s->entries[way], sizeof(*e) + host.n + name.n);
		if (!e)
			return TOP_WAYS;
		e->room = host.n + name.n;
	}
	*e = (struct entry){.room = e->room, .host_n = host.n, .name_n = name.n};
	memcpy(e->text, host.p, host.n);
	memcpy(e->text + host.n, name.p, name.n);
	s->entries[way] = e;
	s->hashes[way] = hash;
	s->worths[way] = 0;
	return way;
}

static inline __attribute__((always_inline)) void count(struct top_table *t, size_t set,
	uint64_t hash, const struct top_request *q, struct span name)
{
	struct set *s = &t->sets[set];
	size_t way = 0;

	while (way < TOP_WAYS && !(s->hashes[way] == hash && s->entries[way]))
		way++;
	if (way == TOP_WAYS && (way = insert(t, s, hash, q->host, name)) == TOP_WAYS)
		return;
	top_counts_add(&s->entries[way]->minutes[t->current], &q->counts);
	s->worths[way] += worth_of(&q->counts, set);
}

void top_table_add(struct top_table *t, struct mono now, const struct top_request *q)
{
	struct span client = span_of(q->client, sizeof(q->client));
	size_t n = q->target.n < TOP_PATH_MAX ? q->target.n : TOP_PATH_MAX;
	const uint8_t *query = memchr(q->target.p, '?', n);
	struct span path = span_of(q->target.p, query ? (size_t)(query - q->target.p) : n);
	uint64_t of_host = hash_of(t->seeds[0], t->seeds[1], q->host);
	uint64_t of_path = hash_of(t->seeds[0], of_host, path),
		 of_client = hash_of(t->seeds[0], of_host, client);

	advance(t, now);
	count(t, of_path % TOP_PATH_SETS, of_path, q, path);
	count(t, TOP_PATH_SETS + of_client % TOP_CLIENT_SETS, of_client, q, client);
}

/* --- reporting --- */

/* Tells a random token, as in a link that resets a password, from a title such as "2024-how-to-deploy".
 * A token often changes between digits, small letters and capitals, or is one very long word. */
static bool is_token(struct span word)
{
	size_t changes = 0, run = 0, longest = 0;
	bool has_digit = false;

	for (size_t i = 1; i < word.n; i++) {
		uint8_t a = word.p[i - 1], b = word.p[i];

		run = isalnum(a) && isalnum(b) ? run + 1 : 0;
		changes += run > 0 && (!isdigit(a) != !isdigit(b) || (islower(a) && isupper(b)));
		has_digit |= isdigit(b) != 0;
		longest = run > longest ? run : longest;
	}
	return longest >= 23 || (word.n >= 15 && has_digit && changes >= 4) ||
	       (word.n >= 24 && changes >= 3);
}

/* Copies the path of a target without its secrets. The copy is never longer. */
static struct span clean_path(struct span target, uint8_t *to)
{
	const uint8_t *at = target.p, *end = span_end(target);
	size_t used = 0, slashes = 0;

	/* An absolute URL has two slashes before its path. */
	while (at < end && target.p[0] != '/' && (slashes += *at == '/') < 3)
		at++;
	while (at < end && !strchr(";&#", *at)) {
		struct span word = span_of(at, 0);

		while (at < end && (isalnum(*at) || *at == '-' || *at == '_'))
			at++;
		at += at == word.p;
		word.n = (size_t)(at - word.p);
		word = is_token(word) ? span_str(REDACTED) : word;
		memcpy(to + used, word.p, word.n);
		used += word.n;
	}
	return span_of(to, used);
}

static void report_entry(
	const struct entry *e, bool is_client, const char *wanted, struct top_report *r)
{
	struct span name = span_of(e->text + e->host_n, e->name_n);
	char host[HOSTNAME_SIZE], text[TOP_PATH_MAX];
	struct top_counts sum = {0};

	if (hostname_normalize(span_of(e->text, e->host_n), host) <= 0)
		host[0] = '\0';
	if (wanted[0] && strcmp(host, wanted) != 0)
		return;
	for (size_t i = 0; i < MINUTES; i++)
		top_counts_add(&sum, &e->minutes[i]);
	if (!is_client)
		name = clean_path(name, (uint8_t *)text);
	else if (memcmp(name.p, "\0\0\0\0\0\0\0\0\0\0\xff\xff", 12) == 0)
		name = span_str(inet_ntop(AF_INET, name.p + 12, text, sizeof(text)));
	else
		name = span_str(inet_ntop(AF_INET6, name.p, text, sizeof(text)));
	top_report_append(r, is_client, span_str(is_client ? "" : host), name, &sum);
}

void top_table_report(struct top_table *t, struct mono now, const char *host, struct top_report *r)
{
	advance(t, now);
	r->is_approximate |= t->minute < t->exact_from_minute;
	for (size_t i = 0; i < SETS * TOP_WAYS; i++) {
		const struct entry *e = t->sets[i / TOP_WAYS].entries[i % TOP_WAYS];

		if (e)
			report_entry(e, i / TOP_WAYS >= TOP_PATH_SETS, host, r);
	}
}
