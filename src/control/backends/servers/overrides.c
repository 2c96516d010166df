#include "control/backends/servers/overrides.h"

#include "base/array.h"
#include "config/discovered/discovery.h"
#include "control/backends/servers/args.h"
#include "control/backends/servers/order.h"
#include "control/backends/servers/overrides_internal.h"
#include "control/backends/servers/resolved.h"
#include "control/cluster/cluster.h"
#include "control/core/process.h"
#include "log/log.h"
#include "textbuf/textbuf.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Time for a peer's new configuration digest to arrive, before or after its replaced overrides. */
enum { CALM_S = 5 };

static const char no_room[] = "Limit reached: the cluster cannot store more overrides and bans. "
			      "Remove bans or server overrides first.";
static const char no_memory[] = "Out of memory.";
static const char is_folder[] =
	"This backend serves a folder: change `files` in the configuration.";

static const char *const admin_names[] = {
	[SERVER_READY] = "ready", [SERVER_DRAIN] = "drain", [SERVER_MAINT] = "maint"};

/* --- key lookup --- */

struct lookup {
	char key[SERVER_KEY_MAX + 1];
	enum server_attr attr;
	struct backend *backend; /* NULL if the backend does not exist */
	struct server *server;	 /* NULL: it is not there */
	const char *backend_name, *name;
	char file[SERVER_VALUE_MAX];	  /* the configured value */
	const struct config_server *conf; /* NULL if not configured */
	struct item item;		  /* absent if stamp and node are 0; see `value` */
	char value[SERVER_VALUE_MAX];
	bool replaced;		      /* the item was SERVER_REPLACED; `value` is empty */
	struct override_entry *entry; /* NULL: none. Valid until the table changes */
};

/* Also finds the configured server of an address name. */
static const struct config_server *in_file(const struct backend *b, const char *name)
{
	size_t n = strcspn(name, "@");

	for (size_t i = 0; i < b->conf->n_servers; i++) {
		const struct config_server *s = &b->conf->servers[i];

		if (strncmp(s->name, name, n) == 0 && !s->name[n] && (!name[n] || s->host.lookup))
			return s;
	}
	return NULL;
}

/* Ignores an oversized value, which must come from a newer version. */
static void read_item(const struct overrides *t, struct lookup *l)
{
	struct span key = span_str(l->key);

	l->value[0] = '\0';
	l->replaced = false;
	if (!cluster_item_find(t->deps.cluster, CLUSTER_ITEM_SERVER, key, &l->item) ||
		l->item.value.n >= sizeof(l->value)) {
		l->item = (struct item){.stamp = 0};
		return;
	}
	memcpy(l->value, l->item.value.p, l->item.value.n);
	l->value[l->item.value.n] = '\0';
	l->replaced = strcmp(l->value, SERVER_REPLACED) == 0;
	if (l->replaced)
		l->value[0] = '\0';
}

/* False: the key would be too long. */
static bool lookup(const struct overrides *t, enum server_attr attr, const char *backend,
	const char *name, struct lookup *ret)
{
	struct backend *b = servers_find_backend(t->deps.servers, backend);

	if (!server_key_format(attr, backend, name, ret->key))
		return false;
	ret->attr = attr;
	ret->backend = b;
	ret->server = b ? servers_find(b, name) : NULL;
	ret->backend_name = backend;
	ret->name = name;
	ret->conf = b ? in_file(b, name) : NULL;
	server_file_text(attr, ret->conf, ret->file);
	ret->entry = override_entry_find(t, ret->key);
	read_item(t, ret);
	return true;
}

/* A node that `nodes` leaves out lacks the servers, but must not discard their overrides for the others.
 * Neither must a node that waits for the addresses of its containers. */
static bool needs_applying(const struct lookup *l)
{
	const struct config_backend *b = l->backend ? l->backend->conf : NULL;

	return (l->entry || l->item.stamp != 0) && !(b && (b->elsewhere || b->is_unconfirmed));
}

