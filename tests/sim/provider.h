/* A provider that routes each VIP to the node whose notify program called it last, and the daemon's
 * notifier (src/control/core/notifier.h) that runs and retries those programs. A request that has
 * been sent arrives even if its node dies meanwhile. */
#ifndef SIM_PROVIDER_H
#define SIM_PROVIDER_H

#include "base/prng.h"
#include "scenario.h"

enum { PROVIDER_BOUND_US = 120000000, PROVIDER_OUTAGES = 2 };

struct sim;
struct node;

struct notifier {
	bool repeats; /* the node's version runs `taken` again */
	bool is_waiting[SIM_VIPS_MAX];
	uint64_t due[SIM_VIPS_MAX];
	uint32_t pause_ms[SIM_VIPS_MAX];

	bool is_running, is_outdated, has_succeeded;
	uint32_t vip;
};

struct provider {
	struct prng rng; /* its own, so that a seed's other random choices do not depend on it */

	/* Settings, which may be changed after sim_init(). */
	uint32_t call_ms;   /* the longest run of the program */
	uint32_t switch_ms; /* a change takes this long, and locks the address meanwhile */
	uint32_t
		errors; /* requests and responses that fail, in thousandths, until the last fault */
	struct {
		uint64_t from, until;
	} outages[PROVIDER_OUTAGES];

	const struct node *target[SIM_VIPS_MAX], *next[SIM_VIPS_MAX];
	uint64_t locked_until[SIM_VIPS_MAX]; /* `next` becomes the target then */
	uint32_t requests;		     /* in flight */

	uint64_t wrong_at; /* when it last pointed away from a working owner */
	uint32_t takens, repeats, switches;
};

void provider_init(struct sim *s);

/* Queue and withdraw a `taken` event. */
void provider_taken(struct sim *s, struct node *node, uint32_t vip, bool is_repeat);
void provider_dropped(struct sim *s, struct node *node, uint32_t vip);
/* Tells the node's election for which VIPs a `taken` event is not over yet. */
void provider_report(struct sim *s, struct node *node);

/* Handle EVENT_REQUEST, EVENT_NOTIFIED, EVENT_RETRY and EVENT_SWEEP. */
void provider_request(struct sim *s, struct node *node, uint32_t run, uint32_t vip);
void provider_notified(struct sim *s, struct node *node, uint32_t run);
void provider_retry(struct sim *s, struct node *node, uint32_t run);
void provider_watch(struct sim *s);

/* Continues a finished run until the provider is right and no call is left. Fails the run and returns
 * false if it is still wrong PROVIDER_BOUND_US after the last fault. */
bool provider_settle(struct sim *s);

#endif
