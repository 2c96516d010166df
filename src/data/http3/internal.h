/* State shared by the parts of an HTTP/3 server:
 *
 *	server.c     datagrams without a connection: admission, Retry and stateless replies
 *	conn.c       a connection's life as a struct http_conn: timeouts, shutdown and accounting
 *	transport.c  ngtcp2: its callbacks, paths and errors
 *	send.c       packets from nghttp3 and ngtcp2, batched for GSO
 *	fields.c     request streams on their way to nghttp3, and the fields in them
 *	control.c    unidirectional streams on their way to nghttp3
 *	flood.c      limits on frames that do no useful work
 *	session.c    nghttp3's callbacks
 *	stream.c     requests and responses
 *	memory.c     what a connection holds, for limits.memory
 *
 * Library callbacks only record what happened. Streams and connections are freed when the connection runs. */
#ifndef DATA_HTTP3_INTERNAL_H
#define DATA_HTTP3_INTERNAL_H

#include "data/http3/crypto.h"
#include "data/http3/http3.h"
#include "data/http3/ids.h"
#include "data/mux/stream.h"

struct ngtcp2_cid;
struct ngtcp2_mem;
struct ngtcp2_path;
struct ngtcp2_pkt_hd;

enum {
	HTTP3_PATHS = 3,	   /* client addresses that a connection remembers */
	HTTP3_BATCH_BYTES = 60000, /* bytes per send; leaves room for relay headers */
	HTTP3_NEAR_MS = 100,	   /* later deadlines use the loop's timers */
	/* Unidirectional streams for the life of a connection; HTTP/3 needs three. */
	HTTP3_UNI_STREAMS_MAX = 16,
	/* Bytes of a control frame's payload; more than any PRIORITY_UPDATE that nghttp3 applies. */
	HTTP3_COLLECTED_PAYLOAD = 17,
	HTTP3_CHARGED_PACKETS = 16, /* remembered, so that their copies cost nothing */
};

struct http3_server {
	struct quic_handler handler;
	struct http *http;
	struct http3_crypto *crypto; /* NULL until the first client, like `near` and `batch` */
	struct wheel near;	     /* timers in steps of 1 ms */
	uint8_t *batch;
	struct http3_ids ids;
	uint8_t secret[32]; /* for Retry and stateless reset tokens */
	size_t retained;
	struct list handshakes; /* oldest first */
	unsigned n_handshakes, n_unvalidated;
	uint64_t second;    /* current second of the monotonic clock */
	unsigned n_started; /* unvalidated handshakes started in `second` */
};

enum http3_shutdown { HTTP3_SERVING, HTTP3_WANTS_GOAWAY, HTTP3_NOTIFIED, HTTP3_REFUSING };

struct http3_stream_type {
	uint8_t size;  /* of its encoding */
	uint8_t value; /* UINT8_MAX: that or more */
};

struct http3_control {
	struct http3_stream_type types[HTTP3_UNI_STREAMS_MAX];
	uint64_t frame_left; /* bytes of the current control frame that follow its start */
	uint8_t start[16 + HTTP3_COLLECTED_PAYLOAD], n_start; /* type, length and some payload */
};

struct http3 {
	struct http_conn conn;
	struct mux mux;
	struct http3_server *server;
	struct ngtcp2_conn *quic;	       /* NULL once the transport is closed */
	struct nghttp3_conn *session;	       /* NULL during the handshake and after the close */
	struct http3_handshake *handshake;     /* NULL once the handshake is complete */
	struct nghttp3_qpack_decoder *decoder; /* of fields.c; lives as long as `session` */
	struct http3_control control;
	struct mux_stream *reading;  /* valid while nghttp3 reads a request stream */
	struct http3_memory *memory; /* ngtcp2's allocator; freed after `quic` */
	struct list in_handshakes;
	struct list ids;
	struct quic_path paths[HTTP3_PATHS]; /* an entry without a socket is unused */
	struct quic_socket *socket;
	struct wheel_timer near; /* ngtcp2's expiry is on this timer or on `far` */
	struct timer far;
	struct mono progress; /* when response data was last acknowledged, or began to wait */
	struct mono refuses_at;
	struct mono reads_until; /* the client may be reading an acknowledged response until then */
	size_t retained;
	size_t frame_debt;  /* QUIC frames that no stream data has paid for */
	int64_t unsent_fin; /* the stream whose FIN without data ngtcp2 has yet to take, or -1 */
	uint64_t charged[HTTP3_CHARGED_PACKETS]; /* a ring with the ends of packets' nonces */
	unsigned next_charged;
	enum http3_shutdown shutdown;
	/* How the connection ends, once `fails` is set. conn.reason has the cause. */
	bool fails, is_silent, is_app_error;
	uint64_t error_code;
	bool is_validated; /* the client has proved that it owns its address */
	bool is_counted;   /* the listener's counters include this connection */
};

struct http3_stream {
	struct mux_stream base;
	/* The list of response buffers: its oldest entry, the first not yet passed to nghttp3, and
	 * its newest. */
	struct http_buffer *unacked, *unsent, *last;
	struct nghttp3_qpack_stream_context *section; /* NULL before the first HEADERS frame */
	struct mono drains_until; /* while an answered upload is discarded; else 0 */
	uint64_t frame_left;	  /* payload bytes of the current frame */
	uint64_t missing;	  /* body bytes still to come; never 0 without a Content-Length */
	uint8_t frame_header[16], n_frame_header; /* an incomplete type and length */
	bool in_headers, in_data;		  /* the type of the current frame */
	bool has_head;				  /* further fields are trailers */
	bool is_long;				  /* the response has reached LONG_BYTES */
	bool is_declined; /* the status is 300 or above, so the client may stop its upload */
};