static enum override_source decide(const struct lookup *l)
{
	struct override_applied here =
		l->entry ? override_entry_applied(l->entry) : (struct override_applied){0};
	struct override_current said = {l->item.stamp, l->item.node, l->file, l->replaced};

	return override_resolve(l->entry ? &here : NULL, &said);
}

/* Records the local state together with the current item. */
static void record_applied(struct overrides *t, struct lookup *l, struct override_applied here)
{
	here.stamp = l->item.stamp;
	here.origin = l->item.node;
	here.file = l->file;
	if (!override_entry_put(t, l->key, &here))
		log_warning("state", "out of memory: \"%s\" may come back after a restart", l->key);
	l->entry = override_entry_find(t, l->key);
}

/* Records that this node follows the replicated item. */
static void record_item(struct overrides *t, struct lookup *l)
{
	if (!l->entry || l->entry->stamp != l->item.stamp || l->entry->origin != l->item.node)
		record_applied(t, l, (struct override_applied){0});
}

/* Replicates the removal, or a node that was down or lost its state would restore the override. */
static void overrule(struct overrides *t, struct lookup *l)
{
	const char *why = l->conf ? "has a new value" : "no longer has this server";
	const char *value = l->entry->local ? l->entry->local : l->value;
	int attr = (int)strcspn(l->key, " ");

	if (t->is_provisional)
		return;
	log_notice("state",
		"%s/%s: the %.*s set at run time is discarded: the configuration file %s",
		l->backend_name, l->name, attr, l->key, why);
	if (value[0])
		textbuf_fmt(&t->discarded,
			"%s%s/%s: discarded the override \"%.*s %s\": the configuration file %s",
			t->discarded.len > 0 ? "\n" : "", l->backend_name, l->name, attr, l->key,
			value, why);
	if (l->item.stamp == 0 && l->item.node == 0) {
		override_entry_remove(t, l->entry);
		l->entry = NULL;
		return;
	}
	if (l->value[0] && cluster_item_replace(t->deps.cluster, CLUSTER_ITEM_SERVER,
				   span_str(l->key), span_str(SERVER_REPLACED)))
		read_item(t, l);
	record_applied(t, l, (struct override_applied){.overruled = true});
}

/* --- overrides replaced on other nodes --- */

/* Writes the effective value. Returns false if it is the configured one. */
static bool effective_value(const struct lookup *l, char ret[SERVER_VALUE_MAX])
{
	const struct server *s = l->server;
	struct config_server now;

	if (!s) {
		snprintf(ret, SERVER_VALUE_MAX, "%s", SERVER_DELETED);
		return l->conf != NULL;
	}
	now = s->initial;
	if (l->attr != ATTR_SERVER) {
		now.weight = s->weight;
		now.max_connections = s->max_connections;
		now.addr = s->addr;
	}
	if (l->attr == ATTR_ADMIN)
		snprintf(ret, SERVER_VALUE_MAX, "%s", admin_names[s->admin]);
	else
		server_file_text(l->attr, &now, ret);
	return strcmp(ret, l->file) != 0;
}

static void keep(struct overrides *t, struct lookup *l)
{
	struct override_applied here = {.local = l->entry->local, .kept = l->entry->kept};
	char value[SERVER_VALUE_MAX];

	if (!here.local && effective_value(l, value)) {
		here.local = value;
		here.kept = true;
	}
	record_applied(t, l, here);
	t->calm_s = 0;
}

/* Discovered servers are local to each node and are not in the digest. */
static bool is_of_file(const struct override_entry *e)
{
	struct server_key k;

	return server_key_parse(span_str(e->key), &k) &&
	       !text_starts(k.backend, CONFIG_DISCOVERED_PREFIX);
}

static bool has_same_file(const struct overrides *t, uint64_t node)
{
	const struct cluster_member *m = cluster_find(t->deps.cluster, node);

	return m && m->has_digest && m->config_digest == t->deps.process->config->digest;
}

/* This node may have the new file without having seen it change, if it was down or got it first.
 * Returns true if any override was dropped. */
