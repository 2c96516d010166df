/* What the workers count about each server for outlier detection. A request counts once for each
 * server that it is sent to. */
#ifndef OUTLIER_COUNTS_H
#define OUTLIER_COUNTS_H

#include <stdbool.h>

/* A request is late, and then overdue, once the server has had it for this long without beginning its
 * response. A server's overdue requests are compared with its siblings' late ones, so that a server
 * that is only a little slower stays in service. */
enum { OUTLIER_LATE_MS = 500, OUTLIER_OVERDUE_MS = 1000 };

/* So many of a backend's hosts are told apart. */
enum { OUTLIER_HOSTS = 8 };

/* So many clients that give up are more than one impatient visitor. */
enum { OUTLIER_CLIENTS = 3 };

enum outlier_count {
	/* These are part of the cluster protocol, in this order. */
	OUTLIER_SERVED, /* responses that are no failure */
	OUTLIER_SERVED_LATE,
	OUTLIER_FAILED, /* error responses, invalid responses, resets and timeouts */
	OUTLIER_LATE,
	OUTLIER_OVERDUE,
	OUTLIER_ABANDONED, /* late requests whose client left */
	OUTLIER_SHARED_COUNTS,

	/* A request is free if neither a cookie nor `source` has chosen its server. */
	OUTLIER_FREE_FAILED = OUTLIER_SHARED_COUNTS,
	OUTLIER_FREE_OVERDUE,
	OUTLIER_WAITING,    /* gauge: late requests */
	OUTLIER_UPLOADING,  /* gauge: slow uploads that make progress */
	OUTLIER_BYTES,	    /* sent to clients */
	OUTLIER_GOOD_BYTES, /* those of responses without a 5xx status */
	OUTLIER_BY_HOST,    /* served and failed requests, by host id modulo OUTLIER_HOSTS */
	OUTLIER_COUNTS = OUTLIER_BY_HOST + OUTLIER_HOSTS
};

/* Tests for an error response. Any client can get 501 or 505 with an unknown method or version. */
static inline bool outlier_is_failure(unsigned status)
{
	return status >= 500 && status != 501 && status != 505;
}

#endif
