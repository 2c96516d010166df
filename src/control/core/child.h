/* Has the keeper run a program, without blocking the event loop: collects its output, and has its
 * process group killed at the timeout. One struct serves any number of runs, one at a time. */
#ifndef CONTROL_CORE_CHILD_H
#define CONTROL_CORE_CHILD_H

#include "base/mono.h"
#include "sandbox/protocol.h"

#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/event_struct.h>
#include <jansson.h>
#include <stdbool.h>

/* Tests whether something else is to blame for a slow run. The timeout then begins again, but only
 * in the run's first CHILD_EXCUSED_MS. It is also called at half of the timeout. */
struct child_excuse {
	bool (*applies)(void *arg); /* may be NULL */
	void *arg;
};

enum { CHILD_EXCUSED_MS = 60000, CHILD_NO_TIMEOUT = 0 };

struct child_options {
	size_t output_max; /* bytes of output to keep; 0 for a kind of request without output */
	/* Optional. Reports that `pid` is known. Must not release the child. */
	void (*on_start)(void *arg);
	/* Optional. Reports new bytes in `output`. Must not release the child. */
	void (*on_output)(void *arg);
	/* Optional. Reports a kill at the timeout, and again each time the process survives
	 * another timeout, as on a hung disk. May release the child. */
	void (*on_timeout)(void *arg);
	/* Reports the end of a run, after its last output. `status` is from waitpid(), and `how` is
	 * "exited with status N" or "was killed by signal N". May restart or release the child. */
	void (*on_exit)(void *arg, int status, const char *how);
	/* Reports that the program could not be started. May restart or release the child. */
	void (*on_start_error)(void *arg, int error);
	void *arg;
	struct child_excuse excuse;
};

struct child {
	pid_t pid; /* 0: not running, or still starting */
	bool is_starting;
	bool timed_out;
	struct evbuffer *output; /* the end of this run's output; the owner may drain it */

	struct child_options _options;
	struct event_base *_base;
	struct event _replied, _readable;
	int _call;    /* valid while it is starting or running */
	int _pipe[2]; /* outlives each run, so a process that a run leaves behind gets no SIGPIPE */
	uint64_t _timeout_ms;
	struct mono _deadline, _excused_until;
};

/* Prepares `c`, which must not move afterwards. Returns 0 or an errno; child_release() is safe in both cases. */
int child_init(struct child *c, struct event_base *base, const struct child_options *options);

/* Sends a KEEPER_RUN request, and adds descriptors for `input`, which may be NULL, and for the output.
 * The start may wait for storage, and the timeout begins after it. Returns an errno, or 0 if on_exit() or
 * on_start_error() will follow. */
int child_start(
	struct child *c, struct keeper_request request, const json_t *input, uint64_t timeout_ms);

/* Sends the keeper a command for a process that is running or starting. */
void child_command(const struct child *c, enum keeper_run_command command);

/* Gives the running process `timeout_ms` from now. */
void child_set_timeout(struct child *c, uint64_t timeout_ms);

/* Kills the process group, if it is running or starting. on_exit() follows. */
void child_kill(const struct child *c);

/* Kills the process, if it is running or starting, and does not wait. No callback follows. Call
 * child_release() next. */
void child_stop(struct child *c);

/* Frees the resources of `c`. A process that is still running continues unsupervised. */
void child_release(struct child *c);

#endif