static bool drop_superseded(struct overrides *t)
{
	bool some = false;

	for (size_t i = 0; i < t->n; i++) {
		struct override_entry *e = &t->entries[i];

		if (!e->kept || e->overruled || !is_of_file(e) || !has_same_file(t, e->origin))
			continue;
		free(e->local);
		e->local = NULL;
		e->kept = false;
		override_entry_changed(t, e);
		some = true;
	}
	return some;
}

/* --- the effective override --- */

/* Describes the item's origin for the log. */
static const char *reason_of(const struct overrides *t, const struct lookup *l, char buf[96])
{
	const struct cluster_member *m = cluster_find(t->deps.cluster, l->item.node);

	if (l->item.node == cluster_self(t->deps.cluster))
		snprintf(buf, 96, "from state.json");
	else if (m)
		snprintf(buf, 96, "by node %.63s", m->name);
	else
		snprintf(buf, 96, "by an unknown node");
	return buf;
}

/* Returns the effective value, or "" for the initial one, and a reason for the log. */
static const char *resolve_value(struct overrides *t, struct lookup *l, char why[96])
{
	switch (decide(l)) {
	case OVERRIDE_CLUSTER:
		record_item(t, l);
		if (l->replaced)
			break;
		reason_of(t, l, why);
		return l->value;
	case OVERRIDE_KEPT:
		keep(t, l);
		if (!l->entry->local)
			break;
		snprintf(why, 96, "until this node's configuration file changes too");
		return l->entry->local;
	case OVERRIDE_LOCAL:
		snprintf(why, 96, "from state.json, for this node");
		return l->entry ? l->entry->local : "";
	case OVERRIDE_FILE_CHANGED:
		overrule(t, l);
		break;
	case OVERRIDE_NONE:
		break;
	}
	snprintf(why, 96, "by the configuration");
	return "";
}

/* --- applying overrides --- */

static bool admin_of(const char *value, enum server_admin *ret)
{
	for (unsigned i = 0; i < sizeof(admin_names) / sizeof(admin_names[0]); i++)
		if (strcmp(admin_names[i], value) == 0) {
			*ret = i;
			return true;
		}
	return false;
}

/* Ignores an unknown value, which must come from a newer version. */
static void set_attribute(struct overrides *t, struct server *s, enum server_attr attr,
	const char *value, const char *why)
{
	struct servers *all = t->deps.servers;
	enum server_admin admin = s->runtime ? SERVER_MAINT : SERVER_READY;
	uint32_t n = attr == ATTR_WEIGHT ? s->initial.weight : s->initial.max_connections;
	struct addr addr = s->initial.addr;

	switch (attr) {
	case ATTR_ADMIN:
		if (!*value || admin_of(value, &admin))
			servers_set_admin(all, s, admin, why);
		break;
	case ATTR_WEIGHT:
		if (!*value || server_args_number(value, SERVER_WEIGHT_MAX, &n))
			servers_set_weight(all, s, n, why);
		break;
	case ATTR_MAX_CONNECTIONS:
		if (!*value || server_args_number(value, UINT32_MAX, &n))
			servers_set_max_connections(all, s, n, why);
		break;
	case ATTR_ADDRESS:
		if (!*value || addr_parse(value, false, &addr))
			servers_set_addr(all, s, &addr, why);
		break;
	case ATTR_SERVER:
	case SERVER_ATTRS:
		break;
	}
}

/* Most servers have no override. This is much cheaper than lookup(). */
static bool is_recorded(
	const struct overrides *t, enum server_attr attr, const char *backend, const char *name)
{
	char key[SERVER_KEY_MAX + 1];
	struct item item;

	return server_key_format(attr, backend, name, key) &&
	       (override_entry_find(t, key) || cluster_item_find(t->deps.cluster,
						       CLUSTER_ITEM_SERVER, span_str(key), &item));
}

