#include "runtime/mirror/source.h"

#include <string.h>

const struct config_vip *mirror_find_vip(const struct config *c, const struct addr *address)
{
	for (size_t i = 0; i < c->cluster.n_vips; i++)
		if (addr_ip_eq(&c->cluster.vips[i].addr, address))
			return &c->cluster.vips[i];
	return NULL;
}

static int rank(
	const struct config_vip *v, const struct config_vip *front, const struct addr *server)
{
	bool is_in_group =
		v == front || (v->group && front->group && strcmp(v->group, front->group) == 0);
	struct addr_prefix network = {v->addr, v->bits};

	if (!is_in_group || v->addr.family != server->family)
		return 0;
	return 1 + (v == front) + 2 * addr_in_prefix(server, &network);
}

const struct config_vip *mirror_source_vip(
	const struct config *c, const struct config_vip *front, const struct addr *server)
{
	const struct config_vip *best = NULL;
	int best_rank = 0;

	for (size_t i = 0; i < c->cluster.n_vips; i++) {
		int r = rank(&c->cluster.vips[i], front, server);

		if (r > best_rank) {
			best = &c->cluster.vips[i];
			best_rank = r;
		}
	}
	return best;
}
