#include "control/security/bans/bans.h"

#include "base/array.h"
#include "base/search.h"
#include "control/backends/servers/servers.h"
#include "control/cluster/cluster.h"
#include "control/core/event_log.h"
#include "control/core/timer.h"
#include "control/core/workers/workers.h"
#include "log/log.h"
#include "runtime/snapshot.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
	LOG_FULL_MS = 3600 * 1000,
	PUBLISH_EVERY_MS = 100, /* each publication makes the workers check all connections */
};

struct bans {
	struct bans_deps deps;
	struct cluster_subscriber subscriber;
	struct ban *all; /* sorted */
	size_t n, n_automatic, room;
	bool changed;		/* not yet published to the workers */
	bool added;		/* open connections may need closing */
	struct mono full_again; /* earliest time for the next "full" warning */
	struct mono publish_at; /* earliest time for the next delayed publication */
	struct event *turn;	/* publishes a burst of changes at once */
};

/* --- the table --- */

static int compare(const struct addr_prefix *a, const struct addr_prefix *b)
{
	int command;

	if (a->addr.family != b->addr.family)
		return a->addr.family == AF_INET ? -1 : 1;
	command = memcmp(a->addr.ip, b->addr.ip, sizeof(a->addr.ip));
	return command ? command : (int)a->bits - (int)b->bits;
}

static size_t lower_bound(const struct bans *b, const struct addr_prefix *p)
{
	return SEARCH_FIRST(i, b->n, compare(&b->all[i].prefix, p) >= 0);
}

static struct ban *find(const struct bans *b, const struct addr_prefix *p)
{
	size_t at = lower_bound(b, p);

	return at < b->n && compare(&b->all[at].prefix, p) == 0 ? &b->all[at] : NULL;
}

/* --- to the workers --- */

static struct snapshot_bans *make_set(const struct bans *b)
{
	struct prefixset_prefix *prefixes = calloc(b->n + 1, sizeof(*prefixes));
	struct prefixset *set = NULL;

	for (size_t i = 0; prefixes && i < b->n; i++) {
		const struct addr_prefix *p = &b->all[i].prefix;

		addr_to_ipv6(&p->addr, prefixes[i].ip);
		prefixes[i].bits = (uint8_t)(p->bits + (p->addr.family == AF_INET ? 96 : 0));
	}
	if (prefixes)
		set = prefixset_new(prefixes, b->n);
	free(prefixes);
	return set ? snapshot_bans_new(set) : NULL;
}

static void publish(struct bans *b)
{
	struct worker_command command = {.kind = WORKER_CLOSE_BANNED, .reason = END_BANNED};
	struct snapshot_bans *set = b->n > 0 ? make_set(b) : NULL;

	if (b->n > 0 && !set) {
		log_error("bans",
			"out of memory: workers keep the previous ban list until the next change");
		return;
	}
	servers_set_bans(b->deps.servers, set);
	if (b->added)
		workers_broadcast(b->deps.workers, &command);
	b->changed = b->added = false;
}

static void on_publish(evutil_socket_t fd, short what, void *arg)
{
	struct bans *b = arg;

	(void)fd;
	(void)what;
	if (!b->changed)
		return;
	publish(b);
	b->publish_at = mono_add_ms(mono_now(), PUBLISH_EVERY_MS);
}

/* Only automatic bans wait for publish_at, because a flood can cause many. */
static void publish_soon(struct bans *b, const struct ban *cause)
{
	uint64_t wait_us = cause->is_automatic ? mono_diff_us(mono_now(), b->publish_at) : 0;

	b->changed = true;
	if (wait_us == 0 || !evtimer_pending(b->turn, NULL))
		timer_add_us(b->turn, wait_us);
}

/* --- items --- */

static void put(struct bans *b, const struct ban *ban)
{
	struct ban *old = find(b, &ban->prefix);
	size_t at = lower_bound(b, &ban->prefix);
	char key[BAN_KEY_MAX];

	if (old && old->stamp == ban->stamp && old->origin == ban->origin)
		return;
	if (!old && !ARRAY_RESERVE(b->all, b->room, b->n + 1)) {
		log_error("bans", "out of memory: %s is not banned on this node",
			ban_key_format(&ban->prefix, key));
		return;
	}
	if (!old) {
		if (at < b->n)
			memmove(&b->all[at + 1], &b->all[at], (b->n - at) * sizeof(*ban));
		b->n++;
		b->added = true;
		publish_soon(b, ban);
	}
	b->n_automatic -= old && old->is_automatic;
	b->n_automatic += ban->is_automatic;
	b->all[at] = *ban;
	if (ban->origin != cluster_self(b->deps.cluster))
		log_notice("bans", "%s is banned by node %s: %s", ban_key_format(&ban->prefix, key),
			cluster_member_name(b->deps.cluster, ban->origin), ban->value.reason);
}