/* Copies the override that is in effect under one name. Returns false if there is none. */
static bool find_override(struct overrides *t, enum server_attr attr, const struct backend *b,
	const char *name, char value[SERVER_VALUE_MAX], char why[96])
{
	struct lookup l;

	value[0] = '\0';
	if (is_recorded(t, attr, b->conf->name, name) && lookup(t, attr, b->conf->name, name, &l) &&
		(l.entry || l.item.stamp != 0))
		snprintf(value, SERVER_VALUE_MAX, "%s", resolve_value(t, &l, why));
	return value[0] != '\0';
}

/* An override of one address takes precedence over that of the configured name. `who` may be NULL. */
static void apply_resolved(struct overrides *t, enum server_attr attr, struct backend *b,
	const char *name, const char *who)
{
	for (struct server_range r = servers_named(b, name); r.begin < r.end; r.begin++) {
		char own[SERVER_ADDRESS_NAME_MAX], value[SERVER_VALUE_MAX], why[96] = "by DNS";
		struct server *s = b->by_name[r.begin];

		if (!server_has_name(s, name))
			continue;
		if (!find_override(t, attr, b, server_address_name(s, own), value, why))
			find_override(t, attr, b, s->initial.name, value, why);
		set_attribute(t, s, attr, value, who ? who : why);
	}
}

void overrides_apply_resolved(struct overrides *t, struct backend *b, const char *name)
{
	apply_resolved(t, ATTR_ADMIN, b, name, NULL);
	apply_resolved(t, ATTR_WEIGHT, b, name, NULL);
	apply_resolved(t, ATTR_MAX_CONNECTIONS, b, name, NULL);
}

static void apply_attr(
	struct overrides *t, enum server_attr attr, const char *backend, const char *name)
{
	struct lookup l;
	char why[96];
	const char *value;

	if (!lookup(t, attr, backend, name, &l) || !needs_applying(&l))
		return;
	if (l.server && l.server->leaving)
		return; /* applies to the next server with this name */
	if (l.server) {
		value = resolve_value(t, &l, why);
		if (!server_uses_dns(l.server))
			set_attribute(t, l.server, attr, value, why);
		else if (attr != ATTR_ADDRESS)
			apply_resolved(t, attr, l.backend, name, why);
	} else if (l.entry && !l.value[0] && !l.entry->local) {
		override_entry_remove(t, l.entry); /* a missing server has no overrides */
	} else if (decide(&l) == OVERRIDE_FILE_CHANGED) {
		overrule(t, &l); /* removed from the file; it starts afresh if it returns */
	} else if (l.backend && l.entry && !l.entry->overruled && !l.conf &&
		   !l.backend->conf->members && !t->is_provisional) {
		override_entry_overrule(t, l.entry); /* likewise for a server added by command */
	}
}

/* --- adding and removing servers --- */

/* Unless overridden, a configured server starts ready and an added one in maintenance. */
static void init_server(struct overrides *t, struct server *s, const char *why)
{
	if (!s->runtime)
		servers_set_admin(t->deps.servers, s, SERVER_READY, why);
	for (unsigned a = ATTR_ADMIN; a < SERVER_ATTRS; a++)
		apply_attr(t, a, s->backend->conf->name, s->name);
}

static void create_server(
	struct overrides *t, struct lookup *l, const struct config_server *conf, const char *why)
{
	const char *backend = l->backend->conf->name;
	struct server *added;

	if (servers_add(t->deps.servers, l->backend, conf, why, &added) != SERVERS_OK) {
		log_warning("state", "%s/%s cannot be added %s: too many servers", backend, l->name,
			why);
		return;
	}
	server_rank_added(added, l->entry && l->entry->local ? 0 : l->item.stamp);
	init_server(t, added, why);
}

/* Restores a server that is still draining. */
static void cancel_removal(struct overrides *t, struct server *s, bool of_file, const char *why)
{
	s->leaving = false;
	s->runtime = !of_file;
	init_server(t, s, why);
}

/* Returns false if the server still has connections; it then drains. */
static bool remove_server(struct overrides *t, struct server *s, const char *why)
{
	struct servers *all = t->deps.servers;

	servers_set_admin(all, s, SERVER_MAINT, why);
	if (s->backend->conf->on_removed == ON_GONE_CLOSE)
		servers_close(all, s, CLOSE_ALL);
	if (servers_del(all, s, why) == SERVERS_OK)
		return true;
	s->leaving = true;
	t->unsettled = true;
	return false;
}

