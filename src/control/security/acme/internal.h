/* The state that the files of this folder share.
 *
 * Callbacks only change this state and call acme_changed(). One pass, in acme.c, then starts jobs
 * and updates the disk, the workers and the other nodes. The exception is acme_serve_now(). */
#ifndef CONTROL_SECURITY_ACME_INTERNAL_H
#define CONTROL_SECURITY_ACME_INTERNAL_H

#include "base/hostname.h"
#include "control/core/store/store.h"
#include "control/core/thread.h"
#include "control/security/acme/acme.h"
#include "control/security/acme/format.h"
#include "keeper/helper_path.h"
#include "log/log.h"

#include <limits.h>

enum {
	ACME_ORDERS_MAX = 4,
	ACME_JOBS_MAX = ACME_ORDERS_MAX + 1, /* the internal CA never waits for a slow order */
	ACME_LISTENERS_MAX = 256,
	ACME_ROOTS_MAX = 8,
};

/* A set of names at one CA, with its certificate. This node orders and renews the wanted entries. An entry that is
 * not in use is kept until it expires, because a discovered route may come back. */
struct entry {
	struct entry *next;
	struct acme_hash id;
	char id_text[ACME_HASH_TEXT];
	char name[HOSTNAME_SIZE];	 /* the first one, for messages */
	struct config_cert_names wanted; /* borrowed; empty: not wanted */
	const char *only_name;		 /* the array of `wanted` if that has one name */
	uint64_t listeners[ACME_LISTENERS_MAX / 64];
	struct cert *cert; /* NULL: none yet */
	struct blob blob;
	int64_t issued_ms;	   /* grows with each renewal, so it may be in the future */
	struct mono loaded;	   /* when this node got the certificate */
	int64_t obtained;	   /* for struct schedule_validity, by this node's clock */
	int64_t ask_again;	   /* after this node failed to get the renewal window */
	struct mono ask_due_since; /* 0: no request for the renewal window is due */
	struct mono expired_since; /* when this node saw it expired and unused; 0: it is not */
	struct schedule schedule;
	struct acme_hash saved_blob, saved_schedule; /* of its last lines in the file */
	enum acme_phase phase;
	struct mono claimed;	   /* when PHASE_CLAIMED began */
	struct mono waiting_since; /* for another node to order; 0: not waiting */
	struct job *job;
	bool is_in_use; /* wanted, or needed although this node does not renew it */
	bool has_alert;
	bool is_internal;
	/* The certificate is from a file that a reload replaced by an order. It is never wanted, and
	 * is deleted as soon as no listener serves it. */
	bool is_from_file;
	bool is_local; /* from a file, or imported without an order; no peer gets its key */
};

/* A root of the internal CA. */
struct root {
	struct blob blob;
	struct cert *cert; /* with its key */
	int64_t created_ms;
	bool is_replacement; /* for a root that was lost */
};

/* A cluster has several roots only if nodes created one each before they met. */
struct roots {
	struct root all[ACME_ROOTS_MAX]; /* the oldest first, which is the one that signs */
	size_t n;
	bool may_be_lost;   /* the stored file was damaged, or has certificates without a root */
	struct mono merged; /* when another node's root arrived beside this node's; 0: never */
};

struct account {
	struct account *next;
	struct blob blob;
	json_t *json; /* the parsed blob */
};

struct challenge {
	struct challenge *next;
	struct blob blob;
	json_t *json;	       /* the parsed blob */
	struct cert *cert;     /* for TLS-ALPN-01 */
	const struct job *job; /* the local order that it belongs to, or NULL */
	uint64_t node;	       /* otherwise, the node that is ordering */
};

enum acme_change {
	CHANGED_MANIFEST = 1,
	CHANGED_STORAGE = 2,
	CHANGED_SERVED = 4,
	CHANGED_CHALLENGES = 8,
	CHANGED_USAGE = 16, /* any other change implies it */
	CHANGED_ENTRY = CHANGED_MANIFEST | CHANGED_STORAGE,
};

/* The thread that looks for unused private keys in state_dir, or deletes them (leftovers.c). */
struct leftovers {
	struct thread_job job;
	char dir[PATH_MAX];
	bool are_present;
	struct acme_purge *purge; /* the request that is waiting or running, or NULL */
	bool is_purge_due;

	/* owner: the thread, while it runs */
	bool deletes, were_found;
	int result; /* as for struct acme_purge */
};

