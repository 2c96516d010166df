/* Pointers to all subsystems of the control thread. Only the wiring (src/daemon/wiring), commands and reports may take
 * `struct subsystems`, which tests/layering.sh enforces. Other code gets what it uses, in a `struct NAME_deps`. */
#ifndef CONTROL_CORE_SUBSYSTEMS_H
#define CONTROL_CORE_SUBSYSTEMS_H

#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "control/core/subsystem_list.h"

#include <jansson.h>

struct metrics_writer;

/* The resources that the daemon opens before the control thread starts. They are borrowed. */
struct control_setup {
	struct verifier *verifier;
	struct worker_handle *workers;
	size_t n_workers;
	struct cluster_ports *ports;	 /* the cluster takes ownership of the sockets */
	int *anycast_device;		 /* anycast takes ownership and leaves -1 */
	const char *why_no_mirror;	 /* explains a NULL load->mirror */
	bool mirror_needs_restart;	 /* a restart is all that it takes */
	const char *program;		 /* executed by a hot upgrade */
	int sandbox_error;		 /* why the filter could not be installed, or 0 */
	struct handoff_channel *handoff; /* NULL unless this process replaces another */
};

#define SUBSYSTEM_MEMBER(name) struct name *name;
#define SUBSYSTEM_INDEX(name) SUBSYSTEM_ROW_##name,
enum { SUBSYSTEMS(SUBSYSTEM_INDEX) SUBSYSTEM_ROWS };

/* Each row of the list adds `struct NAME *NAME`, which stays NULL if the subsystem has no state. */
struct subsystems {
	struct control_setup setup;
	struct event_base *base;
	const struct process *process;
	struct process *writable_process; /* the same object, only for lifecycle/ */
	struct qsbr *snapshots;
	struct load *load;
	json_t *saved; /* during `open` and `join`: the result of the old process's `save`, or NULL */
	bool has_lost_keeper;
	bool was_replaced; /* a newer process has taken over */
	char why[512];	   /* "out of memory", unless a failing `open` or `prepare` replaces it */
	SUBSYSTEMS(SUBSYSTEM_MEMBER)

	/* The output of all subsystems, in the order of the list. */
	struct problem_source problems;
	const struct command_def *commands[SUBSYSTEM_ROWS + 1]; /* their tables; ends with NULL */
	void (*write_metrics)(struct metrics_writer *w, size_t row);
};

#endif
