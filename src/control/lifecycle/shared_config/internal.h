/* State and functions shared by the files of this folder. */
#ifndef CONTROL_LIFECYCLE_SHARED_CONFIG_INTERNAL_H
#define CONTROL_LIFECYCLE_SHARED_CONFIG_INTERNAL_H

#include "control/cluster/cluster.h"
#include "control/core/command.h"
#include "control/core/store/store.h"
#include "control/lifecycle/reload.h"
#include "control/lifecycle/shared_config/shared_config.h"
#include "rollout/view.h"

enum { ID_TEXT_SIZE = 2 * ROLLOUT_ID_BYTES + 1, ID_SHOWN = 8 };

struct shared_config {
	struct shared_config_deps deps;
	struct cluster_subscriber subscriber;
	char name[ROLLOUT_NAME_MAX + 1]; /* "": this node uses no shared configuration */
	struct rollout *rollout;
	struct document *document;
	struct watch *watch;
	struct event *timer;
	bool is_in_use; /* a node or a command has used a shared configuration; until then nothing runs */
	bool has_peer; /* another node's status has arrived */

	struct reload_revision job;
	bool needs_baseline; /* a watch may follow this check, so the hosts are tested before the trial */
	char warnings[ROLLOUT_REASON_SIZE]; /* the last job's warnings, or its errors */
	char read_error[160];
	struct mono activated; /* when the last load ended */
	enum rollout_rank rank;
	struct mono outranked_since; /* when the rank last fell */
	struct mono try_ports_at;
	bool has_counted_gaps; /* of the running configuration, with `counted_tls` */
	struct snapshot_tls
		*counted_tls; /* holds a reference, so that no other set gets its address */

	uint8_t *kept; /* the saved form of the revision to start with, or NULL */
	size_t kept_size;
	uint8_t kept_id[ROLLOUT_ID_BYTES];
	struct store_waiter saved;
	int save_error;

	char unapplied[512]; /* an edited file that aegisctl has reported, or "" */
	uint8_t unapplied_id[ROLLOUT_ID_BYTES]; /* of the revision that it differs from */

	struct list uploads; /* of apply_commands.c */
	struct list waiting; /* commands that look again after each run */
};

/* apply_commands.c */

/* Lets each waiting command look whether it can reply now. */
void shared_resume_commands(struct shared_config *sc);

/* Drops the uploads whose client has sent no command for some time, and abandons their apply. */
void shared_expire_uploads(struct shared_config *sc);

/* Frees the uploads, and lets the waiting commands outlive the subsystem. The loop must not run again. */
void shared_release_commands(struct shared_config *sc);

/* Returns the apply of this revision if it runs on this node, and else NULL. */
struct upload *shared_find_apply(struct shared_config *sc, const uint8_t *id);

/* Give the client of an apply one loss, and keep it from getting the same ones in another node's summary. */
void shared_upload_add_loss(struct upload *u, const char *text);
void shared_upload_skip_summary(struct upload *u, const char *summary);

/* loss_report.c */

/* Reports the hosts that a checked revision removes or protects less. It may add a line to sc->warnings. */
void shared_report_losses(struct shared_config *sc, const struct config *next);

/* unapplied.c */

void shared_report_unapplied(const struct shared_config *sc, struct problems *list);
void shared_note_unapplied(struct shared_config *sc, struct command *cmd); /* `sc` may be NULL */

/* gaps.c */

/* Tells the rollout what does not work of the running revision, and opens the ports that have become free. */
void shared_follow_gaps(struct shared_config *sc, struct mono now);

/* Writes a line for each setting that this node accepts, but that takes effect only after a restart. */
void shared_warn_of_restart(
	const struct shared_config *sc, const struct config *next, struct textbuf *out);

/* status.c */

void shared_show(const struct shared_config *sc, struct command *cmd); /* `sc` may be NULL */

/* Iterates over the names that any node uses. Start with `previous` = "". Returns NULL at the end. */
const char *shared_next_name(const struct shared_config *sc, const char *previous);
const char *shared_id_text(const uint8_t *id, char buf[ID_TEXT_SIZE]);

/* Writes a line and returns true if `next` adds a name to `nodes` that no member has. */
bool shared_report_unknown_node(
	const struct shared_config *sc, const struct config *next, struct textbuf *out);

#endif
