/* Commands to workers and events from them. The sender allocates a message and the receiver
 * frees it. No thread waits for a reply: an event carries the tag of the command that it
 * answers. */
#ifndef RUNTIME_MESSAGE_H
#define RUNTIME_MESSAGE_H

#include "base/hostname.h"
#include "base/mono.h"
#include "mailbox/mailbox.h"
#include "net/addr.h"
#include "outlier/page.h"
#include "runtime/counters.h"
#include "runtime/failure.h"
#include "runtime/load_counters.h"
#include "runtime/mirror/session.h"
#include "runtime/sample.h"

#include <stdbool.h>
#include <stdint.h>

enum worker_command_kind {
	WORKER_CLOSE_SERVER,  /* end every connection to `server` with `reason` */
	WORKER_REDISPATCH,    /* move passthrough connections that `server` has not responded to */
	WORKER_CLOSE_IDLE,    /* close the pooled HTTP connections to `server` */
	WORKER_CLOSE_BANNED,  /* end every connection whose client the newest snapshot bans */
	WORKER_CLOSE_SESSION, /* end the connection numbered `session` */
	/* Reset every connection to the local IP `address`, and reply. Mirrored connections whose
	 * slot is replicated are released instead. */
	WORKER_RESET_ADDRESS,
	WORKER_MIRROR_NOW,   /* load->mirror->hurry was raised: start all switches */
	WORKER_MIRROR_ADOPT, /* take over `max` mirrored `sessions` */
	/* Release the replicated sessions of the VIP `address`. Without an address, release all mirrored
	 * sessions and send WORKER_EVENT_MIRROR_IDLE. */
	WORKER_MIRROR_RELEASE,
	WORKER_LIST_SESSIONS, /* reply with at most `max` sessions */
	WORKER_LIST_ERRORS,   /* send pending failures and samples, then list the recent refusals */
	WORKER_LIST_TOP,      /* reply with `max` rows of each list of `show top`, for `host` */
	/* Accept the backlog, release the listeners and drain. If `good` is set, idle clients may
	 * send one more request, until the command is sent again with `good` unset. */
	WORKER_STOP_ACCEPTING,
	WORKER_RELEASE_SOCKET, /* accept the backlog of `socket` and stop using it */
	WORKER_CLOSE_QUIC,     /* close handed-over UDP sockets; with `good`, only if unused */
	WORKER_CHECK_MEMORY,   /* another worker found the process near limits.memory */
	WORKER_TRACE,	       /* turn tracing on (`good`) or off */
	WORKER_VERIFIED,       /* verification `tag` is done; `good`: the password is right */
	WORKER_ADOPT_MEMBER, /* serve forwarded requests on the descriptor `socket`, from `address` */
	WORKER_CLOSE_ALL,    /* end every connection with `reason` */
	WORKER_STOP,	     /* end every connection, leave the loop */
};

struct worker_command {
	struct mail mail;
	enum worker_command_kind kind;
	enum end_reason reason;
	uint32_t server;
	struct mono since; /* WORKER_CLOSE_SERVER spares the TCP connections that began earlier */
	uint32_t max;
	uint32_t socket;
	struct addr address;
	uint64_t session;
	uint64_t tag;
	bool good;
	char host[HOSTNAME_SIZE];	 /* "": all */
	struct mirror_session *sessions; /* allocated in one block with the command */
};

/* One open connection, as `show sess` prints it. */
struct session_info {
	uint64_t number; /* unique in the process: worker in the top 8 bits */
	struct addr client, local, server;
	uint16_t listener;  /* slot */
	uint16_t backend;   /* slot; UINT16_MAX: none yet */
	uint32_t server_id; /* UINT32_MAX: none yet */
	uint64_t age_ms, idle_ms;
	uint64_t bytes_in, bytes_out;
	bool is_quic;
	const char *state; /* a static string: "hello", "connect", "queue", "pump" … */
	char name[64];	   /* SNI name or Host; truncated and not escaped */
};

