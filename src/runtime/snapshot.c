#include "runtime/snapshot.h"

#include "base/list.h"
#include "runtime/maintenance.h"

#include <stdlib.h>
#include <string.h>

struct snapshot *snapshot_new(struct generation *generation)
{
	struct snapshot *v = calloc(1, sizeof(*v));

	if (!v)
		return NULL;
	v->generation = generation;
	v->config = generation->config;
	v->n_backends = generation->n_backends;
	v->backends = calloc(v->n_backends + 1, sizeof(*v->backends));
	if (!v->backends) {
		free(v);
		return NULL;
	}
	for (size_t i = 0; i < v->n_backends; i++)
		v->backends[i].conf = generation->backends[i];
	generation_add_snapshot(generation);
	return v;
}

/* Holds a backend's servers, followed by their alias hashes. The count covers its plans too. */
struct server_list {
	unsigned users;
	struct snapshot_server all[];
};

static struct server_list *list_of(const struct snapshot_backend *b)
{
	return container_of(b->servers, struct server_list, all);
}

bool snapshot_backend_reserve(struct snapshot_backend *b, size_t n_servers)
{
	size_t n_hashes = b->conf ? b->conf->n_aliases : 0;
	size_t size = sizeof(*b->servers) + n_hashes * sizeof(uint64_t);
	struct server_list *list = calloc(1, sizeof(*list) + (n_servers ? n_servers : 1) * size);

	if (!list)
		return false;
	list->users = 1;
	for (size_t i = 0; i < n_servers; i++)
		list->all[i].alias_hashes =
			(uint64_t *)(void *)&list->all[n_servers] + i * n_hashes;
	b->servers = list->all;
	b->n_servers = n_servers;
	/* cppcheck-suppress memleak ; list_of() finds it again */
	return true;
}

struct snapshot_backend snapshot_backend_use(const struct snapshot_backend *b)
{
	list_of(b)->users++;
	return *b;
}

static void drop_backend(const struct snapshot_backend *b)
{
	if (!b->servers || --list_of(b)->users > 0)
		return;
	balance_plan_free(b->plan);
	balance_plan_free(b->backup_plan);
	balance_plan_free(b->best_plan);
	free(list_of(b));
}

void snapshot_free(void *snapshot)
{
	struct snapshot *v = snapshot;

	if (!v)
		return;
	for (size_t i = 0; i < v->n_backends; i++)
		drop_backend(&v->backends[i]);
	free(v->backends);
	snapshot_bans_drop(v->bans);
	maintenance_set_drop(v->maintenance);
	snapshot_tls_drop(v->tls);
	sticky_drop(v->sticky);
	proxy_trust_drop(v->proxy_trust);
	snapshot_auth_drop(v->auth);
	snapshot_directory_drop(v->directory);
	generation_drop_snapshot(v->generation);
	free(v);
}

/* --- bans --- */

struct snapshot_bans *snapshot_bans_new(struct prefixset *set)
{
	struct snapshot_bans *bans = malloc(sizeof(*bans));

	if (!bans) {
		prefixset_free(set);
		return NULL;
	}
	*bans = (struct snapshot_bans){.users = 1, .set = set};
	return bans;
}

struct snapshot_bans *snapshot_bans_use(struct snapshot_bans *bans)
{
	if (bans)
		bans->users++;
	return bans;
}

void snapshot_bans_drop(struct snapshot_bans *bans)
{
	if (!bans || --bans->users > 0)
		return;
	prefixset_free(bans->set);
	free(bans);
}

enum proxy_source snapshot_proxy_source(
	const struct snapshot *v, const struct config_listener *l, const struct addr *source)
{
	if (addr_in_any(source, l->accept_proxy, l->n_accept_proxy))
		return PROXY_SOURCE_TRUSTED;
	return l->accept_cluster ? proxy_trust_source(v->proxy_trust, source) : PROXY_SOURCE_CLIENT;
}

bool snapshot_is_proxy(
	const struct snapshot *v, const struct config_listener *l, const struct addr *source)
{
	enum proxy_source kind = snapshot_proxy_source(v, l, source);

	if (kind != PROXY_SOURCE_MEMBER)
		return kind != PROXY_SOURCE_CLIENT;
	return (l->mode != MODE_TCP || l->tls) && l->non_tls_backend == CONFIG_NO_BACKEND;
}

bool snapshot_is_banned(const struct snapshot *v, const struct addr *source)
{
	uint8_t key[16];

	if (!v->bans)
		return false;
	addr_to_ipv6(source, key);
	return prefixset_has(v->bans->set, key);
}

/* --- TLS --- */

struct snapshot_tls *snapshot_tls_new(size_t n_listeners)
{
	struct snapshot_tls *tls = calloc(1, sizeof(*tls) + n_listeners * sizeof(struct certs *));

	if (!tls)
		return NULL;
	tls->users = 1;
	tls->n_certs = n_listeners;
	return tls;
}

struct snapshot_tls *snapshot_tls_use(struct snapshot_tls *tls)
{
	if (tls)
		tls->users++;
	return tls;
}

void snapshot_tls_drop(struct snapshot_tls *tls)
{
	if (!tls || --tls->users > 0)
		return;
	for (size_t i = 0; i < tls->n_certs; i++)
		certs_drop(tls->certs[i]);
	challenges_drop(tls->challenges);
	tickets_free(tls->local);
	tickets_free(tls->cluster);
	free(tls);
}

/* --- the directory of announced hosts --- */

struct snapshot_directory *snapshot_directory_use(struct snapshot_directory *d)
{
	if (d)
		d->users++;
	return d;
}

void snapshot_directory_drop(struct snapshot_directory *d)
{
	if (d && --d->users == 0)
		arena_free(d->arena);
}

bool snapshot_is_served_elsewhere(
	const struct snapshot *v, const char *listener, const struct span *host)
{
	const struct snapshot_directory *d = v->directory;
	uint64_t own = 0, others = d ? d->hosts->tags : 0, serving;

	for (unsigned tag = 1; d && tag < DIRECTORY_TAGS && d->own[tag]; tag++) {
		others &= ~(UINT64_C(1) << tag);
		own |= (uint64_t)(strcmp(d->own[tag], listener) == 0) << tag;
	}
	if (!own || !(d->hosts->incomplete & own))
		return false;
	serving = host ? directory_search(d->hosts, *host, own | others).serving : others;
	return serving && !(serving & own);
}

uint8_t snapshot_directory_tag(const struct snapshot_directory *d, const struct addr *a)
{
	for (size_t i = 0; d && i < d->n_addrs; i++)
		if (d->addrs[i].addr.port == a->port && addr_ip_eq(&d->addrs[i].addr, a))
			return d->addrs[i].tag;
	return 0;
}

/* --- users --- */

struct snapshot_auth *snapshot_auth_new(size_t n_files)
{
	struct snapshot_auth *a = calloc(1, sizeof(*a) + n_files * sizeof(struct users *));

	if (a)
		a->users = 1;
	return a;
}

struct snapshot_auth *snapshot_auth_use(struct snapshot_auth *a)
{
	if (a)
		a->users++;
	return a;
}

void snapshot_auth_drop(struct snapshot_auth *a)
{
	if (!a || --a->users > 0)
		return;
	for (size_t i = 0; i < a->n; i++)
		users_drop(a->all[i]);
	free(a);
}

const struct users *snapshot_users(const struct snapshot *v, const char *path)
{
	for (size_t i = 0; v->auth && i < v->auth->n; i++)
		if (strcmp(users_path(v->auth->all[i]), path) == 0)
			return v->auth->all[i];
	return NULL;
}
