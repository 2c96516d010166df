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
	struct event *tick; /* once a second */
	struct mono ticked_at;
};

#endif
