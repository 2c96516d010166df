/* The state of the checks by which lib/elect ranks this node. Each check has three results: it
 * passes, it fails, or the evidence shows neither. doc/internals/elections.md has the rules. */
#ifndef CONTROL_FAILOVER_VIP_FITNESS_H
#define CONTROL_FAILOVER_VIP_FITNESS_H

#include "base/mono.h"
#include "vipaddr/reach.h"

enum { VIP_CHECK_MS = 250, VIP_STALLS = 3 };

/* Sets of enum elect_check. */
struct vip_results {
	unsigned passed, failed;
};

/* A question that is repeated: a route lookup, an ARP request or a ping. */
struct vip_question {
	bool was_answered;
	unsigned unanswered; /* in a row, including the latest */
	unsigned wait;	     /* rounds until the next one */
};

/* gateway_checks.c */
struct vip_gateway_checks {
	struct vip_question route, neighbor, echo;
	struct vipaddr_ping ping;
};

/* process_checks.c */
struct vip_process_checks {
	struct mono stalls[VIP_STALLS]; /* when the latest ones ended, newest first */
	struct mono unsteady_at;	/* the last time that they were close together */
	uint64_t cpu_us;		/* of the control thread, at the last round */
	unsigned short_rounds;		/* in a row without a descriptor */
};

struct vip_fitness {
	struct mono next;
	struct mono
		probed_until; /* another balancer does not hear this owner, and asks for its VIP */
	bool is_alone;	      /* it reaches no member */
	bool is_isolated;     /* it is alone, or being probed */
	struct vip_results results;
	struct vip_gateway_checks gateway;
	struct vip_process_checks process;
};

struct vip;

/* Runs a round of all checks, and passes the results to lib/elect. */
void vip_fitness_check(struct vip *v, struct mono now);
void vip_fitness_close(struct vip_fitness *c);

/* Each adds its results. `is_isolated`: cluster traffic does not pass. */
void vip_check_gateway(struct vip *v, struct mono now, bool is_isolated, struct vip_results *r);
void vip_check_process(struct vip *v, struct mono now, struct vip_results *r);

/* Notes the gateway's response by ARP or neighbour discovery. */
void vip_check_gateway_heard(struct vip *v, struct mono now);

/* Notes a pause of the control thread. */
void vip_check_pause(struct vip *v, struct mono now, uint64_t paused_us);

#endif
