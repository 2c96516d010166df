/*
 * A simulated network of lib/gossip instances in virtual time, with seeded loss, delay, cut links,
 * and killed or stopped nodes. Node i has the ID net_id(i) and the name "nI". Liveness connections
 * close 1 ms after a kill.
 */
#ifndef TESTS_GOSSIP_NET_H
#define TESTS_GOSSIP_NET_H

#include "base/prng.h"
#include "gossip/gossip.h"

enum { NET_MAX = 100 };

struct net_node {
	struct gossip *g;
	struct gossip_config config;
	bool running, stopped; /* stopped: as by SIGSTOP, so incoming packets queue up */
	int64_t wall_offset_ms;
	uint64_t epochs;
	bool liveness_wanted[NET_MAX], liveness_open[NET_MAX];
	uint64_t bytes_out, packets_out; /* with seal, UDP and IPv4 headers */
	/* The state of each member according to the last event. */
	enum gossip_state said[NET_MAX];
	uint64_t cast_at[NET_MAX], changes[NET_MAX], deaths[NET_MAX];
	bool forgot[NET_MAX];
	uint64_t messages, items, records, epochs_told, lifelines_asked;
	char message[GOSSIP_MESSAGE_MAX + 1];
};

struct net_packet {
	uint64_t at, order;
	int from, to;
	uint64_t sender;
	bool addressed, hears_us, may_wait;
	struct gossip_addr source;
	size_t n;
	uint8_t bytes[GOSSIP_PAYLOAD_MAX];
};

struct net_lifeline {
	uint64_t at;
	int node, peer;
	bool open;
};

struct net {
	int n;
	uint32_t heartbeat_ms, failure_timeout_ms;
	struct net_node nodes[NET_MAX];
	uint64_t now; /* microseconds */
	struct prng prng;
	double loss, duplicates;
	uint64_t delay_min_us, delay_max_us;
	uint64_t wait_max_us;	    /* longest delay of a packet marked may_wait */
	bool cut[NET_MAX][NET_MAX]; /* from, to */
	struct net_packet **wire;   /* a heap by time */
	size_t n_wire, wire_room;
	struct net_lifeline lifelines[4096];
	size_t n_lifelines;
	uint64_t order;
	/* sees every packet that is sent; may be NULL */
	void (*tap)(void *arg, const struct net_packet *p);
	/* sees every event, and may call into the node; may be NULL */
	void (*event_tap)(void *arg, int node, const struct gossip_event *e);
	void *tap_arg;
};

/* Creates n stopped nodes, with the first `seeds` as their configured peers. */
struct net *net_new(
	int n, int seeds, uint32_t heartbeat_ms, uint32_t failure_timeout_ms, uint64_t seed);
void net_free(struct net *net);

uint64_t net_id(int node);
int net_of(uint64_t id); /* -1: unknown ID */
struct gossip_addr net_addr(int node);
struct gossip_time net_time(const struct net *net, int node);

void net_start(struct net *net, int node);
void net_start_all(struct net *net);
void net_kill(struct net *net, int node);
void net_stop(struct net *net, int node);
void net_continue(struct net *net, int node);
/* Cuts the link in both directions, or restores it. */
void net_cut(struct net *net, int a, int b, bool cut);
/* Partitions the nodes below index `below` from the rest, or heals the partition. */
void net_split(struct net *net, int below, bool cut);

/* Delivers a node's pending packets and events. Call it after every call into nodes[i].g. */
void net_drain(struct net *net, int node);
/* Delivers only the packets. */
void net_send(struct net *net, int node);
void net_inject(struct net *net, const struct net_packet *p);
void net_run(struct net *net, uint64_t ms);
/* Runs until `cond` holds, for at most `ms`. Returns whether it did. */
bool net_until(struct net *net, uint64_t ms, bool (*cond)(struct net *net));

enum gossip_state net_state(struct net *net, int at, int of);
/* Returns whether every running node sees exactly the running nodes as alive. */
bool net_agrees(struct net *net);

#endif
