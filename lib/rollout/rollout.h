/* Decides which revision of a shared configuration a node runs, and conducts the applies that start on it
 * (doc/internals/shared-configuration.md).
 *
 * The caller reports what it learns, and then calls rollout_run(), which acts through the hooks. A hook may
 * report a result at once, but must not call rollout_run(). No clock or I/O. Not thread-safe. */
#ifndef ROLLOUT_ROLLOUT_H
#define ROLLOUT_ROLLOUT_H

#include "base/mono.h"
#include "rollout/history.h"

enum {
	ROLLOUT_NODE_NAME_SIZE = 256,
	ROLLOUT_GRACE_MS = 4000,   /* a node that stops responding still takes part for this long */
	ROLLOUT_TRIAL_MS = 120000, /* the longest wait for a permit, and the longest trial */
	ROLLOUT_RETRY_MS = 5000,   /* after a failure to load or to save */
};

enum rollout_page { ROLLOUT_PAGE_STATUS, ROLLOUT_PAGE_PROPOSAL, ROLLOUT_PAGE_INDEX };
enum rollout_level { ROLLOUT_INFO, ROLLOUT_WARNING, ROLLOUT_ERROR };

struct rollout_hooks {
	/* Verifies a revision's signature and reads its header. Returns NULL or an error. */
	const char *(*read)(void *arg, struct span bytes, struct rollout_header *ret);
	uint64_t (*random)(void *arg);
	/* Replaces a page of this node. An empty value withdraws it. */
	void (*publish)(void *arg, enum rollout_page page, struct span value);
	/* Starts or continues fetching a revision from a node, and returns when data last arrived. A NULL
	 * `id` cancels that. The result goes to rollout_fetched(). */
	struct mono (*fetch)(void *arg, uint64_t node, const uint8_t *id);
	/* Test a revision without a change, and switch to one or to none. Only one of the two runs at a
	 * time, and ends with rollout_done(). The revision is valid until then. `is_watched` says that a watch may follow. */
	void (*check)(void *arg, const struct rollout_revision *revision, bool is_watched);
	void (*load)(void *arg, const struct rollout_revision *revision);
	/* Starts or stops comparing the hosts with their state at the last check: see rollout_watched(). */
	void (*watch)(void *arg, bool on);
	/* The running revision is committed, so the next start must load it. save() follows. */
	void (*keep)(void *arg);
	/* Writes the history and the kept revision, and ends with rollout_saved(). */
	void (*save)(void *arg, const struct history *history);
	void (*log)(void *arg, enum rollout_level level, const char *text);
};

struct rollout_setup {
	const struct rollout_hooks *hooks;
	void *arg;
	uint64_t self;
	const char *node;		     /* this node's name */
	const char *name;		     /* of the configuration that it uses, or NULL */
	struct span history;		     /* the file, or empty */
	const struct rollout_header *header; /* of the revision that it started with, or NULL */
	struct span bytes;		     /* of that revision */
};

struct rollout;

/* Keeps only `hooks` and `arg` of the setup. Returns NULL if out of memory. */
struct rollout *rollout_new(const struct rollout_setup *setup);
void rollout_free(struct rollout *r);

/* Acts on the current state. Call it after any input, and at least once a second. Returns whether work is
 * in progress, in which case the next call is due in about 100 ms. */
bool rollout_run(struct rollout *r, struct mono now);

/* --- input about this node --- */

/* Copies the public admin keys, and the keys that encrypt revisions, the active one first. */
void rollout_set_keys(struct rollout *r, struct permit_keys admin,
	const uint8_t (*secret)[ROLLOUT_KEY_BYTES], size_t n_secret);
void rollout_set_holds_vip(struct rollout *r, bool holds);
void rollout_set_has_listener(struct rollout *r, bool has_listener);

/* Reports what does not work of the running revision. `text` describes the first gap, and is copied. */
void rollout_set_gaps(struct rollout *r, struct rollout_gaps gaps, const char *text);

/* While the node stops or upgrades, it starts no work and its own apply ends. */
void rollout_set_paused(struct rollout *r, bool paused);

/* Repeats failed work without the usual delay, because the local file was reloaded. */
void rollout_retry(struct rollout *r);

/* Ends a check or a load. After a failure, `text` has the errors, one per line. After a check that passed
 * it may have a warning. */
void rollout_done(struct rollout *r, bool ok, const char *text);

/* Reports ROLLOUT_WORKING, ROLLOUT_PASSED with an optional warning, or ROLLOUT_FAILED with its cause. */
void rollout_watched(struct rollout *r, enum rollout_step step, const char *text);
void rollout_saved(struct rollout *r, bool ok);

/* --- input about other nodes --- */

enum rollout_presence { ROLLOUT_LIVE, ROLLOUT_SILENT, ROLLOUT_GONE };

void rollout_on_member(
	struct rollout *r, uint64_t node, const char *name, enum rollout_presence presence);
void rollout_on_forgotten(struct rollout *r, uint64_t node);

enum rollout_role {
	ROLLOUT_ROLE_NO_VIP,
	ROLLOUT_ROLE_BALANCER,
	ROLLOUT_ROLE_OWN_FILE, /* a balancer that is known to have no `shared` */
};

/* Sets the role of this node, or of one that rollout_on_member() has reported. */
void rollout_set_role(struct rollout *r, uint64_t node, enum rollout_role role);

/* Takes a page of a node that rollout_on_member() has reported. */
void rollout_on_page(struct rollout *r, uint64_t node, enum rollout_page page, struct span value);
void rollout_fetched(struct rollout *r, struct span bytes);

/* Returns a revision that this node holds, or NULL. It is valid until the next input or run. */
const struct rollout_revision *rollout_find(const struct rollout *r, const uint8_t *id);

/* Like rollout_find(), but a missing revision is fetched during the next few seconds. */
const struct rollout_revision *rollout_request(
	struct rollout *r, struct mono now, const struct rollout_ref *ref);

/* --- applying --- */

/* The operator's side of an apply. */
struct rollout_client {
	void (*report)(void *arg, enum rollout_level level, const char *text);
	void (*finished)(void *arg, enum rollout_result result);
	void *arg;
};

struct rollout_apply {
	struct span bytes;
	bool is_dry_run;
	const uint8_t *reason_key; /* from rollout_reason_key(); may be NULL */
	struct rollout_client client;
};

/* Starts an apply. It ends with `finished`, possibly within this call, and the client is valid until then. */
void rollout_apply(struct rollout *r, struct mono now, const struct rollout_apply *apply);

/* Returns the unsigned permit that the running apply waits for, or NULL. */
const struct permit *rollout_wanted_permit(const struct rollout *r);

/* Takes a permit for the running apply. Returns false if it is not validly signed for that revision. */
bool rollout_grant(struct rollout *r, const struct permit *permit);

/* Rolls the running apply back, unless it is committed. */
void rollout_abandon(struct rollout *r);

#endif