struct acme {
	struct acme_deps deps;
	struct event *timer, *wakeup; /* of the next pass: while jobs run, and at once */
	unsigned changes;	      /* enum acme_change */
	bool is_on;
	struct mono started;  /* when ACME was turned on */
	struct mono joined;   /* when this node last heard no peer, or `started` */
	struct mono synced;   /* when it last had the state of all its peers */
	struct mono informed; /* since when peers_are_known() has been true; 0: it is false */

	struct entry *entries;
	struct entry *wanted[CONFIG_ACME_CERTIFICATES_MAX];
	size_t n_wanted;
	struct account *accounts;
	struct roots roots;
	struct challenge *challenges;
	struct job *jobs[ACME_JOBS_MAX];
	int64_t next_expiry;	 /* of a certificate that is being served; Unix seconds */
	int64_t next_usage;	 /* when a stored list that a host relies on is due; Unix seconds */
	uint64_t foreign_digest; /* of the hosts that this node forwards; 0: none */
	bool keeps_peer_certificates; /* it has hosts for which its configuration orders nothing */
	int64_t clock_offset_ms;      /* the wall clock minus the monotonic one, in the last pass */

	struct store_waiter saved;
	struct mono save_again;
	struct acme_hash saved_head; /* of the file's lines up to the last account */
	size_t saved_keys; /* the certificates in the file, including replaced and removed ones */
	struct mono stale_since; /* when it got the first of those; 0: it has none */
	bool is_loaded, is_saving, has_saved;
	const struct acme_file *file; /* during a reload that has read it; otherwise NULL */
	struct leftovers leftovers;
	char program[PATH_MAX]; /* aegislb-acme */

	struct peer *peers;
	struct document *document; /* the manifest is its body */
	bool shares_keys;	   /* false: only challenges are exchanged */
};

static inline const struct config_acme *acme_settings(const struct acme *a)
{
	return &a->deps.process->config->acme;
}

/* A DNS hook may hold only one TXT value, so its orders must not overlap. */
static inline bool acme_uses_hook(const struct acme *a)
{
	return acme_settings(a)->challenge == ACME_DNS_01 &&
	       acme_settings(a)->dns.provider == ACME_EXEC;
}

static inline int64_t acme_now_ms(void)
{
	return (int64_t)(log_wall_us() / 1000);
}

static inline bool acme_is_older(struct mono since, uint64_t ms)
{
	return mono_reached(mono_now(), mono_add_ms(since, ms));
}

/* acme.c: records changes, which may be none, and schedules a pass. */
void acme_changed(struct acme *a, unsigned changes);

/* acme.c: gives a new certificate to the workers. Call it before reporting that certificate, because a command can
 * run before the next pass, and a script may connect as soon as the status is "valid". */
void acme_serve_now(struct acme *a);

/* --- entries.c --- */

struct entry *entry_find(const struct acme *a, struct acme_hash id);

/* Finds the entry or adds an empty one. Returns NULL if out of memory. */
struct entry *entry_get(struct acme *a, struct acme_hash id);

/* Replaces the certificate with the one in a blob, and resets the schedule. The certificate must
 * cover the wanted names. */
bool entry_load(struct acme *a, struct entry *e, struct span blob, char why[CERT_WHY_MAX]);

/* Likewise for a PEM string with the chain and the key. */
bool entry_set_pem(struct acme *a, struct entry *e, const char *pem, int64_t issued_ms,
	char why[CERT_WHY_MAX]);

/* Likewise for a copy of `cert`. */
bool entry_set_cert(struct acme *a, struct entry *e, const struct cert *cert, int64_t issued_ms,
	char why[CERT_WHY_MAX]);

struct schedule_validity entry_validity(const struct entry *e);
bool cert_covers_all(const struct cert *cert, struct config_cert_names names);
bool acme_names_cover(struct config_cert_names names, const char *name);

/* Tests whether the table has room for another unwanted entry. One that is in use can displace an unused one. */
bool entries_have_room(const struct acme *a, bool is_in_use);

/* Removes the unused entries that have expired or exceed the limit. */
void entries_sweep(struct acme *a);

/* Returns the account at the configured CA, or NULL. */
const struct account *account_current(const struct acme *a);

/* Add or replace the account of one CA. `url` may be "". */
bool account_load(struct acme *a, struct span blob);
bool account_set(struct acme *a, const char *directory, const char *key, const char *url);

void entries_free(struct acme *a);

/* usage.c: marks the entries that are wanted or in use. Returns whether that changed any. */
bool usage_update(struct acme *a);

/* status.c: raises and clears the alert "renewal_failing". */
void status_update_alerts(struct acme *a);

/* import.c: takes what is missing from acme.import. */
void import_apply(struct acme *a);

