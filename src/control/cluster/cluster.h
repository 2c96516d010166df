/* Cluster membership and replicated data: the sockets, keys and timers around lib/gossip
 * (doc/internals/protocol.md).
 *
 * A record belongs to one member, which alone writes it, and so does a document, which may be much
 * larger. An item belongs to the cluster, and the last writer wins. A message goes to one member.
 *
 * Without a `cluster` section the node is a cluster of one with the same interface. Hooks run
 * from the loop or from cluster_run_hooks(), never inside the call that caused them, so they may
 * call back in. Returned pointers and spans are valid until the next call. */
#ifndef CONTROL_CLUSTER_CLUSTER_H
#define CONTROL_CLUSTER_CLUSTER_H

#include "base/list.h"
#include "base/mono.h"
#include "base/span.h"
#include "config/config.h"
#include "control/cluster/kinds.h"
#include "control/cluster/socket.h"
#include "gossip/document.h"
#include "net/addr.h"

#include <event2/event.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

struct cluster;
struct event_log;
struct inherit;
struct notifier;
struct seal_ring;
struct store;

/* The sockets and keys, which are opened before privileges are dropped. */
struct cluster_ports {
	int udp[CLUSTER_SOCKET_FDS], tcp;
	struct seal_ring *ring;
	int error; /* the errno of a socket that could not be opened, or 0 */
};

#define CLUSTER_PORTS_NONE ((struct cluster_ports){{-1, -1}, -1, NULL, 0})

/* Opens cluster.bind and reads cluster.keys. Reuses sockets from `inherit`, which may be NULL. */
bool cluster_ports_open(const struct config *c, struct inherit *inherit, struct cluster_ports *ret,
	char *why, size_t why_size);
void cluster_ports_close(struct cluster_ports *ports);

struct cluster_setup {
	struct event_base *base;
	const struct config *config; /* borrowed until cluster_set_config() */
	struct store *store;
	struct cluster_ports ports; /* cluster_new() takes ownership, even if it fails */
	struct event_log *events;   /* may be NULL */
	struct notifier *notifier;  /* may be NULL */
	/* Optional. Takes ownership of a TCP connection on which a member forwards requests. */
	void (*on_connection)(void *arg, int fd, const struct addr *from);
	void *arg;
};

/* Begins a new epoch. Nothing is sent before cluster_start(), so saved items can be loaded
 * first. */
struct cluster *cluster_new(const struct cluster_setup *setup);
void cluster_start(struct cluster *cl);

/* Processes the datagrams that have arrived. An urgent timer overtakes the socket's event, so it calls
 * this before it acts on a peer's silence. Do not call from a hook. */
void cluster_receive(struct cluster *cl);
void cluster_free(struct cluster *cl);

/* Suspend all cluster traffic for a hot upgrade, and resume it if the upgrade fails. */
void cluster_pause(struct cluster *cl);
void cluster_unpause(struct cluster *cl);

/* Closes the liveness connections, so that peers reconnect to the new process, and the ports, so
 * that this process cannot block a later start. */
void cluster_hand_over(struct cluster *cl);

/* Writes the paused cluster's state for the new process. Returns false on a write error. */
bool cluster_save(const struct cluster *cl, FILE *out);

/* Restores that state before cluster_start(), so that peers see no restart. Returns false,
 * changing nothing, if it is malformed or memory runs out. */
bool cluster_restore(struct cluster *cl, struct span saved);

/* Passes each named socket to `give`. Stops at the first nonzero result and returns it. */
int cluster_each_socket(struct cluster *cl,
	int (*give)(void *arg, const char *name, const int *fds, size_t n), void *arg);

/* Announces a graceful departure. The node keeps relaying, and remains a voter. */
void cluster_leave(struct cluster *cl);

/* Leaves at the operator's request. Until it exits, the node reports that it is still running. */
void cluster_leave_for_good(struct cluster *cl);

/* The same values as enum gossip_state. */
enum cluster_state { CLUSTER_ALIVE, CLUSTER_SUSPECT, CLUSTER_DEAD, CLUSTER_LEFT };

/* A node's cluster.public_addresses. */
struct cluster_public_addresses {
	struct addr all[CONFIG_PUBLIC_ADDRESSES_MAX];
	size_t n;
};