/* This node's own command is in the log already. */
static void report_unban(struct bans *b, const char *key, uint64_t node)
{
	char text[sizeof(((struct event_record *)0)->text)];

	snprintf(text, sizeof(text), "%s is unbanned by node %s", key,
		cluster_member_name(b->deps.cluster, node));
	event_log_add_routine(b->deps.event_log, text);
	if (node != cluster_self(b->deps.cluster))
		log_notice("bans", "%s", text);
}

/* An expired ban keeps its timestamp; an unban has a newer one. An evicted tombstone has none. */
static void remove_ban(struct bans *b, struct ban *ban, const struct item *item)
{
	size_t at = (size_t)(ban - b->all);
	char key[BAN_KEY_MAX];

	ban_key_format(&ban->prefix, key);
	if (item->node == 0 || (item->stamp == ban->stamp && item->node == ban->origin))
		log_notice("bans", "%s is unbanned: the ban expired", key);
	else
		report_unban(b, key, item->node);
	b->n_automatic -= ban->is_automatic;
	publish_soon(b, ban);
	memmove(ban, ban + 1, (--b->n - at) * sizeof(*ban));
}

static void apply(struct bans *b, const struct item *item)
{
	struct ban ban = {.due = item->until, .stamp = item->stamp, .origin = item->node};
	struct ban *old;

	if (!ban_key_parse(item->key, &ban.prefix))
		return;
	old = find(b, &ban.prefix);
	if (ban_value_parse(item->value, &ban.value)) {
		ban.is_automatic = ban.value.for_ms > 0 && strncmp(ban.value.reason, BAN_AUTOMATIC,
								   strlen(BAN_AUTOMATIC)) == 0;
		put(b, &ban);
	} else if (old) {
		remove_ban(b, old, item);
	}
}

/* A missing item counts as deleted, because a full table evicts an old tombstone at once. */
static void apply_current(struct bans *b, struct span key)
{
	struct item item = {.key = key};

	cluster_item_find(b->deps.cluster, CLUSTER_ITEM_BAN, key, &item);
	apply(b, &item);
}

/* The item may have changed again since this event. */
static void on_item(void *arg, const struct item *told)
{
	if (told->kind == CLUSTER_ITEM_BAN)
		apply_current(arg, told->key);
}

void bans_apply_all(struct bans *b)
{
	struct item item;
	size_t cursor = 0;

	while (cluster_item_next(b->deps.cluster, CLUSTER_ITEM_BAN, &cursor, &item))
		apply(b, &item);
	if (b->changed)
		publish(b);
}

/* --- commands --- */

static bool set_item(
	struct bans *b, const struct addr_prefix *p, struct span value, uint64_t for_ms)
{
	struct mono until = for_ms > 0 ? mono_add_ms(mono_now(), for_ms) : (struct mono){0};
	struct cluster *cl = b->deps.cluster;
	char key[BAN_KEY_MAX];

	ban_key_format(p, key);
	if (!cluster_item_set_until(cl, CLUSTER_ITEM_BAN, span_str(key), value, until))
		return false;
	apply_current(b, span_str(key));
	return true;
}

/* Lifts the automatic ban that expires first. Returns false if there is none. */
static bool evict_automatic(struct bans *b)
{
	const struct ban *first = NULL;
	struct addr_prefix p;

	for (size_t i = 0; b->n_automatic > 0 && i < b->n; i++)
		if (b->all[i].is_automatic && (!first || b->all[i].due.us < first->due.us))
			first = &b->all[i];
	if (!first)
		return false;
	p = first->prefix;
	return set_item(b, &p, span_of(NULL, 0), 0);
}

/* Caps bans, so that a client with many addresses cannot crowd out server overrides. */
static bool is_full(struct bans *b, const struct addr_prefix *p)
{
	struct mono now = mono_now();

	if (find(b, p))
		return false;
	while (b->n >= BANS_MAX && evict_automatic(b))
		;
	if (b->n < BANS_MAX)
		return false;
	if (mono_reached(now, b->full_again)) {
		log_warning("bans",
			"%zu sources are banned: the limit is reached, so new bans are refused",
			b->n);
		b->full_again = mono_add_ms(now, LOG_FULL_MS);
	}
	return true;
}

