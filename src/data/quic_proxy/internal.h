#ifndef DATA_QUIC_PROXY_INTERNAL_H
#define DATA_QUIC_PROXY_INTERNAL_H

#include "data/quic_proxy/proxy.h"
#include "net/udp.h"
#include "quic/initial.h"
#include "runtime/access_record.h"

/* A source address can be forged until the flow is FLOW_OPEN. Flows in the other states hold no
 * connection slot and count against no client's limits. Their number is capped instead. */
enum flow_state {
	FLOW_HELLO,	/* collects the ClientHello */
	FLOW_HANDSHAKE, /* forwarding, but the client's address is not validated yet */
	FLOW_OPEN,
	FLOW_CLOSED, /* absorbs datagrams, which would otherwise start another flow */
	FLOW_STATES
};

/* Whether datagrams to the server have a relay header. */
enum flow_link {
	LINK_PLAIN,
	LINK_RELAYED,
	LINK_UNKNOWN, /* both forms are sent; the connection ID in the reply decides */
};

enum { FLOW_BUCKETS = 1 << 16, HELD_DATAGRAMS_MAX = 24, HELD_BYTES_MAX = 24576 };

struct flow_cid {
	uint8_t n, bytes[QUIC_CID_MAX];
};

/* The datagrams that wait for the rest of the ClientHello. */
struct flow_hello {
	struct quic_hello hello;
	size_t n, used;
	struct span held[HELD_DATAGRAMS_MAX];
	uint8_t bytes[HELD_BYTES_MAX];
};

struct flow {
	struct flow *next;    /* in its bucket, newest first */
	struct list in_state; /* oldest first */
	struct quic_proxy *proxy;
	struct quic_path path;
	struct watch server; /* fd is -1 without a server */
	struct timer timer;
	struct flow_hello *hello;
	char *names; /* the server name, then the first ALPN protocol; NULL: unknown */
	struct flow_cid first_cid;  /* destination ID of the client's Initial packets */
	struct flow_cid server_cid; /* the server's latest connection ID */
	struct mono started, active, learned;
	uint64_t bytes_in, bytes_out;
	uint32_t hello_us, first_byte_us;
	struct addr server_addr;
	uint32_t server_id; /* UINT32_MAX: none */
	uint32_t token;	    /* identifies the server on every balancer */
	uint32_t max_connections;
	uint32_t sequence;
	uint16_t listener, backend; /* slots; backend UINT16_MAX: none */
	int16_t route;
	uint8_t name_len, alpn_len;
	pin_t pin;
	enum flow_state state;
	enum flow_link link;
	bool resumed; /* found by connection ID, not by server name */
	bool replied; /* the server has sent a datagram */
	/* The client changed its connection ID during the handshake, so the ID cannot validate its
	 * address. */
	bool changed_cid;
	bool retried;	 /* the server waits for the response to a Retry */
	uint64_t source; /* from admission_enter() */
};

struct quic_flows {
	struct list by_state[FLOW_STATES];
	uint32_t count[FLOW_STATES];
	struct flow *writing; /* the flow whose datagrams `writer` holds */
	struct udp_writer writer;
	struct flow *buckets[FLOW_BUCKETS];
};

static inline struct loop *flow_loop(const struct flow *f)
{
	return f->proxy->endpoint->loop;
}

static inline const struct generation *flow_generation(const struct flow *f)
{
	return pins_generation(&flow_loop(f)->pins, f->pin);
}

static inline const struct config_listener *flow_config(const struct flow *f)
{
	return flow_generation(f)->listeners[f->listener];
}

static inline uint32_t flow_age_us(const struct flow *f)
{
	uint64_t us = mono_diff_us(f->started, loop_now(flow_loop(f)));

	return us < UINT32_MAX ? (uint32_t)us + 1 : UINT32_MAX;
}

static inline struct span flow_cid_bytes(const struct flow_cid *cid)
{
	return span_of(cid->bytes, cid->n);
}

static inline void flow_cid_set(struct flow_cid *cid, struct span bytes)
{
	cid->n = (uint8_t)bytes.n;
	memcpy(cid->bytes, bytes.p, bytes.n);
}

/* --- flow.c: the table and the life cycle --- */

/* Returns the newest flow of a path, or the next older one, or NULL. */
struct flow *flow_first(struct quic_proxy *p, const struct quic_path *path);
struct flow *flow_next(struct flow *f);

/* Creates a flow in FLOW_HELLO. May evict other flows. Returns NULL if there is no room. */
struct flow *flow_new(struct quic_proxy *p, const struct quic_path *path);

/* Changes a flow's state. May evict the oldest flow in the new state. */
void flow_set_state(struct flow *f, enum flow_state state);
void flow_set_timer(struct flow *f);

/* Admits the client and moves to FLOW_OPEN. Returns false if the datagram must be dropped. */
bool flow_validate(struct flow *f);

/* Accounts for the flow and moves it to FLOW_CLOSED. */
void flow_close(struct flow *f, enum end_reason reason);

/* Closes the flow if necessary, and frees it. */
void flow_free(struct flow *f, enum end_reason reason);

/* --- routing.c: finding the server --- */

/* Handles a datagram without a flow. Returns false if it neither starts nor resumes one. */
bool flow_start(struct quic_handler *h, const struct quic_datagram *d);

/* Adds a datagram to a flow in FLOW_HELLO. */
void flow_read_hello(struct flow *f, const struct quic_datagram *d);

/* Moves a routed flow to the newest generation. Returns false if it must end. */
bool flow_migrate(struct flow *f);

/* --- relay.c: moving datagrams --- */

/* Queues a datagram for the server, and borrows it until flow_flush(). */
void flow_send_to_server(struct flow *f, struct span datagram);
void flow_flush(struct quic_proxy *p);
void flow_on_server(struct watch *watch, unsigned edges);

/* --- account.c: counters and the access log --- */

void flow_account_start(struct flow *f);
void flow_account_backend(struct flow *f);
void flow_account_server(struct flow *f);
void flow_account_in(struct flow *f, size_t n);
void flow_account_out(struct flow *f, size_t n);
void flow_account_end(struct flow *f, enum end_reason reason);

#endif