/* A refused connection or request, for `show errors` and `diagnose`. */
struct refusal_info {
	uint64_t age_ms;
	struct addr client;
	uint16_t listener;
	enum end_reason reason;
	char name[64];
	uint8_t bytes[32]; /* the first bytes received */
	uint8_t n_bytes;
};

/* The number of requests or connections that one client was allowed under a cluster-wide rate limit. */
struct limit_usage {
	const load_sources *limit; /* its table in struct load */
	uint64_t key;		   /* load_hash_…_for_cluster() */
	uint32_t n;
};

/* A client's offenses under one auto_ban rule. */
struct client_offenses {
	uint8_t ip[16]; /* IPv4 is mapped */
	uint32_t rule, n;
};

enum worker_event_kind {
	WORKER_EVENT_CONNECT_FAILED, /* passive health: server `server` refused or timed out, `error` is an errno */
	WORKER_EVENT_SERVER_CLOSED, /* with restart_wait: `server` closed without a response */
	WORKER_EVENT_CHECK_ADDRESS, /* `tag` is the address_check_key() of a connection to `server` */
	WORKER_EVENT_SYMPTOM,	    /* items.symptom is about `server` */
	WORKER_EVENT_SESSIONS,	    /* sessions[n] in `items` */
	WORKER_EVENT_ERRORS,	    /* errors[n] in `items` */
	WORKER_EVENT_TOP,	    /* the `n` bytes of an encoded top/report.h in `items` */
	WORKER_EVENT_AUTH_FAILED,   /* errors[0].name is the user; n is 0 if out of memory */
	WORKER_EVENT_UNLISTED_PROXY,	/* errors[0].client is the proxy; likewise */
	WORKER_EVENT_LIMIT_USAGE,	/* passed[n] in `items` */
	WORKER_EVENT_OFFENSES,		/* offenses[n] in `items` */
	WORKER_EVENT_FAILED_REQUESTS,	/* failed[n] in `items` */
	WORKER_EVENT_SAMPLES,		/* samples[n] in `items` */
	WORKER_EVENT_REDIS,		/* an outage if items.away is set, otherwise a recovery */
	WORKER_EVENT_STOPPED_ACCEPTING, /* the listeners are released, so they can be closed */
	WORKER_EVENT_SOCKET_RELEASED,	/* `socket` is not used by this worker any more */
	WORKER_EVENT_ADDRESS_RESET,	/* `n` connections were reset */
	/* A connection was mirrored, has ended or was released: see items.mirrored. Each adopted
	 * session also gets one of the last two. */
	WORKER_EVENT_MIRROR_JOINED,
	WORKER_EVENT_MIRROR_ENDED,
	WORKER_EVENT_MIRROR_RELEASED,
	WORKER_EVENT_MIRROR_IDLE,
	WORKER_EVENT_DRAINED, /* after WORKER_STOP_ACCEPTING: all connections have ended */
	WORKER_EVENT_PAUSED, /* accepting paused: `error` is the errno or 0 for limits.connections */
	WORKER_EVENT_RESUMED,
	WORKER_EVENT_MEMORY_TIGHT, /* near limits.memory; `n` clients were ended or refused */
};

struct worker_event {
	struct mail mail;
	enum worker_event_kind kind;
	unsigned worker;
	uint32_t server;
	uint32_t socket;
	int error;
	uint64_t tag;
	size_t n;
	union {
		void *any; /* the event owns its items */
		struct session_info *sessions;
		struct refusal_info *errors;
		struct limit_usage *passed;
		struct client_offenses *offenses;
		struct failure *failed;
		struct sample *samples;
		struct outlier_sighting *symptom;
		struct mirror_session *mirrored;
		char *away; /* the log message */
	} items;
};

/* Allocate a zeroed message, or return NULL if out of memory. */
struct worker_command *worker_command_new(enum worker_command_kind kind);
struct worker_event *worker_event_new(enum worker_event_kind kind, unsigned worker);
void worker_event_free(struct worker_event *r);

#endif
