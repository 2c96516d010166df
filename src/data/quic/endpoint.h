/* One worker's QUIC datagram layer. It reads the UDP sockets, verifies relay headers, and moves
 * each datagram to the worker or the old process that owns its connection. It allocates nothing
 * until a listener has `quic`. */
#ifndef DATA_QUIC_ENDPOINT_H
#define DATA_QUIC_ENDPOINT_H

#include "data/io/admission.h"
#include "quic/cid.h"
#include "quic/packet.h"
#include "quic/relay.h"

/* The largest UDP payload that fits a 1500-byte IPv6 packet. */
enum { QUIC_PAYLOAD_MAX = 1452 };

/* A UDP socket of a listener. It is valid until the handlers' on_socket_closed(). */
struct quic_socket {
	struct listener listener; /* updated on each reload */
	struct quic_endpoint *endpoint;
	struct list in_all;
	struct watch watch;
	struct addr bound;
	uint32_t number;     /* identifies the address: runtime/sockets/sockets.h */
	uint32_t generation; /* the number of the last one that has the socket */
};

/* How a datagram arrived, and how to reply. Keep a copy of the latest one for each client address
 * of a connection: `via` changes when another balancer takes over. */
struct quic_path {
	struct quic_socket *socket;
	struct addr client, local;  /* as the client sees them, also behind a balancer */
	struct addr via, via_local; /* the balancer and our address; AF_UNSPEC: direct */
	uint32_t server;	    /* the balancer's ID for this node; 0: direct */
	struct mono heard;	    /* the last arrival, or the last search for a balancer */
};

/* Returns the address at which the path's datagrams reach this node. */
static inline const struct addr *quic_path_local(const struct quic_path *path)
{
	return path->via.family != AF_UNSPEC ? &path->via_local : &path->local;
}

/* A received datagram. It is valid only during the handler call. */
struct quic_datagram {
	struct quic_path path;
	struct span bytes;
	struct quic_packet packet; /* the first QUIC packet in `bytes` */
};

/* Serves the listeners of one mode. Embedded in its owner. */
struct quic_handler {
	/* Consumes a datagram of a known connection. Returns false if there is none. */
	bool (*deliver)(struct quic_handler *h, const struct quic_datagram *d);
	/* Handles a datagram of an unknown connection that no other worker or process owns. Returns
	 * false to offer it to the old process. Also called while the loop drains. */
	bool (*accept)(struct quic_handler *h, const struct quic_datagram *d);
	/* Optional. Called after each batch, while the batch's bytes are still valid. */
	void (*flush)(struct quic_handler *h);
	/* Must end the connections that use the socket, or move them to quic_socket_for(). Sending still works. */
	void (*on_socket_closed)(struct quic_handler *h, struct quic_socket *socket);
};

struct quic_endpoint {
	struct loop *loop;
	struct quic_handler *passthrough, *termination; /* set by the owner; NULL: drop */
	struct list sockets;
	struct quic_shared *shared; /* NULL until the first socket, like the next two */
	struct udp_reader *reader;
	struct quic_keys *keys;
	uint64_t keys_snapshot; /* the snapshot that the keys come from */
	uint64_t nonce;
	struct watch inbox;
	int search_fds[2]; /* IPv4 and IPv6; opened on demand */
	bool handed_over;  /* a new process reads the sockets */
	bool closed;	   /* by quic_endpoint_close() */
};

void quic_endpoint_init(struct quic_endpoint *e, struct loop *loop);

/* Does not call the handlers, whose connections must have ended. */
void quic_endpoint_release(struct quic_endpoint *e);

/* Adds or updates a socket of the newest generation. Returns false if resources are short. */
bool quic_endpoint_follow(struct quic_endpoint *e, const struct generation_socket *socket);

/* Returns the socket that serves a path. That is the path's own, unless a reload has replaced it by another
 * address of the same listener that covers the path's. */
struct quic_socket *quic_socket_for(const struct quic_path *path);

/* Closes the socket with this number, if any. With `handed_over`, only stops reading it. */
void quic_endpoint_remove(struct quic_endpoint *e, uint32_t number, bool handed_over);

/* Ends all connections and frees the ports. Datagrams for older processes are still passed on. */
void quic_endpoint_close(struct quic_endpoint *e);

/* Returns the current keys. The set is empty if memory is short. */
const struct quic_keys *quic_endpoint_keys(struct quic_endpoint *e);

/* Issues a connection ID that leads to this worker. Every ID that a server sends must come from
 * here, including that of a Retry packet. Returns false if memory is short. */
bool quic_issue_cid(const struct quic_path *path, uint8_t ret[QUIC_CID_BYTES]);

/* Returns the largest datagram to send on a path, and to announce as max_udp_payload_size. */
static inline size_t quic_payload_max(const struct quic_path *path)
{
	return QUIC_PAYLOAD_MAX - (path->via.family == AF_UNSPEC ? 0 : QUIC_RELAY_BYTES);
}

/* Writes the relay header for a datagram of this path. Returns false if memory is short. */
bool quic_wrap(const struct quic_path *path, enum quic_relay_direction direction, uint32_t server,
	struct span datagram, uint8_t ret[QUIC_RELAY_BYTES]);

/* Sends `bytes` to the client as datagrams of `segment` bytes; the last may be shorter. What the
 * kernel refuses is lost, as on the network. If the path's balancer is silent, one datagram also
 * goes through the current owner of the address that the client connected to. */
void quic_send(struct quic_path *path, struct span bytes, size_t segment);

/* Sends Version Negotiation if the datagram could start a connection of an unsupported version, and
 * returns whether it could. The reply is smaller than the datagram. Banned and denied addresses
 * get none. */
bool quic_negotiate_version(const struct quic_datagram *d);

#endif
