#include "data/http/split.h"

#include "base/bug.h"
#include "data/http/sticky_cookies.h"
#include "data/io/loop.h"

#include <sodium.h>
#include <time.h>

enum state { NO_SERVER, FAILING_OPEN, HEALTHY };

/* A backend of the split, as of this request. */
struct candidate {
	const struct config_backend *conf;
	const struct snapshot_backend *now;
	enum state state;
	uint32_t weight;
};

static enum state state_of(const struct snapshot_backend *b)
{
	const struct balance_draw any = {0};

	if (!b->plan || balance_pick(b->plan, &any) == BALANCE_NONE)
		return NO_SERVER;
	return b->failing_open ? FAILING_OPEN : HEALTHY;
}

/* Tests whether a sticky session may continue on its backend. A backend whose servers are all
 * draining still serves their sessions. */
static bool can_resume(const struct candidate *c, const struct sticky_contents *place)
{
	uint64_t max_age_s = c->conf->sticky.max_age_ms / 1000;

	if (max_age_s > 0 && (uint64_t)time(NULL) >= place->since_s + max_age_s)
		return false;
	for (size_t i = 0; c->state == NO_SERVER && i < c->now->n_servers; i++)
		if (snapshot_server_has_hash(&c->now->servers[i], place->server))
			return true;
	return c->state != NO_SERVER;
}

/* Returns when the client's cookie for this backend was issued, or 0 if it has no usable one. */
static uint32_t session_start(
	const struct http_exchange *x, const struct candidate *c, struct span head)
{
	const struct sticky *secrets = loop_snapshot(x->conn->loop)->sticky;
	struct span all[STICKY_COOKIES_MAX];
	size_t n = c->conf->sticky.cookie ? sticky_cookies_list(&x->head, head, c->conf, all) : 0;
	struct sticky_contents place;

	for (size_t i = 0; i < n; i++)
		if (sticky_cookies_open(secrets, c->conf, all[i], &place) && can_resume(c, &place))
			return place.since_s;
	return 0;
}

/* Returns the candidate with the newest session, or n if there is none. */
static size_t find_session(const struct http_exchange *x, const struct candidate *all, size_t n,
	enum state best, struct span head)
{
	uint32_t newest = 0;
	size_t found = n;

	for (size_t i = 0; i < n; i++) {
		bool is_down = all[i].state == FAILING_OPEN && best == HEALTHY;
		uint32_t start = is_down ? 0 : session_start(x, &all[i], head);

		if (start > newest) {
			newest = start;
			found = i;
		}
	}
	return found;
}

static bool are_coprime(uint32_t a, uint32_t b)
{
	while (b > 0) {
		uint32_t rest = a % b;

		a = b;
		b = rest;
	}
	return a == 1;
}

/* Maps each run of `total` tickets onto all numbers below `total`. A stride near the golden
 * section interleaves the backends, so that weights of 900 and 100 cause no bursts. */
static uint32_t interleave(uint64_t ticket, uint32_t total)
{
	uint32_t stride = total * 618 / 1000;

	while (!are_coprime(stride, total))
		stride++;
	return (uint32_t)(ticket % total * stride % total);
}

/* Maps a client address to a number below `total`. The hash key is fixed so that all nodes agree,
 * and differs from the one that picks the server. */
static uint32_t hash_source(const struct addr *client, uint32_t total)
{
	static const uint8_t key[crypto_shorthash_KEYBYTES] = "aegislb split";
	uint8_t source[ADDR_SOURCE_BYTES];
	uint64_t hash;

	addr_source_key(client, source);
	crypto_shorthash((uint8_t *)&hash, source, sizeof(source), key);
	return (uint32_t)((hash >> 32) * total >> 32);
}

uint64_t http_route_key(struct http_exchange *x, const struct config_route *r, struct span head)
{
	const struct config_template *key =
		config_route_hash_key(http_exchange_generation(x)->config, r);

	return key ? x->conn->http->hash_key(x, head, key) : 0;
}

/* Picks by weight among the backends whose state is `best`. */
static size_t draw(struct http_exchange *x, struct config_split *split, const struct candidate *all,
	size_t n, enum state best, struct span head)
{
	uint32_t ends[CONFIG_SHARES_MAX], total = 0, point;
	const struct config_route *route = &http_exchange_listener(x)->routes[x->route];
	uint64_t key = http_route_key(x, route, head);
	bool by_source = true;
	size_t chosen = 0;

	for (size_t i = 0; i < n; i++) {
		total += all[i].state == best ? all[i].weight : 0;
		ends[i] = total;
		by_source &= config_route_balance(route, all[i].conf->balance) == BALANCE_SOURCE;
	}
	BUG_ON(total == 0);
	if (key) /* mixed, so that a backend gets keys from all over its ring */
		point = (uint32_t)((prng_mix(key) >> 32) * total >> 32);
	else if (by_source)
		point = hash_source(&x->client, total);
	else
		point = interleave(
			atomic_fetch_add_explicit(&split->next_ticket, 1, memory_order_relaxed),
			total);
	while (chosen + 1 < n && point >= ends[chosen])
		chosen++;
	return chosen;
}

int http_split_choose(struct http_exchange *x, struct config_split *split, struct span head)
{
	const struct snapshot *snapshot = loop_snapshot(x->conn->loop);
	const struct generation *g = http_exchange_generation(x);
	struct candidate all[CONFIG_SHARES_MAX];
	size_t n = split->n_shares, chosen;
	enum state best = NO_SERVER;

	BUG_ON(n == 0);
	for (size_t i = 0; i < n; i++) {
		uint16_t slot = generation_backend_slot(g, split->shares[i].backend);
		const struct snapshot_backend *now = &snapshot->backends[slot];

		all[i] = (struct candidate){
			g->backends[slot], now, state_of(now), split->shares[i].weight};
		if (all[i].weight > 0 && all[i].state > best)
			best = all[i].state;
	}
	chosen = find_session(x, all, n, best, head);
	if (chosen == n)
		chosen = draw(x, split, all, n, best, head);
	return split->shares[chosen].backend;
}
