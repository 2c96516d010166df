/* Selects a server for a connection or request, skipping those that already failed it. */
#ifndef DATA_UPSTREAM_BALANCER_H
#define DATA_UPSTREAM_BALANCER_H

#include "config/route.h"
#include "data/upstream/connector.h"
#include "net/addr.h"

#include <stdbool.h>
#include <stdint.h>

enum { BALANCER_TRIES_MAX = 11 }; /* the first attempt and ten retries */

enum upstream_choice {
	UPSTREAM_CHOSEN,    /* a slot is taken: call balancer_release() later */
	UPSTREAM_FULL,	    /* all candidates are at max_connections */
	UPSTREAM_TRIED_ALL, /* every server has failed */
	UPSTREAM_NONE,	    /* no server is eligible */
	UPSTREAM_GONE,	    /* a reload removed the backend */
};

/* A client's SNI name and ALPN protocol. Clients with the same pair may share one within a worker,
 * so that they share the directory's result too. The other members start zeroed. */
struct balancer_host {
	struct span name, alpn;
	uint64_t snapshot_number; /* with `backend`, what the result is valid for */
	uint16_t backend;
	int only; /* the index of the one server that is not excluded, or BALANCE_NONE */
	uint64_t excluded;
	_Atomic uint64_t *cursor; /* NULL: no node announces that it can serve the name */
};

/* State kept between attempts. Starts zeroed. */
struct balancer_state {
	uint64_t ticket;	  /* the round-robin position, or with has_key the key's hash */
	uint64_t snapshot_number; /* the snapshot that tried[] indexes */
	uint32_t tried_ids[BALANCER_TRIES_MAX];
	uint16_t tried[BALANCER_TRIES_MAX]; /* indexes into the backend's servers */
	uint8_t n_tried;
	bool is_request; /* ejections apply only to HTTP requests */
	bool has_ticket, has_key;
	bool has_preferred;
	uint32_t host_id;	       /* of a request; see outlier_host_id() */
	struct config_balance balance; /* the route's algorithm */
	uint64_t preferred;	       /* name_hash of the sticky server */
	struct balancer_host *host;    /* NULL: do not route by host */
	uint64_t excluded;	       /* the tags of the nodes that cannot serve the host */
};

/* Tests whether the client cannot use every server. */
static inline bool balancer_is_restricted(const struct balancer_state *ch)
{
	return ch->has_preferred || ch->excluded;
}

/* Returns the route's algorithm, or the backend's if a reload has dropped the tables for the
 * route's. */
static inline enum balance_algo balancer_algo(
	const struct snapshot_backend *b, struct config_balance of_route)
{
	if (of_route.is_set && b->route_algos & 1u << of_route.algo)
		return (enum balance_algo)of_route.algo;
	return b->conf->balance;
}

/* Hashes a client's address or a request's key, in the same way on every node. Never returns 0. */
uint64_t balancer_hash(struct span text);

/* Binds a request to the server for its hash_key. It then takes no turn from the requests that have none. */
static inline void balancer_set_key(struct balancer_state *ch, uint64_t hash)
{
	ch->ticket = hash;
	ch->has_ticket = ch->has_key = true;
}

/* Tests whether a cookie, a key or the client's address binds it to its server. */
bool balancer_binds(const struct snapshot_backend *b, const struct balancer_state *ch,
	const struct snapshot_server *s);

/* Tests whether a client may leave a slow server: nothing binds it there, or its visitors must leave,
 * and another server has not failed it. */
bool balancer_may_move(struct loop *loop, uint16_t backend, struct balancer_state *ch,
	const struct snapshot_server *s);

struct selected_server {
	uint32_t server;       /* the server's id */
	uint16_t server_index; /* index in the snapshot's servers */
};

/* Selects a server. Sets *ret only for UPSTREAM_CHOSEN. */
enum upstream_choice balancer_select(struct loop *loop, uint16_t backend, const struct addr *client,
	struct balancer_state *ch, struct selected_server *ret);

/* Releases the connection slot at a server. */
void balancer_release(struct loop *loop, uint16_t backend, uint32_t server);

/* Excludes a server from further selections. */
void balancer_add_try(struct balancer_state *ch, uint32_t server, uint16_t server_index);

/* Tests whether all servers are down by their checks and each has failed this client too. Another
 * round would only delay the error. */
bool balancer_is_exhausted(struct loop *loop, uint16_t backend, struct balancer_state *ch);

/* Makes all servers eligible again. */
static inline void balancer_forget_tries(struct balancer_state *ch)
{
	ch->n_tried = 0;
}

#endif
