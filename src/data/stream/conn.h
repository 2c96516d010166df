/* A TCP or passthrough connection between a client and a server. The struct is kept small: state that
 * is needed only until the server responds is in struct hello. */
#ifndef DATA_STREAM_CONN_H
#define DATA_STREAM_CONN_H

#include "base/mono.h"
#include "data/io/pins.h"
#include "data/io/timers.h"
#include "data/stream/hello.h"
#include "data/stream/name_table.h"
#include "net/addr.h"
#include "net/congestion.h"
#include "net/pipe.h"
#include "poller/poller.h"
#include "runtime/counters.h"

struct streams;
struct listener;
struct tls;

enum conn_step {
	STEP_FREE,
	STEP_INSPECT,
	STEP_ROUTE,
	STEP_HANDSHAKE, /* with the client, if the listener terminates TLS */
	STEP_CHOOSE,	/* selecting a server, or queued */
	STEP_BACKOFF,	/* waiting before a retry */
	STEP_CONNECT,	/* until the ClientHello is sent */
	STEP_PUMP,
	STEP_MIRRORED, /* on the packet path, without sockets */
	STEP_REFUSED,  /* an alert was sent; waiting for the client to close */
	STEP_WAIT,     /* return value only: wait for an event */
	STEP_GONE,     /* return value only: the connection was freed */
};

enum { CLIENT, SERVER, SIDES };

/* Bytes that the other side has not accepted yet. */
struct unsent {
	uint32_t start, end;
	uint32_t size; /* of the pooled buffer */
	uint8_t bytes[];
};

/* One of the two sockets. */
struct side {
	struct watch watch; /* the descriptor is -1 when closed */
	struct tls *tls;    /* NULL: bytes are forwarded unchanged */
	union {
		struct unsent *buffer;
		struct pipe *pipe;
	} unsent;
	uint64_t bytes;	   /* read from this side */
	uint32_t ready_us; /* time from accept to the complete hello, or to the connect */
	bool readable : 1; /* a read may return data */
	bool blocked : 1;  /* a send would block */
	bool ended : 1;	   /* a FIN arrived, perhaps after unread data */
	bool failed : 1;   /* a reset or error arrived */
	bool eof : 1;	   /* all input was read */
	bool passed : 1;   /* the FIN was forwarded */
	bool broken : 1;   /* a send failed: drain the input, then treat as reset */
	bool discards : 1; /* the other side is gone: discard input */
	bool splices : 1;  /* reads go through a pipe */
	bool piped : 1;	   /* unsent is a pipe */
	bool paused : 1;   /* read events are off, for backpressure */
	bool nodelay : 1;
	bool is_bulk : 1; /* the queues of its data are limited */
};

/* The limit on the queued data from one side, until the switch (mirror_bounds.c). */
struct mirror_bound {
	uint32_t bytes;	 /* read from this side when the measurement began, modulo 2^32 */
	uint16_t age_ds; /* the age then, in tenths of a second, modulo 2^16 */
	uint8_t shift;	 /* the limit is 2^shift bytes; 0: not set yet */
	bool is_distant; /* this side has a long round trip */
};

/* The worker's state for one peer of a mirrored connection (mirror_watch.c). */
struct mirror_watch {
	uint32_t heard_ms; /* the age when the peer was last heard */
	uint8_t probes;	   /* unanswered keepalive probes */
	uint8_t strikes;   /* consecutive signs that packets do not reach the peer */
};

/* The state of a connection whose listener has `mirror`, or that a balancer before this node mirrors. */
struct conn_mirror {
	struct mirror_slot *slot; /* during and after the switch */
	struct mono due;	  /* the next mirror_step(); zero: never */
	union {
		struct mirror_bound bound[SIDES]; /* on sockets */
		struct mirror_watch watch[SIDES]; /* on the packet path */
	};
	union {
		uint32_t since_ms; /* on sockets: the age when the switch's phase began */
		uint32_t epoch;	   /* on the packet path: mirror_routes_epoch() of the routes */
	};
	uint32_t earlier_s; /* the age before `started`, if it is older than this host's clock */
	uint8_t obstacle;   /* enum mirror_obstacle */
	uint8_t tries;	    /* failed switches */
	bool is_counted;    /* in load->mirroring[obstacle] */
	bool is_bounded;    /* `bound` applies */
	struct congestion congestion; /* of the client's socket, behind such a balancer */
};

