/* What a node publishes about shared configurations (doc/internals/shared-configuration.md#records).
 * Any member can forge these, so only the permits in them prove anything.
 *
 * A decoder returns false, and gives a zeroed result, if the value is malformed or of another version.
 * It skips bytes after the last field. */
#ifndef ROLLOUT_RECORDS_H
#define ROLLOUT_RECORDS_H

#include "rollout/reason.h"

enum {
	ROLLOUT_RECORD_MAX = 480,
	ROLLOUT_AUTHOR_MAX = 64,
	ROLLOUT_KNOWN_MAX = 64,
	ROLLOUT_KEPT_MAX = 10, /* revisions in the history */
	ROLLOUT_LOST_MAX = 4,  /* lost edits in addition to those */
	ROLLOUT_HISTORY_MAX = ROLLOUT_KEPT_MAX + ROLLOUT_LOST_MAX,
	ROLLOUT_INDEX_MAX = 8192,
};

/* A node's progress with a proposal. The numbers of this and the next enums are sent. */
enum rollout_step {
	ROLLOUT_IDLE,
	ROLLOUT_CHECKING,
	ROLLOUT_READY,	 /* the check passed, and the node waits for a permit */
	ROLLOUT_TRYING,	 /* it has the permit */
	ROLLOUT_WORKING, /* it runs the revision, and its hosts have passed once */
	ROLLOUT_PASSED,	 /* the watch is over, and the node waits for the commit */
	ROLLOUT_FAILED,	 /* it refused the revision, or ended its trial */
};

enum rollout_phase {
	ROLLOUT_PHASE_NONE,
	ROLLOUT_PHASE_DRY_RUN,
	ROLLOUT_PHASE_CHECK,
	ROLLOUT_PHASE_TRY,
	ROLLOUT_PHASE_COMMIT,
	ROLLOUT_PHASE_FAILED,
};

enum rollout_result {
	ROLLOUT_PENDING,
	ROLLOUT_ACTIVE,
	ROLLOUT_VALID, /* a dry run passed */
	ROLLOUT_REFUSED,
	ROLLOUT_ROLLED_BACK,
	ROLLOUT_CONFLICT,
	ROLLOUT_ABANDONED,
	ROLLOUT_INCOMPLETE, /* committed, but not confirmed by every live node */
};

enum {
	ROLLOUT_HOLDS_VIP = 1,
	ROLLOUT_BUSY = 2,    /* the node is loading or saving a revision, or is about to */
	ROLLOUT_UNSAVED = 4, /* the last write failed */
	ROLLOUT_STUCK = 8,   /* the node cannot load the revision that it should run */
	ROLLOUT_NO_LISTENER = 16,
	ROLLOUT_UNTRUSTING = 32, /* none of its admin keys has signed the newest revision */
	/* The check has given this warning, for which the reason may have no room. */
	ROLLOUT_WARNS_OF_MIRROR = 64,
	ROLLOUT_WARNS_OF_CERTIFICATE = 128,
	ROLLOUT_WARNINGS = ROLLOUT_WARNS_OF_MIRROR | ROLLOUT_WARNS_OF_CERTIFICATE,
};

/* Returns the flags of the warnings that `text` contains. See rollout/warning_text.h. */
uint8_t rollout_warnings_in(const char *text);

/* Counts the parts of the running revision that do not work on a node. */
struct rollout_gaps {
	uint16_t ports;	 /* closed TCP ports of listeners */
	uint16_t others; /* other closed ports, and hosts without a certificate */
};

static inline bool rollout_has_gaps(const struct rollout_gaps *g)
{
	return g->ports > 0 || g->others > 0;
}

/* Returns a result's name in JSON, such as "rolled_back". */
const char *rollout_result_name(enum rollout_result result);

static inline bool rollout_is_trial(enum rollout_step step)
{
	return step >= ROLLOUT_TRYING && step <= ROLLOUT_PASSED;
}

/* The state of a node that uses a shared configuration. */
struct rollout_status {
	char name[ROLLOUT_NAME_MAX + 1]; /* "": the node uses none */
	struct permit commit;		 /* of the newest revision in its history */
	struct rollout_ref running;
	uint8_t flags;
	enum rollout_step step;
	uint8_t proposal[ROLLOUT_ID_BYTES]; /* the revision that `step` is about */
	uint64_t ticket;
	/* The cause of ROLLOUT_FAILED, a warning after a check or trial, or else why it is behind, or its
	 * first gap. */
	struct rollout_reason reason;
	struct rollout_gaps gaps;
};

/* The apply that runs on a node, or its last one if that failed. */
struct rollout_proposal {
	enum rollout_phase phase;
	char name[ROLLOUT_NAME_MAX + 1];
	struct rollout_ref ref;
	struct permit permit;	    /* the latest */
	enum rollout_result result; /* of ROLLOUT_PHASE_FAILED, like `reason` */
	struct rollout_reason reason;
};

/* Describes a committed revision. */
struct rollout_entry {
	struct permit commit;
	char author[ROLLOUT_AUTHOR_MAX + 1];
	uint32_t size, restores;
	bool is_lost;	  /* the newest revision does not descend from it */
	bool is_reported; /* it is lost, and no apply has been made since */
};

struct rollout_known {
	uint8_t ids[ROLLOUT_KNOWN_MAX][ROLLOUT_ID_BYTES];
	size_t n;
};

/* A node's history, without the revisions' bytes. */
struct rollout_index {
	struct rollout_entry entries[ROLLOUT_HISTORY_MAX]; /* the newest first */
	size_t n_entries;
	struct rollout_known known; /* for the header of the next revision */
};

struct span rollout_status_encode(const struct rollout_status *s, uint8_t buf[ROLLOUT_RECORD_MAX]);
bool rollout_status_decode(struct span value, struct rollout_status *ret);

/* The result is empty for ROLLOUT_PHASE_NONE. */
struct span rollout_proposal_encode(
	const struct rollout_proposal *p, uint8_t buf[ROLLOUT_RECORD_MAX]);
bool rollout_proposal_decode(struct span value, struct rollout_proposal *ret);

struct span rollout_index_encode(const struct rollout_index *index, uint8_t buf[ROLLOUT_INDEX_MAX]);
bool rollout_index_decode(struct span value, struct rollout_index *ret);

/* Write and read a list of ids. The history file has them too. */
void rollout_known_put(struct wire_writer *w, const struct rollout_known *known);
void rollout_known_read(struct wire_reader *r, struct rollout_known *ret);

#endif
