#include "control/backends/servers/resolved.h"

#include "control/backends/servers/order.h"
#include "control/backends/servers/table_internal.h"
#include "log/log.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char by[] = "by DNS", by_cluster[] = "by the cluster";

/* --- names --- */

/* SRV targets may differ only in their ports. */
static const char *address_name(
	const struct config_server *conf, const struct addr *a, char buf[SERVER_ADDRESS_NAME_MAX])
{
	char text[ADDR_TEXT_MAX];

	snprintf(buf, SERVER_ADDRESS_NAME_MAX, "%s@%s", conf->name,
		config_is_srv(conf->host.lookup) ? addr_format(a, text) : addr_format_ip(a, text));
	return buf;
}

const char *server_address_name(const struct server *s, char buf[SERVER_ADDRESS_NAME_MAX])
{
	return server_uses_dns(s) && !s->unresolved ? address_name(&s->initial, &s->addr, buf)
						    : s->name;
}

bool server_has_name(const struct server *s, const char *name)
{
	char buf[SERVER_ADDRESS_NAME_MAX];

	if (strcmp(s->name, name) == 0)
		return true;
	if (!server_uses_dns(s))
		return false;
	if (strchr(s->name, '@'))
		return strcmp(s->initial.name, name) == 0;
	return strncmp(s->name, name, strlen(s->name)) == 0 &&
	       strcmp(server_address_name(s, buf), name) == 0;
}

void servers_restart_checks(struct servers *s, struct server *srv)
{
	if (s->hooks.removed)
		s->hooks.removed(s->hooks.arg, srv);
	if (s->hooks.added)
		s->hooks.added(s->hooks.arg, srv);
	servers_finish_adding(s);
}

/* Keeps the old name if out of memory. */
static void rename_server(struct servers *s, struct server *srv, const char *name)
{
	char *copy = strcmp(srv->name, name) != 0 ? strdup(name) : NULL;

	if (!copy)
		return;
	free(srv->name);
	s->names[srv->id] = srv->name = copy;
	srv->backend->is_stale = true;
	servers_restart_checks(s, srv);
}

/* --- one server --- */

void server_set_initial(struct server *srv, const struct config_server *conf)
{
	srv->initial = *conf;
	if (!conf->host.lookup) {
		srv->initial.name = srv->name;
		return;
	}
	if (srv->dns_weight > 0 && conf->weight > 0)
		srv->initial.weight = srv->dns_weight;
	srv->initial.backup |= srv->dns_backup;
}

static void take_srv_values(
	struct server *srv, const struct config_server *conf, const struct server_target *t)
{
	uint32_t before = srv->initial.weight;

	srv->backend->is_stale |= srv->dns_weight != t->weight || srv->dns_backup != t->backup;
	srv->dns_weight = t->weight;
	srv->dns_backup = t->backup;
	server_set_initial(srv, conf);
	srv->backup = srv->initial.backup;
	if (srv->weight == before)
		srv->weight = srv->initial.weight;
}

static void leave_address(struct servers *s, struct server *srv)
{
	if (srv->addr.family != AF_UNSPEC && srv->backend->conf->on_removed == ON_GONE_CLOSE)
		servers_close(s, srv, CLOSE_ALL);
	srv->has_result = false;
	srv->peers_up = false;
}

static void move_server(
	struct servers *s, struct server *srv, const struct addr *a, const char *why)
{
	char text[ADDR_TEXT_MAX];

	leave_address(s, srv);
	srv->addr = *a;
	srv->unresolved = false;
	srv->last_check = (struct check_result){.status = CHECK_INI};
	servers_announce(s, LOG_LEVEL_NOTICE, "%s/%s has address %s: set %s",
		srv->backend->conf->name, srv->name, addr_format(a, text), why);
	servers_restart_checks(s, srv);
	servers_reset_health(s, srv);
}

static void set_unresolved(struct servers *s, struct server *srv, const char *error)
{
	srv->last_check =
		(struct check_result){.status = CHECK_L4UNREACHABLE, .detail_is_cause = true};
	snprintf(srv->last_check.detail, sizeof(srv->last_check.detail), "cannot resolve %.*s: %s",
		(int)(sizeof(srv->last_check.detail) - sizeof("cannot resolve : ") - strlen(error)),
		srv->initial.host.lookup, error);
	if (srv->unresolved)
		return;
	leave_address(s, srv);
	srv->addr = srv->initial.addr;
	srv->unresolved = true;
	srv->last_check_at = mono_now();
	srv->last_check_wall_us = log_wall_us();
	servers_reset_health(s, srv);
	servers_restart_checks(s, srv);
}

void servers_stop_using_dns(
	struct servers *s, struct server *srv, const struct config_server *conf, const char *why)
{
	rename_server(s, srv, conf->name);
	if (!addr_eq(&srv->addr, &conf->addr))
		move_server(s, srv, &conf->addr, why);
}

static struct server *add_server(struct servers *s, struct backend *b,
	const struct config_server *conf, const struct addr *a)
{
	char name[SERVER_ADDRESS_NAME_MAX];
	struct config_server one = *conf;
	struct server *srv;

	one.name = address_name(conf, a, name);
	one.addr = *a;
	if (!server_table_reserve(b, 1) || server_table_make(s, b, &one, &srv) != SERVERS_OK) {
		log_warning("dns", "%s/%s cannot be added: too many servers", b->conf->name, name);
		return NULL;
	}
	server_set_initial(srv, conf);
	servers_attach(s, srv, by);
	servers_finish_adding(s);
	servers_reset_health(s, srv);
	return srv;
}

