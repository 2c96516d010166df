/* Publishes the secrets for sticky cookies to the workers. They are derived from the cluster
 * keys, or random and kept in state_dir without a cluster. */
#ifndef CONTROL_SECURITY_SECRETS_STICKY_SECRETS_H
#define CONTROL_SECURITY_SECRETS_STICKY_SECRETS_H

#include "control/core/process.h"

#include <stdint.h>

struct sticky_secrets;

struct sticky_secrets_deps {
	struct event_base *base;
	const struct process *process;
	struct servers *servers;
	struct cluster *cluster;
};

/* Publishes the first secrets. `inherited` is the old process's sticky_secrets_own(), or NULL. */
struct sticky_secrets *sticky_secrets_new(
	const struct sticky_secrets_deps *deps, const uint8_t *inherited);

/* Returns the random secret, STICKY_SECRET_BYTES long, or NULL in a cluster. */
const uint8_t *sticky_secrets_own(const struct sticky_secrets *s);

/* Accepts NULL. */
void sticky_secrets_free(struct sticky_secrets *s);

#endif
