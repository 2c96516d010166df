/* The backend and server that a connection or request is assigned to, and the counters that TCP and
 * HTTP keep in the same way. */
#ifndef DATA_UPSTREAM_ASSIGNMENT_H
#define DATA_UPSTREAM_ASSIGNMENT_H

#include "data/upstream/connector.h"

struct assignment {
	uint32_t server_id;    /* the last server selected; UINT32_MAX: none */
	uint16_t backend;      /* slot; UINT16_MAX: none */
	uint16_t server_index; /* in the snapshot that the server was selected from */
	uint8_t retries;
	bool holds_slot; /* counts towards the server's max_connections */
	bool is_open;	 /* counted as an open session of the server */
};

#define ASSIGNMENT_NONE ((struct assignment){.server_id = UINT32_MAX, .backend = UINT16_MAX})

static inline bool assignment_has_backend(const struct assignment *a)
{
	return a->backend != UINT16_MAX;
}

/* Returns the endpoint of a server that was selected in this loop iteration. */
static inline struct endpoint assignment_endpoint(const struct assignment *a, struct loop *loop)
{
	return endpoint_of_server(&loop_snapshot(loop)->backends[a->backend], a->server_index);
}

/* Counts payload bytes from the client, or to the client, at the backend and the server. */
static inline void assignment_count_bytes(
	const struct assignment *a, struct loop *loop, bool from_client, size_t n)
{
	struct counters_backend *b;
	struct counters_server *s;

	if (!assignment_has_backend(a))
		return;
	b = &loop->counters->backends[a->backend];
	counter_add(from_client ? &b->bytes_in : &b->bytes_out, n);
	if (!a->is_open)
		return;
	s = &loop->counters->servers[a->server_id];
	counter_add(from_client ? &s->bytes_in : &s->bytes_out, n);
}

/* Counts a session at the server. The attempt began at `since`, and the client has sent `bytes_in`. */
void assignment_count_open(
	struct assignment *a, struct loop *loop, struct mono since, uint64_t bytes_in);

/* Counts the end of a session at its backend. The session began at `started`. */
void assignment_count_end(const struct assignment *a, struct loop *loop, enum end_reason reason,
	bool failed, struct mono started);

/* Ends the session at the server and releases its connection slot, if there are any. */
void assignment_release(struct assignment *a, struct loop *loop);

/* Finds the selected server in the current snapshot. Returns NULL if there is none. */
const struct snapshot_server *assignment_server(const struct assignment *a, struct loop *loop);

#endif
