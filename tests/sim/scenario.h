/*
 * A scenario is a simulated cluster's configuration and its schedule of faults. It is drawn from a
 * seed, or read from a file written by scenario_write(). Save a failing seed as a file, because
 * changes to the generator change what a seed draws.
 */
#ifndef SIM_SCENARIO_H
#define SIM_SCENARIO_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum {
	SIM_NODES_MAX = 100,
	SIM_GATEWAY = SIM_NODES_MAX, /* the gateway's index in the table of cut links */
	SIM_VIPS_MAX = 3,
	SIM_FAULTS_MAX = 64,
};

enum fault_kind {
	FAULT_KILL,    /* a: the process dies; its VIPs stay until their leases expire */
	FAULT_HALT,    /* a: the host loses power, without notifying peers */
	FAULT_STOP,    /* a: TERM */
	FAULT_PAUSE,   /* a: the process does not run */
	FAULT_ISOLATE, /* a: can neither send nor receive */
	FAULT_DEAF,    /* a: can send but not receive */
	FAULT_MUTE,    /* a: can receive but not send */
	FAULT_LINK,    /* the link between a and b is cut both ways */
	FAULT_ONEWAY,  /* packets from a to b are lost */
	/*
	 * Partitions the nodes below a from the rest. b gives the gateway to 0: the lower side, 1:
	 * the upper side, 2: both, 3: neither.
	 */
	FAULT_SPLIT,
	FAULT_GATEWAY,	/* a: cannot reach the gateway */
	FAULT_LOSS,	/* p: additional loss, in thousandths */
	FAULT_DOUBLE,	/* p: duplicated packets, in thousandths */
	FAULT_SHUFFLE,	/* p: each packet is delayed by up to p ms */
	FAULT_REPLAY,	/* captured packets are replayed, also to other nodes */
	FAULT_CLOCK,	/* a: its wall clock jumps by p seconds */
	FAULT_ITEM,	/* a: writes item b with a lifetime of p ms (0: none); 1 in 4 deletes */
	FAULT_RECORD,	/* a: publishes a record of p bytes under key b */
	FAULT_MOVE,	/* a: gets the command to move VIP b to node p */
	FAULT_PRIORITY, /* a: reaches only p per cent of its servers */
	FAULT_FORGET,	/* a: gets the command to remove node b */
	FAULT_LEAVE,	/* a: gets the command to leave permanently */
	FAULT_STUCK,	/* a: its workers are stuck */
	FAULT_CANNOT,	/* a: cannot add VIP b to its interface */
	FAULT_DIGEST,	/* a: its configuration differs from now on */
	FAULT_ITEMS,	/* a: sets p items, from number b on */
	FAULT_RECORDS,	/* a: publishes p records at once */
	FAULT_UNFIT,	/* a: fails the checks in p, a set of enum elect_check */
	FAULT_KINDS
};

struct fault {
	enum fault_kind kind;
	uint32_t at_ms, until_ms; /* until_ms 0: permanent */
	uint32_t a, b;
	int32_t p;
	bool forgets; /* KILL, HALT: the node returns with an empty disk */
};

struct scenario {
	uint64_t seed; /* decides the rest, such as lost packets and start times */
	uint32_t nodes, balancers;
	uint32_t heartbeat_ms, failure_timeout_ms;
	uint32_t vips;
	uint32_t prefer;      /* 1 + index of the first VIP's preferred node; 0: none */
	bool quorum, gateway; /* quorum: the majority rule, or else "none" */
	uint32_t loss;	      /* constant packet loss, in thousandths */
	uint32_t delay_us, jitter_us;
	uint32_t late;	   /* this many balancers, the last ones, join later through a reload */
	uint32_t peers;	   /* the first so many nodes are everyone's configured peers */
	uint32_t tight;	   /* limit on tombstones; 0: the default */
	uint32_t alone_ms; /* cluster.alone_delay; 0: the strict rule for two voters */
	uint32_t drain_ms; /* the wait before a planned move */
	uint32_t strict;   /* this many nodes, the first ones, have both settings turned off */
	uint32_t routed;   /* 1: no ARP passes between the nodes */
	uint32_t quiet_ms; /* time after the last fault by which all nodes must agree */
	uint32_t n_faults;
	struct fault faults[SIM_FAULTS_MAX];
};

void scenario_draw(struct scenario *s, uint64_t seed);
uint32_t scenario_last_ms(const struct scenario *s); /* time of the last fault's end */
const char *fault_name(enum fault_kind kind);

/* The file has one `name value` per line, and "#" starts a comment. Read errors go to stderr. */
void scenario_write(const struct scenario *s, FILE *out);
bool scenario_read(struct scenario *s, const char *path);

#endif
