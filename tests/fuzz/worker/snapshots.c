#include "snapshots.h"

#include "configs.h"
#include "members.h"
#include "runtime/maintenance.h"

static void add_server(struct snapshot_backend *b, uint32_t slot, size_t i, enum health health)
{
	const struct config_server *conf = &b->conf->servers[i];
	struct snapshot_server *s = &b->servers[b->n_servers++];

	s->id = slot * SNAPSHOTS_SERVERS + (uint32_t)i;
	s->max_connections = conf->max_connections;
	s->addr = conf->addr;
	s->name_hash = conf->addr.port * UINT64_C(0x9e3779b97f4a7c15);
	if (health == HEALTH_EJECTED)
		s->ejection = (struct snapshot_ejection){OUTLIER_EJECTED, .leavers.all = true};
	if (health == HEALTH_RETURNING)
		s->ejection = (struct snapshot_ejection){OUTLIER_RETURNING, .share = 50};
}

static void add_plans(struct snapshot_backend *b)
{
	struct balance_target targets[SNAPSHOTS_SERVERS] = {{0}};
	size_t n = b->backups_begin;
	bool has_ejected = false;

	for (size_t i = 0; i < n; i++) {
		const struct snapshot_server *s = &b->servers[i];

		targets[i] = (struct balance_target){s->id, 1, s->max_connections, s->name_hash, 0};
		has_ejected |= s->ejection.state != OUTLIER_IN_SERVICE;
		if (i == 0 || s->ejection.state == OUTLIER_IN_SERVICE || b->ejection.leavers.all)
			b->ejection = s->ejection;
	}
	b->plan = balance_plan_new(b->conf->balance, targets, n);
	if (!has_ejected)
		return;
	balance_plan_add(b->plan, BALANCE_ROUNDROBIN, targets);
	for (size_t i = 0; i < n; i++)
		targets[i].weight = b->servers[i].ejection.state == b->ejection.state;
	b->best_plan = balance_plan_new(b->conf->balance, targets, n);
}

static void build_backend(struct snapshot_backend *b, uint32_t slot, const struct states *s)
{
	snapshot_backend_reserve(b, b->conf->n_servers);
	b->n_servers = 0;
	for (size_t i = 0; i < b->conf->n_servers; i++) {
		if (s->health[i] == HEALTH_DOWN)
			continue;
		add_server(b, slot, i, s->health[i]);
		if (!b->conf->servers[i].backup || b->n_servers == 1)
			b->backups_begin = b->n_servers;
	}
	b->backups_end = b->n_servers;
	if (b->conf->restart_wait_ms > 0)
		b->restart = s->restart == RESTART_NONE && b->n_servers == 0 ? RESTART_WAITING
									     : s->restart;
	add_plans(b);
}

static struct snapshot_bans *ban_visitor(void)
{
	const struct addr visitor = configs_address(HOST_VISITOR, 0);
	struct prefixset_prefix p = {.bits = 128};

	addr_to_ipv6(&visitor, p.ip);
	return snapshot_bans_new(prefixset_new(&p, 1));
}

struct snapshot *snapshots_build(
	struct generation *g, const struct states *s, const struct snapshot *previous)
{
	static const uint8_t secrets[1][STICKY_SECRET_BYTES] = {"sticky"};
	struct snapshot *v = snapshot_new(g);

	v->number = previous ? previous->number + 1 : 1;
	v->sticky = sticky_new(secrets, 1);
	v->tls = snapshot_tls_new(g->n_listeners);
	for (uint32_t i = 0; i < g->n_listeners; i++)
		if (g->listeners[i] && g->listeners[i]->tls)
			v->tls->certs[i] = certs_use(g->listeners[i]->tls->certs);
	for (uint32_t i = 0; i < g->n_backends; i++)
		if (g->backends[i])
			build_backend(&v->backends[i], i, s);
	if (s->bans_visitor)
		v->bans = ban_visitor();
	if (s->is_in_maintenance) {
		v->maintenance = maintenance_set_new();
		maintenance_set_add(v->maintenance, span_str("a.test"));
	}
	if (!previous)
		members_start(v);
	if (previous && s->members == MEMBERS_LAGGING)
		v->directory = snapshot_directory_use(previous->directory);
	else if (s->members != MEMBERS_NONE)
		v->directory = members_directory(v, s->members);
	return v;
}
