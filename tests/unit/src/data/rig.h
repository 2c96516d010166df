/*
 * Fixture that runs one worker from a configuration string, with the test's own loopback sockets as
 * servers. For plain TAP programs that run under every sanitizer. Socket calls block for at most
 * WAIT_MS and then fail.
 */
#ifndef UNIT_DATA_RIG_H
#define UNIT_DATA_RIG_H

#include "data/worker/worker.h"
#include "runtime/message.h"

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { RIG_SERVERS_MAX = 4, RIG_FILLERS = 8, WAIT_MS = 20000 };

struct rig {
	struct config *config;
	struct generations generations;
	struct generation *generation;
	struct load *load;
	struct counters *counters;
	struct qsbr *snapshots;
	struct ring *access;
	struct worker *worker;
	struct mailbox *control;
	struct verifier *verifier;
	pthread_t verifier_thread;
	struct event_base *base; /* the control thread's event loop */
	pthread_t thread;
	int listener; /* the worker's listening socket */
	uint16_t port;
	int servers[RIG_SERVERS_MAX]; /* listening; -1: closed by the test */
	size_t n_servers;
	int fillers[RIG_FILLERS];
	size_t n_fillers;
	unsigned reports[WORKER_EVENT_RESUMED + 1]; /* worker events received, by kind */
	struct worker_event *last;		    /* the last SESSIONS or ERRORS event; owned */
	int last_error; /* errno of the last CONNECT_FAILED or PAUSED event */
};

/* Additions to the default configuration. Each may be empty or NULL. */
struct rig_options {
	const char *limits;   /* within limits = { … } */
	const char *listener; /* further keys of the listener, "timeouts = { … };" */
	const char *backend;  /* further keys of the backend */
	const char *server;   /* further keys of each server */
	const char *http;     /* routes of a listener of mode = "http"; NULL: passthrough */
	const char *more;     /* further groups */
	size_t n_servers;     /* 0: one */
	bool has_scope;	      /* the servers are at [::1%lo] */
	void (*compile)(struct generation *g); /* replaces middleware_compile() */
	void (*before_run)(struct rig *r);     /* the worker exists, but has no thread yet */
};

/* Creates the fixture. Exits on failure, because that is not a test result. */
struct rig *rig_new(const struct rig_options *o);
void rig_free(struct rig *r);

/* Connect a client. The second function also sends a ClientHello for a routed name. */
int rig_connect(struct rig *r);
int rig_client(struct rig *r);

/* Accept on a server, or return -1 after WAIT_MS. The second function also checks the hello. */
int rig_accept(struct rig *r, unsigned server);
int rig_serve(struct rig *r, unsigned server);

/* Makes the server ignore further connection attempts. Call it only once. */
void rig_fall_silent(struct rig *r, unsigned server);

/* Returns a ClientHello for this name, valid until the next call. */
struct span rig_hello(const char *name);

/* Both ends of a connection through server 0, after the hello and a one-byte response. */
struct rig_pair {
	int client, server;
};
struct rig_pair rig_pair(struct rig *r);
void rig_close(struct rig_pair *p);

/* Sends a copy of the command to the worker. */
void rig_order(struct rig *r, const struct worker_command *o);
extern const struct worker_command rig_server_0_goes; /* the command that on_down = "close" sends */

/* Publishes a snapshot that bans this address. */
void rig_ban(struct rig *r, const char *address);

/* Processes pending worker events. */
void rig_poll(struct rig *r);

uint64_t rig_ended(struct rig *r, enum end_reason reason);
uint32_t rig_open(struct rig *r); /* the number of open connections */

/* Waits until `cond` is true. */
#define UNTIL(r, cond)                                                                             \
	({                                                                                         \
		bool until_ = false;                                                               \
		for (int i_ = 0; i_ < WAIT_MS && !(until_ = (cond)); i_++)                         \
			rig_sleep(r);                                                              \
		until_;                                                                            \
	})
void rig_sleep(struct rig *r); /* sleeps 1 ms and calls rig_poll() */

/* --- sockets --- */

bool put(int fd, const void *bytes, size_t n); /* sends all n bytes */
bool get(int fd, void *bytes, size_t n);       /* receives exactly n bytes */
bool send_text(int fd, const char *text);
const char *head(int fd); /* reads an HTTP head, or ""; valid for two calls */
bool begins(const char *text, const char *start); /* prints the text on a mismatch */
bool got_end(int fd);				  /* the next read is EOF */
bool got_reset(int fd);
bool got_alert(int fd, unsigned code); /* a fatal TLS alert, then EOF */
void set_buffers(int fd, int bytes);   /* SO_SNDBUF and SO_RCVBUF */
void reset(int *fd);		       /* closes by RST */
void end(int *fd);		       /* closes and sets *fd to -1 */

/* --- TAP --- */

/* Checks a condition, and prints it on failure. */
#define CHECK(cond)                                                                                \
	do {                                                                                       \
		if (!(cond)) {                                                                     \
			printf("# %s:%d: %s\n", __FILE__, __LINE__, #cond);                        \
			tap_failed = true;                                                         \
		}                                                                                  \
	} while (0)
extern bool tap_failed;

struct tap_case {
	const char *name;
	void (*run)(void);
};
int tap_run(const struct tap_case *cases, size_t n);

#endif
