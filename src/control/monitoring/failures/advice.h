/* The meaning of each failure cause, and its remedy. */
#ifndef CONTROL_MONITORING_FAILURES_ADVICE_H
#define CONTROL_MONITORING_FAILURES_ADVICE_H

#include "cause/advice.h"
#include "control/monitoring/failures/certainty.h"
#include "runtime/counters.h"
#include "runtime/failure.h"
#include "textbuf/textbuf.h"

/* Returns END_REASONS for a cause that only a later release knows. */
enum end_reason failure_reason(const struct failure *f);

enum failure_blame failure_blame(const struct failure *f);
const char *failure_blame_name(enum failure_blame blame);

/* Returns the configuration key that ended the request, or NULL if none did. */
const char *failure_key(const struct failure *f);

/* Append what happened, and what to do about it. */
void failure_describe(const struct failure *f, struct textbuf *out);
void failure_advise(const struct failure *f, struct textbuf *out);

/* A failure that healthy sites have too, or that has several possible reasons, is not FIX_CONFIRMED. */
enum certainty failure_certainty(const struct failure *f);

#endif
