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
	bool is_in_use; /* by any node so far; until then there is nothing to do */
	bool has_peer;	/* another node's status has arrived */

	struct reload_revision job;
	bool needs_baseline;
	char warnings[ROLLOUT_REASON_SIZE]; /* or the errors, of the last job */
	char read_error[160];
	struct mono activated;	  /* the last load */
	struct mono behind_since; /* zero while this node is current */

	uint8_t *kept; /* the saved form of the revision to start with, or NULL */
	size_t kept_size;
	uint8_t kept_id[ROLLOUT_ID_BYTES];
	struct store_waiter saved;
	int save_error;

	struct list uploads; /* of apply_commands.c */
	struct list waiting; /* commands that look again after each run */
};

/* Calls `look` after each run, until it has replied and returns true. It must do so once `is_late`
 * is set. `gone`, which may be NULL, runs if the client disconnects before that. */
struct command_wait {
	bool (*look)(struct shared_config *sc, struct command *cmd, bool is_late);
	void (*gone)(struct shared_config *sc, struct command *cmd);
	unsigned timeout_ms;
};
void shared_config_wait(
	struct shared_config *sc, struct command *cmd, const struct command_wait *how);
void shared_config_resume_commands(struct shared_config *sc);

/* Lets the waiting commands outlive the subsystem. The loop must not run again. */
void shared_config_detach_commands(struct shared_config *sc);

/* Drops the uploads whose client has gone, or all of them. */
void shared_expire_uploads(struct shared_config *sc, bool all);

/* status.c */
void shared_show(const struct shared_config *sc, struct command *cmd); /* `sc` may be NULL */

/* Iterates over the names that any node uses. Start with `previous` = "". Returns NULL at the end. */
const char *shared_next_name(const struct shared_config *sc, const char *previous);
const char *shared_id_text(const uint8_t *id, char buf[ID_TEXT_SIZE]);

#endif
