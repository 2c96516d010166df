/* Each target's queue is a set of cluster items. An entry is written at the lowest precedence and
 * deleted after its delivery, so a late duplicate cannot bring it back. */
#include "base/wire.h"
#include "control/monitoring/alerts/internal.h"
#include "log/log.h"

enum {
	KEY_BYTES = 17,
	KEEP_MS = 86400000,
	DOUBT_MS = 60000, /* the time for a reconnected node's false alerts to recover */
};

_Static_assert(KEY_BYTES + NOTICE_BYTES_MAX <= CLUSTER_VALUE_MAX, "an entry fits in an item");

static struct span entry_key(uint64_t target, uint64_t id, uint8_t buf[KEY_BYTES])
{
	struct wire_writer w = wire_write(buf, KEY_BYTES);

	wire_put_u8(&w, 'q');
	wire_put_u64(&w, target);
	wire_put_u64(&w, id);
	return span_of(buf, KEY_BYTES);
}

struct entry {
	uint64_t target, id;
	struct span value;
};

static bool next_entry(const struct alerts *a, size_t *cursor, struct entry *ret)
{
	struct item item;

	while (cluster_item_next(a->deps.cluster, CLUSTER_ITEM_ALERT, cursor, &item)) {
		struct wire_reader r = wire_read(item.key);

		if (item.key.n != KEY_BYTES || wire_u8(&r) != 'q' || item.value.n == 0)
			continue;
		ret->target = wire_u64(&r);
		ret->id = wire_u64(&r);
		ret->value = item.value;
		return true;
	}
	return false;
}

void outbox_count(struct alerts *a)
{
	struct entry e;

	for (size_t i = 0; i < a->policy.n_targets; i++)
		a->policy.targets[i].queued = 0;
	for (size_t cursor = 0; next_entry(a, &cursor, &e);)
		for (size_t i = 0; i < a->policy.n_targets; i++)
			a->policy.targets[i].queued += a->policy.targets[i].id == e.target;
}

size_t outbox_length(const struct alerts *a, uint64_t target)
{
	for (size_t i = 0; i < a->policy.n_targets; i++)
		if (a->policy.targets[i].id == target)
			return a->policy.targets[i].queued;
	return 0;
}

void outbox_remove(struct alerts *a, uint64_t target, uint64_t id)
{
	uint8_t key[KEY_BYTES];

	cluster_item_set(
		a->deps.cluster, CLUSTER_ITEM_ALERT, entry_key(target, id, key), span_of(NULL, 0));
}

/* A node that loses its network sees every backend and member fail, and cannot report that. Once
 * it is back, the other members' alert about it shows that the fault was its own. */
static bool is_doubtful(const struct alerts *a, const struct notice *n)
{
	struct notice lost;

	if (!n->isolated || n->state != NOTICE_FIRING ||
		!conditions_find(a, ALERTS_MEMBER_LOST, n->node, &lost) || lost.isolated)
		return false;
	if (lost.state == NOTICE_FIRING) {
		const struct cluster_member *m = cluster_find_name(a->deps.cluster, n->node);

		return cluster_is_live(m);
	}
	return lost.wall_ms > n->wall_ms && log_wall_us() / 1000 - lost.wall_ms < DOUBT_MS;
}

static bool is_queued(const struct alerts *a, uint64_t target, uint64_t id)
{
	uint8_t key[KEY_BYTES];

	return cluster_item(a->deps.cluster, CLUSTER_ITEM_ALERT, entry_key(target, id, key)).n > 0;
}

static void count_drop(struct alerts *a, uint64_t target, const struct notice *n, const char *why)
{
	struct target *t = targets_find(a, target);

	log_warning("alerts", "dropped a notification for %s, because %s: %s",
		t ? t->conf->name : "a target that this node does not have", why, n->text);
	if (t)
		t->dropped++;
}

/* Tests whether this is the latest notice of an alert that is still firing. */
static bool is_current(const struct alerts *a, const struct notice *n)
{
	struct notice last;

	return n->state == NOTICE_FIRING && conditions_find(a, n->kind, n->subject, &last) &&
	       last.id == n->id;
}

/* Drops the oldest notice that is only history, if there is one. */
static void make_room(struct alerts *a, struct policy_target *t)
{
	struct notice n, oldest = {.wall_ms = UINT64_MAX};
	struct entry e;

	for (size_t cursor = 0; next_entry(a, &cursor, &e);)
		if (e.target == t->id && notice_decode(e.value, &n) && n.id == e.id &&
			n.wall_ms < oldest.wall_ms && !is_current(a, &n))
			oldest = n;
	if (oldest.wall_ms == UINT64_MAX)
		return;
	count_drop(a, t->id, &oldest, "the queue is full");
	outbox_remove(a, t->id, oldest.id);
	t->queued--;
}

void outbox_add(struct alerts *a, const struct notice *n, const struct notice *alert)
{
	uint8_t key[KEY_BYTES], buf[NOTICE_BYTES_MAX];
	struct span value = notice_encode(n, buf);

	for (size_t i = 0; i < a->policy.n_targets; i++) {
		struct policy_target *t = &a->policy.targets[i];
		struct target *own = targets_find(a, t->id);

		if (n->severity < t->min_severity)
			continue;
		if (alert && is_queued(a, t->id, alert->id) &&
			(n->state == NOTICE_FIRING || is_doubtful(a, alert))) {
			outbox_remove(a, t->id, alert->id);
			if (n->state != NOTICE_FIRING)
				continue;
			t->queued--;
			if (own) /* after a permanent error, the reminder still gets its attempt */
				own->attempted = 0;
		}
		if (t->queued >= ALERTS_QUEUE_MAX)
			make_room(a, t);
		if (t->queued < ALERTS_QUEUE_MAX &&
			cluster_item_suggest(a->deps.cluster, CLUSTER_ITEM_ALERT,
				entry_key(t->id, n->id, key), value))
			t->queued++;
		else
			count_drop(a, t->id, n, "the queue is full");
	}
}

size_t outbox_oldest(const struct alerts *a, uint64_t target, struct notice ret[CHAT_API_BATCH_MAX])
{
	struct notice notice;
	struct entry e;
	size_t n = 0;

	for (size_t cursor = 0; next_entry(a, &cursor, &e);) {
		size_t at = n;

		if (e.target != target || !notice_decode(e.value, &notice) || notice.id != e.id ||
			is_doubtful(a, &notice))
			continue;
		while (at > 0 && ret[at - 1].wall_ms > notice.wall_ms)
			at--;
		if (at == CHAT_API_BATCH_MAX)
			continue;
		n += n < CHAT_API_BATCH_MAX;
		memmove(&ret[at + 1], &ret[at], (n - at - 1) * sizeof(*ret));
		ret[at] = notice;
	}
	return n;
}

/* Age alone is not enough, because the writer's clock may be wrong. */
static bool is_undeliverable(struct alerts *a, uint64_t target)
{
	const struct target *t = targets_find(a, target);

	return t ? t->failures > 0 : !peers_sender(a, target);
}

/* Removes one entry per call, because a removal ends the iteration. */
void outbox_expire(struct alerts *a)
{
	uint64_t now_ms = log_wall_us() / 1000;
	struct notice n;
	struct entry e;

	for (size_t cursor = 0; next_entry(a, &cursor, &e);) {
		if (!notice_decode(e.value, &n) || n.wall_ms + KEEP_MS > now_ms ||
			is_current(a, &n) || !is_undeliverable(a, e.target))
			continue;
		count_drop(a, e.target, &n, "it was not delivered within 24 hours");
		outbox_remove(a, e.target, e.id);
		return;
	}
}
