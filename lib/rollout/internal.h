/* State and functions shared by the files of this folder. */
#ifndef ROLLOUT_INTERNAL_H
#define ROLLOUT_INTERNAL_H

#include "rollout/view.h"

enum { REJECTED_MAX = 16 };

/* The pages of a node that has published any. Any member can forge them, so a permit in them is trusted
 * only once it has been verified. */
struct pages {
	struct rollout_status status;
	struct rollout_proposal proposal;
	struct rollout_index index;
	bool has_status; /* false: `status` is the last one, from before a restart or an upgrade */
	bool has_index;
	bool trusts_commit, trusts_permit;
	uint32_t genuine_entries, forged_entries; /* bit i + 1: the result of verifying entry i */
};

/* A member of the cluster, which may be this node. */
struct peer {
	uint64_t id;
	char name[ROLLOUT_NODE_NAME_SIZE];
	enum rollout_presence presence;
	enum rollout_role role;
	struct pages *pages;	      /* NULL: none so far */
	struct mono grace_end;	      /* for a silent node; zero while it is live */
	struct mono status_grace_end; /* likewise, for one without a status */
	bool is_present;	      /* it is live or within its grace time */
	bool takes_part;	      /* it is present, and so is its status */
	struct mono behind_since;     /* zero unless it is live and behind */

	/* Its part in this node's apply. */
	uint64_t granted; /* the ticket in a published permit, or 0 */
};

/* This node's progress with a proposal. */
struct trial {
	enum rollout_step step;
	uint64_t origin;
	struct rollout_ref ref;
	struct rollout_revision *revision; /* NULL until it has been fetched */
	uint64_t ticket;
	struct mono deadline;
	bool is_dry_run, is_watched;
	char text[ROLLOUT_REASON_SIZE];
};

enum job { JOB_NONE, JOB_CHECK, JOB_LOAD };

/* A revision that failed to load. */
struct setback {
	struct rollout_ref ref;
	struct mono retry_at; /* zero: none failed */
};

struct fetch {
	struct rollout_ref ref;
	uint64_t node; /* 0: nothing is being fetched */
	struct mono started, progressed;
};

/* The apply that runs on this node. */
struct transaction {
	struct rollout_revision *revision; /* NULL: none */
	struct rollout_client client;
	struct rollout_proposal proposal;
	struct permit wanted;
	uint8_t reason_key[ROLLOUT_KEY_BYTES];
	bool has_reason_key;
	bool is_dry_run, is_abandoned, has_granted;
	struct mono deadline;
	struct mono refusal_end; /* the wait for further refusals; zero before the first */
};

struct rollout {
	const struct rollout_hooks *hooks;
	void *arg;
	char name[ROLLOUT_NAME_MAX + 1]; /* "": this node uses no shared configuration */
	struct mono now;
	bool holds_vip, is_paused, has_no_listener;
	bool has_news; /* a hook has reported a result during this run */

	uint8_t admin_keys[ROLLOUT_KEYS_MAX][PERMIT_PUBLIC_KEY_BYTES];
	uint8_t secret_keys[ROLLOUT_KEYS_MAX][ROLLOUT_KEY_BYTES];
	size_t n_admin_keys, n_secret_keys;

	struct peer **peers; /* by name */
	size_t n_peers;
	struct peer *self;

	struct history history;
	struct rollout_revision *running; /* NULL: only the local file */
	struct rollout_revision *kept;	  /* the last committed revision that ran, or NULL */
	struct trial trial;
	uint64_t rollbacks;

	enum job job;
	struct rollout_revision *job_revision;
	bool job_is_for_trial;
	struct setback head_setback, kept_setback;
	char load_error[ROLLOUT_REASON_SIZE];
	bool load_error_is_secret;
	struct rollout_gaps gaps;
	char first_gap[UINT8_MAX + 1];

	bool needs_index, needs_save, is_saving, is_unsaved;
	struct mono save_at;

	struct fetch fetch;
	struct rollout_ref requested; /* by rollout_request() */
	struct mono requested_until;
	struct rollout_revision *fetched;	   /* the result of that request */
	struct rollout_ref rejected[REJECTED_MAX]; /* committed, but unreadable here */
	size_t n_rejected;

	struct transaction transaction;
	struct rollout_proposal last_failed; /* of this node's applies */
	struct rollout_failure last_orphan;  /* a proposal whose node was lost */
};

static inline bool id_eq(const uint8_t *a, const uint8_t *b)
{
	return memcmp(a, b, ROLLOUT_ID_BYTES) == 0;
}

/* Accepts NULL, which gives the number 0. */
static inline const struct rollout_ref *ref_of(const struct rollout_revision *revision)
{
	static const struct rollout_ref none;

	return revision ? &revision->header.ref : &none;
}

/* Tests whether a node takes part in the applies of `name`. */
static inline bool peer_uses(const struct peer *p, const char *name)
{
	return p->takes_part && strcmp(p->pages->status.name, name) == 0;
}

/* Returns a node's newest verified commit of `name`, or NULL. */
const struct permit *peer_commit(const struct peer *p, const char *name);

/* Returns the node whose open proposal for `name` has precedence, or NULL. */
const struct peer *peers_best_proposer(const struct rollout *r, const char *name);

struct peer *peers_find(const struct rollout *r, uint64_t id);
void peers_update_presence(struct rollout *r);
bool rollout_verify(const struct rollout *r, const struct permit *p);

void rollout_log(struct rollout *r, enum rollout_level level, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

/* Packs a reason about a revision. A reason may quote the revision, so it is encrypted if `is_secret`. A node
 * without a key sends plain text, which is safe because it could not read the revision. */
void rollout_pack_reason(const struct rollout *r, const struct rollout_ref *ref, bool is_secret,
	const char *text, struct rollout_reason *ret);

/* Unpacks a reason about a revision, or says that it is encrypted. Returns `buf`. */
const char *rollout_unpack_reason(const struct rollout *r, const struct rollout_ref *ref,
	const struct rollout_reason *reason, char buf[UINT8_MAX + 1]);

/* Finds a revision that this node holds for any purpose, or returns NULL. */
struct rollout_revision *rollout_held(const struct rollout *r, const uint8_t *id);

/* replication.c: adds the commits whose revisions are here, and fetches the most urgent missing one. */
void replication_adopt(struct rollout *r);
void replication_fetch(struct rollout *r);

/* standing.c: returns a node's status, or NULL if it uses no shared configuration. */
const struct rollout_status *peer_status(const struct peer *p);

/* Returns the node that announces the newest revision, if no admin key of this node has signed that one. */
const struct peer *standing_untrusted_source(const struct rollout *r);
enum rollout_state standing_state(const struct rollout *r, const struct rollout_status *s);

/* Records since when each node has been behind. */
void standing_run(struct rollout *r);

/* trial.c: follows the proposals, and starts checks and loads. */
void trial_run(struct rollout *r);

/* Refuses the proposal, or ends its trial. */
void trial_fail(struct rollout *r, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* transaction.c: advances this node's apply. */
void transaction_run(struct rollout *r);

#endif
