/*
 * Simulates a whole cluster in one process and in virtual time. It runs the daemon's gossip and
 * election code over a network that loses, delays, duplicates, reorders and partitions, with
 * kernels that keep VIPs until their leases expire. A scenario (scenario.h) always gives the same
 * run. The first violated invariant (check.h) ends it.
 */
#ifndef SIM_SIM_H
#define SIM_SIM_H

#include "agenda.h"
#include "base/prng.h"
#include "elect/elect.h"
#include "gossip/gossip.h"
#include "provider.h"
#include "scenario.h"

enum {
	SIM_LEASE_US = 2000000,	    /* valid_lft of a VIP */
	SIM_LEASE_LATE_US = 420000, /* longest observed delay of the kernel's expiry */
	SIM_RENEW_US = 500000,
	SIM_OVERLAP_US = 2500000, /* longest allowed split brain */
	SIM_ITEM_US = 50000,	  /* longest allowed replication time without faults */
	SIM_OVERHEAD = 64 + 28,	  /* header bytes: encryption, UDP and IPv4 */
	SIM_DATAGRAM_MAX = 1400,
	SIM_TAPE = 32, /* packets captured for replay */
};

struct slot {
	uint32_t from, dest; /* node indexes */
	uint64_t to;	     /* the receiver's ID; 0: unaddressed */
	bool may_wait;	     /* need not wake the receiver */
	uint32_t next;	     /* in a list of slots; UINT32_MAX ends it */
	uint32_t n;
	uint8_t payload[GOSSIP_PAYLOAD_MAX];
};

struct network {
	struct slot **slots;
	uint32_t n_slots, free; /* free: head of the free list */
	uint32_t loss, doubled; /* in 1/65536 */
	uint32_t shuffle_us;
	/* [from][to]: number of faults cutting it */
	uint8_t cut[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1];
	uint64_t passable_since; /* when the loss rate last crossed or changed above 50 % */
	/* the pair's last link or state change */
	uint64_t clear_since[SIM_NODES_MAX][SIM_NODES_MAX];
	bool taping;
	struct slot tape[SIM_TAPE];
	uint32_t taped;
};

enum run_state { NODE_DOWN, NODE_RUNNING, NODE_PAUSED, NODE_OFF /* the host has no power */ };

struct liveness {
	bool wanted, open;
	uint32_t generation; /* invalidates events of earlier connections */
	uint32_t run;	     /* the number of the target's process; a restart raises it */
};

struct node {
	uint32_t index;
	char name[16];
	uint64_t id;
	struct gossip_addr addr;
	struct gossip_addr first_addr; /* as the configurations list it */
	bool balancer;
	bool is_released; /* runs the latest release, if that is linked in: see README */
	bool has_yielded; /* as last reported to its election */

	enum run_state state;
	uint32_t run; /* counts starts */
	struct gossip *gossip;
	struct elect *elect;	   /* NULL: not a balancer */
	bool stopping;		   /* got a stop command, and is handing over its VIPs */
	bool leaving;		   /* has handed over, and is announcing its departure */
	bool again;		   /* restart it as soon as it exits */
	bool cannot[SIM_VIPS_MAX]; /* adding this VIP fails */
	uint8_t digest;		   /* configuration digest */
	uint64_t armed;		   /* time of its next tick, or UINT64_MAX */
	uint64_t paused_at;
	uint32_t backlog, backlog_end, backlog_n; /* list of packets waiting in its socket */
	struct liveness liveness[SIM_NODES_MAX];

	int64_t wall_ms;  /* offset of its wall clock */
	uint64_t mono_us; /* its monotonic clock at the start of the simulation */

	uint64_t stored_epoch; /* on its disk */
	uint8_t *stored_items;
	size_t stored_bytes;
	bool served_alone;     /* since its host was booted */
	bool was_alone;	       /* the same, but it outlasts a reboot */
	bool other_left;       /* it served alone because the other voter left */
	bool resumed;	       /* this run began with served_alone */
	bool has_held;	       /* it has held a VIP in this run */
	uint64_t ended_at;     /* when its last process ended */
	uint64_t gateway_at;   /* when the gateway last answered it */
	uint64_t lost_peer_at; /* of two nodes: when it last declared the other dead */
	uint32_t named;	       /* configured balancers when it last had quorum; 0: never had it */
	bool names_all;	       /* its configuration includes the late balancers */

	bool is_renewal_owed;	      /* it was paused or out of sync when the last one was due */
	bool holds[SIM_VIPS_MAX];     /* the process believes that it holds the VIP */
	uint64_t lease[SIM_VIPS_MAX]; /* when the VIP expires from its interface; 0: absent */
	uint64_t since[SIM_VIPS_MAX]; /* when the VIP was added to its interface */
	uint64_t term[SIM_VIPS_MAX];  /* term of each VIP that it holds */

	struct notifier notifier;
	bool has_lost_marker; /* it lost its disk while was_alone was set */

	uint64_t bytes_out; /* all headers included */
	uint32_t said;	    /* number of records published */
};

struct check; /* check.c */

/* The statistics of a run. */
struct sim_figures {
	uint64_t steps, packets, deaths, false_deaths;
	uint64_t converged_us; /* time from the last fault until all nodes agreed */
	uint64_t overlap_us;   /* longest time that two processes held one VIP */
};

struct sim {
	struct scenario scenario;
	struct prng rng;
	uint64_t now; /* microseconds */
	uint64_t end;
	struct agenda agenda;
	struct network net;
	struct node nodes[SIM_NODES_MAX];
	uint32_t n;
	uint32_t faults_active;
	uint64_t calm_since; /* when a fault last started or ended */
	struct check *check;
	struct provider provider;
	struct sim_figures figures;
	bool verbose;
	char failure[256]; /* empty: none */

	/* Optional hooks for measurements. */
	void (*on_state)(
		struct sim *s, struct node *observer, uint64_t id, enum gossip_state state);
	void (*on_hold)(struct sim *s, struct node *node, uint32_t vip);
	void (*on_event)(struct sim *s, struct node *node, const struct gossip_event *event);
	void (*on_send)(struct sim *s, struct node *node, const struct gossip_packet *packet);
	void *arg;
};

/* Builds the cluster and starts its nodes. */
void sim_init(struct sim *s, const struct scenario *scenario, bool verbose);
void sim_release(struct sim *s);

/* Runs until `until` or the scenario's end. Returns false if an invariant failed. */
bool sim_run(struct sim *s, uint64_t until);

/* Initializes, runs and releases a scenario. On false, `failure` has the reason. */
bool sim_whole(struct sim *s, const struct scenario *scenario, bool verbose);

/* Stops treating deaths as false. Call it before injecting a fault outside the scenario. */
void sim_expect_deaths(struct sim *s);

static inline uint64_t sim_below(struct sim *s, uint64_t bound)
{
	return prng_below(&s->rng, bound);
}

static inline bool sim_chance(struct sim *s, uint32_t in_65536)
{
	return in_65536 > 0 && (prng_next(&s->rng) >> 48) < in_65536;
}

struct node *sim_node(struct sim *s, uint64_t id); /* NULL for an unknown ID */

/* Prints a trace line in verbose mode. */
void sim_trace(struct sim *s, const struct node *node, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

/* Records a violated invariant. Only the first is kept. */
void sim_fail(struct sim *s, const struct node *node, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

#endif
