#include "control/monitoring/broken_hosts/table.h"

#include "base/fnv.h"
#include "control/monitoring/site_test/symptom.h"

#include <stdlib.h>

enum { REDIRECT_GAP_MS = 3000, ROUNDS_MIN = 3, CIRCLE_MAX = 6 };

void exchange_table_release(struct exchange_table *t)
{
	while (t->n > 0)
		free(t->sites[--t->n]);
}

/* --- sites --- */

static uint32_t hash_of(const char *host, const char *route_path)
{
	return fnv32(fnv32(FNV32_START, span_str(host)), span_str(route_path));
}

struct site *exchange_table_find(
	const struct exchange_table *t, const char *host, const char *route_path)
{
	uint32_t hash = hash_of(host, route_path);

	for (size_t i = 0; i < t->n; i++)
		if (t->hashes[i] == hash && text_eq(t->sites[i]->host, host) &&
			text_eq(t->sites[i]->route_path, route_path))
			return t->sites[i];
	return NULL;
}

/* Ranks a site for keeping. Each rank outweighs any age. */
static uint64_t worth(const struct site *site, uint64_t now_ms)
{
	uint64_t rank = 4u * site->is_named + 2u * (site->fault != SITE_SOUND) +
			(site->refusals.count + site->loops.count + site->websockets.count > 0);

	return now_ms - site->last_ms >= EXCHANGE_KEPT_MS ? 0
							  : site->last_ms + rank * EXCHANGE_KEPT_MS;
}

static struct site *add_site(struct exchange_table *t, const struct sample *s, uint64_t now_ms)
{
	size_t at = t->n < EXCHANGE_SITES_MAX ? t->n : 0;
	struct site *site = calloc(1, sizeof(*site));

	if (!site)
		return NULL;
	for (size_t i = 1; t->n == EXCHANGE_SITES_MAX && i < t->n; i++)
		if (worth(t->sites[i], now_ms) < worth(t->sites[at], now_ms))
			at = i;
	if (at < t->n)
		free(t->sites[at]);
	else
		t->n++;
	memcpy(site->host, s->host, sizeof(site->host));
	memcpy(site->route_path, s->route_path, sizeof(site->route_path));
	t->hashes[at] = hash_of(s->host, s->route_path);
	return t->sites[at] = site;
}

/* The members that `diagnose` judges are compared too, so that ordinary exchanges do not hide a bad one. */
static bool is_alike(const struct sample *a, const struct sample *b)
{
	return a->status == b->status && a->kind == b->kind && a->claims_https == b->claims_https &&
	       !a->origin[0] == !b->origin[0] && a->is_same_origin == b->is_same_origin &&
	       a->cookie_flaw == b->cookie_flaw && a->is_empty_page == b->is_empty_page &&
	       a->has_wrong_type == b->has_wrong_type && a->is_from_auth == b->is_from_auth &&
	       (a->status < 300 ||
		       (a->is_from_page == b->is_from_page &&
			       (a->use == SAMPLE_FOR_PAGE) == (b->use == SAMPLE_FOR_PAGE))) &&
	       text_eq(a->backend, b->backend) && text_eq(a->listener, b->listener);
}

static struct exchange *keep(struct site *site, const struct sample *s, uint64_t now_ms)
{
	struct exchange *e = site->exchanges, *oldest = e;

	for (; e < site->exchanges + EXCHANGES_PER_SITE && !is_alike(&e->last, s); e++)
		if (e->last_ms < oldest->last_ms)
			oldest = e;
	if (e == site->exchanges + EXCHANGES_PER_SITE)
		(e = oldest)->count = 0;
	e->count = now_ms - e->last_ms < EXCHANGE_KEPT_MS ? e->count + 1 : 1;
	e->last = *s;
	e->last_ms = now_ms;
	e->sequence = ++site->sequence;
	e->repeats = 0;
	return e;
}

/* Hashes the first folder of a path below the route's. Returns 0 if there is none. */
static uint64_t folder_bit(const struct site *site, const char *path)
{
	size_t n = strlen(site->route_path) + 1;
	const char *end = strlen(path) > n ? strchr(path + n, '/') : NULL;

	return end ? UINT64_C(1) << fnv32(FNV32_START, span_of(path, (size_t)(end - path))) % 64
		   : 0;
}

bool site_serves_folder(const struct site *site, const char *path)
{
	return site->folders & folder_bit(site, path);
}

/* --- redirect loops --- */

static struct redirect *find_redirect(
	struct exchange_table *t, const struct addr *client, uint32_t from, uint64_t now_ms)
{
	for (struct redirect *r = t->redirects; r < t->redirects + REDIRECTS_MAX; r++)
		if (r->from == from && now_ms - r->last_ms < REDIRECT_GAP_MS &&
			addr_ip_eq(&r->client, client))
			return r;
	return NULL;
}

static const struct redirect *count_redirect(
	struct exchange_table *t, const struct sample *s, uint64_t now_ms)
{
	struct redirect *r = find_redirect(t, &s->client, s->from, now_ms), *oldest = t->redirects;
	uint32_t count = r && r->to == s->to ? r->count + 1 : 1;

	for (size_t i = 1; !r && i < REDIRECTS_MAX; i++)
		if (t->redirects[i].last_ms < oldest->last_ms)
			oldest = &t->redirects[i];
	r = r ? r : oldest;
	*r = (struct redirect){s->client, s->from, s->to, count, now_ms};
	return r;
}

