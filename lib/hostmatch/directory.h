/* Merges announcements into one table from a name to the listeners that can serve it. Each listener
 * has a tag, and a set of listeners has the bits of their tags. Tag 0 stands for all servers
 * without an announcement. Build the table on one thread; any thread may then search it. */
#ifndef HOSTMATCH_DIRECTORY_H
#define HOSTMATCH_DIRECTORY_H

#include "hostmatch/announcement.h"
#include "hostmatch/hostmatch.h"

enum { DIRECTORY_TAGS = 64, DIRECTORY_UNANNOUNCED = 1 /* the bit of tag 0 */ };

/* A pattern that some listener restricts. */
struct directory_restricted {
	struct directory_restricted *next;
	const char *pattern;
	const uint64_t *serving;
	uint64_t with[5]; /* the listeners that set each flag from ANNOUNCED_AUTH on */
};

struct directory {
	uint64_t tags;	     /* all listeners */
	uint64_t acme;	     /* the listeners that respond to challenges */
	uint64_t incomplete; /* listeners that cannot serve all that the others can */
	struct directory_restricted *restricted;
	/* private */
	struct arena *arena;
	struct hostmatch *match;
	struct directory_entry *entries;
	size_t n_entries, room;
	unsigned n_tags;
};

struct directory_result {
	uint64_t serving; /* 0: none */
	/* The name's round-robin position, which callers advance. NULL if nothing serves the name. */
	_Atomic uint64_t *cursor;
};

/* Creates a table for at most `n_hosts` announced hosts. The arena owns it. */
struct directory *directory_new(struct arena *a, size_t n_hosts);

/* Adds a listener's hosts. Returns its tag, or 0 if all tags are taken. */
unsigned directory_add(struct directory *d, const struct announced_listener *l);

/* Like directory_add(), but faster, for a listener with the same hosts as the one with tag `equal`. */
unsigned directory_add_equal(
	struct directory *d, const struct announced_listener *l, unsigned equal);

/* Completes the table. `seed` varies the first round-robin positions between tables. */
void directory_finish(struct directory *d, uint64_t seed);

/* Finds the listeners in `among` that can serve a normalized name. Each listener counts with its
 * most specific pattern. The most specific pattern that any can serve wins. There, listeners whose
 * routes are all usable win over those with only some. */
struct directory_result directory_search(
	const struct directory *d, struct span name, uint64_t among);

#endif
