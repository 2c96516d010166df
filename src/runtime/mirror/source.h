/* Chooses the VIP from which a mirrored connection reaches its server. */
#ifndef RUNTIME_MIRROR_SOURCE_H
#define RUNTIME_MIRROR_SOURCE_H

#include "config/config.h"

/* Returns the VIP that has this IP address, or NULL. */
const struct config_vip *mirror_find_vip(const struct config *c, const struct addr *address);

/* Returns the source for clients of the VIP `front`. Only its group moves with it, so the candidates
 * are, in this order: a VIP of the group in the server's network, `front`, and any VIP of the group.
 * Returns NULL if none has the server's address family. */
const struct config_vip *mirror_source_vip(
	const struct config *c, const struct config_vip *front, const struct addr *server);

#endif
