/* Turns the error of a failed order into a cause and a fix. */
#ifndef CONTROL_SECURITY_ACME_ADVICE_H
#define CONTROL_SECURITY_ACME_ADVICE_H

#include "config/config.h"
#include "control/security/acme/acme.h"

struct cluster;

enum { ACME_ADVICE_SIZE = 640 };

/* Ends the text of an error that the CA reports as its own, because the detail can be anything. */
#define ACME_ADVICE_CA_FAULT " (serverInternal)"

/* Returns false if there is nothing to add to s->error, which must be set. */
bool acme_advise(const struct config *c, struct cluster *cl, const struct acme_status *s,
	char ret[ACME_ADVICE_SIZE]);

#endif
