/* State and functions shared by the files of this folder. A time of 0 means never. */
#ifndef DNSSYNC_PRIVATE_H
#define DNSSYNC_PRIVATE_H

#include "dnssync/dnssync.h"
#include "dnssync/mark.h"

/* An address that a member announces, or that a record with this cluster's mark has. */
struct dnssync_entry {
	struct dnssync_address a;
	bool is_announced, is_own;
	bool has_exited;
	bool marks_itself; /* its member is live, and has the same names */
	uint32_t grace_ms; /* for how long it may be lost without a sign of life */
	uint16_t port;
	bool has_tls;
	/* Of its standing. DNSSYNC_LOST and DNSSYNC_FORGOTTEN count as one, and only while in DNS. */
	struct mono since;

	/* Signs of life while its member is lost. */
	struct mono probe_at, replied_at;
	uint32_t heartbeat;	  /* the highest known */
	struct mono heartbeat_at; /* when a read found a higher one */
};

struct dnssync_name {
	bool is_known; /* the records were read */
	struct dnssync_record records[DNSSYNC_RECORDS_MAX];
	size_t n;
};

enum dnssync_phase { DNSSYNC_IDLE, DNSSYNC_READING, DNSSYNC_CHANGING };

struct dnssync {
	struct dnssync_config config;
	uint64_t names_digest;

	/* owner: addresses.c */
	uint32_t cluster;
	char node[DNSSYNC_NODE_SIZE];
	struct dnssync_entry entries[DNSSYNC_ADDRESSES_MAX];
	size_t n_entries;
	struct mono contested_at; /* when a lost member last threatened our records */

	/* owner: dnssync.c */
	enum dnssync_phase phase;
	unsigned rank; /* among the live members with the same names */
	bool is_alone; /* there is no such member */
	unsigned failures;
	uint32_t own_pass, last_pass;
	uint32_t heartbeat;
	uint64_t records_digest;
	bool is_stale; /* a member has read other records since */
	struct mono began_at, own_pass_at, last_pass_at, heartbeat_at;
	struct mono readable_since; /* the first of the latest reads in a row that succeeded */
	struct mono pending_since;  /* since when the known records have needed a change */
	struct mono not_before;

	/* owner: plan.c */
	struct dnssync_change changes[DNSSYNC_CHANGES_MAX];
	size_t n_changes;

	struct dnssync_name names[];
};

static inline bool dnssync_has_passed(struct mono now, struct mono since, uint64_t ms)
{
	return since.us == 0 || mono_reached(now, mono_add_ms(since, ms));
}

static inline bool dnssync_works(const struct dnssync_entry *e)
{
	return e->a.standing <= DNSSYNC_WAITING;
}

/* --- addresses.c --- */

/* Brings the entries up to date with the members and the known records. */
void dnssync_assess(
	struct dnssync *d, struct mono now, const struct dnssync_member *members, size_t n);

/* Notes the heartbeat in a record that was just read. */
void dnssync_note_mark(struct dnssync *d, struct mono now, const struct dnssync_record *r);

/* Returns the entry of a record that is this cluster's, or NULL. */
const struct dnssync_entry *dnssync_entry_of(
	const struct dnssync *d, const struct dnssync_record *r);

/* Returns the first name that has this address, or NULL. */
const struct dnssync_name *dnssync_first_name(const struct dnssync *d, struct dnssync_ip ip);

uint64_t dnssync_heartbeat_ms(const struct dnssync *d);

/* Test whether the address must leave DNS, and whether this node must write a heartbeat. */
bool dnssync_is_unwanted(const struct dnssync *d, struct mono now, const struct dnssync_entry *e);
bool dnssync_owes_heartbeat(const struct dnssync *d, struct mono now);

/* --- plan.c --- */

/* Fills d->changes from the known records. Waits are judged at `read_at`, because the records may be
 * that old. This node's marks get the heartbeat d->heartbeat + 1. */
void dnssync_make_plan(struct dnssync *d, struct mono now, struct mono read_at);

#endif
