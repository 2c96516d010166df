/* The messages between the serving process and its keeper (doc/internals/keeper.md). Both run the same
 * binary, so the format has no version.
 *
 * A request is one message: u8 kind, a native int, and NUL-terminated strings. Its first descriptor is a new
 * socket, the call. The keeper sends its replies there: a native int, optional bytes and at most one
 * descriptor. src/keeper/requests.c lists the arguments of each kind. */
#ifndef SANDBOX_PROTOCOL_H
#define SANDBOX_PROTOCOL_H

#include "base/span.h"

enum keeper_kind {
	KEEPER_LEASE,
	KEEPER_RUN_TRACK,
	KEEPER_RUN_CHECK,
	KEEPER_RUN_NOTIFY,
	KEEPER_RUN_ALERT,
	KEEPER_RUN_ACME,
	KEEPER_RUN_SUCCESSOR,
	KEEPER_DOCKER,
	KEEPER_OPEN,
	KEEPER_REMOVE,
	KEEPER_RENAME,
	KEEPER_LINK,
	KEEPER_CONNECT,
	KEEPER_SYSLOG,
	KEEPER_PORT_HOLDER,
	KEEPER_STATUS_LISTEN,
	KEEPER_STATUS_TEST,
	KEEPER_START_FAILURE,
	KEEPER_FOLDER,
	KEEPER_KINDS
};

enum {
	KEEPER_ARGS_MAX = 16,
	KEEPER_FDS_MAX = 2, /* besides the call */
	KEEPER_REQUEST_MAX = 12288,
	KEEPER_DENIED = -4096, /* a result below every errno; the reply's bytes name the request */
};

/* The number of a KEEPER_LEASE. A positive one is the lease whose copy of the local file to use. */
enum { KEEPER_LEASE_FROM_FILE = 0, KEEPER_LEASE_FIRST = -1 };

/* The number of a KEEPER_FOLDER. A test needs no helper, and its result may be the positive errno of
 * landlock_try(). */
enum keeper_folder_use { KEEPER_FOLDER_CONNECT, KEEPER_FOLDER_TEST };

/* A run has two replies: the process ID or a negative errno, and the status from waitpid(). Until the
 * second, the caller may send these bytes on the call. */
enum keeper_run_command {
	KEEPER_KILL = 'k',
	KEEPER_CONFIRM = 'c', /* an event of aegislb-acme */
	KEEPER_END_INPUT = 'e',
};

/* With these in AEGISLB_CAUSE, arithmetic in bash would run a command, even between quotes. */
#define KEEPER_NOT_IN_CAUSE "$`"

/* The environment of a successor. control/lifecycle/handoff_channel.h explains both. */
#define HANDOFF_ENV "AEGISLB_TAKEOVER_FD"
#define HANDOFF_ALERTS_ENV "AEGISLB_UNUSABLE_ALERTS"

/* It borrows the strings and descriptors. */
struct keeper_request {
	enum keeper_kind kind;
	int number;
	const char *args[KEEPER_ARGS_MAX + 1]; /* ends with NULL */
	int fds[KEEPER_FDS_MAX];
	size_t n_fds;
};

/* Encodes all but the descriptors. Returns the size, or 0 if the strings are too long. */
size_t keeper_request_encode(const struct keeper_request *q, char ret[KEEPER_REQUEST_MAX]);

/* Decodes untrusted bytes, to which the result then points. Returns false if they are malformed. */
bool keeper_request_decode(struct span bytes, struct keeper_request *ret);

/* Computes the ID by which a request names a configured command or program. Unlike an index, it keeps
 * its meaning during a reload. */
enum { KEEPER_ID_SIZE = 33 };
const char *keeper_command_id(const char *command, char ret[KEEPER_ID_SIZE]);

/* Copies bytes that are too many for a message into a memory file. Returns it, or a negative errno. */
int keeper_payload_new(struct span bytes);

#endif
