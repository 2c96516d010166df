/* What the workers count about each server for outlier detection. A request counts once for each
 * server that it is sent to. */
#ifndef OUTLIER_COUNTS_H
#define OUTLIER_COUNTS_H

#include <stdbool.h>

/* A request is late once the server has had it for this long without beginning its response. */
enum { OUTLIER_LATE_MS = 500 };

/* Reads are GET, HEAD and OPTIONS. Many applications take much longer for writes. */
enum outlier_class { OUTLIER_READ, OUTLIER_WRITE, OUTLIER_CLASSES };

enum outlier_count {
	/* These four have one entry for each class. */
	OUTLIER_SERVED, /* responses that are no failure */
	OUTLIER_SERVED_LATE = OUTLIER_SERVED + OUTLIER_CLASSES,
	OUTLIER_SERVED_LATE_US = OUTLIER_SERVED_LATE + OUTLIER_CLASSES,
	OUTLIER_WAITING = OUTLIER_SERVED_LATE_US + OUTLIER_CLASSES, /* gauge: late requests */

	OUTLIER_UPLOADING = OUTLIER_WAITING + OUTLIER_CLASSES, /* gauge: slow uploads in progress */
	OUTLIER_SERVED_US,
	OUTLIER_BYTES,	/* sent to clients */
	OUTLIER_LATE,	/* requests that became late */
	OUTLIER_FAILED, /* error responses, invalid responses, resets and timeouts */
	OUTLIER_FAILED_READS,
	/* Failed and abandoned writes whose server round robin has chosen. */
	OUTLIER_BAD_ROTATED,
	OUTLIER_REFUSED,   /* the failures that suggest overload: 503, 504 and timeouts */
	OUTLIER_ABANDONED, /* late requests whose client left */
	/* A read that failed or was late here was repeated on a sibling. The sibling served it well,
	 * which confirms the fault, or did no better. */
	OUTLIER_CONFIRMED,
	OUTLIER_REFUTED,
	OUTLIER_COUNTS
};

/* The ways in which requests go wrong. Losses are abandoned and refused requests. */
enum outlier_symptom { OUTLIER_FAILURES, OUTLIER_DELAYS, OUTLIER_LOSSES, OUTLIER_SYMPTOMS };

/* Tests for an error response. Any client can get 501 or 505 with an unknown method or version. */
static inline bool outlier_is_failure(unsigned status)
{
	return status >= 500 && status != 501 && status != 505;
}

#endif
