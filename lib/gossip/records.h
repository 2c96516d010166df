/* Versioned records that each node publishes about itself (Scuttlebutt: van Renesse et al. 2008).
 *
 * Only its origin writes a record, and each write takes the origin's next version. One number
 * therefore describes a replica: it has every current record up to that version. A higher epoch
 * means that the origin restarted, and discards all its older records.
 *
 * Repair: nodes with equal records_hash() hold the same records. Otherwise they exchange entries
 * (records_digest) and compare them (records_compare). The node that is behind sends its entry, and
 * the other responds with as many records as fit:
 *
 *	for (e = asked; room && records_after(r, &e, &record); e.version = record.version)
 *		record_encode(&writer, &record);
 *
 * Each record names its predecessor, so a record that arrives out of order is usable while the gap
 * is being repaired. Any node may forward any record. A dead origin's records stay until it is
 * removed. Replicas with equal entries may differ in its very last writes.
 *
 * The caller checks that an origin is a member before records_merge() and records_compare(). No
 * clock, randomness or I/O. Not thread-safe. */
#ifndef GOSSIP_RECORDS_H
#define GOSSIP_RECORDS_H

#include "base/span.h"
#include "base/wire.h"

enum {
	RECORDS_VALUE_MAX = 480,   /* bytes of one value */
	RECORDS_KEYS_MAX = 256,	   /* records of one origin, withdrawn ones included */
	RECORDS_ORIGINS_MAX = 256, /* this node included */
	RECORDS_DIGEST_MAX = 32,   /* entries that one digest should carry at most */
	/* An encoded record fits in 512 bytes, including the 3-byte TLV header. */
	RECORD_HEAD_BYTES = 28,
	RECORD_BYTES_MAX = RECORD_HEAD_BYTES + RECORDS_VALUE_MAX,
	RECORDS_ENTRY_BYTES = 20,
};

/* Epochs and versions take 48 bits on the wire: milliseconds for 8,900 years. */
#define RECORDS_NUMBER_MAX ((UINT64_C(1) << 48) - 1)

enum records_status {
	RECORDS_STORED,		/* the replica changed */
	RECORDS_KNOWN,		/* not newer than the stored record */
	RECORDS_OWN_AHEAD,	/* this node lost state and must call records_restart() */
	RECORDS_TOO_LONG = -1,	/* the value, epoch or version is too large */
	RECORDS_FULL = -2,	/* RECORDS_KEYS_MAX or RECORDS_ORIGINS_MAX was reached */
	RECORDS_NO_MEMORY = -3, /* nothing changed; a repair will retry */
};

/* The version up to which a replica has all of an origin's records. */
struct records_entry {
	uint64_t origin, epoch, version;
};

struct record {
	uint64_t origin, epoch;
	uint64_t version;
	uint64_t after; /* version of the preceding current record; 0: none */
	uint16_t key;
	struct span value; /* empty: withdrawn */
};

struct records;

/* Called for each record that changes or disappears. It may read records but not change them. */
typedef void records_changed_cb(void *arg, uint64_t origin, uint16_t key);

/* Creates a replica with `self` as its first origin. Returns NULL if memory runs out. */
struct records *records_new(uint64_t self, uint64_t epoch, records_changed_cb *changed, void *arg);
void records_free(struct records *r); /* NULL is allowed */

/* Writes a record of this node without calling `changed`. `ret` is the record to send, borrowed
 * until the next change. Returns RECORDS_KNOWN if the value is unchanged. */
enum records_status records_publish(
	struct records *r, uint16_t key, struct span value, struct record *ret);

/* Moves this node's records to a higher epoch. Other nodes discard theirs and fetch them again. */
void records_restart(struct records *r, uint64_t epoch);

/* Clears this node's records and sets its epoch for an upgrade handoff. Then pass the previous
 * process's records to records_restore() in version order. Neither calls `changed`. */
void records_resume(struct records *r, uint64_t epoch);
enum records_status records_restore(struct records *r, const struct record *record);

/* Merges a received record. */
enum records_status records_merge(struct records *r, const struct record *record);

/* Drops all records of another origin. */
void records_forget(struct records *r, uint64_t origin);

/* Returns a record's value, or an empty span. It is borrowed until the next change. */
struct span records_value(const struct records *r, uint64_t origin, uint16_t key);

/* Finds the origin's record with the lowest key at or above `key`. Skips withdrawn records. */
bool records_next(const struct records *r, uint64_t origin, uint32_t key, struct record *ret);

/* Returns the hash of all entries, in constant time. */
uint64_t records_hash(const struct records *r);

/* Adds an empty entry for an unknown origin, so that a digest prompts others to send its
 * records. */
void records_expect(struct records *r, uint64_t origin);

/* Returns up to `n` entries. Successive calls rotate through all origins. */
size_t records_digest(struct records *r, struct records_entry *ret, size_t n);

enum records_difference {
	RECORDS_EQUAL,
	RECORDS_BEHIND, /* request the records after the returned entry */
	RECORDS_AHEAD,	/* send the records after the returned entry */
	RECORDS_SELF,	/* same meaning as RECORDS_OWN_AHEAD */
};

/* Compares another node's entry with the local one. An unknown origin counts as version 0. A newer
 * epoch discards the origin's records immediately. */
enum records_difference records_compare(
	struct records *r, const struct records_entry *theirs, struct records_entry *ret);

/* Finds the next record after an entry, in version order. An older epoch starts from the first
 * record. Returns false at the end, for an unknown origin and for a newer epoch. */
bool records_after(const struct records *r, const struct records_entry *entry, struct record *ret);

/* Encodes and decodes TLV bodies. A decoded record borrows from the body. Decoding fails on an
 * invalid length, origin 0, or `after` not below the version. */
void record_encode(struct wire_writer *w, const struct record *record);
bool record_decode(struct span body, struct record *ret);
void records_entry_encode(struct wire_writer *w, const struct records_entry *entry);
bool records_entry_decode(struct wire_reader *r, struct records_entry *ret);

#endif
