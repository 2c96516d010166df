/* The cause of a failed job. A function that returns false or NULL has set it, unless its comment
 * says otherwise. A later failure replaces an earlier one. */
#ifndef ACME_FAILURE_H
#define ACME_FAILURE_H

#include <jansson.h>
#include <stdbool.h>

enum failure_kind {
	FAILURE_INTERNAL,
	FAILURE_CONFIG,
	FAILURE_NETWORK,
	FAILURE_RATE_LIMITED,
	FAILURE_CA,
	FAILURE_VALIDATION,
	FAILURE_DNS,
	FAILURE_CONFLICT,
	FAILURE_TIMEOUT,
	FAILURE_CANCELLED,
};

struct failure {
	enum failure_kind kind;
	unsigned retry_after; /* seconds, or 0 */
	char problem[64];     /* the ACME problem type without its URN prefix, or "" */
	char message[1001];   /* printable ASCII */
};

/* Sets the failure and returns false. The arguments may refer to the previous message. A long
 * message keeps both ends. */
bool fail(struct failure *f, enum failure_kind kind, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* Returns whether `value` is a problem document with any content. */
bool failure_is_problem(const json_t *value);

/* Sets the failure from an ACME problem document (RFC 8555 6.7), which may be any JSON value or
 * NULL, and returns false. The message starts with `context` and lists the subproblems. */
bool fail_with_problem(
	struct failure *f, enum failure_kind kind, const char *context, const json_t *problem);

/* Returns true if the job must end now, so that no retry or fallback makes sense. */
bool failure_is_final(const struct failure *f);

/* Returns a new `error` event. */
json_t *failure_event(const struct failure *f, const char *step);

#endif