/* --- all servers of a name --- */

static struct server *find_at(const struct backend *b, const char *name, const struct addr *a)
{
	for (struct server_range r = servers_named(b, name); r.begin < r.end; r.begin++) {
		struct server *srv = b->by_name[r.begin];

		if (addr_eq(&srv->addr, a) && server_has_name(srv, name))
			return srv;
	}
	return NULL;
}

static bool is_target(const struct server_targets *targets, const struct addr *a)
{
	for (size_t i = 0; i < targets->n; i++)
		if (addr_eq(&targets->all[i].addr, a))
			return true;
	return false;
}

/* Removes the servers whose address is gone. If that would remove all, keeps and returns one. */
static struct server *remove_obsolete(struct servers *s, struct backend *b, const char *name,
	const struct server_targets *targets)
{
	struct server *first = servers_find(b, name);
	bool some_stay = false;

	for (struct server_range r = servers_named(b, name); r.end-- > r.begin;) {
		struct server *srv = b->by_name[r.end];

		if (!server_has_name(srv, name))
			continue;
		if (is_target(targets, &srv->addr))
			some_stay = true;
		else if (srv == first && !some_stay)
			return srv;
		else
			servers_remove(s, srv, b->conf->on_removed, by);
	}
	return NULL;
}

void servers_set_targets(struct servers *s, struct backend *b, const struct config_server *conf,
	const struct server_targets *targets)
{
	struct server *spare;
	struct server_rank rank = {RANK_FILE, (uint64_t)(conf - b->conf->servers), 0};
	char name[SERVER_ADDRESS_NAME_MAX];

	backend_note_order(b);
	spare = remove_obsolete(s, b, conf->name, targets);
	if (spare) {
		rename_server(s, spare, conf->name);
		if (targets->n > 0)
			move_server(s, spare, &targets->all[0].addr, by);
		else
			set_unresolved(s, spare, targets->error);
	}
	for (size_t i = 0; i < targets->n; i++) {
		const struct server_target *t = &targets->all[i];
		struct server *srv = find_at(b, conf->name, &t->addr);

		if (!srv) {
			srv = add_server(s, b, conf, &t->addr);
			if (!srv)
				continue;
			if (srv->slow_start_ms > 0)
				srv->up_since = spare ? spare->up_since : mono_now();
		}
		rename_server(
			s, srv, targets->n == 1 ? conf->name : address_name(conf, &t->addr, name));
		take_srv_values(srv, conf, t);
		rank.address = i;
		server_set_rank(srv, rank);
	}
}

/* --- cluster members --- */

static bool is_shadowed(const struct backend *b, const struct config_server *member)
{
	for (size_t i = 0; i < b->n_servers; i++) {
		const struct server *srv = b->servers[i];

		if (!srv->member &&
			(server_has_name(srv, member->name) || addr_eq(&srv->addr, &member->addr)))
			return true;
	}
	return false;
}

static void add_member(struct servers *s, struct backend *b, const struct config_server *conf)
{
	struct server *srv;

	if (!server_table_reserve(b, 1) || server_table_make(s, b, conf, &srv) != SERVERS_OK) {
		log_warning("cluster", "%s/%s cannot be added: too many servers", b->conf->name,
			conf->name);
		return;
	}
	srv->member = true;
	srv->rank.group = RANK_MEMBER;
	servers_reset_health(s, srv);
	servers_attach(s, srv, by_cluster);
	servers_finish_adding(s);
}

void servers_set_absent(struct servers *s, struct server *srv, bool is_absent)
{
	static const struct check_result absent = {.status = CHECK_L4UNREACHABLE,
		.hint = CHECK_HINT_MEMBER_STOPPED,
		.detail_is_cause = true,
		.detail = "its cluster member is not running"};

	if (srv->unresolved == is_absent)
		return;
	srv->unresolved = is_absent;
	srv->peers_up = false;
	srv->last_check = is_absent ? absent : (struct check_result){.status = CHECK_INI};
	srv->last_check_at = mono_now();
	srv->last_check_wall_us = log_wall_us();
	servers_reset_health(s, srv);
	servers_restart_checks(s, srv);
	servers_update_and_publish(s, srv->backend, mono_now());
}

void servers_set_members(
	struct servers *s, struct backend *b, const struct config_server *all, size_t n)
{
	for (size_t i = b->n_servers; i-- > 0;) {
		struct server *srv = b->servers[i];
		size_t k = 0;

		while (k < n && strcmp(all[k].name, srv->name) != 0)
			k++;
		if (srv->member && (k == n || is_shadowed(b, &all[k]))) {
			servers_remove(s, srv, b->conf->on_removed, by_cluster);
		} else if (srv->member && !addr_eq(&srv->initial.addr, &all[k].addr)) {
			server_set_initial(srv, &all[k]);
			move_server(s, srv, &all[k].addr, by_cluster);
		}
	}
	for (size_t k = 0; k < n; k++)
		if (!servers_find(b, all[k].name) && !is_shadowed(b, &all[k]))
			add_member(s, b, &all[k]);
}
