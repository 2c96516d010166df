/* Signs certificates with the roots of the internal CA (doc/internals/certificates.md). */
#ifndef ACME_INTERNAL_CA_H
#define ACME_INTERNAL_CA_H

#include "acme/channel.h"
#include "acme/job.h"

/* Returns the `certificate` event, or NULL with the channel's failure set. If the job has no root,
 * this creates one and waits until the daemon has stored it. */
json_t *internal_ca_issue(struct channel *ch, const struct job *job);

#endif
