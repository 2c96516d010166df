/* Keeps the A and AAAA records of some names equal to the public addresses of the members that can
 * serve. doc/internals/dns-failover.md has the rules and their reasons.
 *
 * The library has no clock, I/O or randomness, and is not thread-safe. It works in passes. A pass reads
 * the records of all names, and then makes the changes that follow from them. Once a second:
 *
 *	dnssync_update(d, now, cluster, members, n);
 *	while (dnssync_next_probe(d, now, &probe))
 *		start_probe(&probe);		// later: dnssync_probe_replied()
 *	if (dnssync_begin(d, now))
 *		start_reading();
 *
 * When the records have arrived:
 *
 *	dnssync_set_records(d, now, i, records, n);	// for each name
 *	n = dnssync_plan(d, now, &changes);
 *	...						// dnssync_applied() for each change that was made
 *	dnssync_end(d, now, DNSSYNC_DONE, 0);
 *
 * Publish dnssync_fill_status() once a second and after dnssync_plan(). */
#ifndef DNSSYNC_DNSSYNC_H
#define DNSSYNC_DNSSYNC_H

#include "base/mono.h"
#include "dnssync/status.h"

enum {
	DNSSYNC_RECORDS_MAX = 32,   /* of one name */
	DNSSYNC_ADDRESSES_MAX = 64, /* of all members, present and former */
	DNSSYNC_CHANGES_MAX = 200,  /* of one pass, which is Cloudflare's limit for a batch */
	DNSSYNC_NODE_SIZE = 64,
	DNSSYNC_ID_SIZE = 65,
	DNSSYNC_COMMENT_SIZE = 501,
	DNSSYNC_PROBE_TIMEOUT_MS = 4500,
};

/* What is known about the member that has, or had, an address. The first two are in working order. */
enum dnssync_standing {
	DNSSYNC_SERVING,
	DNSSYNC_WAITING, /* it lacks a certificate or has just started, so it is not added yet */
	DNSSYNC_DRAINED,
	DNSSYNC_CLOSED,	   /* it cannot accept connections at this address */
	DNSSYNC_LOST,	   /* it is dead, stopped or unknown */
	DNSSYNC_FORGOTTEN, /* it was removed from the cluster */
	DNSSYNC_OBSOLETE,  /* it has other addresses now */
};

/* Completes a sentence that begins with the node's name, such as "is drained". */
const char *dnssync_standing_text(enum dnssync_standing standing);

struct dnssync_address {
	struct dnssync_ip ip;
	char node[DNSSYNC_NODE_SIZE];
	enum dnssync_standing standing;
};

struct dnssync_record {
	char id[DNSSYNC_ID_SIZE];
	struct dnssync_ip ip;
	uint32_t ttl; /* seconds; 1 leaves it to the provider */
	bool is_proxied;
	char comment[DNSSYNC_COMMENT_SIZE];
	struct mono _seen_at;
};

struct dnssync_event {
	size_t name;
	struct dnssync_ip ip;
	const struct dnssync_address *of; /* NULL: the address is no member's */
	bool is_added;
	bool is_own; /* this node made the change; otherwise a read found it */
};

/* --- Lifecycle --- */

struct dnssync_config {
	const char *const *names; /* not kept; other functions take an index into this array */
	size_t n_names;
	/* Reports an address that has entered or left DNS. It must not call the library. */
	void (*changed)(void *arg, const struct dnssync_event *e);
	/* Tests whether a node was removed by `leave` or `forget`. */
	bool (*is_removed)(void *arg, const char *node);
	void *arg;
};

struct dnssync;

/* Returns NULL if out of memory. dnssync_free() accepts NULL. */
struct dnssync *dnssync_new(const struct dnssync_config *config);
void dnssync_free(struct dnssync *d);

/* Tests whether the instance was created for these names. */
bool dnssync_has_names(const struct dnssync *d, const char *const *names, size_t n);

/* --- Members --- */

struct dnssync_member {
	const char *name;
	/* It is alive, and confirms that it hears this node. Otherwise its status may be outdated. */
	bool is_live;
	bool has_exited; /* it is not live because its process is known to have ended */
	bool is_drained;
	bool is_private;    /* it is known to have no public address */
	struct span status; /* what it has published; may be empty */
};

/* Reports all members, this node first. `cluster` tells this cluster's records from those of others. */
void dnssync_update(struct dnssync *d, struct mono now, uint32_t cluster,
	const struct dnssync_member *members, size_t n);

/* Sets the members of `s` that describe this node's passes. */
void dnssync_fill_status(const struct dnssync *d, struct dnssync_status *s);

struct dnssync_probe {
	struct dnssync_ip ip;
	uint16_t port;
	bool has_tls;
};

/* Fetches the next public port of a lost member to try, or returns false. */
bool dnssync_next_probe(struct dnssync *d, struct mono now, struct dnssync_probe *ret);

/* Reports that a program has responded at that port. An accepted connection alone does not count. */
void dnssync_probe_replied(struct dnssync *d, struct mono now, struct dnssync_ip ip);

/* --- Passes --- */

/* Begins a pass if one is due and none is running. */
bool dnssync_begin(struct dnssync *d, struct mono now);

/* Stores the records of a name, at most DNSSYNC_RECORDS_MAX. */
void dnssync_set_records(struct dnssync *d, struct mono now, size_t name,
	const struct dnssync_record *records, size_t n);

/* Reports that a name cannot be read or managed, so that nothing is planned for it. */
void dnssync_skip_name(struct dnssync *d, size_t name);

enum dnssync_action { DNSSYNC_ADD, DNSSYNC_MARK, DNSSYNC_DELETE };

struct dnssync_change {
	enum dnssync_action action; /* DNSSYNC_MARK sets the comment */
	size_t name;
	struct dnssync_record record; /* as it will be; an addition has no id */
};

/* Returns the number of changes to make, which stay valid until dnssync_end(). The marks and deletions
 * of one name must be made all together or not at all, and a mark must fail if its record is gone. */
size_t dnssync_plan(struct dnssync *d, struct mono now, const struct dnssync_change **ret);

/* Reports that change `i` was made. Ignores an index that is out of range. */
void dnssync_applied(struct dnssync *d, struct mono now, size_t i);

enum dnssync_result {
	DNSSYNC_DONE,
	DNSSYNC_FAILED, /* the read, or one of the changes */
};

/* Ends the pass. After a failure, the next one waits for at least `retry_after_s`. */
void dnssync_end(
	struct dnssync *d, struct mono now, enum dnssync_result result, unsigned retry_after_s);

/* --- Status --- */

/* Returns the number of passes in a row that have failed. */
unsigned dnssync_failures(const struct dnssync *d);

/* Returns the records of a name as last read or written, or NULL if they are unknown. */
const struct dnssync_record *dnssync_records(const struct dnssync *d, size_t name, size_t *ret_n);

/* Returns the first of these records that has the address, or NULL. */
const struct dnssync_record *dnssync_find(
	const struct dnssync_record *records, size_t n, struct dnssync_ip ip);

/* Returns the member's address that a record has, or NULL if the record is left alone. */
const struct dnssync_address *dnssync_owner(
	const struct dnssync *d, const struct dnssync_record *record);

/* Returns address `i` of those that members have announced, or NULL past the end. */
const struct dnssync_address *dnssync_announced(const struct dnssync *d, size_t i);

#endif