static bool matches_definition(const struct server *s, const struct config_server *conf)
{
	char is[SERVER_VALUE_MAX], wanted[SERVER_VALUE_MAX];

	return strcmp(server_definition_format(&s->initial, is),
		       server_definition_format(conf, wanted)) == 0;
}

/* Detects a server that is neither configured nor overridden. Keeping such entries would let
 * short-lived names fill memory and disk. */
static bool is_unset(const struct lookup *l)
{
	return !l->conf && !l->value[0] && !(l->entry && l->entry->local);
}

static void apply_server(struct overrides *t, const char *backend, const char *name)
{
	struct config_server parsed;
	const struct config_server *wanted;
	const char *value;
	struct lookup l;
	char why[96];

	if (!lookup(t, ATTR_SERVER, backend, name, &l) || !needs_applying(&l))
		return;
	if (!l.server && is_unset(&l)) {
		overrides_remove_record(t, l.key);
		return;
	}
	if (!l.backend) { /* If the backend returns, added servers are restored and configured ones start afresh. */
		if (decide(&l) == OVERRIDE_FILE_CHANGED)
			overrule(t, &l);
		return;
	}
	value = resolve_value(t, &l, why);
	if (l.server && l.server->member)
		return;
	if (l.conf && l.conf->host.lookup) { /* only DNS adds and removes these servers */
		if (l.server && l.server->leaving)
			cancel_removal(t, l.server, true, why);
		return;
	}
	/* A folder's server cannot be changed. Ignore what was stored while the backend had servers. */
	if (l.backend->conf->files)
		value = "";
	wanted = l.conf;
	if (strcmp(value, SERVER_DELETED) == 0) {
		wanted = NULL;
	} else if (*value) {
		if (!server_definition_parse(name, value, &parsed))
			return;
		wanted = &parsed;
	}
	if (l.server && wanted && matches_definition(l.server, wanted)) {
		if (l.server->leaving)
			cancel_removal(t, l.server, wanted == l.conf, why);
		return;
	}
	if (l.server && !remove_server(t, l.server, why))
		return;
	if (wanted)
		create_server(t, &l, wanted, why);
	else if (is_unset(&l))
		overrides_remove_record(t, l.key);
}

/* --- incoming keys --- */

static void apply(struct overrides *t, struct span key)
{
	struct server_key k;

	if (!server_key_parse(key, &k))
		return;
	if (k.attr == ATTR_SERVER)
		apply_server(t, k.backend, k.server);
	else
		apply_attr(t, k.attr, k.backend, k.server);
}

/* Keys to apply. They are copies, because applying one may change the tables. */
struct keys {
	char **all;
	size_t n, room;
	bool failed;
};

static void keys_add(struct keys *k, struct span key)
{
	if (ARRAY_RESERVE(k->all, k->room, k->n + 1) &&
		(k->all[k->n] = strndup((const char *)key.p, key.n)))
		k->n++;
	else
		k->failed = true;
}

static void keys_collect(const struct overrides *t, struct keys *k)
{
	struct item item;
	size_t cursor = 0;

	while (cluster_item_next(t->deps.cluster, CLUSTER_ITEM_SERVER, &cursor, &item))
		keys_add(k, item.key);
	for (size_t i = 0; i < t->n; i++)
		if (t->entries[i].stamp == 0)
			keys_add(k, span_str(t->entries[i].key));
}

/* Server definitions must be applied before their attributes. */
static void apply_each(struct overrides *t, bool servers_only)
{
	struct keys k = {0};
	struct server_key parsed;

	keys_collect(t, &k);
	for (int round = 0; round < (servers_only ? 1 : 2); round++)
		for (size_t i = 0; i < k.n; i++)
			if (server_key_parse(span_str(k.all[i]), &parsed) &&
				(parsed.attr == ATTR_SERVER) == (round == 0))
				apply(t, span_str(k.all[i]));
	if (k.failed)
		log_error("state",
			"out of memory: some runtime overrides are not applied on this node");
	for (size_t i = 0; i < k.n; i++)
		free(k.all[i]);
	free(k.all);
}

