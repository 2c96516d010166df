/* Counts offenses per key within a sliding window, in a table of fixed size (3.5 MiB).
 *
 * The window moves in 16 steps, so an offense counts for 15/16 of it or more, and never for longer.
 * A new key displaces the lowest count among eight, so a flood of single offenses does not erase
 * a client that is close to its limit. The caller supplies the time. */
#ifndef CONTROL_SECURITY_BANS_WINDOW_H
#define CONTROL_SECURITY_BANS_WINDOW_H

#include "base/mono.h"
#include "base/span.h"

enum { WINDOWS_KEYS = 65536 };

struct windows;

/* Returns NULL if out of memory. Release it with free(). */
struct windows *windows_new(void);

struct window_total {
	uint32_t offenses;
	bool has_local; /* this node saw one of the key's offenses itself */
};

/* Adds `n` offenses and returns the key's total. `key` is a secret hash and never 0. Each key has
 * one window length, from 1 s to 1 day. */
struct window_total windows_add(struct windows *w, uint64_t key, uint64_t window_ms,
	struct mono now, struct window_total n);

/* Forgets a key's offenses. */
void windows_reset(struct windows *w, uint64_t key);

/* Returns all counts as malloc'd bytes, or NULL if out of memory. */
uint8_t *windows_save(const struct windows *w, size_t *ret_n);

/* Sets the counts of the saved keys. */
void windows_restore(struct windows *w, struct span saved, struct mono now);

#endif
