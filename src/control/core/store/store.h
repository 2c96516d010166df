/* Writes the files in state_dir. A background thread writes, syncs and renames each file, so
 * that replacement is atomic and a slow disk cannot delay heartbeats. Queued writes to one file
 * are merged.
 *
 * A failure is logged once per cause. The caller checks store_error() and retries. */
#ifndef CONTROL_CORE_STORE_STORE_H
#define CONTROL_CORE_STORE_STORE_H

#include "base/list.h"
#include "base/mono.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Replacing a file of up to this size costs the disk little more than changing it. */
enum { STORE_SMALL_BYTES = 16384 };

struct event_base;
struct store;

struct store_waiter {
	void (*cb)(void *arg);
	void *arg;
	struct list _node; /* private from here on */
	uint64_t _until;
};

/* Also returns NULL if the thread cannot start. */
struct store *store_new(struct event_base *base, const char *dir);

/* Finishes the queued writes without calling any waiter. Accepts NULL. */
void store_free(struct store *s);

/* Queues a replacement of the file. Takes ownership of `text`, a malloc'd string. */
void store_write(struct store *s, const char *name, char *text);

/* Works like store_write(), for `size` bytes of any value. Such a file gets no appends. */
void store_write_bytes(struct store *s, const char *name, void *bytes, size_t size);

/* Queues an append, and takes ownership of `text`. After a failure the file may end in mid-line
 * and must be rewritten. */
void store_append(struct store *s, const char *name, char *text);

/* Queues a change in two forms that mean the same to the file's reader, and takes ownership of both.
 * Appends `tail` if the file is as this store left it, and stays below twice the size of `text`.
 * Otherwise replaces the file with `text`. A crash can leave part of `tail`.
 * Such a file gets no store_append(). */
void store_update(struct store *s, const char *name, char *text, char *tail);

/* Returns the errno of the file's last completed write, ENOMEM if none could be queued, or 0. */
int store_error(const struct store *s, const char *name);

/* Calls the waiter once, from the loop, when all writes so far have finished or failed. Returns
 * false, and never calls it, if none is pending. */
bool store_wait(struct store *s, struct store_waiter *waiter);

/* Suspend and resume writing. Writes queue up in between. */
void store_freeze(struct store *s);
void store_thaw(struct store *s);

/* Stops writing permanently, because another process now owns the directory. */
void store_abandon(struct store *s);

/* Returns when the write in progress began, or zero. */
struct mono store_busy_since(const struct store *s);

/* Returns the number of writes requested so far. */
uint64_t store_writes(const struct store *s);

/* Cancels a wait. Safe on a waiter that is zeroed or has been called. */
void store_cancel(struct store_waiter *waiter);

/* Replaces a file synchronously, for use at startup. Returns 0 or an errno. */
int store_write_now(const char *dir, const char *name, const char *text);

#endif
