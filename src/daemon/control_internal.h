/* The state of the control thread. */
#ifndef DAEMON_CONTROL_INTERNAL_H
#define DAEMON_CONTROL_INTERNAL_H

#include "control/core/workers/workers.h"
#include "daemon/control.h"

enum { CONTROL_SIGNALS = 5 };

struct control {
	struct subsystems all;
	struct process process;
	struct mailbox *mailbox; /* receives worker events */
	struct event *signals[CONTROL_SIGNALS];
	/* Until then, a signal is the copy of one that the other process got. By signal number. */
	struct mono direct_copy_until[32], forwarded_copy_until[32];
	bool has_stop_signal;
	struct event *keeper; /* for its signals and its exit */
	struct event *tick;   /* once a second */
	struct mono ticked_at;
};

#endif
