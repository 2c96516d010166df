/* Orders the clients that wait for one backend in one worker. A short burst is served first in, first
 * out. Once the oldest client has waited for 500 ms, the client addresses take turns. While clients
 * also give up, each address's newest client goes first, because it will still wait for its response.
 *
 *	backlog_rewind(b, now);
 *	while ((e = backlog_next(b)) != NULL)
 *		if (finds_server(e))
 *			backlog_remove(b, e, BACKLOG_SERVED, now);
 *
 * Any entry may be added or removed during such a pass. All structs start zeroed, and an empty backlog
 * owns no memory. Not thread-safe. */
#ifndef OVERLOAD_BACKLOG_H
#define OVERLOAD_BACKLOG_H

#include "base/list.h"
#include "base/mono.h"

enum { BACKLOG_BUCKETS = 4096 };

enum backlog_order { BACKLOG_ARRIVAL, BACKLOG_FAIR_OLDEST, BACKLOG_FAIR_NEWEST };

enum backlog_exit { BACKLOG_SERVED, BACKLOG_ABANDONED, BACKLOG_TIMED_OUT, BACKLOG_REFUSED };

/* Finds the entries with one key. Backlogs may share an index if they share no key. */
struct backlog_index {
	struct list _buckets[BACKLOG_BUCKETS];
};

struct backlog_entry {
	struct mono since;
	struct list _in_backlog, _in_source;
	struct backlog_source *_source;
};

struct backlog {
	struct list _entries; /* in order of arrival */
	struct list _sources; /* in order of their turns */
	/* Evidence that clients give up. */
	struct mono _losses_until;
	unsigned _loss_score;
	/* The current pass. */
	enum backlog_order _order;
	uint64_t _pass;
	struct list *_next_entry, *_next_source;
};

/* Adds a client. `key` is a secret hash of its address. Returns false if out of memory. */
bool backlog_add(struct backlog *b, struct backlog_index *index, struct backlog_entry *e,
	uint64_t key, struct mono now);
void backlog_remove(
	struct backlog *b, struct backlog_entry *e, enum backlog_exit how, struct mono now);

/* Records that a client has probably given up, although it stays queued. */
void backlog_note_abandoned(struct backlog *b, const struct backlog_entry *e, struct mono now);

/* Starts a pass over a backlog that is not empty. */
void backlog_rewind(struct backlog *b, struct mono now);

/* Returns each entry once, and then NULL. An entry that is not removed keeps its position. */
struct backlog_entry *backlog_next(struct backlog *b);

uint64_t backlog_key(const struct backlog_entry *e);

/* Return the oldest entry of all, and the newest entry with a key. NULL: there is none. */
struct backlog_entry *backlog_oldest(const struct backlog *b);
struct backlog_entry *backlog_newest_of(struct backlog_index *index, uint64_t key);

#endif