struct cluster_member {
	uint64_t id; /* never 0 */
	const char *name;
	/* gossip address; AF_UNSPEC without a cluster */
	struct addr addr;
	enum cluster_state state;
	bool self;
	uint64_t epoch;	 /* grows with each restart */
	bool balancer;	 /* has VIPs, and so votes */
	bool has_exited; /* see struct gossip_member */
	uint64_t incarnation;
	uint64_t since_wall_us; /* when `state` last changed */
	int64_t rtt_us;		/* -1 if not measured */
	const char *version;	/* "" if unknown */
	bool has_digest; /* false: its node record has not arrived, so `flags` is unknown too */
	uint32_t flags;	 /* enum cluster_flag */
	uint64_t config_digest, common_digest;		  /* see config/digest.h */
	struct cluster_public_addresses public_addresses; /* from its node record */
};

static inline bool cluster_is_live(const struct cluster_member *m)
{
	return m && (m->state == CLUSTER_ALIVE || m->state == CLUSTER_SUSPECT);
}

/* Enumerate the members: this node first, then the others by name. */
size_t cluster_members(struct cluster *cl);
const struct cluster_member *cluster_member_at(struct cluster *cl, size_t i);

/* Look up a member; return NULL if there is none. */
const struct cluster_member *cluster_find(struct cluster *cl, uint64_t id);
const struct cluster_member *cluster_find_name(struct cluster *cl, const char *name);

/* Returns a member's name, or "?" if there is no such member. */
const char *cluster_member_name(struct cluster *cl, uint64_t id);

/* Returns this node's id. */
uint64_t cluster_self(const struct cluster *cl);

/* Returns the id that a node of this name has or would have. */
uint64_t cluster_node_id(const struct cluster *cl, const char *node_name);
bool cluster_enabled(const struct cluster *cl);
const char *cluster_state_name(enum cluster_state state);

/* Tests whether a member is live, and has not stopped confirming that it hears this node. */
bool cluster_is_in_contact(const struct cluster *cl, const struct cluster_member *m);

/* Returns this node's own connectivity. */
struct gossip_self cluster_connectivity(const struct cluster *cl);

/* Removes a dead or departed member. Returns false for a live member or this node. */
bool cluster_forget(struct cluster *cl, uint64_t id);

/* Records the removal of a node that has been no member since this one started. */
void cluster_forget_unheard(struct cluster *cl, const char *name, const struct addr *addr);

struct cluster_hooks {
	/* A member joined, or its state or node record changed. */
	void (*member)(void *arg, const struct cluster_member *m);
	/* A member and its records were removed. */
	void (*forgotten)(void *arg, uint64_t id);
	/* Another member's record changed. An empty value withdraws it. */
	void (*record)(void *arg, uint64_t origin, uint16_t key, struct span value);
	/* An item was set on any node, or expired. Not called for cluster_item_load(). */
	void (*item)(void *arg, const struct item *item);
	void (*message)(void *arg, uint64_t from, uint8_t kind, struct span value);
	/* The heartbeat timer fired. Periodic work can share this wakeup. */
	void (*beat)(void *arg);
};

/* One subscription. The subscriber provides the memory, so their number has no limit. */
struct cluster_subscriber {
	const struct cluster_hooks *_hooks;
	void *_arg;
	struct cluster_subscriber *_next;
};

/* Runs all pending hooks now. Do not call from a hook. */
void cluster_run_hooks(struct cluster *cl);

/* Subscribes to future changes. Subscribers are called in the order in which they subscribed. Borrows
 * `s` and `hooks` for as long as hooks can run or others subscribe. */
void cluster_subscribe(struct cluster *cl, struct cluster_subscriber *s,
	const struct cluster_hooks *hooks, void *arg);

/* The largest value of a record, item or message, in bytes. */
enum { CLUSTER_VALUE_MAX = 480 };

/* Sets one of this node's records; an empty value withdraws it. An unchanged value sends
 * nothing. */
void cluster_publish(struct cluster *cl, enum cluster_record key, struct span value);

/* Returns a member's record, or an empty span. */
struct span cluster_record(const struct cluster *cl, uint64_t origin, uint16_t key);

/* Adds a document, which the cluster drives and frees. Returns NULL if memory runs out. */
struct document *cluster_document(struct cluster *cl, const struct document_type *type, void *arg);