void overrides_apply_all(struct overrides *t)
{
	apply_each(t, false);
}

void overrides_set_provisional(struct overrides *t, bool on)
{
	bool ends = t->is_provisional && !on;

	t->is_provisional = on;
	if (ends)
		overrides_apply_all(t);
}

void overrides_tick(struct overrides *t)
{
	if (++t->calm_s > CALM_S && drop_superseded(t))
		overrides_apply_all(t);
	if (!t->unsettled)
		return;
	t->unsettled = false;
	apply_each(t, true);
}

static void on_item(void *arg, const struct item *item)
{
	if (item->kind == CLUSTER_ITEM_SERVER)
		apply(arg, item->key);
}

/* --- commands --- */

/* Stores a cluster-wide or local override. */
static const char *store_override(
	struct overrides *t, struct lookup *l, const char *value, bool local)
{
	struct override_applied here = {
		.stamp = l->item.stamp, .origin = l->item.node, .file = l->file, .local = value};
	/* The stamp of an added server is also its position in the backend. */
	uint64_t after =
		l->attr == ATTR_SERVER && l->backend ? backend_last_addition(l->backend) : 0;

	if (local)
		return override_entry_put(t, l->key, &here) ? NULL : no_memory;
	if (!cluster_item_set_after(
		    t->deps.cluster, CLUSTER_ITEM_SERVER, span_str(l->key), span_str(value), after))
		return no_room;
	read_item(t, l);
	record_item(t, l);
	return NULL;
}

/* Returns true if the initial value is the same on all nodes. It is not if the name means
 * another server elsewhere, or for the state of an added server, which another node may have in
 * its file. A local override may also contradict the cluster-wide one. */
static bool has_common_default(const struct server *s, enum server_attr attr, bool local)
{
	return !local && !s->leaving && !(attr == ATTR_ADMIN && s->runtime);
}

const char *overrides_set(struct overrides *t, struct server *s, enum server_attr attr,
	const char *value, const struct override_author *by)
{
	char initial[SERVER_VALUE_MAX];
	const char *wrong;
	struct lookup l;

	if (!lookup(t, attr, s->backend->conf->name, s->name, &l))
		return "Names too long.";
	if (has_common_default(s, attr, by->local) &&
		strcmp(value, server_file_text(attr, &s->initial, initial)) == 0)
		wrong = store_override(t, &l, "", false);
	else
		wrong = store_override(t, &l, value, by->local);
	if (wrong)
		return wrong;
	if (!s->leaving)
		set_attribute(t, s, attr, value, by->who);
	return NULL;
}

/* Includes addresses that are no longer in DNS. */
static void clear_addresses(struct overrides *t, const struct lookup *all, bool local)
{
	size_t n = strlen(all->key);
	struct keys k = {0};
	struct lookup l;

	keys_collect(t, &k);
	for (size_t i = 0; i < k.n; i++) {
		if (strncmp(k.all[i], all->key, n) == 0 && k.all[i][n] == '@' &&
			lookup(t, all->attr, all->backend_name, strchr(k.all[i], '/') + 1, &l) &&
			(l.value[0] || (l.entry && l.entry->local)))
			store_override(t, &l, "", local);
		free(k.all[i]);
	}
	free(k.all);
}

const char *overrides_set_resolved(struct overrides *t, struct server *s, const char *name,
	enum server_attr attr, const char *value, const struct override_author *by)
{
	bool all = strcmp(name, s->initial.name) == 0;
	char inherited[SERVER_VALUE_MAX], why[96];
	const char *wrong;
	struct lookup l;

