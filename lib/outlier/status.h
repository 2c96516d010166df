/* The result of outlier detection for one server. */
#ifndef OUTLIER_STATUS_H
#define OUTLIER_STATUS_H

#include "base/mono.h"
#include "outlier/counts.h"

#include <stddef.h>
#include <stdint.h>

enum outlier_state {
	OUTLIER_IN_SERVICE,
	OUTLIER_EJECTED,
	OUTLIER_RETURNING, /* still ejected, but it gets a growing share of trial requests */
};

enum outlier_cause { OUTLIER_ERRORS, OUTLIER_SILENT, OUTLIER_SLOW, OUTLIER_CAUSES };

enum { OUTLIER_EVIDENCE_MAX = 160 };

/* The bound clients that leave an ejected server. */
struct outlier_leavers {
	bool all;
	uint32_t hosts[OUTLIER_HOSTS]; /* or else those of these host ids; 0 ends the list */
};

static inline bool outlier_any_leave(const struct outlier_leavers *l)
{
	return l->all || l->hosts[0] != 0;
}

static inline bool outlier_leaves(const struct outlier_leavers *l, uint32_t host_id)
{
	for (size_t i = 0; i < OUTLIER_HOSTS && l->hosts[i] != 0; i++)
		if (l->hosts[i] == host_id)
			return true;
	return l->all;
}

struct outlier_status {
	enum outlier_state state;
	enum outlier_cause cause; /* of the ejection or of `is_degraded` */
	struct outlier_leavers leavers;
	bool is_hung;	     /* it responds to nothing, but stays in service */
	bool is_degraded;    /* some requests keep going wrong, but it stays in service */
	bool seems_repaired; /* its trial has had no failure for a minute */
	bool has_sibling;
	uint64_t refuge;   /* with `leavers`: the node that has passed a test, or 0 */
	uint8_t share;	   /* while it returns: the percentage of its normal traffic */
	struct mono since; /* when it left service or was found hung */
	uint64_t ejections[OUTLIER_CAUSES];
	/* For the operator: what the node has observed, and why clients still reach the server. The
	 * latter is a static string, or NULL if none do. Neither has text from a client. */
	char evidence[OUTLIER_EVIDENCE_MAX];
	const char *why_clients_stay;
};

static inline const char *outlier_cause_name(enum outlier_cause cause)
{
	return cause == OUTLIER_ERRORS ? "errors" : cause == OUTLIER_SILENT ? "silent" : "slow";
}

#endif