struct conn {
	struct side side[SIDES];
	union {
		struct streams *streams;
		struct conn *next_free;
	};
	struct timer timer;
	struct list scheduled;	 /* in streams->run_queue */
	struct hello *hello;	 /* until the server responds */
	struct name_pair *names; /* SNI and ALPN; NULL: unknown */
	struct addr client;
	struct mono started;
	uint64_t source;    /* from admission_enter() */
	uint32_t active_ms; /* time of the last byte since `started`, modulo 2^32 */
	uint32_t sequence;
	uint32_t first_byte_us;
	struct conn_mirror mirror;
	struct assignment assigned;
	uint16_t listener; /* its slot */
	int16_t route;	   /* index in the pinned generation */
	uint8_t step;
	uint8_t reason; /* enum end_reason */
	pin_t pin;
	bool wants_proxy : 1; /* a PROXY header comes first */
	bool opaque : 1; /* the payload is not known to be TLS: send no alert, replay nothing */
	uint8_t socket_class : 3; /* of the server socket */
};

/* Starts serving an accepted socket, and takes ownership of it. */
void conn_accept(struct streams *streams, struct listener *l, int fd, const struct addr *client);

/* Runs steps until the connection must wait. May free it. */
void conn_drive(struct conn *c);

/* Closes, logs and frees the connection. Every connection ends here. */
enum conn_step conn_finish(struct conn *c, enum end_reason reason);

/* Moves to another server without using a retry, because that server may be going down too
 * (doc/internals/decisions/004). Returns false if the server has responded or the client has closed. */
bool conn_redispatch(struct conn *c);

/* Watches a side for input and optionally for writability, which costs an extra wakeup. Returns false
 * if out of memory. */
bool conn_watch(struct conn *c, unsigned side, bool writes);

/* Gives a side its socket. */
void conn_set_fd(struct conn *c, unsigned side, int fd);

/* Detaches a socket for the caller to close. Returns -1 if there is none. */
int conn_take_fd(struct conn *c, unsigned side);

static inline int conn_fd(const struct conn *c, unsigned side)
{
	return c->side[side].watch.fd;
}

/* Return the pinned configuration. conn_backend() requires a routed connection. */
const struct generation *conn_generation(const struct conn *c);
const struct config_listener *conn_config(const struct conn *c);
const struct config_backend *conn_backend(const struct conn *c);

/* Creates a connection in STEP_INSPECT, without sockets. Returns NULL if out of memory. */
struct conn *conn_new(
	struct streams *streams, uint16_t listener, pin_t pin, const struct addr *client);

/* Frees a connection that has no sockets, without counting or logging its end. */
void conn_free(struct conn *c);

/* Sets the timer for the idle timeout and the next mirror_step(). */
void conn_arm_timer(struct conn *c);

/* Returns the address that the client connected to. */
struct addr conn_local(const struct conn *c);

/* Returns the time since accept, also on another balancer. */
uint64_t conn_total_us(const struct conn *c);

/* Returns the time since accept, clamped to between 1 and UINT32_MAX. */
uint32_t conn_age_us(const struct conn *c);

/* Returns the time since `started`. */
uint64_t conn_age_ms(const struct conn *c);

/* Returns the time since the last byte. Wraps after 49 days. */
uint32_t conn_idle_ms(const struct conn *c);

/* Return the session number and the state for `show sess`. */
uint64_t conn_number(const struct conn *c);
const char *conn_state(const struct conn *c);

#endif