/* import.c: stores the certificates of the files that the last reload replaced by orders. */
void import_replaced_files(struct acme *a);

/* --- roots.c --- */

/* Adds the root in a blob, unless it is known. Returns false if it is invalid, or younger than a
 * full set of roots. */
bool root_load(struct acme *a, struct span blob);

/* Adds a root that this node has just created, or has received from `node`. */
bool root_create(struct acme *a, const char *pem);
bool root_receive(struct acme *a, struct span blob, const char *node);

const struct root *root_find(const struct acme *a, struct acme_hash hash);

/* Returns whether a client that trusts any one of the roots accepts an internal certificate now. */
bool roots_vouch_for(const struct acme *a, const struct cert *cert);

static inline bool acme_is_in_date(const struct cert *cert)
{
	int64_t now = acme_now_ms() / 1000;

	return cert->not_before <= now && now < cert->not_after;
}

void roots_report(const struct acme *a, struct problems *list);
void roots_free(struct acme *a);

/* leftovers.c: notice and report private keys that the configuration has no use for. */
bool leftovers_init(struct acme *a);
void leftovers_configure(struct acme *a, bool was_on);
void leftovers_tick(struct acme *a);
void leftovers_report(const struct acme *a, struct problems *list);

/* --- storage.c --- */

void storage_load(struct acme *a);

/* Saves the changes, and soon afterwards deletes the keys that they replace or remove. */
void storage_save(struct acme *a);

/* Does both now, because no pass follows. */
void storage_finish(struct acme *a);

/* --- serve.c --- */

/* Notices a change of the hosts that only other nodes have, and whose certificates this node serves
 * too because it forwards their requests. */
void serve_watch_foreign(struct acme *a);

/* Publish to the workers. Return false if out of memory. */
bool serve_certificates(struct acme *a);
bool serve_challenges(struct acme *a);

/* Adds the challenge in a blob, for a local job or else for another node. */
bool challenge_add(struct acme *a, struct span blob, const struct job *job, uint64_t node);
const struct challenge *challenge_find(const struct acme *a, struct acme_hash hash);

/* Removes the challenges of a job or node, except those in `keep`, which may be NULL. */
void challenges_remove(
	struct acme *a, const struct job *job, uint64_t node, const struct hash_list *keep);

/* --- jobs.c --- */

/* Returns whether a job for this entry can start now. */
bool jobs_have_room(const struct acme *a, const struct entry *e);

void job_order(struct acme *a, struct entry *e);
void job_ask_renewal_info(struct acme *a, struct entry *e);
const char *job_step(const struct job *job);

/* Continues the jobs that were waiting for the disk or for other nodes. Returns whether any still is. */
bool jobs_continue(struct acme *a);

void jobs_cancel(struct acme *a);
void jobs_free(struct acme *a);

/* --- peers.c --- */

/* Adds the document to the cluster. Returns false if out of memory. */
bool peers_init(struct acme *a);

/* Loads the keys, and forgets all peers if cluster.tls_keys changed. */
void peers_configure(struct acme *a);

/* Reads the peers' announcements and fetches what is new. Returns whether a transfer is running. */
bool peers_update(struct acme *a);

/* Looks again at the blobs that were rejected under other settings or at another time. */
void peers_reconsider(struct acme *a);

/* Returns whether all members are up, and this node has the state of those that use ACME. */
bool peers_are_known(const struct acme *a);

/* Returns whether a peer renews this entry. */
bool peers_want(const struct acme *a, const struct entry *e);

/* Publishes this node's manifest. Returns false if out of memory. */
bool peers_announce(struct acme *a);

/* Returns whether this node has the current state of every peer that responds. */
bool peers_are_synced(const struct acme *a);

/* Returns the name of a live peer that does not serve the challenge yet, or NULL. */
const char *peers_lacking(const struct acme *a, struct acme_hash challenge);

/* Returns whether a peer is ordering any certificate, or is about to and has the lower id. */
bool peers_go_first(const struct acme *a);

/* Returns the name of a live peer that uses ACME but shares no keys with this node, or NULL. */
const char *peers_not_sharing(const struct acme *a);

/* Returns the name of a live peer that has an internal certificate that is not valid yet, or NULL. */
const char *peers_with_other_clock(const struct acme *a);

/* The live peers' activity on one entry. */
struct election {
	const char *ordering;	       /* the name of a node that is ordering it, or NULL */
	bool is_claimed, is_outranked; /* by any node; by one that wins against this one */
	bool is_our_turn;
};

struct election peers_election(const struct acme *a, const struct entry *e);
void peers_free(struct acme *a);

#endif
