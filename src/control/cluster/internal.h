/* State and functions shared by the files of this folder. */
#ifndef CONTROL_CLUSTER_INTERNAL_H
#define CONTROL_CLUSTER_INTERNAL_H

#include "control/cluster/cluster.h"
#include "control/cluster/config_agreement.h"
#include "control/cluster/faults_internal.h"
#include "control/cluster/identity_internal.h"
#include "control/cluster/keys_internal.h"
#include "control/cluster/liveness_internal.h"
#include "control/cluster/node_record_internal.h"
#include "control/cluster/sections_internal.h"
#include "control/cluster/socket.h"
#include "control/core/thread.h"
#include "gossip/gossip.h"
#include "log/log.h"
#include "seal/seal.h"

#include <limits.h>

/* A cached copy of a member, with its own strings. */
struct cluster_entry {
	struct cluster_member m;
	char name[GOSSIP_NAME_MAX + 1];
	char version[GOSSIP_VERSION_MAX + 1];
	struct cluster_node node; /* n_keys is 0 until it is published */
	uint64_t revision;	  /* the cluster's revision when this was cached */
};

/* Limits a log message to once a minute. */
struct cluster_log_limit {
	struct mono again, last; /* next allowed; last occurrence */
	uint64_t suppressed;
};

/* What `leave` records, to tell a later start whether the node was added again. */
struct cluster_marks {
	uint64_t epoch, joined_ns;
};

/* The thread that reads files (files.c). */
struct cluster_files {
	struct thread_job job;
	struct list waiting;
	bool is_requested;	    /* another read must follow the running one */
	struct cluster_marks marks; /* as of the last read that had a waiter */

	/* Copies, because a reload may free the configuration while the thread runs. */
	char keys[PATH_MAX], state_dir[PATH_MAX];

	/* owner: the thread, while it runs */
	bool reads_marks;
	struct cluster_marks read;
};

struct cluster {
	struct cluster_setup setup;
	const struct config_cluster *conf;
	uint64_t id, cluster_id;
	struct cluster_identity identity;
	struct cluster_files files;
	struct gossip *gossip;
	/* These three are NULL without a cluster. */
	struct cluster_keys *keys;
	struct cluster_socket *socket;
	struct liveness *liveness;
	uint64_t closed_id; /* the member whose liveness connection closed last */
	struct mono closed_at;

	struct event *readable, *timer, *second;
	struct event *backlog, *hooks; /* continue reading datagrams; run the hooks */
	struct mono deadline;	       /* lib/gossip's next deadline */
	struct mono armed;	       /* when the timer is due, unless already reported late */
	bool started, hooks_blocked;

	struct cluster_subscriber *subscribers; /* the first of a list */
	struct document **documents;
	size_t n_documents, documents_room;
	struct cluster_node node; /* this node's record */
	struct cluster_faults faults;
	struct cluster_sections sections;

	struct cluster_entry *entries; /* GOSSIP_MEMBERS_MAX */
	size_t n_entries;
	char logged_digests[CLUSTER_ROLES][320];
	bool digests_changed; /* the configuration digests must be compared again */
	uint64_t revision;    /* grows with each possible change; invalidates `entries` */
	bool reorder;	      /* the set of members or a name changed */

	uint64_t packets_in, bytes_in, packets_out, bytes_out, send_errors;
	uint64_t refused[SEAL_REFUSALS];
	struct cluster_log_limit logged[SEAL_REFUSALS], logged_lag, logged_size, logged_epoch;
	char refusal[320]; /* the last rejection message, or "" */
	enum seal_refusal refusal_cause;
	uint64_t lag_us[2];   /* the maxima of this minute and the previous one */
	struct mono lag_turn; /* when this minute ends */
};

static inline struct gossip_time cluster_now(void)
{
	return (struct gossip_time){mono_now(), log_wall_us() / 1000};
}

/* Reads the clocks and reports loop delay. Call before each call into lib/gossip. */
struct gossip_time cluster_enter(struct cluster *cl);

/* Sends the resulting packets and schedules the hooks. Call after each call into lib/gossip. */
void cluster_done(struct cluster *cl, struct gossip_time t);

/* Creates the protocol state. An `epoch` of 0 selects this node's next epoch. */
struct gossip *cluster_gossip_new(struct cluster *cl, uint64_t epoch);

/* Prepare the thread that reads files, and start it unless it is running. */
bool cluster_files_open(struct cluster *cl);
void cluster_files_poll(struct cluster *cl);

/* Applies as much of the key file as the members allow. */
void cluster_apply_keys(struct cluster *cl);

/* Update the member cache, for all members or for a new or changed one. */
void cluster_entries_refresh(struct cluster *cl);
void cluster_entry_changed(struct cluster *cl, uint64_t id);

struct addr cluster_addr_from(const struct gossip_addr *a);
struct gossip_addr cluster_addr_to(const struct addr *a);

/* Count a problem and log it at a limited rate. */
void cluster_count_refused(struct cluster *cl, enum seal_refusal cause, const struct addr *from,
	struct span datagram, struct mono now);
void cluster_count_unsent(struct cluster *cl, int error, const struct addr *to, size_t n);
void cluster_count_epoch(struct cluster *cl, uint64_t epoch);
void cluster_count_lag(struct cluster *cl, uint64_t lag_us, struct mono now);

/* Handles one event and calls the subscribers. */
void cluster_dispatch(struct cluster *cl, const struct gossip_event *e);

#endif