/* Send a message to one member, or to all other live members. The latter returns their number. */
void cluster_send(struct cluster *cl, uint64_t to, uint8_t kind, struct span value);
unsigned cluster_broadcast(struct cluster *cl, uint8_t kind, struct span value);

/* Publishes the digests of this node's configuration. The first covers the second. */
void cluster_set_digest(struct cluster *cl, uint64_t digest, uint64_t common_digest);

/* Sets or clears one of this node's flags. An unchanged flag sends nothing. */
void cluster_set_flag(struct cluster *cl, enum cluster_flag flag, bool on);

/* Replaces the seed addresses. Existing members stay. */
void cluster_set_peers(struct cluster *cl, const struct addr *peers, size_t n);

/* Set an item; an empty value deletes it. Return false if the table is full. */
bool cluster_item_set(struct cluster *cl, uint8_t kind, struct span key, struct span value);
bool cluster_item_set_until(
	struct cluster *cl, uint8_t kind, struct span key, struct span value, struct mono until);

/* Sets an item with a stamp above `stamp`, so that writes within one millisecond keep their order. */
bool cluster_item_set_after(
	struct cluster *cl, uint8_t kind, struct span key, struct span value, uint64_t stamp);

/* Sets an item at the lowest precedence: an earlier write wins, even one that has not arrived
 * yet. */
bool cluster_item_suggest(struct cluster *cl, uint8_t kind, struct span key, struct span value);

/* Replaces only the version known here: a later write wins, even one that has not arrived yet.
 * The item expires, so that deleted servers do not fill the table. */
enum { CLUSTER_REPLACED_DAYS = 30 };
bool cluster_item_replace(struct cluster *cl, uint8_t kind, struct span key, struct span value);

/* Returns an item's value, or an empty span. */
struct span cluster_item(const struct cluster *cl, uint8_t kind, struct span key);

/* Finds an item with its metadata. Also finds deletions. */
bool cluster_item_find(const struct cluster *cl, uint8_t kind, struct span key, struct item *ret);

/* Iterates over the items of `kind` (0 for all), deletions included. Start with *cursor = 0, and
 * set no item meanwhile. */
bool cluster_item_next(const struct cluster *cl, uint8_t kind, size_t *cursor, struct item *ret);

/* Restores a saved item with its stamp and origin. Call before cluster_start(). */
bool cluster_item_load(struct cluster *cl, const struct item *item);

struct cluster_files_waiter {
	void (*cb)(void *arg);
	void *arg;
	struct list _node;
};

/* Rereads the key file on a thread, applies it, and then calls `waiter`, which may be NULL. Returns
 * false if no call will follow, as without a cluster. */
bool cluster_read_files(struct cluster *cl, struct cluster_files_waiter *waiter);

/* Cancels a wait. Safe on a waiter that is zeroed or has been called. */
void cluster_cancel_read(struct cluster_files_waiter *waiter);

/* Describes the key change that is waiting for another node, or returns "". */
const char *cluster_pending_key_change(const struct cluster *cl);

/* Explains why a peer's datagrams are being rejected, or returns "". */
const char *cluster_rejection_reason(const struct cluster *cl);

/* Lists the key ids, the active one first, and returns their number. */
size_t cluster_key_ids(const struct cluster *cl, uint32_t *ret, size_t max);

/* Derives one secret per cluster key, the active one first. All nodes get the same secrets for
 * one `context`. Returns their number, 0 without a cluster. */
enum { CLUSTER_SECRET_BYTES = 32 };
size_t cluster_derive(const struct cluster *cl, const char context[8],
	uint8_t (*ret)[CLUSTER_SECRET_BYTES], size_t max);

enum { CLUSTER_REFUSALS = 12 };

struct cluster_stats {
	uint64_t packets_in, packets_out; /* rejected ones included */
	uint64_t bytes_in, bytes_out;	  /* of UDP payloads */
	struct {
		const char *cause;
		uint64_t count;
	} refused[CLUSTER_REFUSALS]; /* rejected datagrams */
	uint64_t send_errors;
	size_t liveness_open, liveness_missing;
	uint64_t lag_max_us; /* the longest loop delay of the last minute */
};

void cluster_stats(const struct cluster *cl, struct cluster_stats *ret);

/* Returns whether the member's datagrams arrive while TCP connections to it keep failing. */
bool cluster_liveness_is_down(const struct cluster *cl, const struct cluster_member *m);

#endif
