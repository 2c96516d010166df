/* The result of outlier detection for one server. */
#ifndef OUTLIER_STATUS_H
#define OUTLIER_STATUS_H

#include "base/mono.h"

#include <stdbool.h>
#include <stdint.h>

enum outlier_state {
	OUTLIER_IN_SERVICE,
	OUTLIER_EJECTED,
	OUTLIER_RETURNING, /* still ejected, but it gets a growing share of trial requests */
};

enum outlier_cause { OUTLIER_ERRORS, OUTLIER_SILENT, OUTLIER_SLOW, OUTLIER_CAUSES };

enum { OUTLIER_EVIDENCE_MAX = 160 };

struct outlier_status {
	enum outlier_state state;
	enum outlier_cause cause; /* of the current or last ejection */
	bool serves_nobody;	  /* it is ejected, and pinned clients move too */
	bool is_hung;		  /* it responds to nothing, but stays in service */
	uint8_t share;		  /* while it returns: the percentage of its normal traffic */
	bool admits_writes;	  /* while it returns: that share is not limited to reads */
	struct mono since;	  /* when it left service or was found hung */
	uint64_t ejections[OUTLIER_CAUSES];
	/* Explains the current ejection or `is_hung`, for the operator. Has no text from a client. */
	char evidence[OUTLIER_EVIDENCE_MAX];
};

static inline const char *outlier_cause_name(enum outlier_cause cause)
{
	return cause == OUTLIER_ERRORS ? "errors" : cause == OUTLIER_SILENT ? "silent" : "slow";
}

#endif