static const char *add(struct bans *b, const struct addr_prefix *p, const struct ban_value *v)
{
	char value[BAN_VALUE_MAX];

	if (p->bits == 0)
		return "That would ban every client; to take this node out of service, stop it or "
		       "set its servers to maint.";
	if (p->addr.scope != 0)
		return "An address with an interface scope cannot be banned cluster-wide.";
	if (is_full(b, p))
		return "Limit reached: there are 16384 bans. Ban networks instead of addresses, or "
		       "unban some.";
	if (!set_item(b, p, span_str(ban_value_format(v, value)), v->for_ms))
		return "Limit reached: the cluster cannot store more overrides and bans. Ban "
		       "networks instead of addresses, or unban some.";
	return NULL;
}

const char *bans_set(struct bans *b, const struct addr_prefix *p, const struct ban_value *v)
{
	const char *wrong = add(b, p, v);

	if (b->changed)
		publish(b);
	return wrong;
}

const char *bans_import(struct bans *b, const struct addr_prefix *p, const struct ban_value *v)
{
	const struct ban *old = find(b, p);
	struct mono due = mono_add_ms(mono_now(), v->for_ms);

	if (old && (!old->due.us || (v->for_ms > 0 && old->due.us >= due.us)))
		return NULL;
	return add(b, p, v);
}

bool bans_set_automatic(struct bans *b, const struct addr_prefix *p, const struct ban_value *v)
{
	if (find(b, p) || (b->n_automatic >= BANS_AUTOMATIC_MAX && !evict_automatic(b)))
		return false;
	return add(b, p, v) == NULL;
}

/* Returns true if a ban covers the whole prefix. */
static bool is_covered(const struct bans *b, const struct addr_prefix *p)
{
	for (size_t i = 0; i < b->n; i++)
		if (b->all[i].prefix.bits <= p->bits && addr_in_prefix(&p->addr, &b->all[i].prefix))
			return true;
	return false;
}

const char *bans_lift(struct bans *b, const struct addr_prefix *p)
{
	if (!find(b, p))
		return is_covered(b, p) ? "Banned only as a part of a network: see 'show bans'."
					: "No such ban.";
	if (!set_item(b, p, span_of(NULL, 0), 0))
		return "Out of memory.";
	publish(b);
	return NULL;
}

/* --- reading --- */

const struct ban *bans_find(const struct bans *b, const struct addr_prefix *p)
{
	return find(b, p);
}

size_t bans_count(const struct bans *b)
{
	return b->n;
}

const struct ban *bans_at(const struct bans *b, size_t i)
{
	return &b->all[i];
}

/* --- life --- */

struct bans *bans_new(const struct bans_deps *deps)
{
	static const struct cluster_hooks hooks = {.item = on_item};
	struct bans *b = calloc(1, sizeof(*b));

	if (!b)
		return NULL;
	b->deps = *deps;
	b->turn = evtimer_new(deps->base, on_publish, b);
	if (!b->turn) {
		free(b);
		return NULL;
	}
	cluster_subscribe(deps->cluster, &b->subscriber, &hooks, b);
	return b;
}

void bans_free(struct bans *b)
{
	if (!b)
		return;
	event_free(b->turn);
	free(b->all);
	free(b);
}

uint64_t ban_remaining_s(const struct ban *ban, struct mono now)
{
	return mono_diff_us(now, ban->due) / 1000000;
}

static json_t *ban_json(const struct bans *b, const struct ban *ban, struct mono now)
{
	char key[BAN_KEY_MAX], since[LOG_TIME_MAX], until[LOG_TIME_MAX];
	uint64_t left_us = mono_diff_us(now, ban->due);

	return json_pack("{s:s,s:s,s:o,s:o,s:s,s:s}", "address", ban_key_format(&ban->prefix, key),
		"since", log_time(ban->stamp * 1000, since), "until",
		ban->due.us ? json_string(log_time(log_wall_us() + left_us, until)) : json_null(),
		"left_s",
		ban->due.us ? json_integer((json_int_t)ban_remaining_s(ban, now)) : json_null(),
		"node", cluster_member_name(b->deps.cluster, ban->origin), "reason",
		ban->value.reason);
}

bool ban_matches(const struct ban *ban, const struct addr_prefix *p)
{
	return !p || addr_in_prefix(&p->addr, &ban->prefix) || addr_in_prefix(&ban->prefix.addr, p);
}

json_t *bans_json(const struct bans *b, const struct addr_prefix *p)
{
	json_t *array = json_array();
	struct mono now = mono_now();

	for (size_t i = 0; array && i < bans_count(b); i++)
		if (ban_matches(bans_at(b, i), p) &&
			json_array_append_new(array, ban_json(b, bans_at(b, i), now)) < 0) {
			json_decref(array);
			array = NULL;
		}
	return array;
}
