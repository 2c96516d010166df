#include "overload/backlog.h"

#include <stdlib.h>

enum {
	BURST_MS = 500,
	/* Each served client takes 1 off the loss score. Newest-first starves old clients, so a few
	 * cancellations must not start it. A timeout weighs little, because that client was patient,
	 * and because newest-first causes timeouts itself. */
	SCORE_ABANDONED = 8,
	SCORE_TIMED_OUT = 2,
	SCORE_TOLERATED = 16,
	SCORE_MAX = 64,
};

/* The entries of one client address. It exists while there are any. */
struct backlog_source {
	uint64_t key;
	struct list in_bucket, in_backlog;
	struct list entries; /* in order of arrival */
	uint64_t pass;	     /* that `next` is valid for */
	struct list *next;
};

static struct list *bucket_of(struct backlog_index *index, uint64_t key)
{
	return list_lazy_init(&index->_buckets[key % BACKLOG_BUCKETS]);
}

static struct backlog_source *find_source(struct backlog_index *index, uint64_t key)
{
	const struct list *bucket = bucket_of(index, key);

	list_for_each (it, bucket) {
		struct backlog_source *s = container_of(it, struct backlog_source, in_bucket);

		if (s->key == key)
			return s;
	}
	return NULL;
}

static bool is_losing_clients(const struct backlog *b, struct mono now)
{
	return b->_loss_score > SCORE_TOLERATED && !mono_reached(now, b->_losses_until);
}

static bool has_outlasted_burst(const struct backlog_entry *e, struct mono now)
{
	return mono_reached(now, mono_add_ms(e->since, BURST_MS));
}

/* A loss is evidence for half as long as its client waited. */
static void note_loss(
	struct backlog *b, const struct backlog_entry *e, unsigned score, struct mono now)
{
	if (!has_outlasted_burst(e, now))
		return;
	b->_loss_score = b->_loss_score + score < SCORE_MAX ? b->_loss_score + score : SCORE_MAX;
	b->_losses_until.us = now.us + mono_diff_us(e->since, now) / 2;
}

bool backlog_add(struct backlog *b, struct backlog_index *index, struct backlog_entry *e,
	uint64_t key, struct mono now)
{
	struct backlog_source *s = find_source(index, key);
	struct list *sources = list_lazy_init(&b->_sources);

	if (!s) {
		s = malloc(sizeof(*s));
		if (!s)
			return false;
		*s = (struct backlog_source){.key = key};
		list_init(&s->entries);
		list_add_tail(bucket_of(index, key), &s->in_bucket);
		/* If every client has its own address, the turns alone decide the order. */
		list_add_tail(is_losing_clients(b, now) ? sources->next : sources, &s->in_backlog);
	}
	e->since = now;
	e->_source = s;
	list_add_tail(&s->entries, &e->_in_source);
	list_add_tail(list_lazy_init(&b->_entries), &e->_in_backlog);
	return true;
}

static struct list *step_in_source(const struct backlog *b, const struct list *from)
{
	return b->_order == BACKLOG_FAIR_NEWEST ? from->prev : from->next;
}

static void unlink_source(struct backlog *b, struct backlog_source *s)
{
	if (b->_next_source == &s->in_backlog)
		b->_next_source = s->in_backlog.next;
	list_del(&s->in_backlog);
}

static void unlink_entry(struct backlog *b, struct backlog_entry *e)
{
	if (b->_next_entry == &e->_in_backlog)
		b->_next_entry = e->_in_backlog.next;
	if (e->_source->next == &e->_in_source)
		e->_source->next = step_in_source(b, &e->_in_source);
	list_del(&e->_in_backlog);
	list_del(&e->_in_source);
	e->_source = NULL;
}

void backlog_remove(
	struct backlog *b, struct backlog_entry *e, enum backlog_exit how, struct mono now)
{
	struct backlog_source *s = e->_source;

	unlink_entry(b, e);
	if (list_is_empty(&s->entries)) {
		unlink_source(b, s);
		list_del(&s->in_bucket);
		free(s);
	} else if (how == BACKLOG_SERVED && b->_sources.prev != &s->in_backlog) {
		unlink_source(b, s);
		list_add_tail(&b->_sources, &s->in_backlog);
	}
	if (list_is_empty(&b->_entries))
		b->_loss_score = 0;
	else if (how == BACKLOG_SERVED && b->_loss_score > 0)
		b->_loss_score--;
	else if (how == BACKLOG_ABANDONED)
		note_loss(b, e, SCORE_ABANDONED, now);
	else if (how == BACKLOG_TIMED_OUT)
		note_loss(b, e, SCORE_TIMED_OUT, now);
}

void backlog_note_abandoned(struct backlog *b, const struct backlog_entry *e, struct mono now)
{
	note_loss(b, e, SCORE_ABANDONED, now);
}

void backlog_rewind(struct backlog *b, struct mono now)
{
	const struct backlog_entry *oldest = backlog_oldest(b);

	if (is_losing_clients(b, now))
		b->_order = BACKLOG_FAIR_NEWEST;
	else if (oldest && has_outlasted_burst(oldest, now))
		b->_order = BACKLOG_FAIR_OLDEST;
	else
		b->_order = BACKLOG_ARRIVAL;
	b->_pass++;
	b->_next_entry = b->_entries.next;
	b->_next_source = b->_sources.next;
}

static struct backlog_entry *next_by_arrival(struct backlog *b)
{
	struct list *it = b->_next_entry;

	if (it == &b->_entries)
		return NULL;
	b->_next_entry = it->next;
	return container_of(it, struct backlog_entry, _in_backlog);
}

struct backlog_entry *backlog_next(struct backlog *b)
{
	if (b->_order == BACKLOG_ARRIVAL)
		return next_by_arrival(b);
	for (; b->_next_source != &b->_sources; b->_next_source = b->_next_source->next) {
		struct backlog_source *s =
			container_of(b->_next_source, struct backlog_source, in_backlog);
		struct list *it = s->pass == b->_pass ? s->next : step_in_source(b, &s->entries);

		if (it == &s->entries)
			continue;
		s->pass = b->_pass;
		s->next = step_in_source(b, it);
		return container_of(it, struct backlog_entry, _in_source);
	}
	return NULL;
}

uint64_t backlog_key(const struct backlog_entry *e)
{
	return e->_source->key;
}

struct backlog_entry *backlog_oldest(const struct backlog *b)
{
	if (!b->_entries.next || list_is_empty(&b->_entries))
		return NULL;
	return container_of(b->_entries.next, struct backlog_entry, _in_backlog);
}

struct backlog_entry *backlog_newest_of(struct backlog_index *index, uint64_t key)
{
	struct backlog_source *s = find_source(index, key);

	return s ? container_of(s->entries.prev, struct backlog_entry, _in_source) : NULL;
}