static inline struct http3 *http3_of(struct mux *m)
{
	return container_of(m, struct http3, mux);
}

static inline struct http3_stream *http3_stream_of(struct mux_stream *s)
{
	return container_of(s, struct http3_stream, base);
}

/* Returns the time in ngtcp2's unit, nanoseconds. */
static inline uint64_t http3_now(struct loop *loop)
{
	return loop_now(loop).us * 1000;
}

/* --- server.c --- */

/* Answer an Initial packet without keeping state: with a QUIC error code, or with a Retry. */
void http3_refuse(const struct quic_datagram *d, const struct ngtcp2_pkt_hd *header, uint64_t code);
void http3_retry(const struct http3_server *server, const struct quic_datagram *d,
	const struct ngtcp2_pkt_hd *header);

/* --- conn.c --- */

/* Starts a connection with its first datagram, and takes over the caller's connection slot.
 * `original` is the ID from a valid Retry token, or NULL. */
void http3_accept(struct http3_server *server, const struct quic_datagram *d,
	const struct ngtcp2_pkt_hd *header, const struct ngtcp2_cid *original);

/* Processes a datagram and schedules the connection. */
void http3_receive(struct http3 *h3, const struct quic_datagram *d);

/* Applies the listener's limits once the client's address is proven. On false, has called
 * http3_fail_transport(). */
bool http3_admit(struct http3 *h3);

/* Tells the client to stop an answered upload that is being discarded. Does nothing to other streams. */
void http3_stream_end_drain(struct mux_stream *s);

/* Delays a graceful close, so that the client can read the response that it has just acknowledged. */
void http3_allow_reading(struct http3 *h3, bool is_long);

/* Turns keep-alive PINGs on while a request runs or its response is unacknowledged, and off otherwise. */
void http3_update_keep_alive(struct http3 *h3);

/* Switch between keep-alive PINGs, while requests run, and the idle timeout, while none does. */
void http3_set_busy(struct mux *m, bool busy);

/* --- transport.c --- */

/* Creates h3->quic and the handshake. Returns false if out of memory. */
bool http3_transport_open(struct http3 *h3, const struct quic_path *path,
	const struct ngtcp2_pkt_hd *header, const struct ngtcp2_cid *original);

/* Sends CONNECTION_CLOSE where that applies, and frees the state of all libraries. */
void http3_transport_close(struct http3 *h3);

/* Passes a datagram to ngtcp2. Returns its error code, which is also recorded, or 0. */
int http3_transport_read(struct http3 *h3, const struct quic_datagram *d);

/* Returns the stored path to the remote address of `path`, or NULL. */
struct quic_path *http3_find_path(struct http3 *h3, const struct ngtcp2_path *path);

/* Record why the connection must end: an HTTP/3 error code, a QUIC error code, or an error of
 * ngtcp2 or nghttp3. The first call wins. */
void http3_fail(struct http3 *h3, enum end_reason reason, uint64_t code);
void http3_fail_transport(struct http3 *h3, enum end_reason reason, uint64_t code);
void http3_fail_ngtcp2(struct http3 *h3, int error);
void http3_fail_nghttp3(struct http3 *h3, int error);

/* Return flow control credit for n bytes to a stream, to the connection, or to both. */
void http3_credit_stream(struct http3 *h3, int64_t id, size_t n);
void http3_credit_connection(struct http3 *h3, size_t n);
void http3_consume(struct http3 *h3, int64_t id, size_t n);

/* Resets both directions of a stream. */
void http3_reset_stream(struct http3 *h3, int64_t id, uint64_t code);

/* --- send.c --- */

/* Sends one burst of packets. Returns true if more may be ready. */
bool http3_send(struct http3 *h3);

/* --- fields.c --- */

/* Gives stream data to nghttp3, and returns flow control credit. Returns 0 or an error of nghttp3. */
int http3_pass_on(struct http3 *h3, int64_t id, struct span data, bool fin);

/* Reads data of a request stream. `s` is NULL for a new stream. Returns 0 or an error of nghttp3. */
int http3_read_request(
	struct http3 *h3, int64_t id, struct mux_stream *s, struct span data, bool fin);

/* --- control.c --- */

/* Reads data of a unidirectional stream. Returns 0 or an error of nghttp3. */
int http3_read_control(struct http3 *h3, int64_t id, uint64_t offset, struct span data, bool fin);

/* --- flood.c --- */

/* Charge for an HTTP/3 frame that carries no part of a request, and for a datagram's QUIC frames. */
void http3_charge_frame(struct http3 *h3);
void http3_charge_datagram(struct http3 *h3, size_t n_frames);

/* Returns the number of frames in a decrypted packet, or 0 for a copy of a recently charged one. */
size_t http3_count_new_frames(struct http3 *h3, struct span payload, struct span nonce);

/* Credits n new bytes of a stream that the client has sent or acknowledged. */
void http3_credit_bytes(struct http3 *h3, size_t n);

/* Tests whether the client has exceeded a flood limit. */
bool http3_is_flooded(const struct http3 *h3);

/* --- session.c --- */

/* Creates h3->session and its control streams. On false, has recorded the failure. */
bool http3_session_open(struct http3 *h3);

/* --- memory.c --- */

/* Creates h3->memory, and returns its hooks for ngtcp2, or NULL if out of memory. */
const struct ngtcp2_mem *http3_memory_open(struct http3 *h3);

/* Implement the stream operation `held` and the connection operation `weigh`. */
size_t http3_stream_held(struct mux_stream *s);
struct holding http3_weigh(const struct http_conn *c);

/* --- stream.c --- */

extern const struct mux_ops http3_stream_ops;

/* Releases n acknowledged bytes of the response body. */
void http3_stream_acked(struct mux_stream *s, uint64_t n);

#endif