	if (all || !find_override(t, attr, s->backend, s->initial.name, inherited, why))
		server_file_text(attr, &s->initial, inherited);
	if (all && attr == ATTR_WEIGHT && s->dns_weight > 0)
		inherited[0] = '\0'; /* SRV weights differ, so no number restores them */
	if (!lookup(t, attr, s->backend->conf->name, name, &l))
		return "Names too long.";
	wrong = store_override(t, &l, strcmp(value, inherited) == 0 ? "" : value, by->local);
	if (wrong)
		return wrong;
	if (all)
		clear_addresses(t, &l, by->local);
	apply_resolved(t, attr, s->backend, name, by->who);
	return NULL;
}

static const char *add_error(enum servers_error error)
{
	switch (error) {
	case SERVERS_EXISTS:
		return "Already exists a server with the same name in backend.";
	case SERVERS_ELSEWHERE:
		return "This backend's servers are on other nodes. Add it on one of them.";
	case SERVERS_TOO_MANY:
		return "Too many servers.";
	default:
		return no_memory;
	}
}

const char *overrides_add_server(struct overrides *t, struct backend *b,
	const struct config_server *conf, const struct override_author *by)
{
	char definition[SERVER_VALUE_MAX];
	enum servers_error error;
	struct server *added;
	const char *wrong;
	struct lookup l;

	if (b->conf->files)
		return is_folder;
	if (!lookup(t, ATTR_SERVER, b->conf->name, conf->name, &l))
		return "Names too long.";
	error = servers_add(t->deps.servers, b, conf, by->who, &added);
	if (error != SERVERS_OK)
		return add_error(error);
	wrong = store_override(t, &l, server_definition_format(conf, definition), by->local);
	if (wrong)
		servers_del(t->deps.servers, added, "because it cannot be stored");
	else if (!by->local)
		server_rank_added(added, l.item.stamp);
	return wrong;
}

/* Clears the overrides, so that a later server with this name does not inherit them. */
static void forget_attrs(struct overrides *t, const struct lookup *gone)
{
	struct lookup l;

	for (unsigned a = ATTR_ADMIN; a < SERVER_ATTRS; a++)
		if (lookup(t, a, gone->backend->conf->name, gone->name, &l)) {
			if (l.value[0] || l.replaced)
				store_override(t, &l, "", false);
			overrides_remove_record(t, l.key);
		}
}

const char *overrides_delete_server(
	struct overrides *t, struct server *s, const struct override_author *by)
{
	char name[SERVER_KEY_MAX];
	const char *wrong;
	struct lookup l;

	if (s->backend->conf->files)
		return is_folder;
	if (server_uses_dns(s))
		return "This server comes from DNS: remove it there or in the configuration file.";
	if (s->member)
		return "This server is a cluster member: stop the node and `forget` it.";
	if (s->admin != SERVER_MAINT)
		return "Only servers in maintenance mode can be deleted.";
	if (atomic_load(&t->deps.load->active[s->id]) > 0)
		return "Server still has connections attached to it, cannot remove it.";
	snprintf(name, sizeof(name), "%s", s->name);
	if (!lookup(t, ATTR_SERVER, s->backend->conf->name, name, &l))
		return "Names too long.";
	wrong = store_override(t, &l, by->local || l.conf ? SERVER_DELETED : "", by->local);
	if (wrong)
		return wrong;
	servers_del(t->deps.servers, s, by->who);
	if (by->local)
		return NULL;
	if (is_unset(&l))
		overrides_remove_record(t, l.key);
	forget_attrs(t, &l);
	return NULL;
}

/* --- life --- */

struct overrides *overrides_new(const struct overrides_deps *deps)
{
	static const struct cluster_hooks hooks = {.item = on_item};
	struct overrides *t = calloc(1, sizeof(*t));

	if (!t)
		return NULL;
	t->deps = *deps;
	cluster_subscribe(deps->cluster, &t->subscriber, &hooks, t);
	return t;
}

void overrides_free(struct overrides *t)
{
	if (!t)
		return;
	for (size_t i = 0; i < t->n; i++)
		override_entry_release(&t->entries[i]);
	textbuf_release(&t->discarded);
	free(t->entries);
	free(t);
}

struct textbuf *overrides_discarded(struct overrides *t)
{
	return &t->discarded;
}
