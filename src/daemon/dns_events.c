/* Forwards the resolver's answers to the server table, the cluster and the VIP election. */
#include "daemon/control_internal.h"

#include "control/members/members.h"

struct config_cluster control_resolved_cluster(const struct control *c)
{
	struct config_cluster conf = c->process.config->cluster;

	conf.peers = c->peers.addrs;
	conf.peer_hosts = NULL;
	conf.n_peers = c->peers.n;
	return conf;
}

void control_update_peers(struct control *c, bool force)
{
	struct config_cluster conf;
	struct dns_peers seeds;

	/* During an upgrade the membership is frozen. If it fails, the next tick catches up. */
	if (!c->process.config->cluster.name || c->process.phase != PROCESS_SERVING ||
		c->process.read_only_reason)
		return;
	if (!dns_update_peers(c->resolver, &c->process.config->cluster, &c->peers) && !force)
		return;
	seeds = c->peers;
	cluster_set_peers(c->cluster, seeds.addrs,
		members_add_seeds(c->members, seeds.addrs, seeds.n_real, GOSSIP_PEERS_MAX));
	conf = control_resolved_cluster(c);
	if (c->vip)
		vip_configure(c->vip, &conf);
}

void control_on_dns_changed(void *control)
{
	struct control *c = control;

	servers_begin_batch(c->servers);
	dns_apply_servers(c->resolver, c->process.config, c->servers, c->overrides);
	servers_end_batch(c->servers);
	control_update_peers(c, false);
}
