#include "runtime/proxy_trust.h"

#include "base/array.h"
#include "base/bug.h"
#include "base/search.h"
#include "net/stream.h"

#include <sodium.h>

enum { IP_BYTES = 16 };

/* A sorted set. A source has its kind in place of the port. */
struct ends {
	struct proxyproto_end *all;
	size_t n, room;
};

struct proxy_trust {
	unsigned users;
	bool failed;
	struct ends sources, receivers;
	struct addr advertised; /* AF_UNSPEC: this node is not behind NAT */
	size_t n_keys;
	struct proxyproto_key keys[PROXY_TRUST_KEYS_MAX];
};

static struct proxyproto_end end_of(const struct addr *a, unsigned port)
{
	struct proxyproto_end end = {{[IP_BYTES] = (uint8_t)(port >> 8), (uint8_t)port}};

	addr_to_ipv6(a, end.bytes);
	return end;
}

/* --- building --- */

struct proxy_trust *proxy_trust_new(const struct proxyproto_key *keys, size_t n_keys)
{
	struct proxy_trust *t = calloc(1, sizeof(*t));

	BUG_ON(n_keys == 0 || n_keys > PROXY_TRUST_KEYS_MAX);
	if (!t)
		return NULL;
	t->users = 1;
	t->n_keys = n_keys;
	memcpy(t->keys, keys, n_keys * sizeof(*keys));
	return t;
}

struct proxy_trust *proxy_trust_use(struct proxy_trust *t)
{
	if (t)
		t->users++;
	return t;
}

void proxy_trust_drop(struct proxy_trust *t)
{
	if (!t || --t->users > 0)
		return;
	free(t->sources.all);
	free(t->receivers.all);
	sodium_memzero(t, sizeof(*t));
	free(t);
}

static void add(struct proxy_trust *t, struct ends *set, struct proxyproto_end end)
{
	if (ARRAY_RESERVE(set->all, set->room, set->n + 1))
		set->all[set->n++] = end;
	else
		t->failed = true;
}

void proxy_trust_add_source(struct proxy_trust *t, const struct addr *a, enum proxy_source kind)
{
	if (t)
		add(t, &t->sources, end_of(a, kind));
}

void proxy_trust_add_receiver(struct proxy_trust *t, const struct addr *a)
{
	if (t)
		add(t, &t->receivers, end_of(a, a->port));
}

void proxy_trust_set_translated(struct proxy_trust *t, const struct addr *advertised)
{
	if (t)
		t->advertised = *advertised;
}

static int compare(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct proxyproto_end));
}

static void sort(struct ends *set)
{
	if (set->n > 0)
		qsort(set->all, set->n, sizeof(*set->all), compare);
}

struct proxy_trust *proxy_trust_finish(struct proxy_trust *t)
{
	if (!t || t->failed) {
		proxy_trust_drop(t);
		return NULL;
	}
	sort(&t->sources);
	sort(&t->receivers);
	return t;
}

/* --- queries --- */

/* Returns the highest port up to `max` that the set has for an address, or 0. */
static unsigned highest_port(const struct ends *set, const struct addr *a, unsigned max)
{
	struct proxyproto_end key;
	size_t after;
	const uint8_t *found;

	if (a->family != AF_INET && a->family != AF_INET6)
		return 0;
	key = end_of(a, max);
	after = SEARCH_FIRST(i, set->n, compare(&set->all[i], &key) > 0);
	found = after > 0 ? set->all[after - 1].bytes : NULL;
	if (!found || memcmp(found, key.bytes, IP_BYTES) != 0)
		return 0;
	return (unsigned)found[IP_BYTES] << 8 | found[IP_BYTES + 1];
}

enum proxy_source proxy_trust_source(const struct proxy_trust *t, const struct addr *source)
{
	return t ? (enum proxy_source)highest_port(&t->sources, source, UINT16_MAX)
		 : PROXY_SOURCE_CLIENT;
}

bool proxy_trust_is_receiver(const struct proxy_trust *t, const struct addr *to)
{
	if (t && to->port == 0)
		return highest_port(&t->receivers, to, UINT16_MAX) > 0;
	return t && highest_port(&t->receivers, to, to->port) == to->port;
}

/* A sender behind NAT cannot know the source address and port that the receiver sees. */
static const struct proxyproto_end unknown_end;

static bool is_translated(const struct proxy_trust *t)
{
	return t->advertised.family != AF_UNSPEC;
}

size_t proxy_trust_sign(
	const struct proxy_trust *t, int fd, const struct addr *to, uint8_t *header, size_t n)
{
	struct addr own;

	if (!proxyproto_can_sign(span_of(header, n)) || !proxy_trust_is_receiver(t, to) ||
		stream_local(fd, &own) < 0)
		return n;
	return proxyproto_sign(header, n, &t->keys[0],
		&(struct proxyproto_connection){
			is_translated(t) ? unknown_end : end_of(&own, own.port),
			end_of(to, to->port)});
}

static bool is_signed_for(const struct proxy_trust *t, struct span header, const struct addr *peer,
	struct proxyproto_end receiver)
{
	return proxyproto_verify(header, t->keys, t->n_keys,
		       &(struct proxyproto_connection){end_of(peer, peer->port), receiver}) ||
	       proxyproto_verify(header, t->keys, t->n_keys,
		       &(struct proxyproto_connection){unknown_end, receiver});
}

bool proxy_trust_verify(
	const struct proxy_trust *t, int fd, const struct addr *peer, struct span header)
{
	struct addr own;

	if (!t || stream_local(fd, &own) < 0)
		return false;
	return (is_translated(t) &&
		       is_signed_for(t, header, peer, end_of(&t->advertised, own.port))) ||
	       is_signed_for(t, header, peer, end_of(&own, own.port));
}

static void write_mark(const struct proxyproto_key *key, const struct proxy_trust_check *check,
	char ret[PROXY_TRUST_MARK_SIZE])
{
	const struct span parts[] = {
		check->method, span_str(" "), check->host, span_str(" "), check->path};
	uint8_t tag[PROXY_TRUST_MARK_SIZE / 2];
	crypto_generichash_state state;

	crypto_generichash_init(&state, key->bytes, sizeof(key->bytes), sizeof(tag));
	for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
		crypto_generichash_update(&state, parts[i].p, parts[i].n);
	crypto_generichash_final(&state, tag, sizeof(tag));
	sodium_bin2hex(ret, PROXY_TRUST_MARK_SIZE, tag, sizeof(tag));
}

void proxy_trust_mark(const struct proxy_trust *t, const struct addr *to,
	const struct proxy_trust_check *check, char ret[PROXY_TRUST_MARK_SIZE])
{
	ret[0] = '\0';
	if (t && proxy_trust_source(t, to) != PROXY_SOURCE_CLIENT)
		write_mark(&t->keys[0], check, ret);
}

bool proxy_trust_is_mark(
	const struct proxy_trust *t, const struct proxy_trust_check *check, struct span value)
{
	char mark[PROXY_TRUST_MARK_SIZE];

	for (size_t i = 0; t && value.n == sizeof(mark) - 1 && i < t->n_keys; i++) {
		write_mark(&t->keys[i], check, mark);
		if (sodium_memcmp(mark, value.p, value.n) == 0)
			return true;
	}
	return false;
}