/* Tests whether the client's repeated redirects lead back to this one. Their order is of no use, because the
 * samples of a loop between HTTP and HTTPS come from two workers. */
static bool is_in_circle(struct exchange_table *t, const struct redirect *first, uint64_t now_ms)
{
	const struct redirect *r = first;
	uint32_t total = 0;

	for (unsigned i = 0; i < CIRCLE_MAX && r && r->count >= ROUNDS_MIN; i++) {
		total += r->count;
		r = find_redirect(t, &first->client, r->to, now_ms);
		if (r == first)
			return total >= LOOP_REDIRECTS;
	}
	return false;
}

/* --- streaks --- */

bool exchange_is_same_client(const struct addr *a, const struct addr *b)
{
	uint8_t key_a[ADDR_SOURCE_BYTES], key_b[ADDR_SOURCE_BYTES];

	addr_source_key(a, key_a);
	addr_source_key(b, key_b);
	return memcmp(key_a, key_b, 1 + 48 / 8) == 0;
}

static void extend(struct streak *run, const struct sample *s, uint64_t now_ms)
{
	unsigned i = 0;

	if (run->count == 0 || now_ms - run->last_ms >= EXCHANGE_KEPT_MS)
		*run = (struct streak){0};
	while (i < run->n_clients && !exchange_is_same_client(&run->clients[i], &s->client))
		i++;
	if (i == run->n_clients && i < STREAK_CLIENTS)
		run->clients[run->n_clients++] = s->client;
	run->last = *s;
	run->last_ms = now_ms;
	run->count++;
}

/* A client that ignores cookies loops on a site that works for browsers. */
static bool is_cookie_test(const struct sample *s)
{
	return s->sets_cookie && !s->cookie_flaw && !s->has_cookie;
}

static void add_redirect(
	struct exchange_table *t, struct site *site, struct exchange *e, uint64_t now_ms)
{
	const struct sample *s = &e->last;
	const struct redirect *r = is_cookie_test(s) ? NULL : count_redirect(t, s, now_ms);
	/* An alias never has the success that would end its loop, so that counts for the other host. */
	bool is_loop = (s->backend[0] || !s->leaves_host) && is_in_circle(t, r, now_ms);

	e->repeats = r ? r->count : 0;
	if (is_loop && site->loops.last.generation != s->generation)
		site->loops.count = 0;
	if (is_loop)
		extend(&site->loops, s, now_ms);
	/* Every site has this node's redirect to HTTPS, and every scanner gets it. */
	if (s->backend[0] || s->is_https || !text_starts(s->location, "https:"))
		extend(&site->redirects, s, now_ms);
}

static void add_websocket(struct site *site, const struct sample *s, uint64_t now_ms)
{
	if (s->status == 101) {
		site->upgraded = (struct sighting){now_ms, s->generation};
		site->websockets.count = 0;
	} else if (s->is_same_origin && (status_is_refusal(s->status) || s->status == 426)) {
		extend(&site->websockets, s, now_ms);
	}
}

static void end_streak(struct site *site, struct streak *run, enum site_fault fault)
{
	run->count = 0;
	if (site->fault == fault)
		site->fault = SITE_SOUND;
}

static void add_success(struct site *site, const struct sample *s, struct sighting now)
{
	const struct sample *loop = &site->loops.last;

	site->succeeded = now;
	site->folders |= folder_bit(site, s->path);
	/* A site whose pages loop still serves its static files. */
	if (site->fault != SITE_LOOPS || text_eq(s->path, "/") || s->use == SAMPLE_FOR_PAGE)
		end_streak(site, &site->redirects, SITE_LOOPS);
	if (text_eq(loop->path, s->path) &&
		(!loop->claims_https || addr_ip_eq(&loop->peer, &s->peer)))
		site->loops.count = 0;
}

/* A web server before a broken application still gives scanners its own 403, 404 and 405. */
static void add_server_response(struct site *site, const struct sample *s, struct sighting now)
{
	if (status_is_refusal(s->status)) {
		if (s->status != 403 || site->refusals.count == 0 ||
			site->refusals.last.status == 403 || text_eq(s->path, "/"))
			extend(&site->refusals, s, now.ms);
		return;
	}
	site->answered_ms = now.ms;
	if (s->status == 404 || s->status == 405)
		return;
	site->accepted = now;
	site->serves_root |= text_eq(s->path, "/");
	end_streak(site, &site->refusals, SITE_REFUSES);
	if (status_is_success(s->status) && site->fault == SITE_SOUND)
		site->tested.ms = 0; /* the next fault need not wait for the pause after a test */
}

void exchange_table_add(struct exchange_table *t, const struct sample *s, uint64_t now_ms)
{
	struct site *site = exchange_table_find(t, s->host, s->route_path);
	const struct sighting now = {now_ms, s->generation};
	struct exchange *e;

	if (!site)
		site = add_site(t, s, now_ms);
	if (!site)
		return;
	site->last_ms = now_ms;
	site->is_named |= s->is_named;
	e = keep(site, s, now_ms);
	if (s->kind == SAMPLE_WEBSOCKET && s->backend[0])
		return add_websocket(site, s, now_ms);
	if (s->location[0] && s->kind == SAMPLE_READ)
		add_redirect(t, site, e, now_ms);
	if (status_is_success(s->status))
		add_success(site, s, now);
	if (s->backend[0] && s->status < 500)
		add_server_response(site, s, now);
}
